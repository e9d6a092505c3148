//! Replicas of a domain: the same keys, held by other nodes. The replica number is part of the domain name,
//! so every node can derive it.

use std::borrow::Cow;

/// Separates a domain's name from its replica number. Component IDs never contain it.
const SEPARATOR: char = '#';

/// The maximum number of replicas of a domain, including the first.
pub const MAX_RANKS: u32 = 5;

/// A domain's replica number, starting at 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rank<'a> {
    base: &'a str,
    pub(crate) number: u32,
}

impl<'a> Rank<'a> {
    /// Parses the rank of a domain. A name without a valid replica number has rank 0.
    pub(crate) fn parse(domain: &'a str) -> Self {
        let replica =
            domain.rsplit_once(SEPARATOR).and_then(|(base, number)| Some((base, number.parse().ok()?)));
        match replica.filter(|(_, number)| (1..MAX_RANKS).contains(number)) {
            Some((base, number)) => Self { base, number },
            None => Self { base: domain, number: 0 },
        }
    }

    /// Returns the domain name of another replica.
    pub(crate) fn sibling(&self, number: u32) -> Cow<'a, str> {
        match number {
            0 => Cow::Borrowed(self.base),
            number => Cow::Owned(domain_of_rank(self.base, number)),
        }
    }

    /// Returns the name that all replicas share.
    pub(crate) fn base(&self) -> &'a str {
        self.base
    }
}

/// Returns the name under which a replica of a domain is claimed. Different replicas of a key are held by
/// different nodes, in different zones if possible. `rank` must be less than [`MAX_RANKS`]; 0 is the domain
/// itself.
#[must_use]
pub fn domain_of_rank(domain: &str, rank: u32) -> String {
    if rank == 0 { domain.to_owned() } else { format!("{domain}{SEPARATOR}{rank}") }
}

/// Returns a domain name without its replica number.
#[must_use]
pub fn domain_without_rank(domain: &str) -> &str {
    Rank::parse(domain).base
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_number_is_encoded_in_domain_name() {
        assert_eq!(Rank::parse("prometheus.scrape.a"), Rank { base: "prometheus.scrape.a", number: 0 });
        let replica = domain_of_rank("prometheus.scrape.a", 2);
        assert_eq!(Rank::parse(&replica), Rank { base: "prometheus.scrape.a", number: 2 });
        assert_eq!(Rank::parse(&replica).sibling(0), "prometheus.scrape.a");
        assert_eq!(Rank::parse(&replica).sibling(1), "prometheus.scrape.a#1");
    }

    #[test]
    fn invalid_replica_suffix_is_part_of_base_name() {
        for name in ["a#", "a#x", "a#0", "a#5", "a#99999999999"] {
            assert_eq!(Rank::parse(name), Rank { base: name, number: 0 });
        }
    }
}
