//! Tests the way to the receiver with a request that has no samples.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;

use crate::classify::describe;
use crate::encode::Message;
use crate::negotiation::{Compression, Encoding};
use crate::sender::Sender;

/// The snappy block of an empty message.
const EMPTY_REQUEST: &[u8] = &[0];
/// How long a probe waits for its response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The statuses that depend on the credentials or the URL, and not on the content of a request.
const BLOCKING_STATUSES: [u16; 4] = [401, 403, 404, 407];

/// The result of a probe. A receiver may accept a request without samples while it is unable to store any, so
/// only a difference between two nodes is conclusive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeResult {
    /// The receiver accepted the request.
    Accepted,
    /// The receiver is unreachable, or rejects this node's credentials or URL. The text describes the cause.
    Blocked(String),
    /// The receiver responded with another error.
    Failed,
}

/// Sends probes for an endpoint.
#[derive(Clone)]
pub struct Prober(pub(crate) Arc<Sender>);

impl Prober {
    /// Sends one probe. It does not count in the endpoint's metrics.
    pub async fn probe(&self) -> ProbeResult {
        let encoding = Encoding { message: Message::V1, compression: Compression::Snappy };
        let request = (self.0.post)(self.0.headers(encoding, None), Bytes::from_static(EMPTY_REQUEST));

        let Ok(result) = timeout(PROBE_TIMEOUT, request).await else {
            return ProbeResult::Blocked(format!("no response within {} s", PROBE_TIMEOUT.as_secs()));
        };
        match &result {
            Ok(response) if response.status < 300 => ProbeResult::Accepted,
            Ok(response) if !BLOCKING_STATUSES.contains(&response.status) => ProbeResult::Failed,
            Ok(_) | Err(_) => ProbeResult::Blocked(describe(&result)),
        }
    }
}
