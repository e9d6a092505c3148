//! The base for receivers that collect metrics at intervals: the schedule, health and own metrics.

use std::future::{Future, pending};
use std::time::Duration;

use cluster::{Cluster, Leadership};
use component::{
    BuildError, ClassifiedError, Component, Context, FailureLog, Fanout, NoExports, RunError, Setup,
    Stability, WorkOutcome,
};
use otlp::encode::TimeRange;
use otlp::{Kind, Origin, Otlp, Part, Telemetry};
use prometheus::IntCounter;
use syntax::Block;
use tokio::time::Instant;

use super::item_counters::{self, Outcome};
use crate::Output;
use crate::own_metrics::Identified;

/// When and on which nodes a receiver collects.
pub(crate) struct Schedule {
    pub interval: Duration,
    pub initial_delay: Duration,
    /// Whether only one node of a cluster collects.
    pub is_clustered: bool,
}

/// The result of one collection.
#[derive(Default)]
pub(crate) struct Collection {
    /// An encoded export request.
    pub request: Vec<u8>,
    pub points: usize,
    /// The reason why some metrics are missing.
    pub partial_error: Option<ClassifiedError>,
}

/// A source of metrics that is polled. Each set of arguments gets a new instance.
pub(crate) trait Poll: Sized + Send + Sync + 'static {
    const NAME: &'static str;
    const STABILITY: Stability;
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    fn new(arguments: &Self::Arguments) -> Result<Self, String>;

    fn schedule(arguments: &Self::Arguments) -> Schedule;

    fn output(arguments: &Self::Arguments) -> &Output;

    /// Collects the metrics. The future is dropped when the arguments change or the component stops.
    fn collect(
        &self,
        time_range: TimeRange,
    ) -> impl Future<Output = Result<Collection, ClassifiedError>> + Send;
}

/// Validates the argument `collection_interval`.
pub(super) fn check_interval(interval: Duration) -> Result<(), String> {
    if interval.is_zero() { Err("collection_interval must be greater than 0".to_owned()) } else { Ok(()) }
}

/// Adapts a [`Poll`] to the `Component` trait.
pub(crate) struct Polling<P> {
    source: P,
    schedule: Schedule,
    next: Fanout<Otlp>,
    due: Instant,
    /// The start time of the data points.
    started_at: u64,
    accepted: IntCounter,
    rejected: IntCounter,
}

impl<P: Poll> Component for Polling<P> {
    const NAME: &'static str = P::NAME;
    const STABILITY: Stability = P::STABILITY;
    type Arguments = P::Arguments;
    type Exports = NoExports;

    fn build(arguments: P::Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        Ok((Self::new(&arguments, setup)?, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let (setup, debug_info) = (context.setup().clone(), NoExports {});
        let (mut leadership, mut log) = (None, FailureLog::default());
        setup.health().healthy("waiting for the first collection");
        loop {
            if !self.schedule.is_clustered {
                leadership = None;
            } else if leadership.is_none() {
                let cluster = setup.services().get::<Cluster>();
                leadership = Some(Leadership::new(cluster.as_deref(), setup.id()));
            }
            let work = self.poll_once(leadership.as_mut(), &setup, &mut log);
            let outcome = context.run_until_event(&debug_info, work).await;
            match outcome {
                WorkOutcome::Done(()) => {}
                WorkOutcome::Update(arguments) => match Self::new(&arguments, &setup) {
                    Ok(updated) => self = Self { started_at: self.started_at, ..updated },
                    Err(error) => setup.health().reject_update(error),
                },
                WorkOutcome::Stop => return Ok(()),
            }
        }
    }
}

impl<P: Poll> Polling<P> {
    fn new(arguments: &P::Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let metrics = Identified::new("receiver", P::NAME, setup);
        let counter = |outcome: Outcome| {
            let counters = item_counters::register(&metrics, Kind::Metrics, outcome);
            counters.map(|counters| counters.with_label_values(&[""])).map_err(BuildError::new)
        };
        let schedule = P::schedule(arguments);
        Ok(Self {
            source: P::new(arguments).map_err(BuildError::new)?,
            next: Fanout::new(P::output(arguments).receivers(), setup).map_err(BuildError::new)?,
            due: Instant::now() + schedule.initial_delay,
            schedule,
            started_at: otlp::now(),
            accepted: counter(Outcome::Accepted)?,
            rejected: counter(Outcome::Rejected)?,
        })
    }

    /// Waits until a collection is due and runs it. Returns early if the leadership changes.
    async fn poll_once(
        &mut self,
        mut leadership: Option<&mut Leadership>,
        setup: &Setup,
        log: &mut FailureLog,
    ) {
        let leadership_change = async {
            match leadership.as_mut() {
                Some(leadership) => leadership.changed().await,
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            () = leadership_change => return,
            () = tokio::time::sleep_until(self.due) => {}
        }
        self.due = (self.due + self.schedule.interval).max(Instant::now());
        if leadership.is_some_and(|leadership| !leadership.is_leader()) {
            return setup.health().healthy("another node of the cluster collects the metrics");
        }
        let result = self.source.collect(TimeRange { start: self.started_at, end: otlp::now() }).await;
        match result.map(|collection| self.forward(collection)) {
            Ok(None) => {
                log.update(setup.id(), "");
                setup.health().healthy("collecting");
            }
            Ok(Some(warning)) => {
                log.update(setup.id(), &warning.message);
                setup.health().degraded(warning);
            }
            Err(error) => {
                log.update(setup.id(), &error.message);
                setup.health().unhealthy(error);
            }
        }
    }

    /// Forwards the metrics. Returns the reason if some of them are missing or were dropped.
    fn forward(&self, collection: Collection) -> Option<ClassifiedError> {
        let Collection { request, points, partial_error } = collection;
        let origin = (!self.schedule.is_clustered).then(|| Origin::local().into());
        let metrics = Part { bytes: request.into(), items: points, origin, ..Part::default() };

        if points > 0
            && let Err(capacity) = self.next.send(Telemetry::from_part(Kind::Metrics, metrics))
        {
            self.rejected.inc_by(points as u64);
            return Some(format!("dropped a collection: {capacity}; check the downstream components").into());
        }
        self.accepted.inc_by(points as u64);
        partial_error
    }
}
