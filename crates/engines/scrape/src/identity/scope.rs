//! Which nodes of a cluster count a target as the same one.

use std::fmt::Debug;

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The nodes that can scrape a target in place of each other.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum KeyScope {
    /// All that have its URL and job.
    #[default]
    Cluster,
    /// Those that also give it the same labels, and this number.
    Group(u64),
    /// No other. This node scrapes it without a claim.
    Node,
}

impl KeyScope {
    /// Returns the value that is XORed into the key of a target whose labels have the hash `series`. All
    /// releases must compute the same.
    pub(crate) fn salt(self, series: u64) -> u64 {
        match self {
            Self::Group(group) => xxh3_64_with_seed(&series.to_le_bytes(), group),
            Self::Cluster | Self::Node => 0,
        }
    }
}

/// What a target requests.
#[derive(Debug, Clone, Copy)]
pub struct TargetLocation<'a> {
    /// The label `__address__`.
    pub address: &'a str,
    /// The path of the URL.
    pub path: &'a str,
    /// Whether the request goes to a Unix socket instead of the address.
    pub has_unix_socket: bool,
    /// The parameter `target`, which selects what a multi-target exporter reads.
    pub probed: Option<&'a str>,
}

/// Determines the scope of each target of a job. Values compare by identity.
pub trait KeyScopes: Debug + Send + Sync {
    /// Returns the scope of a target. It must not change.
    fn of(&self, location: &TargetLocation<'_>) -> KeyScope;

    /// Returns the scope of a target on another host.
    fn of_remote(&self) -> KeyScope;
}

impl PartialEq for dyn KeyScopes {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::addr_eq(self, other)
    }
}

impl Eq for dyn KeyScopes {}
