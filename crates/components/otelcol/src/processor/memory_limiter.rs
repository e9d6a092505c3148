//! `otelcol.processor.memory_limiter`: applies backpressure while the process uses too much memory.
//!
//! Each queue has its own limit. This component limits the process as a whole.

use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use component::{Admission, Buffering, BuildError, DropRecorder, Fanout, Flush, Parts, Setup, Transform};
use model::flow::{Capacity, Consume as _, Signal as _};
use otlp::{Otlp, Telemetry};
use prometheus::IntCounter;
use syntax::{Block, ByteSize};

use crate::output::DebugMetrics;
use crate::own_metrics::Identified;
use crate::{Consumer, Exports, Output};

/// The default spike limit is the limit divided by this value.
const DEFAULT_SPIKE_DIVISOR: u64 = 5;

/// Limits the memory usage of the process. Above the soft limit (the hard limit minus the spike limit), it
/// applies backpressure to clients. Above the hard limit, it drops telemetry.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Must be greater than 0, but has no other effect: memory usage is checked every second.
    #[syntax(required, ignored)]
    pub check_interval: Duration,
    /// Hard limit for the memory usage of the process. Set exactly one of `limit` and `limit_percentage`.
    pub limit: ByteSize,
    /// Headroom below `limit` for data in flight. Must be less than `limit`. Defaults to 20% of the limit.
    pub spike_limit: ByteSize,
    /// Hard limit as a percentage (1 to 100) of the memory limit of the process, which comes from
    /// `--memory.limit`, `GOMEMLIMIT`, the container's limit or the machine's memory.
    pub limit_percentage: u64,
    /// Headroom below `limit_percentage`, as a percentage of the same total. Defaults to 20% of the hard
    /// limit.
    pub spike_limit_percentage: u64,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        let (limit, percentage) = (self.limit.0, self.limit_percentage);
        let message = if self.check_interval.is_zero() {
            "check_interval must be greater than zero"
        } else if limit == 0 && percentage == 0 {
            "either limit or limit_percentage must be set to greater than zero"
        } else if limit > 0 && percentage > 0 {
            "either limit or limit_percentage must be set, but not both"
        } else if limit > 0 && self.spike_limit.0 >= limit {
            "spike_limit must be less than limit"
        } else if percentage > 100 || self.spike_limit_percentage > 100 {
            "limit_percentage and spike_limit_percentage must be at most 100"
        } else {
            return Ok(());
        };
        Err(message.to_owned())
    }

    /// Returns the soft limit, which triggers backpressure, and the hard limit, above which telemetry is
    /// dropped.
    fn limits(&self, total_memory: u64) -> (u64, u64) {
        let (limit, spike) = match self.limit.0 {
            0 => {
                (total_memory / 100 * self.limit_percentage, total_memory / 100 * self.spike_limit_percentage)
            }
            limit => (limit, self.spike_limit.0),
        };
        let spike = if spike == 0 { limit / DEFAULT_SPIKE_DIVISOR } else { spike };
        (limit.saturating_sub(spike), limit)
    }
}

/// The `otelcol.processor.memory_limiter` component.
pub struct MemoryLimiter {
    arguments: Arguments,
    /// 0 below the soft limit, 1 between the limits, 2 at or above the hard limit.
    state: AtomicU8,
    rejected: [IntCounter; 3],
    dropped: DropRecorder<Otlp>,
}

impl Transform for MemoryLimiter {
    const NAME: &'static str = "otelcol.processor.memory_limiter";
    const ACTIVITY: &'static str = "monitoring memory usage";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let rejected = otlp::Kind::ALL.map(|kind| {
            let items = kind.items();
            let help = format!("Number of {} rejected at the memory limit.", items.replace('_', " "));
            Identified::new("processor", Self::NAME, setup)
                .counter(&format!("otelcol_processor_refused_{items}_total"), &help)
        });
        let [traces, metrics, logs] = rejected;
        let rejected = [
            traces.map_err(BuildError::new)?,
            metrics.map_err(BuildError::new)?,
            logs.map_err(BuildError::new)?,
        ];
        Ok(Self {
            arguments: arguments.clone(),
            state: AtomicU8::new(0),
            rejected,
            dropped: DropRecorder::new(setup),
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        if self.state.load(Ordering::Relaxed) < 2 {
            return next.consume(telemetry);
        }
        self.rejected[telemetry.kind() as usize].inc_by(telemetry.items() as u64);
        self.dropped.record_loss(&telemetry, self_metrics::LossCause::Memory, "the hard memory limit");
        Otlp::discard_as_lost(telemetry);
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), admission: Some(self), ..Parts::default() }
    }
}

impl Buffering<Otlp> for MemoryLimiter {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_secs(1))
    }

    fn release(&self, _: Flush, _: &Fanout<Otlp>) {
        let budget = memory::budget();
        let used = budget.used_without_caches() as u64;
        let (soft_limit, hard_limit) = self.arguments.limits(budget.limit() as u64);

        let state = u8::from(used >= soft_limit) + u8::from(used >= hard_limit);
        if self.state.swap(state, Ordering::Relaxed) < state {
            tracing::warn!(
                used,
                limit = hard_limit,
                "memory usage is above the soft limit; applying backpressure"
            );
        }
    }
}

impl Admission<Otlp> for MemoryLimiter {
    fn capacity(&self) -> Capacity {
        if self.state.load(Ordering::Relaxed) == 0 { Capacity::Available } else { Capacity::Blocked }
    }

    fn problem(&self) -> Option<&'static str> {
        (self.capacity() == Capacity::Blocked).then_some(
            "memory usage is above the soft limit of this memory_limiter, so its receivers reject data; raise \
             limit or limit_percentage, or reduce the load",
        )
    }

    fn count_rejected(&self, kind: otlp::Kind, items: usize) {
        self.rejected[kind as usize].inc_by(items as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spike_limit_defaults_to_a_fifth_of_the_limit() {
        let limits = |source: &str| {
            let source = format!("check_interval = \"1s\"\noutput {{}}\n{source}");
            syntax::decode_str::<Arguments>(&source, &syntax::Scope::new())
                .map(|arguments| arguments.limits(1000))
        };
        assert_eq!(limits("limit = \"100B\"").unwrap(), (80, 100));
        assert_eq!(limits("limit_percentage = 50\nspike_limit_percentage = 30").unwrap(), (200, 500));
        assert!(limits("").is_err() && limits("limit = \"1B\"\nspike_limit = \"2B\"").is_err());
    }
}
