//! `stage.limit`: rate-limits lines.

use std::collections::{HashMap, VecDeque};
use std::time::Instant;

use component::BuildError;
use model::{PauseGuard, Receipt};
use pacing::{Refill, TokenBucket};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec};
use reassembly::ReleaseScope;
use syntax::Block;

use super::row::Row;
use super::stage::{BuildContext, Stage};
use super::warning::Warning;

/// The lower bound of `max_distinct_labels`, as in Alloy.
const MIN_VALUES: usize = 10_000;
/// Seconds of lines, at the configured rate, that may wait before their sources are paused. It covers the
/// time that the timer and a resumed source need to react, so that the full rate is reached.
const LEAD_SECONDS: f64 = 1.0;

/// Limits the rate of lines. Lines above the rate are delayed or dropped.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Limit::check")]
pub struct Limit {
    /// Maximum sustained rate in lines per second. Must be greater than 0.
    #[syntax(required)]
    pub rate: f64,
    /// Maximum number of lines in a burst. Must be greater than 0.
    #[syntax(required)]
    pub burst: u32,
    /// Whether lines above the rate are dropped. If not, they are delayed in a buffer of up to 64 MiB, and
    /// the file, container or connection that they came from is paused.
    pub drop: bool,
    /// Applies a separate limit to each value of this label. Lines without the label are not limited.
    /// Requires `drop = true`.
    pub by_label_name: String,
    /// Maximum number of values of `by_label_name` to track. Values below 10000 are raised to 10000.
    #[syntax(default = MIN_VALUES)]
    pub max_distinct_labels: usize,
}

impl Limit {
    fn check(&self) -> Result<(), String> {
        if !(self.rate > 0.0 && self.burst > 0) {
            return Err("rate and burst must be greater than 0".to_owned());
        }
        if !self.by_label_name.is_empty() && !self.drop {
            return Err("by_label_name requires drop = true".to_owned());
        }
        Ok(())
    }

    fn bucket(&self) -> TokenBucket {
        TokenBucket::new(self.rate, f64::from(self.burst), Refill::Continuous, Instant::now())
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<Box<dyn Stage>, BuildError> {
        let dropped = context.dropped_counter("ratelimit_drop_stage")?;
        if !self.drop {
            return Ok(Box::new(DelayingLimiter::new(self, context)?));
        }
        let help = "A count of all log lines dropped as a result of a pipeline stage";
        let names = &["label_name", "label_value"];
        let by_label = (!self.by_label_name.is_empty())
            .then(|| context.metrics.counters("loki_process_dropped_lines_by_label_total", help, names));
        let reset = "stage.limit reset its per-label limits; raise max_distinct_labels";
        Ok(Box::new(DroppingLimiter {
            block: self.clone(),
            bucket: Mutex::new(self.bucket()),
            buckets: Mutex::default(),
            dropped,
            by_label: by_label.transpose().map_err(BuildError::new)?,
            reset: context.limit_warning("limit_distinct_labels", reset)?,
        }))
    }
}

/// Drops the lines above the rate.
struct DroppingLimiter {
    block: Limit,
    bucket: Mutex<TokenBucket>,
    buckets: Mutex<HashMap<String, TokenBucket>>,
    dropped: IntCounter,
    by_label: Option<IntCounterVec>,
    reset: Warning,
}

impl Stage for DroppingLimiter {
    fn run<'a>(&'a self, row: Row<'a>, next: &mut dyn FnMut(Row<'a>)) {
        let limit = &self.block;
        let Some(by_label) = &self.by_label else {
            if self.bucket.lock().try_take(1, Instant::now()) {
                next(row)
            } else {
                self.dropped.inc()
            }
            return;
        };
        let Some(value) = row.labels.get(&limit.by_label_name) else { return next(row) };
        let mut buckets = self.buckets.lock();
        let max = limit.max_distinct_labels.max(MIN_VALUES);
        if buckets.len() >= max && !buckets.contains_key(&*value) {
            buckets.retain(|_, bucket| !bucket.is_full(Instant::now()));
            // If most values are active, every new one would otherwise scan the map and then grow it.
            if buckets.len() > max / 4 * 3 {
                buckets.clear();
                self.reset.add(1);
            }
            by_label.reset();
        }
        let is_allowed = match buckets.get_mut(&*value) {
            Some(bucket) => bucket.try_take(1, Instant::now()),
            None => {
                buckets.entry(value.to_string()).or_insert_with(|| limit.bucket()).try_take(1, Instant::now())
            }
        };
        drop(buckets);
        if is_allowed {
            return next(row);
        }
        self.dropped.inc();
        by_label.with_label_values(&[&limit.by_label_name, &*value]).inc();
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
    fn run<'a>(&'a self, row: Row<'a>, next: &mut dyn FnMut(Row<'a>)) {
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
        queue.rows.push_back((row.into_owned(), bytes));
        drop(queue);
        self.delayed.inc();
        self.full.add(u64::from(becomes_full));
    }

    fn release<'a>(&'a self, scope: ReleaseScope, next: &mut dyn FnMut(Row<'a>)) {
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
        due.into_iter().for_each(|(row, _)| next(row));
    }

    fn needs_timer(&self) -> bool {
        true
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
