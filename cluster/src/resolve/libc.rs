//! DNS lookups through the C library, for the build without default features.

use std::net::IpAddr;

use async_trait::async_trait;

use super::dns::{Dns, LookupError};

/// glibc's messages for `EAI_NONAME` and `EAI_NODATA` (sysdeps/posix/gai_strerror-strs.h). Rust's error only
/// exposes the text.
const ABSENT: [&str; 2] = ["Name or service not known", "No address associated with hostname"];

/// The system resolver. It does not support SRV records.
#[derive(Default)]
pub struct SystemDns;

impl SystemDns {
    /// Creates the resolver, which needs no configuration.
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
