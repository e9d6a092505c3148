//! The shape of components that follow logs which servers keep, such as those of containers. A [`Remote`]
//! says which logs, a [`Log`] how one is read; positions, reconnecting and receipts are done here.

mod cursor;
mod follower;
mod following;
mod share;
#[cfg(test)]
mod tests;
mod watchdog;

use std::collections::HashMap;
use std::future::{Future, pending, ready};
use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use component::{BuildError, Fanout, Permission, Setup, Stability};
use model::flow::Consume as _;
use model::logs::{Entry, Lines, Logs};
use model::{Labels, Receipt};
use prometheus::IntCounter;
use syntax::Block;

use crate::LogsReceiver;
pub use cursor::Cursor;
pub use following::Following;

/// A line of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Nanoseconds since the epoch.
    pub time: i64,
    /// The text, without a line end.
    pub text: String,
    /// Which of the log's streams it is in.
    pub stream: usize,
}

impl Line {
    fn entry(&self) -> Entry<'_> {
        Entry { time: self.time, line: &self.text, stream: self.stream as u32, metadata: 0 }
    }
}

/// Some lines of a log, in order.
#[derive(Debug, Default)]
pub struct Batch {
    /// The lines.
    pub lines: Vec<Line>,
    /// Their streams, if those are not the same for the whole log.
    pub streams: Vec<Labels>,
    /// What the server calls the place behind the last line, if it can go on from there.
    pub mark: Option<Box<str>>,
}

impl From<Vec<Line>> for Batch {
    fn from(lines: Vec<Line>) -> Self {
        Self { lines, ..Self::default() }
    }
}

impl Batch {
    /// Hands on the lines. `streams`: those of the log, if the batch has none of its own.
    pub(crate) fn send(&self, next: &Fanout<Logs>, streams: &[Labels], receipt: &Receipt) {
        if self.lines.is_empty() {
            return;
        }
        let entries: Vec<Entry<'_>> = self.lines.iter().map(Line::entry).collect();
        let streams = if self.streams.is_empty() { streams } else { &self.streams };
        next.consume(Lines { entries: &entries, streams, metadata: &[], receipt });
    }

    /// The place of a stream in the batch.
    pub fn stream(&mut self, labels: Labels) -> usize {
        self.streams.iter().rposition(|known| *known == labels).unwrap_or_else(|| {
            self.streams.push(labels);
            self.streams.len() - 1
        })
    }
}

/// A log that a server keeps.
pub trait Log: Clone + Send + Sync + Sized + 'static {
    /// The log while it is read.
    type Open: Send;

    /// Opens it where it was left, or at the beginning of that second; none if it is gone for good. An error
    /// without a text says that it has not begun yet.
    fn open(&mut self, from: &Cursor) -> impl Future<Output = Result<Option<Self::Open>, String>> + Send;

    /// Waits for lines; none at the end. Cancel-safe.
    fn read(open: &mut Self::Open) -> impl Future<Output = Result<Option<Batch>, String>> + Send;

    /// Changes when discovery sees that the log may have become available. That ends a retry backoff.
    fn revision(&self) -> &str {
        ""
    }

    /// The time of the newest line that the stream has yielded or filtered out.
    fn received(_open: &Self::Open) -> Option<i64> {
        None
    }

    /// Requests the time of the log's newest line, to detect a stalled stream. `None` if it is unknown; an
    /// error if the server is unreachable.
    fn newest(&mut self) -> impl Future<Output = Result<Option<i64>, String>> + Send {
        ready(Ok(None))
    }

    /// After its end: waits until there may be more; false if there never will be.
    fn goes_on(&mut self) -> impl Future<Output = bool> + Send {
        ready(true)
    }

    /// Whether nothing will be written to it any more.
    fn is_over(&mut self) -> impl Future<Output = bool> + Send {
        ready(false)
    }
}

/// A log that is wanted.
pub struct Wanted<L> {
    /// What its position is known by. Alloy's word for it, so that its positions are found.
    pub key: String,
    /// The labels of its streams.
    pub streams: Vec<Labels>,
    /// The log.
    pub log: L,
}

/// A component that follows logs.
pub trait Remote: Sized + Send + 'static {
    /// The component's name.
    const NAME: &'static str;
    /// How far it may be relied upon.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The metric that counts the lines.
    const LINES: &'static str;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// A log.
    type Log: Log;

    /// The rights that it needs in Kubernetes.
    fn permissions(_arguments: Option<&Self::Arguments>) -> Vec<Permission> {
        Vec::new()
    }

    /// Whether the logs are shared with the other nodes of the cluster.
    fn is_shared(_arguments: &Self::Arguments) -> bool {
        false
    }

    /// Where the lines go.
    fn outputs(arguments: &Self::Arguments) -> Vec<LogsReceiver>;

    /// Prepares for work.
    ///
    /// # Errors
    /// The arguments can't work.
    fn new(arguments: &Self::Arguments, setup: &Setup) -> Result<Self, BuildError>;

    /// The logs that are wanted. `refused` gets what is wrong with targets that are none.
    ///
    /// # Errors
    /// The arguments can't work.
    fn logs(
        &mut self,
        arguments: &Self::Arguments,
        refused: &mut Vec<String>,
    ) -> Result<Vec<Wanted<Self::Log>>, String>;

    /// Whether logs go on as they are with these arguments, apart from which ones there are and their labels.
    fn is_same(before: &Self::Arguments, now: &Self::Arguments) -> bool;

    /// Waits until others may be wanted though the arguments are the same. Cancel-safe.
    fn changed(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }

    /// Parts of its logs that can't be read while the others are.
    fn troubles(&self) -> Vec<String> {
        Vec::new()
    }

    /// The positions file of Promtail from which to go on, if Alloy left none.
    fn legacy(_arguments: &Self::Arguments) -> &str {
        ""
    }

    /// The place that another program noted of a log. For most of Alloy's, that is the time of the last line
    /// in microseconds.
    fn before(_arguments: &Self::Arguments, key: &str, noted: &HashMap<String, String>) -> Option<Cursor> {
        noted.get(key)?.parse().ok().map(|micros: i64| Cursor::at(micros / 1_000_000))
    }
}

/// What the followers of a component have in common.
pub(crate) struct Shared {
    next: ArcSwap<Fanout<Logs>>,
    lines: IntCounter,
}

impl Shared {
    fn next(&self) -> Guard<Arc<Fanout<Logs>>> {
        self.next.load()
    }
}
