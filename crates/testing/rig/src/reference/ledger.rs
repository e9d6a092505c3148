//! The storage of one destination, into which any mock receiver can write.

use std::io::Read as _;
use std::sync::Arc;
use std::time::Duration;

use flate2::read::GzDecoder;
use loadtest::receiver::wire::RequestCounts;
use loadtest::receiver::{WriteHandler, WriteRejection};
use parking_lot::Mutex;
use process_kit::http::MAX_BODY_BYTES;
use tokio::time::{Instant, sleep};

use super::arrivals::Arrivals;
use super::decode::Protocol;
use super::item::{PodOrigin, Source};
use super::manifest::Manifest;
use super::report::Report;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// No OTLP request starts with these bytes, because 0x1f is not a valid protobuf tag.
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Records the fleet's items that one destination has stored.
#[derive(Debug, Default)]
pub struct ArrivalLog(Mutex<Arrivals>);

impl ArrivalLog {
    /// Stores a decompressed request. Items that are not the fleet's, such as `up`, are ignored.
    ///
    /// # Errors
    /// Fails if the request is malformed.
    pub fn accept(&self, protocol: Protocol, request: &[u8]) -> Result<RequestCounts, WriteRejection> {
        protocol.decode(request, &mut self.0.lock())
    }

    /// Returns a handler for a [`loadtest::receiver::Receiver`] or an endpoint. OTLP may use gzip.
    #[must_use]
    pub fn handler(self: &Arc<Self>, protocol: Protocol) -> Arc<dyn WriteHandler> {
        Arc::new(LedgerHandler { ledger: Arc::clone(self), protocol })
    }

    /// Compares what has arrived with a manifest.
    #[must_use]
    pub fn report(&self, manifest: &Manifest) -> Report {
        Report::new(manifest, &self.0.lock())
    }

    /// Returns when no item of the manifest is missing, or after `timeout`. The report shows which it was.
    pub async fn wait_for(&self, manifest: &Manifest, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        while !self.report(manifest).is_complete() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether any item from this source of the pod has been stored.
    #[must_use]
    pub fn has_stored(&self, pod: &PodOrigin, source: Source) -> bool {
        self.0.lock().pods.get(pod).is_some_and(|sources| sources.contains_key(&source))
    }

    pub(super) fn to_json(&self) -> serde_json::Result<Vec<u8>> {
        serde_json::to_vec(&*self.0.lock())
    }
}

struct LedgerHandler {
    ledger: Arc<ArrivalLog>,
    protocol: Protocol,
}

impl WriteHandler for LedgerHandler {
    fn path(&self) -> &'static str {
        self.protocol.path()
    }

    fn is_otlp(&self) -> bool {
        matches!(self.protocol, Protocol::Otlp(_))
    }

    fn accept(&self, request: &[u8], _: i64) -> Result<RequestCounts, WriteRejection> {
        if !request.starts_with(&GZIP_MAGIC) {
            return self.ledger.accept(self.protocol, request);
        }

        let mut decompressed = Vec::new();
        match GzDecoder::new(request).take(MAX_BODY_BYTES as u64).read_to_end(&mut decompressed) {
            Ok(..MAX_BODY_BYTES) => self.ledger.accept(self.protocol, &decompressed),
            _ => Err(WriteRejection::Otlp("corrupt or oversized gzip stream")),
        }
    }
}
