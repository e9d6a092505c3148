//! The stored position of a file: the offset up to which lines are acknowledged, and the timestamps assigned
//! to later lines. A line that is read again gets the same timestamp, so that Loki drops the duplicate.

use std::fmt::Write as _;

use crate::content::Fingerprint;
use crate::identity::Checkpoint;

/// Consecutive reads within this many nanoseconds share a span.
const SPAN_MERGE_NANOS: i64 = 100_000_000;

/// The suffix of the position of a finished file.
const DONE_SUFFIX: &str = " done";

/// A range of forwarded lines. A line at `from + n` has the time `time + n`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    from: u64,
    to: u64,
    time: i64,
}

/// The position of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mark {
    pub inode: u64,
    pub head: Fingerprint,
    /// At the furthest offset that was read, or ahead of it.
    pub checkpoint: Checkpoint,
    /// The file's modification time when it was last seen at its path, in nanoseconds; 0 if unknown.
    pub modified: i64,
    pub acknowledged: u64,
    /// A boxed slice, because each of thousands of files usually has at most one span.
    spans: Box<[Span]>,
    /// The time of the newest line, or slightly later. No new line gets an earlier time.
    pub newest_time: i64,
    /// Whether the file was read to its end and is no longer written.
    pub is_done: bool,
}

impl Mark {
    pub fn new(inode: u64, head: Fingerprint, acknowledged: u64, newest_time: i64) -> Self {
        Self { inode, head, acknowledged, newest_time, ..Self::default() }
    }

    /// Returns the position for the same content in another file.
    pub fn with_inode(self, inode: u64) -> Self {
        Self { inode, ..self }
    }

    /// Returns the end of the span that contains `offset`, which limits a repeated read.
    pub fn span_end(&self, offset: u64) -> Option<u64> {
        self.span_at(offset).map(|span| span.to)
    }

    /// Returns and records the timestamp of the line at `offset`. `to` is the end of the read.
    pub fn assign_timestamp(&mut self, offset: u64, to: u64, now: i64) -> i64 {
        if let Some(span) = self.span_at(offset) {
            return span.time + (offset - span.from) as i64;
        }
        let length = (to - offset) as i64;
        if let Some(last) = self.spans.last_mut().filter(|last| last.to == offset) {
            let next = last.time + (offset - last.from) as i64;
            if (next..next + SPAN_MERGE_NANOS).contains(&now) {
                last.to = to;
                self.newest_time = next + length;
                return next;
            }
        }
        let time = now.max(self.newest_time);
        self.newest_time = time + length;
        self.spans = [&*self.spans, &[Span { from: offset, to, time }]].concat().into();
        time
    }

    /// Advances the acknowledged offset, and drops the spans before it.
    pub fn acknowledge(&mut self, acknowledged: u64) {
        self.acknowledged = acknowledged;
        if self.spans.iter().any(|span| span.to <= acknowledged) {
            self.spans = self.spans.iter().filter(|span| span.to > acknowledged).copied().collect();
        }
    }

    fn span_at(&self, offset: u64) -> Option<Span> {
        let spans = self.spans.iter().rev(); // a match is usually the last span
        spans.take_while(|span| span.to > offset).find(|span| span.from <= offset).copied()
    }

    pub fn encode(&self) -> String {
        let Fingerprint { length, hash } = self.head;
        let mut token = String::with_capacity(144 + 48 * self.spans.len());
        let _ = write!(token, "{} {length} {hash:x} {} {}", self.inode, self.acknowledged, self.newest_time);
        // These two are written as spans that end at 0. Versions without them discard such spans, so the
        // position survives a downgrade.
        if self.checkpoint.end > 0 {
            let _ = write!(token, " {}-0@{}", self.checkpoint.end, self.checkpoint.hash.cast_signed());
        }
        if self.modified > 0 {
            let _ = write!(token, " 0-0@{}", self.modified);
        }
        for Span { from, to, time } in &self.spans {
            let _ = write!(token, " {from}-{to}@{time}"); // cannot fail
        }
        if self.is_done {
            token.push_str(DONE_SUFFIX);
        }
        token
    }

    pub fn parse(token: &str) -> Option<Self> {
        let without_done_suffix = token.strip_suffix(DONE_SUFFIX);
        let mut words = without_done_suffix.unwrap_or(token).split(' ');
        let inode = words.next()?.parse().ok()?;
        let head = Fingerprint {
            length: words.next()?.parse().ok()?,
            hash: u64::from_str_radix(words.next()?, 16).ok()?,
        };
        let mut mark = Self::new(inode, head, words.next()?.parse().ok()?, words.next()?.parse().ok()?);
        mark.is_done = without_done_suffix.is_some();
        let span = |word: &str| {
            let (range, time) = word.split_once('@')?;
            let (from, to) = range.split_once('-')?;
            Some(Span { from: from.parse().ok()?, to: to.parse().ok()?, time: time.parse().ok()? })
        };
        let mut spans = Vec::new();
        for word in words {
            match span(word)? {
                Span { from: 0, to: 0, time } => mark.modified = time,
                Span { from, to: 0, time } => {
                    mark.checkpoint = Checkpoint { end: from, hash: time.cast_unsigned() };
                }
                span => spans.push(span),
            }
        }
        mark.spans = spans.into();
        Some(mark)
    }
}

/// Fuzzing entry point for the stored position of a file.
pub fn fuzz(token: &str) {
    if let Some(mark) = Mark::parse(token) {
        assert!(Mark::parse(&mark.encode()).is_some());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn reread_lines_keep_their_timestamps() {
        let mut mark = Mark::new(7, Fingerprint::from_bytes(b"x"), 0, 0);
        assert_eq!(mark.assign_timestamp(0, 100, 1_000), 1_000);
        assert_eq!(mark.assign_timestamp(100, 200, 2_000_000_000), 2_000_000_000);
        mark.acknowledge(50);
        (mark.checkpoint, mark.modified) = (Checkpoint { end: 200, hash: u64::MAX - 1 }, 5);
        let mut reparsed = Mark::parse(&mark.encode()).unwrap();
        assert_eq!(reparsed, mark);
        assert_eq!((reparsed.span_end(50), reparsed.span_end(200)), (Some(100), None));
        assert_eq!(reparsed.assign_timestamp(50, 100, 9), 1_050);
        assert_eq!(reparsed.assign_timestamp(150, 200, 9), 2_000_000_050);
        assert_eq!(reparsed.assign_timestamp(200, 300, 9), 2_000_000_100, "timestamps must not decrease");
    }

    proptest! {
        #[test]
        fn timestamps_are_monotonic(reads in proptest::collection::vec((1_u64..300_000, 0_i64..200_000_000), 1..30)) {
            let mut mark = Mark::default();
            let (mut offset, mut now, mut last) = (0, 0, -1);
            for (length, gap) in reads {
                now += gap;
                let time = mark.assign_timestamp(offset, offset + length, now);
                prop_assert!(time > last);
                prop_assert_eq!(mark.assign_timestamp(offset, offset + length, now + 5), time);
                last = time + length as i64 - 1;
                offset += length;
            }
        }

        #[test]
        fn arbitrary_text_does_not_panic(text in ".*") {
            let _ = Mark::parse(&text);
        }
    }
}
