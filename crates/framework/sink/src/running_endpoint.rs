//! One running endpoint of a writer: its state, and the ways in which it stops.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use component::EndpointReport;
use component::{ClassifiedError, EndpointCondition, Stop};
use delivery::{DrainResult, FINAL_RESPONSE_TIMEOUT, HeavyRejection, Payload as _, Status};
use model::flow::Consume;
use self_metrics::{Fate, LossCause};

use crate::account::{EndpointAccount, deleted_letters};
use crate::connected_queue::ConnectedQueue;
use crate::idle_probe::IdleProbe;
use crate::names::EndpointIdentity;
use crate::queue_dirs;
use crate::remainder::{Amount, Remainder};
use crate::writer::{EXIT_DEADLINE, EndpointError, EndpointState, Writer};

/// How long the endpoints of a failed component may send before its restart. The disk queue keeps the rest.
const RESTART_DEADLINE: Duration = Duration::from_secs(5);

/// An endpoint of a writer, from its start until it has stopped.
pub(crate) struct RunningEndpoint<W: Writer> {
    pub name: String,
    pub endpoint: W::Endpoint,
    /// The directory of the endpoint's disk queue.
    pub dir: PathBuf,
    pub delivery: ConnectedQueue<W::Payload>,
    pub consumer: Arc<dyn Consume<W::Output>>,
    pub idle_probe: IdleProbe,
    pub account: EndpointAccount,
}

impl<W: Writer> RunningEndpoint<W> {
    /// Sends the remaining data, or transfers it to other nodes. Whatever is left is an error, because the
    /// node may never start again with its storage.
    pub async fn leave_cluster(self) {
        let status = self.delivery.status();
        let mut remainder = Remainder {
            name: self.name,
            url: self.endpoint.url().to_string(),
            dir: self.dir,
            unit: W::Payload::ROW_NAME,
            dead_letters: self.delivery.dead_letters(),
            account: self.account,
            amount: Amount::AtMost(status.disk_samples + status.pending_samples as u64),
        };

        remainder.complete(self.delivery.exit().await);
    }

    /// Sends the remaining data. Whatever is left stays on disk.
    pub async fn stop(self, stop: Stop) {
        if stop == Stop::Removed {
            let dir = self.dir.clone();
            let advice = queue_dirs::orphaned_component_message(W::Payload::ROW_NAME);
            self.drain(EXIT_DEADLINE - FINAL_RESPONSE_TIMEOUT, &advice).await;

            // The components of `foreach` items come and go under new IDs.
            return queue_dirs::remove_if_drained::<W::Payload>(&dir);
        }
        if stop == Stop::Restart {
            return self
                .drain(RESTART_DEADLINE, "the component failed; data on disk is sent after its restart")
                .await;
        }
        let advice = format!(
            "stopped before all {} were sent; what is on disk is sent after the next start with the same storage path",
            W::Payload::ROW_NAME
        );
        let undelivered = self.delivery.exit();
        let log_fields =
            EndpointLogFields { remote_name: &self.name, account: &self.account, dir: &self.dir };
        log_fields.report(undelivered.await, &advice);
    }

    /// Sends until the deadline, and logs `advice` if data is lost or remains on disk.
    pub async fn drain(self, deadline: Duration, advice: &str) {
        let log_fields =
            EndpointLogFields { remote_name: &self.name, account: &self.account, dir: &self.dir };
        log_fields.report(self.delivery.shutdown(deadline).await, advice);
    }

    /// Stops immediately and moves the disk queue to the successor's directory.
    pub async fn stop_for_successor(self, successor: &Path) {
        let DrainResult { lost, on_disk } = self.delivery.shutdown(Duration::ZERO).await;
        self.account.lose(LossCause::Stopped, lost);
        let moved = if self.dir == successor {
            Ok(())
        } else {
            queue_dirs::move_queue::<W::Payload>(&self.dir, successor)
        };
        let remote_name = &*self.name;
        let dir = self.dir.display();
        let rows = W::Payload::ROW_NAME;
        match moved {
            Err(error) if on_disk > 0 => {
                tracing::warn!(remote_name, lost, on_disk, %dir, %error, "{}", queue_dirs::orphaned_endpoint_message(rows));
            }
            _ if lost > 0 => tracing::warn!(
                remote_name,
                lost,
                unit = rows,
                "data was lost while replacing the endpoint because the disk queue is unusable"
            ),
            _ => {}
        }
    }

    /// Returns the endpoint's errors, most severe first.
    pub fn error(&self) -> Option<EndpointError> {
        self.error_in(&self.delivery.status())
    }

