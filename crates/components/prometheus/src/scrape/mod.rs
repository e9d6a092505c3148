//! `prometheus.scrape`: scrapes all targets or, in a cluster, those assigned to this node. The `scrape` crate
//! does the scraping and the cluster assigns ownership. This module connects the two.

mod admissions;
mod admitted;
mod allowance;
mod arguments;
mod checks;
mod continuation;
mod debug;
mod identity;
mod job;
mod operator_settings;
mod ownership;
mod replica;
mod sharing;
mod ticks;
mod unreached;

use std::sync::Arc;

use arc_swap::ArcSwap;
use component::{
    BuildError, ClassifiedError, Component, Context, Event, Fanout, Footprint, HealthCause, NoExports,
    RuleBlock, RunError, Setup, Stop, UnstableFeature,
};
use futures_util::future::join_all;
use model::Batch;
use model::flow::{Consume, CopyCost, Downstream as _, Samples, Visitor};
use scrape::{JobOverview, Metrics, StopReason};
use tokio::task::JoinSet;

pub use arguments::{Arguments, Clustering};
pub use identity::ClaimDirectory;
use identity::PoolRegistration;
pub use operator_settings::OperatorSettings;
pub use ownership::NodeName;

#[doc(hidden)]
pub use self::identity::fuzz as fuzz_claims;
#[doc(hidden)]
pub use crate::downstream_state::fuzz as fuzz_downstream_state;

use replica::Replica;
use sharing::Sharing;
use ticks::{Ticks, Workload};

/// The component's state.
pub struct Scrape {
    arguments: Arguments,
    sink: Arc<Sink>,
    metrics: Metrics,
    /// The component's registration in the claim directory; `None` outside a cluster.
    pool: Option<Arc<PoolRegistration>>,
    /// `None` if this node scrapes all targets.
    sharing: Option<Arc<Sharing>>,
    allowance: allowance::Allowance,
    /// One replica without clustering, otherwise `replication_factor` replicas.
    replicas: Vec<Replica>,
    /// Removed replicas that are shutting down.
    stopping_replicas: JoinSet<()>,
    /// Why the latest arguments were rejected.
    update_error: Option<ClassifiedError>,
}

impl Component for Scrape {
    const NAME: &'static str = "prometheus.scrape";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        RuleBlock::declare_footprint(&arguments.metric_relabel_config, footprint);
    }

    fn unstable_features(arguments: &Arguments) -> Vec<UnstableFeature> {
        arguments
            .experimental_arguments()
            .map(|name| UnstableFeature::experimental(format!("argument {name:?}")))
            .collect()
    }

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        if arguments.enable_protobuf_negotiation {
            tracing::warn!(
                component = setup.id(),
                "enable_protobuf_negotiation is deprecated: use scrape_native_histograms"
            );
        }
        let fanout = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?;
        let sink = Arc::new(Sink(ArcSwap::from_pointee(fanout)));
        // The instances of one parent component share its metrics.
        let metrics = match setup.services().get::<Metrics>() {
            Some(shared) => (*shared).clone(),
            None => Metrics::register(setup.registry()).map_err(BuildError::new)?,
        };
        metrics.track_losses(setup.metrics().account());
        let mut component = Self {
            sharing: Sharing::of(&arguments, setup),
            arguments,
            sink,
            metrics,
            pool: PoolRegistration::register(setup),
            allowance: allowance::Allowance::new(),
            replicas: Vec::new(),
            stopping_replicas: JoinSet::new(),
            update_error: None,
        };
        component.start_missing_replicas(setup)?;
        component.apply_targets(setup);
        Ok((component, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut ticks = Ticks::new();
        let stop = loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => {
                        ticks.wake();
                        self.update(arguments, context.setup()).await;
                    }
                    Event::Debug(reply) => reply.send(&self.debug_info(context.setup())),
                    Event::Stop(stop) => {
                        context.setup().release_resources();
                        break stop;
                    }
                },
                (rank, event) = replica::next_claim_event(&mut self.replicas) => {
                    ticks.wake();
                    self.replicas[rank].handle_events(event);
                }
                () = ticks.next() => ticks.record(self.tick(context.setup())),
            }
        };
        self.shutdown(stop).await;
        Ok(())
    }
}

