//! The DNS interface that join addresses use.

use std::net::IpAddr;

use async_trait::async_trait;

/// A failed lookup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// The name or record does not exist.
    #[error("no records found")]
    NoRecords,
    /// There was no response, or an inconclusive one.
    #[error("{0}")]
    Failed(String),
}

/// The lookups that join addresses need.
#[async_trait]
pub trait Dns: Send + Sync + 'static {
    /// Looks up A and AAAA records, including entries of the hosts file.
    ///
    /// # Errors
    /// No records exist, or the lookup failed.
    async fn ips(&self, host: &str) -> Result<Vec<IpAddr>, LookupError>;

    /// Looks up the targets of SRV records.
    ///
    /// # Errors
    /// No records exist, or the lookup failed.
    async fn srv_targets(&self, name: &str) -> Result<Vec<String>, LookupError>;
}
