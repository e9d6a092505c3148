//! `stage.limit`: rate-limits lines.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use component::{BuildError, Eviction, RateLimits, Rates};
use model::{PauseGuard, Receipt};
use pacing::{Refill, TokenBucket};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec};
use reassembly::ReleaseScope;
use self_metrics::{Fate, LossCause};
use syntax::Block;

use super::row::Row;
use super::stage::{BuildContext, Stage, TICK_INTERVAL, forward_owned};
use super::warning::Warning;

/// The lower bound of `max_distinct_labels`, as in Alloy.
const MIN_VALUES: usize = 10_000;
/// Seconds of lines, at the configured rate, that may wait before their sources are paused. It covers the
/// time that the timer and a resumed source need to react, so that the full rate is reached.
const LEAD_SECONDS: f64 = 1.0;

syntax::text_enum! {
    /// What a rate counts.
    pub enum RateUnit {
        /// Lines.
        Lines = "lines",
        /// The bytes of lines and their structured metadata. A line that is larger than the burst never passes.
        Bytes = "bytes",
    }
}

/// Limits the rate of lines. Lines above the rate are delayed or dropped.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Limit::check")]
pub struct Limit {
    /// Maximum sustained rate per second, in `unit`. Must be greater than 0.
    #[syntax(required)]
    pub rate: f64,
    /// Maximum size of a burst, in `unit`. Must be greater than 0.
    #[syntax(required)]
    pub burst: u64,
    /// What `rate` and `burst` count. `bytes` requires `drop = true`. Alloy does not have this argument.
    #[syntax(default = RateUnit::Lines)]
    pub unit: RateUnit,
    /// Whether lines above the rate are dropped. If not, they are delayed in a buffer of up to 64 MiB, and
    /// the file, container or connection that they came from is paused.
    pub drop: bool,
    /// Applies a separate limit to each value of this label. Lines without the label are not limited.
    /// Requires `drop = true`.
    pub by_label_name: String,
    /// Rates that replace `rate`, by value of `by_label_name`. `burst` scales with them. 0 means no limit.
    /// Alloy does not have this argument.
    pub overrides: BTreeMap<String, f64>,
    /// Maximum number of values of `by_label_name` to track. Values below 10000 are raised to 10000.
    #[syntax(default = MIN_VALUES)]
    pub max_distinct_labels: usize,
}

impl Limit {
    fn check(&self) -> Result<(), String> {
        self.rates().check()?;
        if self.unit == RateUnit::Bytes && !self.drop {
            return Err("unit = \"bytes\" requires drop = true".to_owned());
        }
        if !self.overrides.is_empty() && self.by_label_name.is_empty() {
            return Err("overrides requires by_label_name".to_owned());
        }
        if !self.by_label_name.is_empty() && !self.drop {
            return Err("by_label_name requires drop = true".to_owned());
        }
        Ok(())
    }

    fn rates(&self) -> Rates {
        let max_values = self.max_distinct_labels.max(MIN_VALUES);
        Rates { rate: self.rate, burst: self.burst as f64, overrides: self.overrides.clone(), max_values }
    }

