//! The policy that determines how a cluster behaves during a network partition.

use std::{fmt, str::FromStr};

/// How the sides of a partitioned cluster behave.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PartitionPolicy {
    /// Both sides keep working, so every key has an owner on each side.
    #[default]
    Both,
    /// Only the side with a majority of the electorate works, so no key ever has two owners.
    Majority,
}

impl PartitionPolicy {
    /// Both policies.
    pub const ALL: [Self; 2] = [Self::Both, Self::Majority];

    /// The name in flags, messages and gossip.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Both => "both",
            Self::Majority => "majority",
        }
    }

    /// Returns the wire value.
    pub fn number(self) -> u32 {
        self as u32
    }

    /// Converts a wire value. Unknown values map to [`Self::Both`].
    pub fn from_number(number: u32) -> Self {
        if number == Self::Majority.number() { Self::Majority } else { Self::Both }
    }
}

impl fmt::Display for PartitionPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for PartitionPolicy {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|policy| policy.as_str() == text);
        found.ok_or_else(|| format!("unknown partition policy \"{text}\": expected both or majority"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers_round_trip() {
        for policy in PartitionPolicy::ALL {
            assert_eq!(policy.as_str().parse(), Ok(policy));
            assert_eq!(PartitionPolicy::from_number(policy.number()), policy);
        }
        assert!("none".parse::<PartitionPolicy>().unwrap_err().contains("both or majority"));
        assert_eq!(PartitionPolicy::from_number(99), PartitionPolicy::Both);
    }
}
