//! The route from a node to the mock receivers of `loadtest`, with the faults on that route.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt as _, Full};
use net::{Error, ErrorKind, ResponseBody, Step};
use rig::chaos::Fault;
use sink::Transport;
use tokio::time::sleep;

use super::surroundings::Uplink;
use crate::virtual_time::now_ms;

/// The receiver of the aggregates, which no fault affects.
pub const AGGREGATES_URL: &str = "http://aggregates.invalid/write";
/// The time between storing a request and the arrival of its response.
const LATENCY: Duration = Duration::from_millis(20);
const SLOW_LATENCY: Duration = Duration::from_secs(1);

/// What a node experiences during [`Fault::ExpiredToken`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Denial {
    /// All requests get this status.
    Status(u16),
    /// Requests with data get 401, and probes succeed.
    ReadOnly,
    /// Connections are refused.
    Refused,
    /// Packets are dropped, so requests time out.
    Dropped,
}

impl Transport for Uplink {
    fn send(&self, request: Request<Full<Bytes>>) -> BoxFuture<'_, Result<Response<ResponseBody>, Error>> {
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let body = body.collect().await.unwrap().to_bytes();

            self.check_connection(&head.uri).await?;
            let response = if self.surroundings.options.pushes && self.denial(&head.uri).is_none() {
                self.surroundings.pushes.store(self.node, &head, &body).await
            } else {
                self.respond(&head.uri, &body).await
            };

            sleep(if self.surroundings.has(Fault::SlowLinks) { SLOW_LATENCY } else { LATENCY }).await;
            Ok(response.map(|text| Bytes::from(text).into()))
        })
    }

    fn check_connection<'a>(&'a self, uri: &'a Uri) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.connect().await;

            match self.denial(uri) {
                Some(Denial::Dropped) => std::future::pending().await,
                Some(Denial::Refused) => Err(Error {
                    step: Step::Connect,
                    url: uri.to_string().into(),
                    cause: "connection refused".into(),
                    kind: ErrorKind::ConnectionRefused,
                }),
                _ => Ok(()),
            }
        })
    }
}

impl Uplink {
    fn denial(&self, uri: &Uri) -> Option<Denial> {
        let surroundings = &self.surroundings;

        if uri == AGGREGATES_URL {
            None
        } else if surroundings.has(Fault::ExpiredToken(self.node)) {
            Some(surroundings.options.denial)
        } else if surroundings.has(Fault::ReceiverDown) {
            Some(Denial::Refused)
        } else {
            surroundings.has(Fault::ReceiverUnavailable).then_some(Denial::Status(503))
        }
    }

    async fn respond(&self, uri: &Uri, body: &[u8]) -> Response<String> {
        // Snappy starts with the uncompressed length.
        let is_probe = body.first().is_none_or(|length| *length == 0);
        let reject =
            |status: u16| Response::builder().status(status).body("injected fault".to_owned()).unwrap();

        let aggregate_receiver =
            self.surroundings.aggregate_receiver.as_ref().filter(|_| uri == AGGREGATES_URL);
        let receiver = aggregate_receiver.unwrap_or(&self.surroundings.receiver);

        match self.denial(uri) {
            Some(Denial::Status(status)) => reject(status),
            Some(Denial::ReadOnly) if !is_probe => reject(401),
            _ => receiver.respond(&self.node.to_string(), body, now_ms()).await,
        }
    }
}
