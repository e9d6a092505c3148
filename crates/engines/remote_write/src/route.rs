//! Tests the way to the receiver with a request that has no samples.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::sender::{EMPTY_REQUEST, PROBE_ENCODING, Sender, probe_response};

/// How long a probe waits for its response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The way from an endpoint to its receiver. Its probes do not count in the endpoint's metrics.
#[derive(Clone)]
pub struct Route(pub(crate) Arc<Sender>);

impl Route {
    /// Sends one probe for a tenant. An empty name selects the default tenant.
    pub async fn probe_tenant(&self, tenant: &str) -> delivery::Response {
        let headers = self.0.headers(PROBE_ENCODING, Some(tenant).filter(|tenant| !tenant.is_empty()));
        probe_response(self.0.post(headers, Bytes::from_static(EMPTY_REQUEST)), PROBE_TIMEOUT).await
    }
}
