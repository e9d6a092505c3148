//! Log lines in a pipeline, as a view of the source's buffer. Forwarding copies nothing; a component that
//! stores lines makes its own copy.

use crate::flow::{Items, Signal};
use crate::{Content, ItemRef, Labels, Receipt};

/// The label that holds the tenant, as in Alloy.
pub const TENANT: &str = "__tenant_id__";

const NANOS_PER_MILLI: i64 = 1_000_000;

/// A log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// Nanoseconds since the epoch.
    pub time: i64,
    /// The text, without a line terminator.
    pub line: &'a str,
    /// The index of the line's labels in [`Lines::streams`].
    pub stream: u32,
    /// The index of the line's structured metadata in [`Lines::metadata`] plus one, or 0 for none.
    pub metadata: u32,
}

/// Structured metadata: names and values. Lines may share a list.
pub type Pairs<'a> = &'a [(&'a str, &'a str)];

/// A batch of log lines, borrowed from its producer.
#[derive(Clone, Copy)]
pub struct Lines<'a> {
    /// The lines, in order within each stream.
    pub entries: &'a [Entry<'a>],
    /// The label sets. Labels that start with `__` are internal to components and are not sent.
    pub streams: &'a [Labels],
    /// Lists of structured metadata.
    pub metadata: &'a [Pairs<'a>],
    /// The batch's [`Receipt`]. A component that stores a line holds a clone.
    pub receipt: &'a Receipt,
}

impl<'a> Lines<'a> {
    /// The structured metadata of a line.
    #[must_use]
    pub fn metadata_of(&self, entry: &Entry<'_>) -> Pairs<'a> {
        let index = (entry.metadata as usize).checked_sub(1);
        index.and_then(|index| self.metadata.get(index)).copied().unwrap_or_default()
    }
}

/// The logs signal.
pub enum Logs {}

impl Signal for Logs {
    const RECEIVER: &'static str = "LogsReceiver";
    const ITEMS: Items = Items::LogEntries;
    const FANOUT_METRICS: [&'static str; 3] = [
        "collector_logs_fanout_latency",
        "collector_forwarded_entries_total",
        "collector_refused_entries_total",
    ];
    type Data<'a> = Lines<'a>;
    type Kind = ();

    fn kind(_: &Lines<'_>) {}

    fn count(lines: &Lines<'_>) -> usize {
        lines.entries.len()
    }

    fn items<'a, 'b: 'a>(lines: &'a Lines<'b>) -> impl Iterator<Item = ItemRef<'a>> {
        lines.entries.iter().map(|entry| {
            let labels = lines.streams.get(entry.stream as usize).into_iter().flat_map(Labels::iter);
            let (time, line) = (entry.time / NANOS_PER_MILLI, Content::Text(entry.line.into()));
            ItemRef::new(time, labels, lines.metadata_of(entry), line)
        })
    }

    fn split_around<'a: 'a>(lines: &Lines<'a>, index: usize) -> Option<[Lines<'a>; 3]> {
        let (before, rest) = lines.entries.split_at_checked(index)?;
        let (one, after) = rest.split_at_checked(1)?;
        Some([before, one, after].map(|entries| Lines { entries, ..*lines }))
    }

    fn receipts<'a, 'b: 'a>(lines: &'a Lines<'b>) -> impl Iterator<Item = &'a Receipt> {
        std::iter::once(lines.receipt)
    }

    fn take_receipt(lines: &mut Lines<'_>) -> Receipt {
        lines.receipt.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    #[test]
    fn discarding_lines_fails_their_receipt() {
        let safe = Arc::new(AtomicBool::new(true));
        let result = safe.clone();
        let receipt = Receipt::new(move |is_safe| result.store(is_safe, Ordering::Relaxed));
        Logs::discard_as_lost(Lines { entries: &[], streams: &[], metadata: &[], receipt: &receipt });
        receipt.acknowledge();
        assert!(!safe.load(Ordering::Relaxed));
    }

    #[test]
    fn lines_split_in_order() {
        let entry = |line| Entry { time: 5_000_000, line, stream: 0, metadata: 0 };
        let entries = ["a", "b", "c"].map(entry);
        let streams = [Labels::empty()];
        let lines =
            Lines { entries: &entries, streams: &streams, metadata: &[], receipt: &Receipt::default() };
        let parts = Logs::split_around(&lines, 1).unwrap();
        assert_eq!(
            parts.map(|part| part.entries.iter().map(|entry| entry.line).collect::<String>()),
            ["a", "b", "c"]
        );
        assert!(Logs::split_around(&lines, 3).is_none());
        let without_streams = Lines { streams: &[], ..lines };
        assert!(
            Logs::items(&without_streams).all(|item| item.labels.is_empty()),
            "a missing stream yields no labels"
        );
        assert_eq!(Logs::items(&lines).map(|item| item.to_item().time).collect::<Vec<_>>(), [5, 5, 5]);
    }

    #[test]
    fn lines_may_share_metadata() {
        let entry = |metadata| Entry { time: 1, line: "", stream: 0, metadata };
        let metadata: [Pairs<'_>; 1] = [&[("trace_id", "7")]];
        let lines = Lines { entries: &[], streams: &[], metadata: &metadata, receipt: &Receipt::default() };
        assert!(lines.metadata_of(&entry(0)).is_empty());
        assert_eq!(lines.metadata_of(&entry(1)), [("trace_id", "7")]);
        assert!(lines.metadata_of(&entry(2)).is_empty());
    }
}
