//! The base for components that follow logs stored on a server, such as container logs. A [`Remote`] lists
//! the logs and a [`RemoteLog`] reads one. This module handles positions, reconnects and receipts.

#[cfg(test)]
mod cluster_tests;
mod cursor;
mod damage;
mod follower;
mod handover;
mod limiter;
mod ownership;
mod peer_positions;
mod position_store;
mod remote_source;
#[cfg(test)]
mod tests;
mod watchdog;

use std::collections::HashMap;
use std::future::{Future, pending, ready};
use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use component::{BuildError, ClassifiedError, Clustering, Fanout, Footprint, Permission, Setup, Stability};
use model::flow::Consume as _;
use model::logs::{Entry, Lines, Logs};
use model::{Labels, Receipt};
use prometheus::IntCounter;
use syntax::Block;

use crate::LogsReceiver;
#[cfg(test)]
pub(crate) use cursor::DuplicateFilter;
pub use cursor::{Cursor, Mark, MarkedLine};
pub(crate) use damage::tail_after_damage;
pub(crate) use limiter::RequestLimiter;
pub use remote_source::RemoteSource;

/// A line of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Nanoseconds since the epoch.
    pub time: i64,
    /// The text, without a line end.
    pub text: String,
    /// The index of the line's stream.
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
    /// The streams of the lines, if they are not fixed for the whole log.
    pub streams: Vec<Labels>,
    /// The server's position token after the last line, if it supports one.
    pub token: Option<Box<str>>,
    /// The marks of the lines, or none if each line was received in one piece.
    pub marks: Vec<Mark>,
    /// The time of the oldest line that has begun and not ended.
    pub unfinished_since: Option<i64>,
    /// The lines inside which the response has ended. They may continue.
    pub unfinished: Vec<MarkedLine>,
}

impl FromIterator<MarkedLine> for Batch {
    fn from_iter<I: IntoIterator<Item = MarkedLine>>(lines: I) -> Self {
        let (lines, marks) = lines.into_iter().unzip();
        Self { lines, marks, ..Self::default() }
    }
}

impl From<Vec<Line>> for Batch {
    fn from(lines: Vec<Line>) -> Self {
        Self { lines, ..Self::default() }
    }
}

impl Batch {
    /// Removes the lines, and pairs each with its mark.
    pub(crate) fn take_marked_lines(&mut self) -> Vec<MarkedLine> {
        if self.marks.is_empty() {
            self.marks = self.lines.iter().map(Mark::from).collect();
        }
        std::mem::take(&mut self.lines).into_iter().zip(std::mem::take(&mut self.marks)).collect()
    }

    /// Forwards the lines. `streams` is used if the batch has none of its own.
    pub(crate) fn send(&self, next: &Fanout<Logs>, streams: &[Labels], receipt: &Receipt) {
        if self.lines.is_empty() {
            return;
        }
        let entries: Vec<Entry<'_>> = self.lines.iter().map(Line::entry).collect();
        let streams = if self.streams.is_empty() { streams } else { &self.streams };
        next.consume(Lines { entries: &entries, streams, metadata: &[], receipt });
    }

    /// Returns the index of a stream, and adds the stream if it is new.
    pub fn stream_index(&mut self, labels: Labels) -> usize {
        self.streams.iter().rposition(|existing| *existing == labels).unwrap_or_else(|| {
            self.streams.push(labels);
            self.streams.len() - 1
        })
    }
}

