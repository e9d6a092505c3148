//! What the responses to other requests show about one that keeps failing. This module does no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::partition_key::PartitionKey;
use crate::protocol::StreamId;
use crate::status::INCIDENT_WINDOW;

/// A request is the cause once this many of its failures have each followed a success of other data. If the
/// receiver fails at random, that has a probability of about one in a million.
pub(super) const FAILURES_TO_CONFIRM: u32 = 10;
/// Those failures must span this time, so that a brief fault of a part of the receiver confirms nothing.
const TIME_TO_CONFIRM: Duration = Duration::from_secs(10);
/// A tenant without failures is forgotten after this time, which exceeds the longest default backoff.
const RETENTION: Duration = Duration::from_secs(600);

/// The evidence of all shards of an endpoint. Only tenants with a recent unexplained failure have an entry.
#[derive(Default)]
pub(in crate::shards) struct Evidence(BTreeMap<PartitionKey, TenantEvidence>);

impl Evidence {
    /// Records that the receiver has stored data of a tenant.
    pub fn record_success(&mut self, tenant: PartitionKey, now: Instant) {
        if let Some(evidence) = self.0.get_mut(&tenant) {
            evidence.counts.successes += 1;
            evidence.succeeded_at = Some(now);
        }
    }

    /// Returns the evidence of a tenant whose request has just failed.
    pub(super) fn after_failure(&mut self, tenant: PartitionKey, now: Instant) -> &mut TenantEvidence {
        self.0.retain(|_, evidence| evidence.failed_at.is_some_and(|at| now < at + RETENTION));

        let evidence = self.0.entry(tenant).or_default();
        evidence.failed_at = Some(now);
        evidence.confirmed.retain(|_, at| now < *at + INCIDENT_WINDOW);
        evidence
    }
}

/// The evidence of one tenant. Other tenants show nothing about its settings and limits.
#[derive(Default)]
pub(super) struct TenantEvidence {
    pub counts: ResponseCounts,
    failed_at: Option<Instant>,
    succeeded_at: Option<Instant>,
    /// When each stream last caused each status. A shard adds at most one per [`TIME_TO_CONFIRM`].
    confirmed: BTreeMap<(StreamId, u16), Instant>,
}

impl TenantEvidence {
    /// Records that the data of `stream` causes `status`.
    pub fn confirm(&mut self, stream: StreamId, status: u16, now: Instant) {
        self.confirmed.insert((stream, status), now);
    }

    /// Returns the streams that are known to cause `status`, unless the receiver may be down.
    pub fn causes_of(&self, status: u16, now: Instant) -> Vec<StreamId> {
        let is_up = self.succeeded_at.is_some_and(|at| now < at + INCIDENT_WINDOW);
        let causes = self.confirmed.keys().filter(|(_, caused)| is_up && *caused == status);

        causes.map(|(stream, _)| *stream).collect()
    }
}

/// The responses for one tenant.
#[derive(Clone, Copy, Default)]
pub(super) struct ResponseCounts {
    successes: u64,
    /// Failures of data that had not failed before. If repeated ones counted, two senders of invalid data
    /// would prevent each other's confirmation.
    pub new_failures: u64,
}

/// The failures of one request during which all other data has succeeded.
#[derive(Default)]
pub(super) struct Streak {
    counts_at_last_failure: Option<ResponseCounts>,
    failures: u32,
    started: Option<Instant>,
}

impl Streak {
    /// Records a failure of the request. Returns whether other data has succeeded since the previous one.
    pub fn record_failure(&mut self, counts: ResponseCounts, now: Instant) -> bool {
        let follows_success = self.precedes_success(counts);
        let previous = self.counts_at_last_failure.replace(counts).unwrap_or(counts);

        if counts.new_failures != previous.new_failures {
            self.failures = 0;
            self.started = None;
        } else if follows_success {
            self.failures += 1;
            self.started.get_or_insert(now);
        }
        follows_success
    }

    /// Returns whether other data has succeeded since the last failure of the request.
    pub fn precedes_success(&self, counts: ResponseCounts) -> bool {
        self.counts_at_last_failure.is_some_and(|previous| counts.successes > previous.successes)
    }

    /// Returns whether the request fails because of its data.
    pub fn is_confirmed(&self, now: Instant) -> bool {
        self.failures >= FAILURES_TO_CONFIRM && self.started.is_some_and(|at| now >= at + TIME_TO_CONFIRM)
    }
}
