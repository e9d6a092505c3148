//! `prometheus.limit`: gives each value of a label a series budget, on one node or across a cluster.
//!
//! `source` decides which series pass, `accounts` tracks the budgets on this node, and `ledger` and `rounds`
//! divide them between nodes (docs/development/design/metrics.md). `admissions` and `pushed` keep the
//! admitted series when their source changes its node, and `holders` when they change their source.
//! `workloads` keeps a full budget fair.

mod accounts;
mod admissions;
mod arguments;
mod holders;
mod ledger;
mod limiter;
mod own_series;
mod peer_series;
mod permissions;
mod plan;
mod pushed;
mod rounds;
mod source;
mod state;
mod target_tag;
#[cfg(test)]
mod tests;
mod workloads;

use std::collections::HashSet;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use cluster::Cluster;
use component::{
    BuildError, Component, Context, Event, Fanout, HealthCell, MetricsReceiver, RunError, Setup, Stop, Tap,
    TapEvent,
};
use model::Batch;
use model::flow::{Capacity, Consume, CopyCost, Samples, Signal as _, Visitor};
use model::source_state::SourceId;
use tokio::time::Instant;

use accounts::{OVERFLOW, Summary};
use admissions::LimitAdmissions;
pub use arguments::{Arguments, Clustering, Exports};
use limiter::Limiter;
use rounds::Start;

use crate::admissions::{Checkpoints, Recovery};
use crate::inspection::{ExceededBudget, Inspection, SeriesLimit};
use crate::reach::Reach;
use crate::state_file::StateFile;

/// The file that keeps the admitted series across a restart.
const STATE_FILE: &str = "limit.state";
/// The interval at which idle series, metrics and health are updated.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// The time without a grant after which the component is degraded.
const GRANT_TIMEOUT_MS: u64 = 30_000;
/// How long senders must retry while a starting node lacks its share or the series of its peers. It covers
/// the delay after a restart, and the time between two copies of 300,000 series.
const START_TIMEOUT_MS: u64 = 10_000;
/// The maximum number of label values in the health message.
const MAX_LISTED_VALUES: usize = 50;

/// The node's part in the rounds of the cluster. It never completes.
type Rounds = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The `prometheus.limit` component.
pub struct Limit {
    receiver: MetricsReceiver,
    stage: Arc<ArcSwap<Stage>>,
    rounds: Rounds,
    health: HealthCell,
    next_refresh: Instant,
    checkpoints: Checkpoints,
    /// `None` outside a cluster.
    _recovery: Option<Recovery>,
}

/// The limiter with the settings and outputs of one set of arguments.
struct Stage {
    limiter: Arc<Limiter>,
    /// Does not publish to live debugging, because the input is published with its outcome.
    next: Fanout,
    tap: Tap,
    is_enforced: bool,
    idle_timeout_ms: u64,
}

impl Stage {
    /// Creates a stage, with a new limiter unless one is given.
    fn new(arguments: &Arguments, limiter: Option<Arc<Limiter>>, setup: &Setup) -> Result<Self, BuildError> {
        let next = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?;
        let limiter = match limiter {
            Some(limiter) => limiter,
            None => Arc::new(Limiter::new(&arguments.label, arguments.reach(setup), setup)?),
        };
        limiter.accounts.configure(arguments);
        Ok(Self {
            limiter,
            next: next.without_tap(),
            tap: setup.tap().clone(),
            is_enforced: arguments.is_enforced(),
            idle_timeout_ms: u64::try_from(arguments.idle_timeout.as_millis()).unwrap_or(u64::MAX),
        })
    }

    fn join_rounds(&self, setup: &Setup, start: Start) -> Rounds {
        let reach = self.limiter.reach;
        let Some(cluster) = setup.services().get::<Cluster>().filter(|_| reach != Reach::Node) else {
            return Box::pin(std::future::pending::<()>());
        };

        let rounds = rounds::join(&cluster, &reach.scope(setup.id()), self.limiter.clone(), start);
        let pushed = pushed::join(&cluster, setup, self.limiter.clone());
        Box::pin(async {
            tokio::join!(rounds, pushed);
        })
    }