    fn bucket(&self) -> TokenBucket {
        TokenBucket::new(self.rate, self.burst as f64, Refill::Continuous, Instant::now())
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<Box<dyn Stage>, BuildError> {
        let dropped = context.dropped_counter_as(Fate::Lost(LossCause::Limit), "ratelimit_drop_stage")?;
        if !self.drop {
            return Ok(Box::new(DelayingLimiter::new(self, context)?));
        }

        let by_label =
            (!self.by_label_name.is_empty()).then(|| LabelLimits::new(self, context)).transpose()?;
        let reset = "stage.limit reset its per-label limits; raise max_distinct_labels";
        Ok(Box::new(DroppingLimiter {
            block: self.clone(),
            bucket: Mutex::new(self.bucket()),
            by_label,
            dropped,
            reset: context.limit_warning("limit_distinct_labels", reset)?,
        }))
    }
}

/// Drops the lines above the rate.
struct DroppingLimiter {
    block: Limit,
    /// The limit of all lines, unless there is one for each value of a label.
    bucket: Mutex<TokenBucket>,
    by_label: Option<LabelLimits>,
    dropped: IntCounter,
    reset: Warning,
}

struct LabelLimits {
    limits: RateLimits,
    dropped: IntCounterVec,
}

impl LabelLimits {
    fn new(block: &Limit, context: &BuildContext<'_>) -> Result<Self, BuildError> {
        let help = "A count of all log lines dropped as a result of a pipeline stage";
        let names = &["label_name", "label_value"];
        let dropped = context.metrics.counters("loki_process_dropped_lines_by_label_total", help, names);

        let limits = RateLimits::new(block.rates(), block.unit.as_str(), context.metrics)?;
        Ok(Self { limits, dropped: dropped.map_err(BuildError::new)? })
    }
}

impl DroppingLimiter {
    fn admits(&self, row: &Row<'_>) -> bool {
        let cost = match self.block.unit {
            RateUnit::Lines => 1,
            RateUnit::Bytes => {
                let metadata = row.metadata.iter().map(|(name, value)| name.len() + value.len());
                (row.line.len() + metadata.sum::<usize>()).max(1)
            }
        };
        let Some(by_label) = &self.by_label else { return self.bucket.lock().try_take(cost, Instant::now()) };
        let Some(value) = row.labels.get(&self.block.by_label_name) else { return true };

        let taken = by_label.limits.take(&value, cost);
        if taken.eviction != Eviction::None {
            by_label.dropped.reset();
            self.reset.add(u64::from(taken.eviction == Eviction::All));
        }
        if taken.amount == 0 {
            by_label.dropped.with_label_values(&[&self.block.by_label_name, &*value]).inc();
        }
        taken.amount > 0
    }
}

impl Stage for DroppingLimiter {
    fn run<'a>(&'a self, row: &mut Row<'a>, next: &mut dyn FnMut(&mut Row<'a>)) {
        if self.admits(row) { next(row) } else { self.dropped.inc() }
    }
}

/// Returns the memory of delayed lines at which all sources of the component are blocked.
fn max_delayed_bytes() -> usize {
    memory::budget().share(8).min(64 << 20)
}

/// Delays the lines above the rate.
struct DelayingLimiter {
    block: Limit,
    queue: Mutex<DelayQueue>,
    delayed: IntCounter,
    full: Warning,
}

