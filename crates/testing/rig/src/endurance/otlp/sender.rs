//! Posts numbered log records to one node over OTLP/HTTP.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode, header};
use http_body_util::Full;
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use loadtest::local_cluster::Node;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use super::records::{RecordStates, encode};

const REQUESTS_PER_SECOND: u64 = 5;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The sender of one stream. It has one request in flight and retries it until the node acknowledges it.
pub(super) struct Sender {
    pub(super) node: Arc<Node>,
    pub(super) url: String,
    pub(super) stream: usize,
    /// Records per second. At least 1.
    pub(super) rate: u64,
    pub(super) ledger: Arc<RecordStates>,
    pub(super) stop: Arc<AtomicBool>,
}

impl Sender {
    /// Sends until `stop` is set. It does not catch up after the node was unavailable.
    pub(super) async fn run(self) {
        let client: Client<HttpConnector, Full<Bytes>> = Client::builder(TokioExecutor::new()).build_http();
        let batch_size = self.rate.div_ceil(REQUESTS_PER_SECOND);
        let mut ticks = interval(Duration::from_secs_f64(batch_size as f64 / self.rate as f64));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !self.stop.load(Ordering::Relaxed) {
            let body = Bytes::from(encode(self.stream, self.ledger.allocate(self.stream, batch_size)));
            // The port of a stopped node may belong to another process.
            while !(self.node.is_alive() && self.post(&client, body.clone()).await) {
                sleep(RETRY_DELAY).await;
            }
            self.ledger.acknowledge(self.stream);
            ticks.tick().await;
        }
    }

    /// Returns whether the node acknowledged the request.
    async fn post(&self, client: &Client<HttpConnector, Full<Bytes>>, body: Bytes) -> bool {
        let request = Request::post(&self.url).header(header::CONTENT_TYPE, "application/x-protobuf");
        let Ok(request) = request.body(Full::new(body)) else { return false };
        let response = timeout(REQUEST_TIMEOUT, client.request(request)).await;
        matches!(response, Ok(Ok(response)) if response.status() == StatusCode::OK)
    }
}
