//! Handles a running endpoint that fails although it works on other nodes.
//!
//! The node gives up its targets. Their new samples would then overtake its backlog, so the writer also stops
//! the endpoint, transfers the backlog as a leaving node does, and starts the endpoint again. A node that
//! the cluster cannot spare keeps its targets, and delivers by repeating the transfer.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use cluster::{Cluster, QueueId};
use delivery::ClassifiedError;
use pacing::{Backoff, Jitter};
use parking_lot::Mutex;
use tokio::time::Instant;
use transfer::NodeName;

use super::probe::Reference;

/// How long an endpoint whose probes succeed first counts as impaired. The time doubles with each relapse.
const SUSPENSION: Backoff = Backoff::new(Duration::from_secs(30), Duration::from_secs(480), Jitter::None);

/// The time for which only an accepted request with data ends an impairment. A node without targets has no
/// such requests, so it takes targets again afterwards.
struct Suspension {
    since: Instant,
    relapses: u32,
}

/// Whether an endpoint fails only on this node. The state outlasts a restart of the endpoint, for as long as
/// the writer holds it.
pub struct Impairment {
    cluster: Cluster,
    queue: QueueId,
    cause: Mutex<Option<ClassifiedError>>,
    /// The nodes that receive the backlog.
    pub(super) recipients: Mutex<Vec<NodeName>>,
    /// The last probe of a working peer.
    pub(super) reference: Mutex<Reference>,
    suspension: Mutex<Option<Suspension>>,
    is_transfer_due: AtomicBool,
    /// When another node last held data because of the backlog of this one.
    pub(super) awaited_at: Mutex<Option<Instant>>,
}

impl Impairment {
    pub(super) fn new(cluster: Cluster, queue: QueueId) -> Self {
        Self {
            cluster,
            queue,
            cause: Mutex::default(),
            recipients: Mutex::default(),
            reference: Mutex::default(),
            suspension: Mutex::default(),
            is_transfer_due: false.into(),
            awaited_at: Mutex::default(),
        }
    }

    /// Notes that another node holds a source of which the endpoint has undelivered data.
    pub fn record_awaited(&self) {
        *self.awaited_at.lock() = Some(Instant::now());
    }

    /// Returns why the endpoint fails, if it is impaired.
    pub(crate) fn cause(&self) -> Option<ClassifiedError> {
        self.cause.lock().clone()
    }

    pub(crate) fn is_transfer_due(&self) -> bool {
        self.is_transfer_due.load(Relaxed)
    }

    /// Returns the recipients of the transfer that is due.
    pub(super) fn begin_transfer(&self) -> Vec<NodeName> {
        self.is_transfer_due.store(false, Relaxed);
        self.recipients.lock().clone()
    }

    pub(super) fn request_transfer(&self) {
        self.is_transfer_due.store(true, Relaxed);
    }

    /// Begins a [`Suspension`].
    pub(super) fn suspend(&self) {
        let mut suspension = self.suspension.lock();
        let relapses = suspension.as_ref().map_or(0, |last| last.relapses.saturating_add(1));
        *suspension = Some(Suspension { since: Instant::now(), relapses });
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.suspension.lock().as_ref().is_some_and(|suspension| {
            suspension.since.elapsed() < SUSPENSION.delay_after(suspension.relapses)
        })
    }

    /// Notes that the receiver accepts data.
    pub(super) fn record_delivery(&self) {
        *self.suspension.lock() = None;
    }

    pub(super) fn begin(&self, component: &str, endpoint: &str, cause: &ClassifiedError) {
        let cause = cause.kind.error(syntax::redact_urls(&cause.message));
        let problem = format!(
            "{component} cannot deliver (endpoint {endpoint}: {cause}), but the other nodes can and take its \
             targets; check this node's URL, credentials and network"
        );

        self.set(cause, problem);
    }

    pub(super) fn begin_without_endpoint(&self, component: &str) {
        let problem = format!(
            "{component} has no endpoint, but the other nodes have one and take this node's targets; add an \
             `endpoint` block"
        );
        self.set("no endpoint".into(), problem);
    }

    fn set(&self, cause: ClassifiedError, problem: String) {
        if self.cause.lock().replace(cause).is_none() {
            self.cluster.set_impairment(self.queue, Some(problem));
        }
    }

    pub(super) fn end(&self) {
        self.is_transfer_due.store(false, Relaxed);
        if self.cause.lock().take().is_some() {
            self.cluster.set_impairment(self.queue, None);
        }
    }
}

impl Drop for Impairment {
    fn drop(&mut self) {
        self.end();
    }
}
