//! The base for receivers that collect metrics at intervals: the schedule, health and own metrics.

use std::future::{Future, pending};
use std::time::Duration;

use cluster::{Cluster, Leadership};
use component::{
    BuildError, ClassifiedError, Clustering, Component, Context, FailureLog, Fanout, Footprint, NoExports,
    RunError, Setup, Sharing, Stability, WorkOutcome,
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
    /// Selects the nodes of a cluster of which only one collects.
    pub clustering: Option<Clustering>,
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

    /// Adds the source. See [`Component::declare_footprint`].
    fn declare_footprint(_arguments: &Self::Arguments, _footprint: &mut Footprint) {}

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

    fn declare_footprint(arguments: &P::Arguments, footprint: &mut Footprint) {
        P::declare_footprint(arguments, footprint);
    }

    fn build(arguments: P::Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        Ok((Self::new(&arguments, setup)?, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let (setup, debug_info) = (context.setup().clone(), NoExports {});
        let (mut leadership, mut log) = (None, FailureLog::default());
        let cluster = setup.services().get::<Cluster>();
        let mut sharing = Sharing::Alone;
        setup.health().healthy("waiting for the first collection");
        loop {
            if let Some(cluster) = cluster.as_deref() {
                let current =
                    Sharing::new(self.schedule.clustering.as_ref(), &setup, cluster.is_on_one_host());
                if std::mem::replace(&mut sharing, current) != current {
                    leadership = match current {
                        Sharing::Alone => None,
                        Sharing::Group(group) => Some(Leadership::in_group(cluster, setup.id(), group.0)),
                        Sharing::All => Some(Leadership::new(Some(cluster), setup.id())),
                    };
                }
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
        let is_shared = leadership.is_some();
        if leadership.is_some_and(|leadership| !leadership.is_leader()) {
            return setup.health().healthy("another node of the cluster collects the metrics");
        }
        let result = self.source.collect(TimeRange { start: self.started_at, end: otlp::now() }).await;
        match result.map(|collection| self.forward(collection, is_shared)) {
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
    fn forward(&self, collection: Collection, is_shared: bool) -> Option<ClassifiedError> {
        let Collection { request, points, partial_error } = collection;
        let origin = (!is_shared).then(|| Origin::local().into());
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
