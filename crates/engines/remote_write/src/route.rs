//! The way to the receiver: tests it with a request that has no samples, and replaces it with a relay.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName};
use tokio::time::timeout;

use crate::classify::describe;
use crate::encode::Message;
use crate::negotiation::{Compression, Encoding};
use crate::send::{self, Post, PostError, Response};
use crate::sender::Sender;

/// The snappy block of an empty message.
const EMPTY_REQUEST: &[u8] = &[0];
/// The encoding that every receiver supports.
const PROBE_ENCODING: Encoding = Encoding { message: Message::V1, compression: Compression::Snappy };
/// How long a probe waits for its response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The way from an endpoint to its receiver. As a [`Post`], it sends with the endpoint's own client. Neither
/// those requests nor probes count in the endpoint's metrics.
#[derive(Clone)]
pub struct Route(pub(crate) Arc<Sender>);

impl Route {
    /// Sends one probe with the endpoint's own client.
    pub async fn probe(&self) -> delivery::Response {
        self.probe_through(self).await
    }

    /// Like [`Self::probe`], for a tenant. An empty name selects the default tenant.
    pub async fn probe_tenant(&self, tenant: &str) -> delivery::Response {
        self.send_probe(self, Some(tenant).filter(|tenant| !tenant.is_empty())).await
    }

    /// Sends one probe with `client`.
    pub async fn probe_through(&self, client: &impl Post) -> delivery::Response {
        self.send_probe(client, None).await
    }

    async fn send_probe(&self, client: &impl Post, tenant: Option<&str>) -> delivery::Response {
        let request = client.post(self.0.headers(PROBE_ENCODING, tenant), Bytes::from_static(EMPTY_REQUEST));

        let Ok(result) = timeout(PROBE_TIMEOUT, request).await else {
            return delivery::Response::transport_error(format!(
                "no response within {} s",
                PROBE_TIMEOUT.as_secs()
            ));
        };
        match &result {
            Ok(Response { status, body_excerpt, .. }) => {
                delivery::Response::new(delivery::classify(*status, body_excerpt), *status, describe(&result))
            }
            Err(_) => delivery::Response::transport_error(describe(&result)),
        }
    }

    /// Returns whether `body` is that of a probe.
    #[must_use]
    pub fn is_probe(body: &[u8]) -> bool {
        body == EMPTY_REQUEST
    }

    /// Sends the endpoint's further requests with `relay`, or with its own client again if that is `None`.
    pub fn set_relay(&self, relay: Option<impl Post>) {
        *self.0.relay.lock() = relay.map(send::box_post);
    }

    /// Returns whether the endpoint sets this header on requests itself.
    #[must_use]
    pub fn is_protocol_header(&self, name: &HeaderName) -> bool {
        [send::RETRY_ATTEMPT, send::VICTORIA_METRICS_VERSION].contains(name)
            || self.0.headers(PROBE_ENCODING, Some("tenant")).contains_key(name)
    }
}

impl Post for Route {
    async fn post(&self, headers: HeaderMap, body: Bytes) -> Result<Response, PostError> {
        (self.0.direct)(headers, body).await
    }
}