impl Scrape {
    /// Starts the replicas that the arguments require and that are not running yet.
    fn start_missing_replicas(&mut self, setup: &Setup) -> Result<(), BuildError> {
        for rank in (self.replicas.len() as u32)..replica::desired_count(&self.arguments, setup) {
            let config = job::config(&self.arguments, setup, self.sharing.clone(), rank)?;
            let replica =
                Replica::start(config, &self.arguments, setup, &self.sink, &self.metrics, self.pool.clone())?;
            self.replicas.push(replica);
        }
        Ok(())
    }

    /// Passes the targets to the engines and, in a cluster, claims their keys.
    fn apply_targets(&mut self, setup: &Setup) {
        let targets = &self.allowance.admit(&self.arguments, setup);
        self.replicas.iter_mut().for_each(|replica| replica.apply_targets(targets));
        self.charge_targets(&self.overviews(), setup);
    }

    fn overviews(&self) -> Vec<JobOverview> {
        self.replicas.iter().map(|replica| replica.engine.overview()).collect()
    }

    fn charge_targets(&mut self, overviews: &[JobOverview], setup: &Setup) {
        self.allowance.charge(overviews, &self.arguments, setup);

        // The replicas share their metrics.
        if let Some(replica) = self.replicas.first() {
            replica.engine.report_omitted(self.allowance.omitted_targets(&self.arguments));
        }
    }

    async fn update(&mut self, arguments: Arguments, setup: &Setup) {
        let targets = arguments.targets.clone();
        self.update_error = None;
        if let Err(error) = self.try_update(arguments, setup).await {
            setup.health().reject_update(error);
            self.update_error = Some(setup.health().get().error());
            // Target changes apply even if the other arguments were rejected.
            self.arguments.targets = targets;
            self.apply_targets(setup);
        }
    }

    async fn try_update(&mut self, arguments: Arguments, setup: &Setup) -> Result<(), BuildError> {
        let sharing = Sharing::of(&arguments, setup);
        let only_targets_changed = sharing == self.sharing
            && Arguments { targets: self.arguments.targets.clone(), ..arguments.clone() } == self.arguments;
        if !only_targets_changed {
            let transport = (arguments.http_client != self.arguments.http_client)
                .then(|| job::transport(&arguments, setup))
                .transpose()?;
            // A surplus replica keeps its configuration, because new labels would change its series.
            let kept_replicas = (replica::desired_count(&arguments, setup) as usize).min(self.replicas.len());
            for (rank, replica) in (0..).zip(&mut self.replicas[..kept_replicas]) {
                replica.reload(job::config(&arguments, setup, sharing.clone(), rank)?, transport.clone())?;
            }
            let fanout = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?;
            self.sink.0.store(Arc::new(fanout));
            self.sharing = sharing;
        }
        self.arguments = arguments;
        let desired_count = replica::desired_count(&self.arguments, setup) as usize;
        for mut surplus in self.replicas.split_off(desired_count.min(self.replicas.len())) {
            surplus.unregister();
            self.stopping_replicas.spawn(attribution::inherit(surplus.remove()));
        }
        while self.stopping_replicas.try_join_next().is_some() {}
        self.start_missing_replicas(setup)?;
        self.apply_targets(setup);
        Ok(())
    }

    fn tick(&mut self, setup: &Setup) -> Workload {
        if self.allowance.is_outdated(&self.arguments, setup) {
            self.apply_targets(setup);
        }
        self.replicas.iter_mut().for_each(|replica| replica.checkpoints.tick());

        let overviews = self.overviews();
        self.charge_targets(&overviews, setup);
        self.report_health(&overviews, setup);

        for (replica, overview) in self.replicas.iter().zip(&overviews) {
            replica.engine.compact_after_spike(overview);
        }

        let is_empty = self.arguments.targets.0.is_empty()
            && overviews.iter().all(|overview| overview.owned == 0 && overview.leaving == 0);
        if is_empty { Workload::Empty } else { Workload::Targets }
    }

    fn debug_info(&self, setup: &Setup) -> debug::DebugInfo {
        debug::info(self.replicas.iter().map(|replica| &*replica.engine), &self.arguments.job(setup.id()))
    }

