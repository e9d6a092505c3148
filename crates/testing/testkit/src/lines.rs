//! A mock receiver that stores log lines.

use std::sync::Arc;

use model::flow::{Capacity, Consume, QueueControl, Visitor};
use model::logs::{Lines, Logs};
use parking_lot::Mutex;

use crate::MockQueue;

/// A stored log line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// The formatted stream labels.
    pub labels: String,
    /// Nanoseconds since the epoch.
    pub time: i64,
    /// The text of the line.
    pub text: String,
    /// The structured metadata.
    pub metadata: Vec<(String, String)>,
}

/// Stores log lines in order. Clones share their state.
#[derive(Clone, Default)]
pub struct CollectedLines {
    lines: Arc<Mutex<Vec<Line>>>,
    queue: MockQueue,
}

impl CollectedLines {
    /// Creates a receiver that delegates capacity checks and control calls to `queue`.
    #[must_use]
    pub fn with(queue: MockQueue) -> Self {
        Self { lines: Arc::default(), queue }
    }

    /// Returns the queue that records control calls.
    #[must_use]
    pub fn queue(&self) -> &MockQueue {
        &self.queue
    }

    /// Removes and returns the stored lines.
    #[must_use]
    pub fn take(&self) -> Vec<Line> {
        std::mem::take(&mut self.lines.lock())
    }

    /// Returns the number of stored lines.
    #[must_use]
    pub fn len(&self) -> usize {
        self.lines.lock().len()
    }

    /// Whether no line is stored.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Consume<Logs> for CollectedLines {
    fn consume(&self, lines: Lines<'_>) {
        if QueueControl::capacity(&self.queue) != Capacity::Available {
            return;
        }
        let owned = lines.entries.iter().map(|entry| Line {
            labels: lines.streams[entry.stream as usize].to_string(),
            time: entry.time,
            text: entry.line.to_owned(),
            metadata: lines
                .metadata_of(entry)
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
        });
        self.lines.lock().extend(owned);
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.queue(&self.queue);
    }
}
