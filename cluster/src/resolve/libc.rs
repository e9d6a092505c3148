//! Lookups through the C library, for the program that is quick to build.

use std::net::IpAddr;

use async_trait::async_trait;

use super::dns::{Dns, LookupError};

/// `EAI_NONAME` and `EAI_NODATA` in glibc's words (sysdeps/posix/gai_strerror-strs.h): Rust's error has only
/// the text.
const ABSENT: [&str; 2] = ["Name or service not known", "No address associated with hostname"];

/// Resolves as other programs of the system do, which have no SRV records.
#[derive(Default)]
pub struct SystemDns;

impl SystemDns {
    /// There is nothing to read.
    pub fn new() -> Self {
        Self
    }
}

#[async_trait]
impl Dns for SystemDns {
    async fn ips(&self, host: &str) -> Result<Vec<IpAddr>, LookupError> {
        let found = tokio::net::lookup_host((host, 0)).await.map_err(|error| match error.to_string() {
            text if ABSENT.iter().any(|words| text.ends_with(words)) => LookupError::Absent,
            text => LookupError::Failed(text),
        })?;
        Ok(found.map(|addr| addr.ip()).collect())
    }

    async fn srv_targets(&self, _: &str) -> Result<Vec<String>, LookupError> {
        Err(LookupError::Absent)
    }
}