    /// Updates health. The component is unhealthy if all scrapes fail or receivers reject samples. Problems
    /// with single targets appear in the message, and are logged when they are new.
    fn report_health(&mut self, overviews: &[JobOverview], setup: &Setup) {
        if self.replicas.iter().any(|replica| replica.engine.has_crashed()) {
            setup.supervisor().fail("the scrape scheduler panicked");
        }
        self.replicas.iter_mut().for_each(|replica| replica.log_events(setup.id()));
        let omitted = self.allowance.report(&self.arguments, setup);
        let other = || Some((HealthCause::Other, overviews.iter().find_map(degraded_message)?));
        let update_failure = self.update_error.clone().map(|error| (HealthCause::Other, error));
        match update_failure.or_else(|| overviews.iter().find_map(failure)) {
            Some((cause, error)) => setup.health().unhealthy_because(cause, error),
            None => match omitted.or_else(other) {
                Some((cause, message)) => setup.health().degraded_because(cause, message),
                // Not degraded, because an empty list is the way to check targets without sending data.
                None if self.arguments.forward_to.is_empty() => {
                    setup.health().healthy("scraping, but forward_to is empty, so all samples are discarded");
                }
                None => setup.health().healthy("scraping"),
            },
        }
    }

    /// Stops scraping and ends scrapes in progress. A removed component's series are marked stale. At exit
    /// they are not, because they continue on another node or after the restart.
    async fn shutdown(mut self, stop: Stop) {
        match stop {
            Stop::Removed => {
                self.replicas.iter_mut().for_each(Replica::unregister);
                join_all(self.replicas.into_iter().map(Replica::remove)).await;
            }
            Stop::Exit | Stop::Restart => {
                join_all(self.replicas.into_iter().map(|replica| replica.stop(StopReason::Continued))).await;
            }
        }
        self.stopping_replicas.join_all().await;
        self.sink.flush_all(());
    }
}

/// Returns why the component is unhealthy, if it is.
fn failure(overview: &JobOverview) -> Option<(HealthCause, ClassifiedError)> {
    if let Some(invalid) = overview.invalid.as_ref().filter(|invalid| invalid.count == invalid.discovered) {
        return Some((HealthCause::Other, invalid.to_string().into()));
    }
    if let Some(capacity) = overview.backpressure {
        let message = format!(
            "samples of {} of {} targets are being rejected: {capacity}",
            overview.backpressured, overview.owned
        );
        return Some((HealthCause::Other, message.into()));
    }
    if overview.down > 0 && overview.up == 0 {
        let error = overview.error.as_deref().unwrap_or("unknown error");
        return Some((
            HealthCause::AllTargetsDown,
            overview.error_kind.error(format!("all {} targets are down: {error}", overview.down)),
        ));
    }
    None
}

/// Describes the problems that affect only some targets.
fn degraded_message(overview: &JobOverview) -> Option<String> {
    let down = overview.error.as_deref().zip(overview.down_url.as_deref());
    let down = down.map(|(error, url)| {
        let error = error.strip_prefix(&format!("{url}: ")).unwrap_or(error);
        format!("{} of {} targets are down, for example {url}: {error}", overview.down, overview.owned)
    });
    let warned = overview.warning.as_ref().map(|(url, reason)| {
        format!("{} targets are up with warnings, for example {url}: {reason}", overview.warned)
    });
    let dropped = overview.invalid.as_ref().map(ToString::to_string);
    let problems: Vec<String> = [overview.collision.as_ref().map(ToString::to_string), dropped, down, warned]
        .into_iter()
        .flatten()
        .collect();
    (!problems.is_empty()).then(|| format!("scraping, but {}", problems.join("; ")))
}

/// The destination of scraped batches. It is swapped when `forward_to` changes.
struct Sink(ArcSwap<Fanout>);

impl Sink {
    fn fingerprints(&self) -> Vec<u64> {
        self.0.load().fingerprints().collect()
    }
}

impl Consume<Samples> for Sink {
    fn consume(&self, batch: Batch) {
        self.0.load().consume(batch);
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        self.0.load().walk((), visitor);
    }

    fn copy_cost(&self) -> CopyCost {
        self.0.load().copy_cost()
    }
}

#[cfg(test)]
mod tests;
