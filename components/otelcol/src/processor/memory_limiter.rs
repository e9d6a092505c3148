//! `otelcol.processor.memory_limiter`: makes senders wait while the process has too much memory. Queues have
//! bounds of their own here; this is one for everything together.

use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use component::{BuildError, Fanout, Setup, Transform};
use model::flow::{Consume as _, Room, Signal as _};
use otlp::{Otlp, Telemetry};
use prometheus::IntCounter;
use syntax::{Block, ByteSize};

use crate::output::DebugMetrics;
use crate::{Consumer, Exports, Output};

/// The part of the limit that is kept free for what is under way, unless `spike_limit` says otherwise.
const SPIKE: u64 = 5;

/// Makes senders wait while the process has too much memory.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Must be given; memory is looked at each second.
    #[syntax(required)]
    pub check_interval: Duration,
    /// Most memory of the process.
    pub limit: ByteSize,
    /// The part of it that is kept free for what is under way: a fifth by default.
    pub spike_limit: ByteSize,
    /// Most memory as a percentage of what the machine or the container has.
    pub limit_percentage: u64,
    /// As `spike_limit`, in percent.
    pub spike_limit_percentage: u64,
    /// Where it goes.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect.
    #[syntax(block)]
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
            "limit_percentage and spike_limit_percentage must be less or equal to 100"
        } else {
            return Ok(());
        };
        Err(message.to_owned())
    }

    /// The memory from which on senders wait, and that from which on telemetry is dropped.
    fn limits(&self, total: u64) -> (u64, u64) {
        let (limit, spike) = match self.limit.0 {
            0 => (total / 100 * self.limit_percentage, total / 100 * self.spike_limit_percentage),
            limit => (limit, self.spike_limit.0),
        };
        let spike = if spike == 0 { limit / SPIKE } else { spike };
        (limit.saturating_sub(spike), limit)
    }
}

/// See the module.
pub struct MemoryLimiter {
    limits: (u64, u64),
    /// 0 while there is memory, 1 while senders wait, 2 while telemetry is dropped.
    state: AtomicU8,
    refused: [IntCounter; 3],
}

impl Transform for MemoryLimiter {
    const NAME: &'static str = "otelcol.processor.memory_limiter";
    const ACTIVITY: &'static str = "looking after memory";
    const TICK: Option<Duration> = Some(Duration::from_secs(1));
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let refused = otlp::Kind::ALL.map(|kind| {
            let items = kind.items();
            let help = format!("Number of {} rejected at the memory limit.", items.replace('_', " "));
            setup.metrics().counter(&format!("otelcol_processor_refused_{items}_total"), &help)
        });
        let [traces, metrics, logs] = refused;
        let refused = [
            traces.map_err(BuildError::new)?,
            metrics.map_err(BuildError::new)?,
            logs.map_err(BuildError::new)?,
        ];
        Ok(Self { limits: arguments.limits(total()), state: AtomicU8::new(0), refused })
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
        self.refused[telemetry.kind() as usize].inc_by(telemetry.items() as u64);
        Otlp::lose(telemetry);
    }

    fn release(&self, _: bool, _: &Fanout<Otlp>) {
        let used = used();
        let state = u8::from(used >= self.limits.0) + u8::from(used >= self.limits.1);
        if self.state.swap(state, Ordering::Relaxed) < state {
            tracing::warn!(used, limit = self.limits.1, "memory is short: senders have to wait");
        }
    }

    fn room(&self) -> Room {
        if self.state.load(Ordering::Relaxed) == 0 { Room::Free } else { Room::Blocked }
    }

    fn count_rejected(&self, kind: otlp::Kind, items: usize) {
        self.refused[kind as usize].inc_by(items as u64);
    }
}

/// What the process has of the machine's memory, in bytes.
fn used() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next());
    resident.and_then(|kibibytes| kibibytes.parse::<u64>().ok()).unwrap_or(0) << 10
}

/// What there is for it: the container's limit, or the machine's memory.
fn total() -> u64 {
    let limit = |path: &str| std::fs::read_to_string(path).ok()?.trim().parse::<u64>().ok();
    let machine = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let machine =
        machine.split_whitespace().nth(1).and_then(|total| total.parse::<u64>().ok()).unwrap_or(0) << 10;
    let groups = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];
    groups.into_iter().filter_map(limit).fold(machine, u64::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fifth_of_the_limit_is_kept_free() {
        let limits = |source: &str| {
            let source = format!("check_interval = \"1s\"\noutput {{}}\n{source}");
            syntax::decode_str::<Arguments>(&source, &syntax::Scope::new())
                .map(|arguments| arguments.limits(1000))
        };
        assert_eq!(limits("limit = \"100B\"").unwrap(), (80, 100));
        assert_eq!(limits("limit_percentage = 50\nspike_limit_percentage = 30").unwrap(), (200, 500));
        assert!(limits("").is_err() && limits("limit = \"1B\"\nspike_limit = \"2B\"").is_err());
    }

    #[test]
    fn the_system_says_what_there_is() {
        assert!(used() > 1 << 20 && total() > used());
    }
}
