//! Distinguishes invalid data from a wrong setting, which some receivers reject with the same status.
//!
//! The rule: **data is dropped only if it is rejected before and after a request without data gets another
//! response.** That request cannot be invalid and overtakes nothing. If it is rejected like the data, the
//! data is not the cause, and the rejection is a failure like that of a wrong URL.

use std::time::Duration;

use tokio::time::timeout;

use super::request::Request;
use super::{AttemptResult, Shard};
use crate::payload::Payload as _;
use crate::protocol::Protocol;
use crate::response::{Outcome, Response};

/// How long a shard waits for the response to a request without data, if the protocol sets no lower limit.
const EMPTY_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

impl<R: Protocol> Shard<R> {
    /// Drops a rejected request that cannot be split, unless its data may not be the cause.
    pub(super) async fn verify_rejection(
        &mut self,
        request: &Request<R>,
        rejection: Response,
        attempt: u32,
    ) -> AttemptResult {
        // A sender that waits for the response still has the data.
        if rejection.is_about_time() || request.first().awaits_response() {
            return self.discard(request, &rejection);
        }

        let sending = self.context.protocol.send_empty(request.first());
        let Ok(reference) = timeout(EMPTY_REQUEST_TIMEOUT, sending).await else {
            return AttemptResult::Failed(Response::transport_error("no response".to_owned()));
        };
        if reference.has_same_cause(&rejection) {
            return AttemptResult::Failed(rejection);
        }
        if reference.outcome == Outcome::Failed && reference.suggests_outage() {
            return AttemptResult::Failed(reference);
        }

        // The setting may have been corrected since the rejection.
        self.context.protocol.count_retry(&request.built.request);
        let rejection = match self.attempt(request, attempt.saturating_add(1)).await {
            AttemptResult::Failed(again) if again.outcome == Outcome::Rejected => again,
            result => return result,
        };

        // The search has run out of budget. It continues in the isolation queue, where it delays nothing.
        if request.built.rows > 1 && self.isolate(request, &rejection).await {
            return AttemptResult::Finished;
        }
        self.discard(request, &rejection)
    }
}
