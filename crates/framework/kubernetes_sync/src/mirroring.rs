//! The component. It watches the objects, and applies them on change, periodically, and after failures.

use std::time::Duration;

use cluster::{Cluster, Leadership};
use component::{
    Attended, BuildError, Component, Context, NoExports, Permission, Place, RunError, Setup, Told,
};
use kubernetes::object::{Namespace, Object, Resource};
use self_metrics::Metrics;
use syntax::Stability;
use tokio::time::{Instant, sleep, sleep_until};

use crate::objects::Objects;
use crate::{Applied, Failure, Mirror};

/// Changes within this time are applied together.
const SETTLE: Duration = Duration::from_secs(1);
/// The initial and maximum retry backoff.
const PAUSES: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60));
/// The maximum number of failures to report.
const MAX_TOLD: usize = 5;

/// A [`Mirror`] as a component.
pub struct Mirroring<M: Mirror> {
    arguments: M::Arguments,
    mirror: M,
    leadership: Leadership,
    metrics: Metrics,
    /// Present only while this node is the leader.
    objects: Option<Objects<M::Object>>,
    next: Instant,
    pause: Duration,
}

impl<M: Mirror> Component for Mirroring<M> {
    const NAME: &'static str = M::NAME;
    const STABILITY: Stability = M::STABILITY;
    type Arguments = M::Arguments;
    type Exports = NoExports;

    fn permissions(arguments: Option<&M::Arguments>) -> Vec<Permission> {
        let watch =
            |resource: Resource| Permission::watch(resource.group, resource.plural, Place::Everywhere);
        let chooses = arguments.is_none_or(|arguments| !M::source(arguments).namespaces.text().is_empty());
        let mut all = vec![watch(M::Object::RESOURCE)];
        all.extend(chooses.then(|| watch(Namespace::RESOURCE)));
        all.extend(M::permissions());
        all
    }

    fn build(arguments: M::Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let metrics = setup.metrics().clone();
        let cluster = setup.services().get::<Cluster>();
        let mirroring = Self {
            mirror: M::new(&arguments, &metrics).map_err(BuildError::new)?,
            leadership: Leadership::new(cluster.as_deref(), setup.id()),
            arguments,
            metrics,
            objects: None,
            next: Instant::now(),
            pause: PAUSES.0,
        };
        mirroring.updated(0);
        Ok((mirroring, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut info = M::Debug::default();
        let mut told = Told::default();
        loop {
            match context.attend(&info, self.turn()).await {
                Attended::Done(applied) => {
                    info = applied.info;
                    let failures = applied.failures.into_iter().take(MAX_TOLD);
                    let failures: Vec<String> = failures.map(|failure| failure.message).collect();
                    let failures = failures.join("; ");
                    told.tell(context.setup().id(), &failures);
                    match failures {
                        none if none.is_empty() => context.health().healthy(applied.summary),
                        some => context.health().unhealthy(some),
                    }
                }
                Attended::Update(arguments) => match M::new(&arguments, &self.metrics) {
                    Ok(mirror) => {
                        (self.mirror, self.arguments) = (mirror, arguments);
                        (self.objects, self.next) = (None, Instant::now());
                        self.updated(1);
                    }
                    Err(error) => context.health().refused(error),
                },
                Attended::Stop => return Ok(()),
            }
        }
    }
}

impl<M: Mirror> Mirroring<M> {
    /// Waits for the next trigger and reconciles. It may be cancelled at any point, and the next call
    /// completes the work.
    async fn turn(&mut self) -> Applied<M::Debug> {
        loop {
            if !self.leadership.is_mine() {
                if self.objects.take().is_some() {
                    return Applied {
                        summary: "another node is the leader".to_owned(),
                        ..Applied::default()
                    };
                }
                self.leadership.changed().await;
                self.next = Instant::now();
                continue;
            }
            let objects = self.objects.get_or_insert_with(|| Objects::new(&M::source(&self.arguments)));
            let occasion = tokio::select! {
                () = self.leadership.changed() => continue,
                () = objects.changed() => "resource-changed",
                () = self.mirror.references_changed() => "resource-changed",
                () = sleep_until(self.next) => "sync",
            };
            // Further changes during this delay are included, and cause one redundant wake-up.
            sleep(SETTLE).await;
            if !self.leadership.is_mine() {
                continue;
            }
            let (troubles, missing) = objects.troubles();
            let troubles = troubles.into_iter().map(Failure::passing);
            if let Some(objects) = objects.all() {
                let mut applied = self.mirror.apply(&self.arguments, &objects).await;
                self.plan(occasion, &applied.failures);
                applied.failures.extend(troubles);
                return applied;
            }
            self.next = Instant::now() + PAUSES.1;
            let failures: Vec<Failure> = troubles.collect();
            if !failures.is_empty() || !missing.is_empty() {
                return Applied { failures, summary: missing.join(", "), ..Applied::default() };
            }
        }
    }

    /// Schedules the next reconciliation.
    fn plan(&mut self, occasion: &str, failures: &[Failure]) {
        self.event("events_total", "Number of events processed.", occasion);
        self.next = Instant::now() + M::source(&self.arguments).sync_interval;
        if failures.iter().any(|failure| !failure.is_final) {
            self.event("events_retried_total", "Number of retried events.", occasion);
            self.next = self.next.min(Instant::now() + self.pause);
            self.pause = (self.pause * 2).min(PAUSES.1);
            return;
        }
        self.pause = PAUSES.0;
        if !failures.is_empty() {
            self.event("events_failed_total", "Number of events that failed.", occasion);
        }
    }

    fn updated(&self, times: u64) {
        let name = format!("{}_config_updates_total", M::METRICS);
        if let Ok(updates) = self.metrics.counter(&name, "Number of configuration updates.") {
            updates.inc_by(times);
        }
    }

    fn event(&self, name: &str, help: &str, event: &str) {
        // The event name matches Alloy's, such as `sync-mimir`.
        let service = M::METRICS.split('_').next().unwrap_or_default();
        let event = if event == "sync" { format!("sync-{service}") } else { event.to_owned() };
        let name = format!("{}_{name}", M::METRICS);
        if let Ok(events) = self.metrics.counters(&name, help, &["type"]) {
            events.with_label_values(&[&event]).inc();
        }
    }
}
