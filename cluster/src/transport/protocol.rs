//! Negotiation of the peer protocol version.
//!
//! A release that interprets a message differently adds a version and keeps supporting the previous one, so
//! that a cluster can be upgraded node by node. The following release may drop the old version.

use std::fmt;

/// The range of protocol versions that a node supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Protocols {
    oldest: u32,
    newest: u32,
}

impl Protocols {
    /// The versions that this program supports.
    pub const SUPPORTED: Self = Self { oldest: 1, newest: 1 };

    /// Creates the inclusive range between two versions, given in either order.
    #[must_use]
    pub const fn new(one: u32, other: u32) -> Self {
        if one < other { Self { oldest: one, newest: other } } else { Self { oldest: other, newest: one } }
    }

    /// Converts the fields of a handshake message. An `oldest` of 0 stands for a single version.
    pub(crate) const fn from_wire(oldest: u32, newest: u32) -> Self {
        Self::new(if oldest == 0 { newest } else { oldest }, newest)
    }

    pub(crate) const fn oldest(self) -> u32 {
        self.oldest
    }

    pub(crate) const fn newest(self) -> u32 {
        self.newest
    }

    /// Returns the newest version that both ranges contain.
    pub(crate) fn common(self, other: Self) -> Option<u32> {
        let newest = self.newest.min(other.newest);
        (newest >= self.oldest.max(other.oldest)).then_some(newest)
    }

    /// Returns whether the range contains `version`.
    pub(crate) const fn contains(self, version: u32) -> bool {
        self.oldest <= version && version <= self.newest
    }
}

impl fmt::Display for Protocols {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.oldest == self.newest {
            true => write!(f, "{}", self.newest),
            false => write!(f, "{} to {}", self.oldest, self.newest),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_common_version_is_selected() {
        let [first, both, second, later] =
            [(1, 1), (1, 2), (2, 2), (2, 3)].map(|(oldest, newest)| Protocols::new(oldest, newest));
        assert_eq!(first.common(both), Some(1));
        assert_eq!(both.common(both), Some(2));
        assert_eq!(later.common(both), Some(2));
        assert_eq!(second.common(first), None);
        assert_eq!(first.common(later), None);
    }

    #[test]
    fn omitted_oldest_version_means_single_version() {
        assert_eq!(Protocols::from_wire(0, 1), Protocols::new(1, 1));
        assert_eq!(Protocols::from_wire(3, 2), Protocols::new(2, 3));
        assert_eq!(
            (Protocols::new(1, 1).to_string(), Protocols::new(1, 2).to_string()),
            ("1".to_owned(), "1 to 2".to_owned())
        );
    }
}
