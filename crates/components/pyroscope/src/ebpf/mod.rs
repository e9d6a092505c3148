//! `pyroscope.ebpf`: CPU profiles of local processes. Despite its name, it uses perf events and unwinds
//! stacks in user space (`docs/development/design/logs.md#profiles`).

mod address_space;
mod arguments;
mod binary;
mod profiler;
mod recorder;
mod symbols;
mod targets;

use std::sync::Arc;
use std::time::Duration;

use component::{BuildError, Component, Context, Event, FailureLog, Fanout, NoExports, RunError, Setup};
use model::flow::Downstream as _;
use model::profiles::{Profile, Profiles};
use prometheus::{IntCounter, IntCounterVec, IntGauge};
use tokio::time::Instant;

pub use arguments::{Arguments, DebugInfo};
use profiler::Profiler;
use self_metrics::{AccountEntry, LossCause, items};

use crate::names::SERVICE;

#[cfg(target_os = "linux")]
#[doc(hidden)]
pub use self::{address_space::fuzz as fuzz_maps, binary::fuzz as fuzz_elf, symbols::fuzz as fuzz_symbols};

/// The maximum interval at which ring buffers are read.
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The interval at which the loop wakes while the arguments prevent profiling.
const DISABLED_POLL_INTERVAL: Duration = Duration::from_secs(60);

/// The `pyroscope.ebpf` component.
pub struct Ebpf {
    arguments: Arc<Arguments>,
    next: Fanout<Profiles>,
    metrics: Metrics,
    failure_log: FailureLog,
}

struct Metrics {
    targets: IntGauge,
    sessions: IntCounter,
    failures: IntCounter,
    profiles: IntCounterVec,
    bytes: IntCounterVec,
    samples: IntCounterVec,
    dropped: IntCounter,
    lost: IntCounter,
}

impl Metrics {
    fn new(metrics: &component::Metrics) -> Result<Self, prometheus::Error> {
        let by_service = |name: &str, help: &str| metrics.counters(name, help, &[SERVICE]);
        Ok(Self {
            targets: metrics.gauge("pyroscope_ebpf_active_targets", "Current number of targets.")?,
            sessions: metrics
                .counter("pyroscope_ebpf_profiling_sessions_total", "Total number of profiler starts.")?,
            failures: metrics.counter(
                "pyroscope_ebpf_profiling_sessions_failing_total",
                "Total number of collection intervals that ended with a sampling error.",
            )?,
            profiles: by_service("pyroscope_ebpf_pprofs_total", "Total number of profiles collected.")?,
            bytes: by_service("pyroscope_ebpf_pprof_bytes_total", "Total size of the collected profiles.")?,
            samples: by_service("pyroscope_ebpf_pprof_samples_total", "Total number of samples collected.")?,
            dropped: metrics.loss_counter(
                "pyroscope_ebpf_pprofs_dropped_total",
                "Total number of profiles dropped because every queue was full.",
                AccountEntry::lost(items::PROFILES, LossCause::QueueFull),
            )?,
            lost: metrics.loss_counter(
                "collector_ebpf_lost_samples_total",
                "Total number of samples dropped because a ring buffer or a profile was full.",
                AccountEntry::lost(items::STACK_SAMPLES, LossCause::QueueFull),
            )?,
        })
    }
}

impl Component for Ebpf {
    const NAME: &'static str = "pyroscope.ebpf";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let next = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?;
        let metrics = Metrics::new(setup.metrics()).map_err(BuildError::new)?;
        let failure_log = FailureLog::default();
        Ok((Self { arguments: Arc::new(arguments), next, metrics, failure_log }, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        self.metrics.sessions.inc();
        let mut profiler = Profiler::default();
        let (mut next_poll, mut collected_at) = (Instant::now(), Instant::now());
        let mut is_stopping = false;
        while !is_stopping {
            tokio::select! {
                biased;
                event = context.next() => match event {
                    Event::Update(arguments) => self.update(arguments, context.setup()),
                    Event::Debug(reply) => reply.send(&NoExports {}),
                    Event::Stop(_) => is_stopping = true,
                },
                () = tokio::time::sleep_until(next_poll) => {}
            }
            if let Some((_, problem)) = self.arguments.problems().pop() {
                profiler = Profiler::default();
                self.failure_log.update(context.setup().id(), &problem);
                context.setup().health().unhealthy(problem);
                next_poll = Instant::now() + DISABLED_POLL_INTERVAL;
                continue;
            }
            // A ring buffer holds seven samples, which leaves a margin for a late poll.
            next_poll = Instant::now() + (2 * self.arguments.period()).min(MAX_POLL_INTERVAL);
            let is_due = is_stopping || collected_at.elapsed() >= self.arguments.collect_interval;
            let arguments = self.arguments.clone();
            let poll = attribution::spawn_blocking(move || {
                let lost = profiler.poll(&arguments);
                let profiles = if is_due { profiler.collect() } else { Vec::new() };
                (profiler, lost, profiles)
            });
            let (returned, lost, profiles) = poll.await.map_err(RunError::new)?;
            profiler = returned;
            self.metrics.lost.inc_by(lost);
            self.forward(profiles);
            if is_due {
                collected_at = Instant::now();
                self.metrics.failures.inc_by(u64::from(profiler.problem().is_some()));
            }
            self.report_health(&profiler, context.setup());
        }
        self.next.flush_all(());
        Ok(())
    }
}

impl Ebpf {
    fn update(&mut self, arguments: Arguments, setup: &Setup) {
        match Fanout::new(arguments.forward_to.clone(), setup) {
            Ok(next) => {
                self.next = next;
                self.arguments = Arc::new(arguments);
            }
            Err(error) => setup.health().reject_update(error.to_string()),
        }
    }

    fn forward(&self, profiles: Vec<(Profile, u64)>) {
        for (profile, samples) in profiles {
            let service = [profile.labels.get(SERVICE).unwrap_or_default()];
            self.metrics.profiles.with_label_values(&service).inc();
            self.metrics.bytes.with_label_values(&service).inc_by(profile.body.len() as u64);
            self.metrics.samples.with_label_values(&service).inc_by(samples);
            if self.next.send(profile).is_err() {
                self.metrics.dropped.inc();
            }
        }
    }

    fn report_health(&mut self, profiler: &Profiler, setup: &Setup) {
        self.metrics.targets.set(self.arguments.targets.len() as i64);
        self.failure_log.update(setup.id(), profiler.problem().map_or("", |problem| &problem.message));
        match (profiler.problem().cloned(), profiler.sampled_processes()) {
            (Some(problem), 0) => setup.health().unhealthy(problem),
            (Some(problem), _) => setup.health().degraded(problem),
            (None, 0) => setup.health().healthy("no local process matches the targets"),
            (None, _) => setup.health().healthy("profiling"),
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod system;