    /// Whether the node has just started, and would drop series that fit into their budgets or are admitted.
    fn awaits_cluster(&self) -> bool {
        let limiter = &self.limiter;
        let is_starting = limiter.reach != Reach::Node && limiter.now() < START_TIMEOUT_MS;

        self.is_enforced && is_starting && !limiter.knows_cluster()
    }

    /// Publishes a sample of the batch to live debugging. `rejected` are the rows that are dropped.
    fn publish(&self, batch: &Batch, rejected: &[u32]) {
        let is_rejected = |row: usize| rejected.binary_search(&(row as u32)).is_ok();
        let series = batch.layout.iter().enumerate().filter(|(row, _)| is_rejected(*row));
        let hashes: HashSet<u64> = series.map(|(_, series)| series.stable_hash()).collect();
        self.tap.sample::<Samples>(batch, |item| {
            let is_dropped = hashes.contains(&item.labels.stable_hash());
            let output = if is_dropped { Vec::new() } else { vec![item.clone()] };
            let dropped_by = is_dropped.then(|| "max_series".to_owned());
            TapEvent { input: Some(item), output: Some(output), dropped_by, ..TapEvent::default() }
        });
    }

    /// Releases idle series, and updates the metrics and the health.
    fn refresh(&self, health: &HealthCell, now: u64) -> Summary {
        let summary = self.limiter.refresh(self.idle_timeout_ms, now);
        let label = &self.limiter.label;
        let mut problems = Vec::new();
        if self.is_enforced && !summary.exceeded.is_empty() {
            problems.push(format!(
                "dropping new series for {}: reduce the series, or raise max_series or the entry in overrides",
                self.list_exceeded(&summary)
            ));
        }
        if summary.last_grant.is_some_and(|time| now.saturating_sub(time) > GRANT_TIMEOUT_MS) {
            problems.push(
                "this node has received no share of the budgets for 30s and may reject new series: check \
                 that all nodes are reachable and use the same label"
                    .to_owned(),
            );
        }
        if summary.has_overflow {
            problems.push(format!(
                "some values of {label} share the budget {OVERFLOW}: raise max_label_values, or list values \
                 longer than 256 bytes in overrides"
            ));
        }
        if summary.values == 0 && summary.exceeded.is_empty() && self.limiter.has_input() {
            problems.push(format!("no series is limited: check that the input has the label {label}"));
        }
        if !problems.is_empty() {
            health.degraded(problems.join("; "));
        } else if summary.exceeded.is_empty() {
            health.healthy(format!("{} series in {} budgets on this node", summary.series, summary.values));
        } else {
            health.healthy(format!(
                "counting only; would drop new series for {}",
                self.list_exceeded(&summary)
            ));
        }
        summary
    }

    fn list_exceeded(&self, summary: &Summary) -> String {
        let listed = summary.exceeded.iter().take(MAX_LISTED_VALUES);
        let mut parts: Vec<String> =
            listed.map(|value| format!("{}={value:?}", self.limiter.label)).collect();
        if summary.exceeded.len() > MAX_LISTED_VALUES {
            parts.push(format!("and {} more", summary.exceeded.len() - MAX_LISTED_VALUES));
        }
        parts.join(", ")
    }
}

impl SeriesLimit for ArcSwap<Stage> {
    fn rejected_series(&self, source: SourceId) -> HashSet<u64> {
        let stage = self.load();
        if stage.is_enforced { stage.limiter.rejected_series(source) } else { HashSet::new() }
    }

    fn exceeded_budget(&self, source: SourceId) -> Option<ExceededBudget> {
        let stage = self.load();
        let (value, max_series) = stage.limiter.exceeded_budget(source).filter(|_| stage.is_enforced)?;
        Some(ExceededBudget { value, max_series })
    }
}

impl Component for Limit {
    const NAME: &'static str = "prometheus.limit";
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let stage = Arc::new(ArcSwap::from_pointee(Stage::new(&arguments, None, setup)?));
        let admissions = Arc::new(LimitAdmissions::new(stage.clone(), setup));
        Inspection::register_limit(setup, stage.clone());

