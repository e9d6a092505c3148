//! Distinguishes invalid data from a wrong setting, which some receivers reject with the same status. A
//! request without data cannot be invalid, so if it is rejected alike, the data is not the cause.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::partition_key::PartitionKey;
use crate::protocol::Protocol;
use crate::response::{Outcome, Response};

/// The minimum time between two empty requests of a tenant.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long a shard waits for the response, if the protocol sets no lower limit.
const TIMEOUT: Duration = Duration::from_secs(30);
/// A tenant without rejections is forgotten after this time, which exceeds the longest default backoff.
const RETENTION: Duration = Duration::from_secs(600);

/// The last empty request of one tenant. It stays locked during a request, which all shards share.
type LastResponse = Arc<tokio::sync::Mutex<Option<EmptyResponse>>>;

/// The response to an empty request, and the one before it.
struct EmptyResponse {
    received_at: Instant,
    current: Response,
    previous: Option<Response>,
}

/// The responses to the empty requests of an endpoint.
#[derive(Default)]
pub(super) struct EmptyRequests {
    /// Each tenant has the time of its last rejection.
    tenants: Mutex<BTreeMap<PartitionKey, (Instant, LastResponse)>>,
}

impl EmptyRequests {
    /// Returns whether the `rejection` of a payload that was sent at `sent_at` is about its data.
    pub async fn is_about_data<R: Protocol>(
        &self,
        protocol: &R,
        payload: &R::Payload,
        rejection: &Response,
        sent_at: Instant,
    ) -> bool {
        let last = self.last_response(PartitionKey::for_payload(payload));
        let mut last = last.lock().await;

        if last.as_ref().is_none_or(|empty| empty.received_at.elapsed() >= INTERVAL) {
            let response = timeout(TIMEOUT, protocol.send_empty(payload)).await;
            let current = response.unwrap_or_else(|_| Response::transport_error("no response".to_owned()));
            let previous = last.take().map(|empty| empty.current);

            *last = Some(EmptyResponse { received_at: Instant::now(), current, previous });
        }

        // A setting may be corrected between a rejection and the next empty request, which any shard may have
        // sent. So the previous response counts too, and the data gets one more attempt.
        last.as_ref().is_some_and(|empty| {
            let previous = empty.previous.as_ref().filter(|_| sent_at <= empty.received_at);
            differs(&empty.current, rejection) && previous.is_none_or(|previous| differs(previous, rejection))
        })
    }

    fn last_response(&self, tenant: PartitionKey) -> LastResponse {
        let now = Instant::now();
        let mut tenants = self.tenants.lock();
        tenants.retain(|_, (rejected_at, _)| now < *rejected_at + RETENTION);

        let (rejected_at, last) = tenants.entry(tenant).or_insert_with(|| (now, LastResponse::default()));
        *rejected_at = now;
        last.clone()
    }
}

/// Returns whether the receiver has processed an `empty` request, with another result than the `rejection`.
fn differs(empty: &Response, rejection: &Response) -> bool {
    let is_unavailable = empty.outcome == Outcome::Failed && empty.suggests_outage();

    !is_unavailable && !empty.has_same_cause(rejection)
}