    fn error_in(&self, status: &Status) -> Option<EndpointError> {
        if let Some(rejection) = &status.heavy_rejection {
            return Some(Self::heavy_rejection_error(status, rejection));
        }

        let error = status.error();
        if status.is_failing() {
            return Some(EndpointError::failing(error));
        }

        // An impaired endpoint has no failing requests once its node has no targets.
        if let Some(cause) = self.delivery.impairment().and_then(|impairment| impairment.cause()) {
            return Some(EndpointError::failing(cause));
        }

        // A few rejected series are routine with many receivers, and the other data arrives normally.
        let rejection = status.rejected.is_some().then_some((error, EndpointCondition::Rejecting));
        let rate_limited = status
            .rate_limited
            .as_ref()
            .map(|failure| (failure.kind.error(&*failure.message), EndpointCondition::RateLimited));

        self.delivery.stall().or_else(|| {
            let unreachable = || Some((self.idle_probe.failure()?, EndpointCondition::Failing));
            let (error, condition) = rate_limited.or(rejection).or_else(unreachable)?;
            Some(EndpointError { error, condition })
        })
    }

    fn heavy_rejection_error(status: &Status, rejection: &HeavyRejection) -> EndpointError {
        let percent = rejection.share * 100.0;
        let bound = if rejection.is_upper_bound { "up to " } else { "" };
        let summary =
            format_args!("the backend rejects {bound}{percent:.0}% of the {}", W::Payload::ROW_NAME);
        let mut errors = vec![rejection.error.clone().context(summary)];

        // Failed requests and dropped data remain visible behind it.
        let others = Status { rejected: None, ..status.clone() }.error();
        errors.extend((!others.message.is_empty()).then_some(others));

        EndpointError {
            error: ClassifiedError::join(&errors),
            condition: EndpointCondition::RejectingLargeShare,
        }
    }

    /// Returns the report that the API, the UI and the commands read.
    pub fn report(&self) -> EndpointReport {
        let status = self.delivery.status();
        let dead_letters = self.delivery.dead_letters();
        let failure = self.error_in(&status);
        let losses = LossCause::ALL.into_iter().map(|cause| status.totals.get(Fate::Lost(cause)));
        let classify = |failure: &delivery::Failure| failure.kind.error(&*failure.message);

        EndpointReport {
            name: self.name.clone(),
            url: self.account.url.clone(),
            items: self.account.items,
            delivered: status.totals.get(Fate::Delivered),
            filtered: status.totals.get(Fate::Filtered),
            lost: losses.sum::<u64>() + deleted_letters(&dead_letters),
            unconfirmed: status.totals.get(Fate::Lost(LossCause::Unconfirmed)),
            pending: status.pending_samples as u64 + status.disk_samples,
            held: status.held_samples,
            dead_letters: dead_letters.items(),
            disk_bytes: status.disk_bytes,
            disk_max_bytes: status.disk_max_bytes,
            lag: status.lag,
            shared_lag: status.shared_lag,
            failure: failure.map(|failure| {
                (failure.condition, failure.error.kind.error(syntax::redact_urls(&failure.error.message)))
            }),
            fails_only_for_tenants: status.retries_only_tenants
                && status.disk.is_none()
                && status.heavy_rejection.is_none(),
            delayed_tenants: status
                .delayed_tenants
                .iter()
                .map(|(tenant, failure)| (tenant.clone(), classify(failure)))
                .collect(),
            last_rejection: status
                .last_rejection
                .as_ref()
                .map(|(at, failure)| (at.elapsed(), classify(failure))),
            overdue_sources: status.overdue_sources,
        }
    }

    /// Returns what the debug info shows about the endpoint.
    pub fn state(&self) -> EndpointState {
        let status = self.delivery.status();
        let name = self.name.clone();
        let url = self.endpoint.url().to_string();
        let error = self.error_in(&status).map_or_else(String::new, |failure| failure.error.message);

        EndpointState { name, url, error, status }
    }

    /// Returns the endpoint's name and state, if its receiver keeps rejecting a large share of the data.
    pub fn heavy_rejection(&self) -> Option<(String, HeavyRejection)> {
        self.delivery.status().heavy_rejection.map(|rejection| (self.name.clone(), rejection))
    }

    /// Advances the probes of an idle endpoint.
    pub fn tick(&mut self) {
        self.idle_probe.tick(&self.name, &self.delivery.status());
    }

    /// Returns whether `other` connects to the same receiver with the same settings.
    pub fn shares_receiver_with(&self, other: &W::Endpoint) -> bool {
        let url = self.endpoint.url().parsed();
        let other_url = other.url().parsed();

        url.scheme() == other_url.scheme()
            && url.authority() == other_url.authority()
            && W::client(&self.endpoint).0 == W::client(other).0
    }
}

/// The fields that identify an endpoint in log messages.
struct EndpointLogFields<'a> {
    remote_name: &'a str,
    account: &'a EndpointAccount,
    dir: &'a Path,
}

impl EndpointLogFields<'_> {
    fn report(&self, DrainResult { lost, on_disk }: DrainResult, advice: &str) {
        self.account.lose(LossCause::Stopped, lost);
        if lost > 0 || on_disk > 0 {
            let Self { remote_name, account: EndpointAccount { url, .. }, dir } = self;
            tracing::warn!(remote_name, url, lost, on_disk, dir = %dir.display(), "{advice}");
        }
    }
}