        let state_file = StateFile::new(setup.data_path(), STATE_FILE);
        let stored_at = state_file.modified();
        let checkpoints = Checkpoints::restore(state_file, admissions.clone());

        let start = match stored_at {
            Some(time) => {
                admissions.set_file_time(time);
                Start::Restored
            }
            None => Start::Empty,
        };
        let rounds = stage.load().join_rounds(setup, start);
        admissions.share_with_successors(setup.id());

        let receiver: MetricsReceiver = setup.receiver();
        receiver.fill(Input(stage.clone()));
        let exports = Exports { receiver: receiver.clone() };
        let component = Self {
            receiver,
            stage,
            rounds,
            health: setup.health().clone(),
            next_refresh: Instant::now() + REFRESH_INTERVAL,
            checkpoints,
            _recovery: Recovery::start(setup, setup.id(), admissions),
        };
        Ok((component, exports))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy("limiting");
        let stop = loop {
            let event = tokio::select! {
                biased;
                event = context.next() => event,
                _ = self.maintain() => {
                    self.checkpoints.tick();
                    continue;
                }
            };
            match event {
                Event::Update(arguments) => {
                    if let Err(error) = self.update(&arguments, context.setup()) {
                        context.health().reject_update(error);
                    }
                }
                Event::Debug(_) => {}
                Event::Stop(stop) => break stop,
            }
        };

        self.receiver.close();
        match stop {
            Stop::Exit | Stop::Restart => self.checkpoints.close().await,
            Stop::Removed => self.checkpoints.discard().await,
        }
        Ok(())
    }
}

impl Limit {
    /// Takes part in the rounds until the next refresh is due, and then refreshes. Cancel-safe.
    pub(crate) async fn maintain(&mut self) -> Summary {
        tokio::select! {
            () = &mut self.rounds => {}
            () = tokio::time::sleep_until(self.next_refresh) => {}
        }
        let stage = self.stage.load_full();
        self.next_refresh = Instant::now() + REFRESH_INTERVAL;
        stage.refresh(&self.health, stage.limiter.now())
    }

    fn update(&mut self, arguments: &Arguments, setup: &Setup) -> Result<(), BuildError> {
        let previous = self.stage.load_full();
        let keeps_state =
            arguments.label == *previous.limiter.label && arguments.reach(setup) == previous.limiter.reach;
        let stage = Stage::new(arguments, keeps_state.then(|| previous.limiter.clone()), setup)?;
        if !keeps_state {
            // The previous claim of the leadership must end before the new one begins.
            drop(std::mem::replace(&mut self.rounds, Box::pin(std::future::pending::<()>())));
            self.rounds = stage.join_rounds(setup, Start::Empty);

            if stage.limiter.label == previous.limiter.label {
                previous.limiter.records(|_, _| true).iter().for_each(|record| stage.limiter.restore(record));
            }
        }
        self.stage.store(Arc::new(stage));
        Ok(())
    }
}

struct Input(Arc<ArcSwap<Stage>>);

impl Consume<Samples> for Input {
    fn consume(&self, batch: Batch) {
        let stage = self.0.load();
        let rejection = stage.limiter.admit(&batch, stage.is_enforced, stage.limiter.now());
        if stage.tap.has_viewers() {
            let rows = rejection.as_ref().map(|rejection| rejection.rows.as_slice());
            stage.publish(&batch, rows.unwrap_or_default());
        }
        match rejection {
            None => stage.next.consume(batch),
            Some(rejection) if rejection.layout.is_empty() => Samples::acknowledge(batch),
            Some(rejection) => stage.next.consume(batch.without_rows(&rejection.rows, rejection.layout)),
        }
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        let stage = self.0.load();
        stage.next.walk((), visitor);
        if stage.awaits_cluster() {
            visitor.gate(&Capacity::Blocked);
        }
        visitor.state(&*stage.limiter);
    }

    fn copy_cost(&self) -> CopyCost {
        self.0.load().next.copy_cost()
    }
}
