//! The policy for rejected requests: halve them within the budget, and give up what remains.

use std::time::Duration;

use self_metrics::LossCause;
use tokio::time::Instant;

use super::request::Request;
use super::request_budget::Expense;
use super::splits::{SplitCause, SplitStack};
use super::{AttemptResult, Shard};
use crate::payload::Payload;
use crate::protocol::{Protocol, StreamId};
use crate::queue::Slice;
use crate::response::{Outcome, RejectedRows, Response};
use crate::size_limit::MIN_LIMIT;
use crate::status::LossScope;

/// With slower responses, the search in one scrape takes a large part of a scrape interval.
const SLOW_REJECTION: Duration = Duration::from_millis(250);
/// If nothing is accepted in this time, a backlog is probably invalid as a whole. It equals the default batch
/// deadline, and covers five halvings at one second each.
const MAX_FUTILE_HALVING: Duration = Duration::from_secs(5);
/// An outdated backlog ends at least this long before the fresh scrapes, because other nodes waited for it.
const MIN_GAP_MS: i64 = 10_000;

impl<R: Protocol> Shard<R> {
    /// Halves or gives up a request that was rejected after `elapsed`.
    pub(super) async fn handle_rejection(
        &mut self,
        request: &Request<R>,
        response: &Response,
        elapsed: Duration,
    ) -> AttemptResult {
        let now = Instant::now();
        self.context.queue.record_processed(0, elapsed);
        self.context.queue.record_rejected();

        if response.is_about_time() && self.begin_separating_overtaken(request, now) {
            self.splits = SplitStack::default();
            return self.replace(request);
        }

        let is_overtaken = self.context.policy.overtaken.lock().contains(request.first());
        let futile_time = if is_overtaken { &mut self.overtaken_time } else { &mut self.futile_time };
        *futile_time += elapsed;
        let is_futile = *futile_time > MAX_FUTILE_HALVING;

        // The next scrapes of a target are not at fault if this one was merely too late.
        if self.has_one_target(request) && !is_overtaken {
            self.context.policy.rejected_targets.lock().record(request.first(), now);
        }

        let may_all_be_invalid = response.is_about_time() || self.has_rejected_targets(request);

        if may_all_be_invalid && is_futile {
            // The remaining halves join the next request.
            self.splits = SplitStack::default();
        } else if !(may_all_be_invalid && self.is_slow_search(request, elapsed)) && self.halve(request) {
            return self.replace(request);
        }

        let outdated = self.outdated_part(request, response);
        self.give_up(outdated.as_ref().unwrap_or(request), response).await
    }

    /// Records an error about time. Returns whether the request has overtaken scrapes that get their own
    /// requests from now on.
    fn begin_separating_overtaken(&self, request: &Request<R>, now: Instant) -> bool {
        let mut overtaken = self.context.policy.overtaken.lock();

        overtaken.record_rejection(now)
            && request.slices.iter().any(|slice| overtaken.contains(&slice.payload))
    }

    /// Returns whether overdue data would wait for a search within one scrape, at `elapsed` per request.
    pub(super) fn is_slow_search(&self, request: &Request<R>, elapsed: Duration) -> bool {
        elapsed >= SLOW_REJECTION
            && request.slices.len() == 1
            && self.has_one_target(request)
            && self.is_behind()
    }

    pub(super) fn is_behind(&self) -> bool {
        self.context.queue.with_queue(|queue| queue.is_behind(Instant::now()))
    }

    /// After an error about time, returns the payloads before the longest gap between those of the request.
    /// The others may be fresh, so they get another attempt if the budget covers it.
    fn outdated_part(&mut self, request: &Request<R>, response: &Response) -> Option<Request<R>> {
        let mut times: Vec<i64> = request.slices.iter().map(|slice| slice.payload.time()).collect();
        times.sort_unstable();

        let (gap_ms, gap_start) =
            times.windows(2).map(|pair| (pair[1].saturating_sub(pair[0]), pair[0])).max()?;
        if !response.is_about_time() || gap_ms < MIN_GAP_MS || !self.try_spend(Expense::SingleRequest) {
            return None;
        }

        let mut outdated = request.slices.iter().filter(|slice| slice.payload.time() <= gap_start).cloned();
        let first = outdated.next()?;
        Some(self.build_from(first, outdated))
    }

    /// Returns whether a request has one source that is a single stream. A source of logs or OTLP has many.
    fn has_one_target(&self, request: &Request<R>) -> bool {
        let first = request.first();
        let (target, affinity) = (first.target(), first.affinity());

        // The source of a push has many senders, unless the payload identifies its own.
        (R::Payload::can_move(first.source()) || target != affinity)
            && request.slices.iter().all(|slice| slice.payload.target() == target)
            && self.context.protocol.streams(first) == [(StreamId(affinity), first.rows())]
    }

    /// Returns whether a request consists of targets that keep being rejected.
    fn has_rejected_targets(&self, request: &Request<R>) -> bool {
        self.context.policy.rejected_targets.lock().contains(request.first())
    }

