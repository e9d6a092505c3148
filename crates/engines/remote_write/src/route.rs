//! The way to the receiver: tests it with a request that has no samples, and replaces it with a relay.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName};

use crate::send::{self, Post, PostError, Response};
use crate::sender::{EMPTY_REQUEST, PROBE_ENCODING, Sender, probe_response};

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
        probe_response(request, PROBE_TIMEOUT).await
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
