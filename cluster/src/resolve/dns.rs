//! What is asked of name servers.

use std::net::IpAddr;

use async_trait::async_trait;

/// Why a lookup gave nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// The name servers say that there is no such name or record.
    #[error("the name has no such records")]
    Absent,
    /// No answer, or one that says nothing about the name.
    #[error("{0}")]
    Failed(String),
}

/// The lookups that join addresses need.
#[async_trait]
pub trait Dns: Send + Sync + 'static {
    /// A and AAAA records, including those that the hosts file gives.
    ///
    /// # Errors
    /// No records, or no answer.
    async fn ips(&self, host: &str) -> Result<Vec<IpAddr>, LookupError>;

    /// The targets of SRV records.
    ///
    /// # Errors
    /// No records, or no answer.
    async fn srv_targets(&self, name: &str) -> Result<Vec<String>, LookupError>;
}
