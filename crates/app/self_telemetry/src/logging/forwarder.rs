//! Forwards the collector's log to the `write_to` receivers of the `logging` block.

use std::time::Duration;

use component::Receiver;
use model::flow::{Capacity, Consume as _, Downstream as _};
use model::logs::{Entry, Lines, Logs};
use model::{Labels, Receipt};
use parking_lot::Mutex;
use prometheus::{IntCounter, Registry};
use tokio::sync::Notify;

use super::line::Record;

/// The queue's capacity, and the delay for batching lines.
const QUEUE_CAPACITY: usize = 10_000;
const BATCH_DELAY: Duration = Duration::from_millis(200);
/// Lines from `loki.echo` are not forwarded, which could create a loop.
const ECHO_PREFIX: &str = "loki.echo.";

/// The queue of lines to forward.
#[derive(Default)]
pub(super) struct LogForwarder {
    state: Mutex<State>,
    has_lines: Notify,
}

#[derive(Default)]
struct State {
    receivers: Vec<Receiver<Logs>>,
    pending: Vec<(i64, String)>,
    /// `None` until the metric is registered.
    dropped: Option<IntCounter>,
}

impl State {
    fn count_dropped(&self, lines: usize) {
        if let Some(dropped) = &self.dropped {
            dropped.inc_by(lines as u64);
        }
    }
}

impl LogForwarder {
    /// Registers the metric.
    pub fn register(&self, registry: &Registry) -> Result<(), prometheus::Error> {
        let dropped = IntCounter::new(
            "collector_logging_dropped_lines_total",
            "Lines of the collector's own log that were dropped because the queue or a write_to receiver \
             was full.",
        )?;
        self.state.lock().dropped = Some(dropped.clone());
        registry.register(Box::new(dropped))
    }

    /// Sets the receivers.
    pub fn set(&self, receivers: &[Receiver<Logs>]) {
        receivers.clone_into(&mut self.state.lock().receivers);
    }

    /// Queues a line, or drops it if the queue is full. It is still written to stderr.
    pub fn add(&self, record: &Record, line: &str) {
        let mut state = self.state.lock();
        let is_echo = record.component().is_some_and(|id| id.contains(ECHO_PREFIX));
        if state.receivers.is_empty() || is_echo {
            return;
        }
        if state.pending.len() >= QUEUE_CAPACITY {
            return state.count_dropped(state.receivers.len());
        }
        let time = i64::try_from(record.at.as_nanosecond()).unwrap_or_default();
        state.pending.push((time, line.to_owned()));
        drop(state);
        self.has_lines.notify_one();
    }

    /// Forwards queued lines. Never returns.
    pub async fn run(&self) {
        loop {
            self.has_lines.notified().await;
            tokio::time::sleep(BATCH_DELAY).await;
            self.flush();
        }
    }

    /// Forwards the queued lines to the receivers that have capacity.
    pub fn flush(&self) {
        let (receivers, pending) = {
            let mut state = self.state.lock();
            (state.receivers.clone(), std::mem::take(&mut state.pending))
        };
        if pending.is_empty() {
            return;
        }
        // The same labels as in Alloy.
        let streams = [[("component", "alloy")].into_iter().collect::<Labels>()];
        let entries: Vec<Entry<'_>> =
            pending.iter().map(|(time, line)| Entry { time: *time, line, stream: 0, metadata: 0 }).collect();
        for receiver in &receivers {
            if receiver.capacity(()) != Capacity::Available {
                self.state.lock().count_dropped(entries.len());
                continue;
            }
            let receipt = Receipt::default();
            receiver.consume(Lines {
                entries: &entries,
                streams: &streams,
                metadata: &[],
                receipt: &receipt,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use testkit::CollectedLines;

    use super::*;
    use crate::logging::line::tests::records;

    #[test]
    fn dropped_lines_are_counted() {
        let (forwarder, registry) = (LogForwarder::default(), Registry::new());
        forwarder.register(&registry).unwrap();
        let (lines, receiver) = (CollectedLines::default(), Receiver::new("logs"));
        receiver.fill(lines.clone());
        forwarder.set(&[receiver]);
        let record = records(|| tracing::info!("a line")).remove(0);
        let dropped_after = |count: usize| {
            (0..count).for_each(|_| forwarder.add(&record, "a line"));
            forwarder.flush();
            forwarder.state.lock().dropped.as_ref().unwrap().get()
        };
        assert_eq!((dropped_after(QUEUE_CAPACITY + 2), lines.len()), (2, QUEUE_CAPACITY));
        lines.queue().set_capacity(Capacity::Full);
        assert_eq!(dropped_after(3), 5);
        assert_eq!(registry.gather().len(), 1);
    }
}