    /// Returns whether a rejection may have another cause than the data, so that the request must be kept.
    pub(super) async fn may_be_wrong_setting(
        &mut self,
        request: &Request<R>,
        response: &Response,
        sent_at: Instant,
    ) -> bool {
        let is_ambiguous = match response.outcome {
            // A 500 counts as a rejection only if its text is known.
            Outcome::Rejected => response.status < 500,
            Outcome::Partial(RejectedRows::Unknown) => response.status == 400,
            Outcome::TooLarge => request.built.rows == 1 && request.built.bytes < MIN_LIMIT,
            _ => false,
        };

        // No setting causes an error about a time, and a sender that waits still has its data.
        if !is_ambiguous || response.is_about_time() || request.first().awaits_response() {
            return false;
        }

        let empty_requests = &self.context.policy.empty_requests;
        !empty_requests.is_about_data(&*self.context.protocol, request.first(), response, sent_at).await
    }

    /// Replaces a request that is too large with smaller ones, or gives up its only row.
    pub(super) async fn shrink(&mut self, request: &Request<R>, response: Response) -> AttemptResult {
        let size_limit = &self.context.size_limit;
        let now = Instant::now();

        let is_limit_stated = size_limit.adopt_stated_rows(&response, request.built.rows, now);
        if is_limit_stated || self.splits.split(&request.slices, SplitCause::Limit) {
            if !is_limit_stated {
                size_limit.lower(request.built.bytes, None, now);
            }

            let event = "request is too large for the backend; sending smaller requests";
            self.context.main.warn(event, &response.error().message);
            return self.replace(request);
        }

        // If even small rows are too large, each of them costs a halving, which the budget must bound.
        if request.built.bytes < MIN_LIMIT && !self.try_spend(Expense::HalvingBetween) {
            return AttemptResult::Failed(response);
        }
        self.give_up(request, &response).await
    }

    /// Halves a request between its payloads, or else between its streams, or else between its rows. Returns
    /// false if it has one row, or if the budget does not cover the halves.
    pub(super) fn halve(&mut self, request: &Request<R>) -> bool {
        let parts = match &request.slices[..] {
            [only] if only.rows.len() < 2 => return false,
            [only] => self.streams_of(only).map(|(_, slice)| slice).collect(),
            several => several.to_vec(),
        };

        let expense = match parts.len() {
            0 | 1 => Expense::HalvingWithin,
            _ if self.has_rejected_targets(request) => Expense::HalvingRejectedTargets,
            _ => Expense::HalvingBetween,
        };
        self.try_spend(expense) && self.splits.split(&parts, SplitCause::Content)
    }

    /// Divides a slice wherever its stream changes.
    pub(super) fn streams_of(
        &self,
        slice: &Slice<R::Payload>,
    ) -> impl Iterator<Item = (StreamId, Slice<R::Payload>)> + use<R> {
        let slice = slice.clone();
        let mut next_row = 0;

        self.context.protocol.streams(&slice.payload).into_iter().filter_map(move |(stream, length)| {
            let rows = next_row.max(slice.rows.start)..(next_row + length).min(slice.rows.end);
            next_row += length;

            (!rows.is_empty()).then(|| (stream, slice.part(rows)))
        })
    }

    pub(super) fn try_spend(&self, expense: Expense) -> bool {
        self.context.policy.budget.lock().try_spend(expense, Instant::now())
    }

    /// Counts the rows of a request as failed, sets them aside if a correction can make them valid, and
    /// passes the status to senders that wait for it.
    pub(super) async fn give_up(&mut self, request: &Request<R>, response: &Response) -> AttemptResult {
        // An error about time may concern only one of several senders, which all rely on their acknowledgment.
        let may_have_valid = request.slices.len() > 1 && request.first().is_protected();
        let is_recoverable =
            (!response.is_about_time() || may_have_valid) && !request.first().awaits_response();
        let (event, scope) = match response.outcome {
            Outcome::Unsendable => ("failed to build a request; dropping its data", LossScope::Request),
            Outcome::Failed => ("retry limit reached; dropping the request", LossScope::Endpoint),
            _ if is_recoverable => {
                self.set_aside(request, response).await;
                ("the backend rejected a request; its data is set aside", LossScope::Request)
            }
            _ => ("the backend rejected a request; its data is dropped", LossScope::Request),
        };

        let cause = match response.outcome {
            Outcome::Unsendable => Some(LossCause::Unsupported),
            // A sender that waits gets the failure, and retries.
            Outcome::Failed => (!request.first().awaits_response()).then_some(LossCause::RetryLimit),
            _ => (!is_recoverable).then_some(response.loss_cause()),
        };
        if let Some(cause) = cause {
            self.context.count_rows(&request.built, &[(cause, request.built.rows)]);
        }

        let error = response.describe(request.first());
        self.context.queue.clear_retrying();
        self.context.protocol.count_drop(&request.built.request, response);
        self.context.main.report_loss(event, request.built.kept_rows, scope, &error);

        request.reject(response.status, &error.message);
        self.finish(request, Instant::now());
        AttemptResult::Finished
    }
}
