//! Combines small reads from many files, because forwarding one separately costs as much as a hundred lines.

use model::flow::Consume;
use model::logs::{Entry, Lines, Logs};
use model::{Labels, Receipt};

/// Larger pieces are forwarded separately.
pub(crate) const MAX_PIECE_BYTES: usize = 32 << 10;
/// The size in bytes at which a bundle is forwarded.
const FLUSH_BYTES: usize = 128 << 10;
/// The maximum number of pieces per bundle. Downstream, each piece uses more memory than its lines.
const MAX_PIECES: usize = 128;

/// Lines that are buffered together with those of other files. The buffers are reused.
#[derive(Default)]
pub(crate) struct Bundle {
    text: String,
    lines: Vec<Line>,
    streams: Vec<Labels>,
    /// One per stream, so that a stage that buffers a line delays only the position of that file.
    receipts: Vec<Receipt>,
}

struct Line {
    time: i64,
    /// The start and end of the line in the text.
    start: usize,
    end: usize,
    stream: u32,
}

impl Bundle {
    /// Adds the lines of a piece.
    pub fn add(&mut self, entries: &[Entry<'_>], stream: Labels, receipt: Receipt) {
        let stream_index = self.streams.len() as u32; // a bundle has few streams
        for entry in entries {
            let start = self.text.len();
            self.text.push_str(entry.line);
            self.lines.push(Line { time: entry.time, start, end: self.text.len(), stream: stream_index });
        }
        self.streams.push(stream);
        self.receipts.push(receipt);
    }

    pub fn is_empty(&self) -> bool {
        self.receipts.is_empty()
    }

    pub fn is_full(&self) -> bool {
        self.text.len() >= FLUSH_BYTES || self.receipts.len() >= MAX_PIECES
    }

    /// Forwards all lines. If any part is lost, all pieces are read again with the same timestamps.
    pub fn forward(&mut self, downstream: &dyn Consume<Logs>) {
        let receipt = Receipt::by_stream(std::mem::take(&mut self.receipts));
        let entry = |line: &Line| Entry {
            time: line.time,
            line: &self.text[line.start..line.end],
            stream: line.stream,
            metadata: 0,
        };
        let entries: Vec<Entry<'_>> = self.lines.iter().map(entry).collect();
        downstream.consume(Lines {
            entries: &entries,
            streams: &self.streams,
            metadata: &[],
            receipt: &receipt,
        });
        receipt.acknowledge();
        self.text.clear();
        self.lines.clear();
        self.streams.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use testkit::{CollectedLines, MockQueue};

    use crate::Ledger;

    #[test]
    fn pieces_keep_labels_and_times_and_are_acknowledged() {
        let downstream = CollectedLines::with(MockQueue::default());
        let (mut bundle, x, y) = (Bundle::default(), Ledger::new(0), Ledger::new(0));
        let stream = |file: &str| [("file", file)].into_iter().collect::<Labels>();
        let entry = |time, line| Entry { time, line, stream: 0, metadata: 0 };
        bundle.add(&[entry(1, "a"), entry(2, "b")], stream("x"), x.replayable_receipt(4));
        bundle.add(&[entry(1, "c")], stream("y"), y.replayable_receipt(2));
        bundle.forward(&downstream);
        let received: Vec<_> =
            downstream.take().into_iter().map(|line| (line.time, line.text, line.labels)).collect();
        let line = |time, text: &str, file| (time, text.to_owned(), stream(file).to_string());
        assert_eq!(received, [line(1, "a", "x"), line(2, "b", "x"), line(1, "c", "y")]);
        assert!(bundle.is_empty() && (x.acknowledged(), y.acknowledged()) == (4, 2));
    }
}
