//! Forwards the collector's log to the `write_to` receivers of the `logging` block.

use std::time::Duration;

use component::Receiver;
use model::flow::{Consume as _, Downstream as _, Room};
use model::logs::{Entry, Lines, Logs};
use model::{Labels, Receipt};
use parking_lot::Mutex;
use prometheus::{IntCounter, Registry};
use tokio::sync::Notify;

use super::line::Record;

/// The queue's capacity, and the delay for batching lines.
const MAX_WAITING: usize = 10_000;
const PAUSE: Duration = Duration::from_millis(200);
/// Lines from `loki.echo` are not forwarded, which could create a loop.
const ECHO: &str = "loki.echo.";

/// The queue of lines to forward.
#[derive(Default)]
pub(super) struct Forwarded {
    state: Mutex<State>,
    some: Notify,
}

#[derive(Default)]
struct State {
    to: Vec<Receiver<Logs>>,
    waiting: Vec<(i64, String)>,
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

impl Forwarded {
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
    pub fn set(&self, to: &[Receiver<Logs>]) {
        to.clone_into(&mut self.state.lock().to);
    }

    /// Queues a line, or drops it if the queue is full. It is still written to stderr.
    pub fn add(&self, record: &Record, line: &str) {
        let mut state = self.state.lock();
        let is_echo = record.component().is_some_and(|id| id.contains(ECHO));
        if state.to.is_empty() || is_echo {
            return;
        }
        if state.waiting.len() >= MAX_WAITING {
            return state.count_dropped(state.to.len());
        }
        let time = i64::try_from(record.at.as_nanosecond()).unwrap_or_default();
        state.waiting.push((time, line.to_owned()));
        drop(state);
        self.some.notify_one();
    }

    /// Forwards queued lines. Never returns.
    pub async fn run(&self) {
        loop {
            self.some.notified().await;
            tokio::time::sleep(PAUSE).await;
            self.hand_on();
        }
    }

    /// Forwards the queued lines to the receivers that have capacity.
    pub fn hand_on(&self) {
        let (to, waiting) = {
            let mut state = self.state.lock();
            (state.to.clone(), std::mem::take(&mut state.waiting))
        };
        if waiting.is_empty() {
            return;
        }
        // The same labels as in Alloy.
        let streams = [[("component", "alloy")].into_iter().collect::<Labels>()];
        let entries: Vec<Entry<'_>> =
            waiting.iter().map(|(time, line)| Entry { time: *time, line, stream: 0, metadata: 0 }).collect();
        for receiver in &to {
            if receiver.room(()) != Room::Free {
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
        let (forwarded, registry) = (Forwarded::default(), Registry::new());
        forwarded.register(&registry).unwrap();
        let (lines, receiver) = (CollectedLines::default(), Receiver::new("logs"));
        receiver.fill(lines.clone());
        forwarded.set(&[receiver]);
        let record = records(|| tracing::info!("a line")).remove(0);
        let dropped_after = |count: usize| {
            (0..count).for_each(|_| forwarded.add(&record, "a line"));
            forwarded.hand_on();
            forwarded.state.lock().dropped.as_ref().unwrap().get()
        };
        assert_eq!((dropped_after(MAX_WAITING + 2), lines.len()), (2, MAX_WAITING));
        lines.queue().set_room(Room::Full);
        assert_eq!(dropped_after(3), 5);
        assert_eq!(registry.gather().len(), 1);
    }
}