/// A log stored on a server.
pub trait RemoteLog: Clone + Send + Sync + Sized + 'static {
    /// Whether [`RemoteLog::open`] succeeds only if the server responds. Otherwise a silent stream may be
    /// waiting for an unreachable server, so only a batch clears an earlier error.
    const OPEN_REACHES_SERVER: bool = true;

    /// Whether lines are written in the order of the server's clock, so that an older line means that the
    /// clock has stepped back.
    const IS_IN_CLOCK_ORDER: bool = false;

    /// An open stream of the log.
    type Open: Send;

    /// Opens the log at the cursor, or at the start of its second. Returns `None` if the log is gone for
    /// good. An empty error means that the log has not started yet.
    fn open(
        &mut self,
        from: &Cursor,
    ) -> impl Future<Output = Result<Option<Self::Open>, ClassifiedError>> + Send;

    /// Waits for lines; `None` at the end. Cancel-safe.
    fn read(open: &mut Self::Open) -> impl Future<Output = Result<Option<Batch>, ClassifiedError>> + Send;

    /// Takes note of how a stream has ended.
    fn close(&mut self, _open: Self::Open) {}

    /// Takes note that the next cursor is before lines that were already read.
    fn rewind(&mut self) {}

    /// Changes when discovery sees that the log may have more lines. That ends any wait for the next request,
    /// and starts a follower again that has ended.
    fn revision(&self) -> &str {
        ""
    }

    /// Sets the revision of a log that is being followed.
    fn set_revision(&mut self, _revision: &str) {}

    /// The time of the last line that the stream has yielded or filtered out.
    fn newest_received_time(_open: &Self::Open) -> Option<i64> {
        None
    }

    /// Whether [`RemoteLog::fetch_newest_time`] may be called now. The check `is_urgent` if the stream was
    /// busy or has failed.
    fn may_check(&self, _is_urgent: bool) -> bool {
        true
    }

    /// Requests the time of the log's newest line, to detect a stalled stream. `None` if it is unknown; an
    /// error if the server is unreachable.
    fn fetch_newest_time(&mut self) -> impl Future<Output = Result<Option<i64>, ClassifiedError>> + Send {
        ready(Ok(None))
    }

    /// After the log has ended, waits until there may be more lines. Returns false if there never will be.
    /// Cancel-safe.
    fn wait_for_more(&mut self) -> impl Future<Output = bool> + Send {
        ready(true)
    }

    /// Whether the log has an end up to which it can be read.
    fn is_finished(&mut self) -> impl Future<Output = bool> + Send {
        ready(false)
    }
}

/// A log to follow.
pub struct LogTarget<L> {
    /// The key of its position. It matches Alloy's key, so that Alloy's positions can be imported.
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
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The metric that counts the lines.
    const LINES_METRIC: &'static str;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// The type of its logs.
    type RemoteLog: RemoteLog;

    /// The Kubernetes permissions that the component needs.
    fn permissions(_arguments: Option<&Self::Arguments>) -> Vec<Permission> {
        Vec::new()
    }

    /// Returns the `clustering` block, or the fixed setting of a source that has none.
    fn clustering(_arguments: &Self::Arguments) -> Option<&Clustering> {
        Some(&Clustering { enabled: false })
    }

    /// Adds the server, unless the keys of the logs identify it. See
    /// [`Component::declare_footprint`](component::Component::declare_footprint).
    fn declare_footprint(_arguments: &Self::Arguments, _footprint: &mut Footprint) {}

    /// Returns the receivers to forward lines to.
    fn outputs(arguments: &Self::Arguments) -> Vec<LogsReceiver>;

    /// Creates the component's state.
    ///
    /// # Errors
    /// The arguments are invalid.
    fn new(arguments: &Self::Arguments, setup: &Setup) -> Result<Self, BuildError>;

    /// Returns the logs to follow, and adds the errors of invalid targets to `target_errors`.
    ///
    /// # Errors
    /// The arguments are invalid.
    fn logs(
        &mut self,
        arguments: &Self::Arguments,
        target_errors: &mut Vec<ClassifiedError>,
    ) -> Result<Vec<LogTarget<Self::RemoteLog>>, ClassifiedError>;

    /// Whether running followers can continue with the new arguments. The set of logs and their labels are
    /// compared separately.
    fn can_reuse_followers(previous: &Self::Arguments, current: &Self::Arguments) -> bool;

    /// Waits until the set of logs may have changed without new arguments. Cancel-safe.
    fn changed(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }

    /// Returns errors that affect only parts of a log.
    fn problems(&self) -> Vec<String> {
        Vec::new()
    }

    /// The Promtail positions file to import if Alloy's does not exist.
    fn legacy_positions_file(_arguments: &Self::Arguments) -> &str {
        ""
    }

    /// Converts an imported position to a cursor. Most Alloy sources store the last line's timestamp in
    /// microseconds.
    fn import_cursor(
        _arguments: &Self::Arguments,
        key: &str,
        imported: &HashMap<String, String>,
    ) -> Option<Cursor> {
        imported.get(key)?.parse().ok().map(|micros: i64| Cursor::at(micros / 1_000_000))
    }
}

/// State shared by the followers of a component.
pub(crate) struct FollowerContext {
    outputs: ArcSwap<Fanout<Logs>>,
    lines: IntCounter,
}

impl FollowerContext {
    fn outputs(&self) -> Guard<Arc<Fanout<Logs>>> {
        self.outputs.load()
    }
}