struct DelayQueue {
    bucket: TokenBucket,
    /// The delayed rows with their sizes, oldest first.
    rows: VecDeque<(Row<'static>, usize)>,
    bytes: usize,
    /// How many rows have left the queue.
    released: u64,
    /// Paused sources, each with the value of `released` at which it resumes.
    pauses: VecDeque<(u64, PauseGuard)>,
}

impl DelayingLimiter {
    fn new(block: &Limit, context: &BuildContext<'_>) -> Result<Self, BuildError> {
        let queue = DelayQueue {
            bucket: block.bucket(),
            rows: VecDeque::new(),
            bytes: 0,
            released: 0,
            pauses: VecDeque::new(),
        };
        Ok(Self {
            block: block.clone(),
            queue: Mutex::new(queue),
            delayed: context
                .counter("collector_process_delayed_lines_total", "Lines that stage.limit has delayed.")?,
            full: context.limit_warning(
                "limit_buffer_size",
                "the buffer of stage.limit is full and blocks all sources; raise rate or set drop = true",
            )?,
        })
    }
}

impl Stage for DelayingLimiter {
    fn run<'a>(&'a self, row: &mut Row<'a>, next: &mut dyn FnMut(&mut Row<'a>)) {
        let mut queue = self.queue.lock();
        if queue.rows.is_empty() && queue.bucket.try_take(1, Instant::now()) {
            drop(queue);
            return next(row);
        }
        let excess = queue.rows.len().saturating_sub((self.block.rate * LEAD_SECONDS) as usize);
        if excess > 0 {
            let resume_at = queue.released + excess as u64;
            let pauses = row.origin.receipts().iter().flat_map(Receipt::pause_sources);
            queue.pauses.extend(pauses.map(|pause| (resume_at, pause)));
        }
        let bytes = row.memory_size();
        let becomes_full = queue.bytes < max_delayed_bytes() && queue.bytes + bytes >= max_delayed_bytes();
        queue.bytes += bytes;
        queue.rows.push_back((row.take().into_owned(), bytes));
        drop(queue);
        self.delayed.inc();
        self.full.add(u64::from(becomes_full));
    }

    fn release<'a>(&'a self, scope: ReleaseScope, next: &mut dyn FnMut(&mut Row<'a>)) {
        let mut queue = self.queue.lock();
        let count = match scope {
            ReleaseScope::All => queue.rows.len(),
            ReleaseScope::Due(tick) if !tick.has_capacity || queue.rows.is_empty() => return,
            ReleaseScope::Due(tick) => {
                // Tokens that accrue between two ticks count even if they exceed `burst`.
                let waiting = queue.rows.len();
                queue.bucket.take_up_to(waiting, self.block.rate * LEAD_SECONDS, tick.now)
            }
        };
        let due: Vec<_> = queue.rows.drain(..count).collect();
        queue.bytes -= due.iter().map(|(_, bytes)| bytes).sum::<usize>();
        queue.released += count as u64;
        let released = queue.released;
        while queue.pauses.pop_front_if(|(resume_at, _)| *resume_at <= released).is_some() {}
        if queue.rows.is_empty() {
            queue.rows.shrink_to_fit();
            queue.pauses.shrink_to_fit();
        }
        drop(queue);
        due.into_iter().for_each(|(row, _)| forward_owned(row, next));
    }

    fn tick_interval(&self) -> Option<Duration> {
        Some(TICK_INTERVAL)
    }

    fn has_buffered(&self) -> bool {
        !self.queue.lock().rows.is_empty()
    }

    fn is_buffer_full(&self) -> bool {
        self.queue.lock().bytes >= max_delayed_bytes()
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{config_error, run};

    #[test]
    fn bytes_are_limited_by_the_rate_of_their_label_value() {
        let stage =
            |extra: &str| format!("stage.limit {{\nrate = 0.001\nburst = 10\nunit = \"bytes\"\n{extra}\n}}");
        let lines = ["1234", "123456789", "1234", "1234"];

        let by_app = "drop = true\nby_label_name = \"app\"";
        let out = run(&stage(by_app), &lines);
        assert_eq!(out.lines(), ["1234", "1234"]);
        assert!(out.metrics().contains("collector_rate_limit_dropped_total{unit=\"bytes\",value=\"a\"} 13"));
        assert_eq!(run(&stage(&format!("{by_app}\noverrides = {{a = 0.002}}")), &lines).lines().len(), 3);
        assert!(config_error(&stage("")).contains("requires drop"));
    }

    #[test]
    fn lines_above_the_rate_are_dropped_or_delayed() {
        let lines = ["x"; 10];
        let out = run("stage.limit {\nrate = 0.001\nburst = 4\ndrop = true\n}", &lines);
        assert_eq!((out.lines().len(), out.is_full()), (4, false));
        assert!(
            out.metrics().contains("loki_process_dropped_lines_total{reason=\"ratelimit_drop_stage\"} 6")
        );
        let out = run("stage.limit {\nrate = 0.001\nburst = 4\n}", &lines);
        assert_eq!((out.lines().len(), out.is_full()), (10, false));
        let out =
            run("stage.limit {\nrate = 0.001\nburst = 4\ndrop = true\nby_label_name = \"app\"\n}", &lines);
        assert!(
            out.metrics().contains(
                "loki_process_dropped_lines_by_label_total{label_name=\"app\",label_value=\"a\"} 6"
            )
        );
        assert!(config_error("stage.limit {\nrate = 0\nburst = 1\n}").contains("greater than 0"));
        assert!(
            config_error("stage.limit {\nrate = 1\nburst = 1\nby_label_name = \"a\"\n}")
                .contains("requires drop")
        );
    }
}
