//! One file that is read: from its position on, piece by piece, each with a receipt.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use encoding_rs::Encoding;
use model::Labels;
use model::flow::Consume;
use model::logs::{Lines, Logs};
use xxhash_rust::xxh3::xxh3_64;

use crate::bundle::{Bundle, SMALL};
use crate::content::{Buffer, Content, HEAD, Head, fill};
use crate::identity::{Checkpoint, MAX_HEADER, WINDOW};
use crate::known::Hold;
use crate::ledger::Ledger;
use crate::lines::{TextProblem, Writing};
use crate::mark::Mark;
use crate::positions::Positions;

/// Bytes that are read and handed on at a time.
const PIECE: usize = 128 << 10;
/// A longer line comes as several. Loki takes lines of up to 256 KB, unless it is told otherwise
/// (`max_line_size`).
const MAX_LINE: usize = 1 << 20;
/// The longest end of a line: CR and LF in UTF-16.
const LINE_END: usize = 4;
/// Bytes that are read of a file before it is another one's turn.
const TURN: usize = 1 << 20;

/// What a round of reading needs and tells.
pub(crate) struct Round<'a> {
    pub next: &'a dyn Consume<Logs>,
    pub buffer: &'a mut Buffer,
    pub bundle: &'a mut Bundle,
    /// The label that has the path.
    pub path_label: &'static str,
    /// Nanoseconds since the epoch.
    pub now: i64,
    /// Lines that were handed on.
    pub lines: u64,
    /// Lines that were too long.
    pub cut: u64,
    /// Positions could not be written.
    pub unsaved: Option<io::Error>,
}

impl Round<'_> {
    /// Hands on what was gathered.
    pub fn flush(&mut self, positions: &mut Positions) {
        flush(self.bundle, self.next, positions, &mut self.unsaved);
    }
}

/// Writes positions down and hands on what was gathered: in this order, so that lines get the same times
/// after a crash.
fn flush(
    bundle: &mut Bundle,
    next: &dyn Consume<Logs>,
    positions: &mut Positions,
    unsaved: &mut Option<io::Error>,
) {
    *unsaved = positions.save().err().or(unsaved.take());
    if !bundle.is_empty() {
        bundle.hand_on(next);
    }
}

/// Files that are held open, by all components.
static OPEN: AtomicUsize = AtomicUsize::new(0);

pub(crate) fn open_files() -> usize {
    OPEN.load(Ordering::Relaxed)
}

impl Drop for Reader {
    fn drop(&mut self) {
        OPEN.fetch_sub(1, Ordering::Relaxed);
    }
}

pub(crate) struct Reader {
    pub content: Content,
    pub hold: Hold,
    pub mark: Mark,
    /// Up to here lines were handed on.
    pub offset: u64,
    /// Only while lines are under way: most files are quiet.
    ledger: Option<Ledger<u64>>,
    /// Known when there is a first byte.
    writing: Option<Writing>,
    configured: &'static Encoding,
    pub at_end: bool,
    /// Since when the path no longer leads here.
    pub left: Option<Instant>,
    /// Size and time of the file when it was last looked at.
    pub seen: (u64, i64),
    pub text_problem: Option<TextProblem>,
}

impl Reader {
    pub fn new(content: Content, hold: Hold, mark: Mark, configured: &'static Encoding) -> Self {
        OPEN.fetch_add(1, Ordering::Relaxed);
        Self {
            content,
            hold,
            offset: mark.safe,
            mark,
            ledger: None,
            writing: None,
            configured,
            at_end: false,
            left: None,
            seen: (0, 0),
            text_problem: None,
        }
    }

    /// The same text is to be read from another file.
    pub fn replace(&mut self, content: Content, inode: u64) {
        self.content = content;
        self.mark.inode = inode;
        self.seen = (0, 0);
        self.at_end = false;
    }

    /// Reads until the end, or until it is another one's turn. `finish`: nothing more will come, so a line
    /// without an end is one.
    pub fn read(
        &mut self,
        labels: &Labels,
        positions: &mut Positions,
        finish: bool,
        round: &mut Round<'_>,
    ) -> io::Result<()> {
        if let Some(safe) = self.ledger.as_ref().and_then(Ledger::take_lost) {
            self.offset = safe;
            self.at_end = false;
        }
        if self.at_end && self.left.is_none() && !finish {
            return Ok(());
        }
        // A file that was empty at the last poll may have been copied and truncated since. The next poll
        // checks that before any line is read.
        let is_plain = matches!(self.content, Content::Plain(_));
        if is_plain && self.mark.head.length == 0 && self.left.is_none() && !finish {
            self.at_end = true;
            return Ok(());
        }
        let mut turn = 0;
        while turn < TURN && !self.is_paused() {
            let Some(writing) = self.writing(round.buffer)? else {
                self.at_end = true;
                return Ok(());
            };
            self.learn_checkpoint(positions)?;
            let length = self.piece(writing, finish, round)?;
            if length == 0 {
                return Ok(());
            }
            // It may have been emptied and written again, even to the same length.
            let mut window = [0; WINDOW];
            let Some(window) = self.verified_window(&mut window)? else {
                self.at_end = true;
                self.seen = (0, 0); // so that it is looked at again
                return Ok(());
            };
            self.mark.checkpoint.advance(window, &round.buffer[..length], self.offset + length as u64);
            self.hand_on(writing, length, labels, positions, round)?;
            turn += length;
            if self.at_end && !finish {
                return Ok(());
            }
        }
        self.at_end = false;
        Ok(())
    }

    /// How the text is written; none if there is no text yet.
    fn writing(&mut self, buffer: &mut Buffer) -> io::Result<Option<Writing>> {
        if self.writing.is_none() {
            self.content.read(0, 4, buffer)?;
            if !buffer.is_empty() {
                let writing = Writing::of(buffer, self.configured);
                self.text_problem = writing.is_unmarked_utf16(buffer).then_some(TextProblem::Utf16);
                self.writing = Some(writing);
                self.offset = self.offset.max(Writing::mark(buffer) as u64);
            }
        }
        Ok(self.writing)
    }

    /// Reads whole lines into the buffer and says how many bytes they are.
    fn piece(&mut self, writing: Writing, finish: bool, round: &mut Round<'_>) -> io::Result<usize> {
        // What was handed on before is so again in the same parts, as its lines have their times.
        let limit = self.mark.limit(self.offset).map(|to| (to - self.offset) as usize);
        let rest = self.rest().filter(|_| limit.is_none() && !finish);
        for want in [PIECE, MAX_LINE + LINE_END] {
            let want = limit.or(rest).map_or(want, |limit| limit.min(want));
            self.content.read(self.offset, want, round.buffer)?;
            self.at_end = round.buffer.len() < want || rest == Some(want);
            let whole = writing.whole(round.buffer);
            if whole > 0 {
                self.text_problem.take_if(|problem| *problem == TextProblem::CarriageReturns);
                return Ok(whole);
            }
            // Only in the first line: later ones with a CR are usually progress bars.
            if self.offset <= LINE_END as u64 && writing.has_carriage_return(round.buffer) {
                self.text_problem.get_or_insert(TextProblem::CarriageReturns);
            }
            if self.at_end || limit == Some(want) {
                return Ok(if finish || limit.is_some() { round.buffer.len() } else { 0 });
            }
        }
        round.cut += 1;
        Ok(writing.cut(&round.buffer[..MAX_LINE]))
    }

    /// Bytes that the last look has found behind the offset, which saves a read that finds the end. The next
    /// look finds what came after it, as long as the path leads here.
    fn rest(&self) -> Option<usize> {
        let is_looked_at = self.left.is_none() && matches!(self.content, Content::Plain(_));
        let rest = usize::try_from(self.seen.0.checked_sub(self.offset)?).ok()?;
        (is_looked_at && rest > 0).then_some(rest)
    }

    fn hand_on(
        &mut self,
        writing: Writing,
        length: usize,
        labels: &Labels,
        positions: &mut Positions,
        round: &mut Round<'_>,
    ) -> io::Result<()> {
        let end = self.offset + length as u64;
        let time = self.mark.time(self.offset, end, round.now);
        if end > self.mark.head.length as u64 {
            self.learn_head()?;
        }
        self.note(positions);
        let text = writing.split(&round.buffer[..length]);
        if self.text_problem.is_none() && text.has_invalid_bytes() {
            self.text_problem = Some(TextProblem::InvalidBytes);
        }
        let entries = text.entries(time);
        // Lines keep the name under which their file was first read.
        let mut stream = labels.to_builder();
        stream.set(round.path_label, &self.hold.path);
        let stream = stream.build();
        let ledger = self.ledger.get_or_insert_with(|| Ledger::new(self.mark.safe));
        round.lines += entries.len() as u64;
        self.offset = end;
        if length <= SMALL {
            round.bundle.add(&entries, stream, ledger.kept_receipt(end));
            if round.bundle.is_full() {
                round.flush(positions);
            }
            return Ok(());
        }
        // Earlier lines of the file may be in there.
        flush(round.bundle, round.next, positions, &mut round.unsaved);
        let receipt = ledger.kept_receipt(end);
        round.next.consume(Lines { entries: &entries, streams: &[stream], metadata: &[], receipt: &receipt });
        receipt.settle();
        Ok(())
    }

    /// The more first bytes are known, the surer a file is found again.
    pub fn learn_head(&mut self) -> io::Result<()> {
        if !self.mark.head.is_full() && matches!(self.content, Content::Plain(_)) {
            let head = self.content.head()?;
            // After a truncation, the old hash is needed to find the copy.
            if self.mark.head.begins(&head) {
                self.mark.head = Head::of(&head);
            }
        }
        Ok(())
    }

    /// Sets the checkpoint if reading starts beyond it: at a position from elsewhere, or after a byte-order
    /// mark.
    fn learn_checkpoint(&mut self, positions: &mut Positions) -> io::Result<()> {
        if self.mark.checkpoint.end < self.offset
            && matches!(self.content, Content::Plain(_))
            && self.is_same()?
            && let Some(checkpoint) = Checkpoint::read(&mut self.content, self.offset)?
        {
            self.mark.checkpoint = checkpoint;
            self.note(positions);
        }
        Ok(())
    }

    /// The bytes that the checkpoint covers, or `None` if they have changed. A compressed file does not
    /// change, and yields no bytes because it cannot be read backwards.
    fn verified_window<'a>(&self, window: &'a mut [u8; WINDOW]) -> io::Result<Option<&'a [u8]>> {
        let Content::Plain(file) = &self.content else { return Ok(Some(&[])) };
        let Checkpoint { end, hash } = self.mark.checkpoint;
        if end == 0 {
            return Ok(self.has_same_head()?.then_some(&[]));
        }
        let window = &mut window[..end.min(WINDOW as u64) as usize];
        let is_complete = fill(file, end - window.len() as u64, window)? == window.len();
        Ok((is_complete && xxh3_64(window) == hash).then_some(window))
    }

    /// Writes down up to where everything is safe; it is saved with the next change.
    pub fn note(&mut self, positions: &mut Positions) {
        if let Some(ledger) = &self.ledger {
            // In this order: a receipt may be settled in between.
            let is_settled = ledger.is_settled();
            self.mark.settle(ledger.safe());
            self.ledger.take_if(|_| is_settled);
        }
        positions.set(self.hold.slot, &self.mark.text());
    }

    /// Whether something has become safe that is not noted.
    pub fn has_news(&self) -> bool {
        self.ledger.as_ref().is_some_and(|ledger| ledger.safe() != self.mark.safe)
    }

    /// Whether no path leads to the file any more.
    pub fn is_deleted(&self) -> bool {
        match &self.content {
            Content::Plain(file) => file.metadata().is_ok_and(|found| found.nlink() == 0),
            Content::Packed(_) => true,
        }
    }

    /// Whether a stage has paused this file because it still delays earlier lines.
    pub fn is_paused(&self) -> bool {
        self.ledger.as_ref().is_some_and(Ledger::is_paused)
    }

    /// Whether everything that was handed on is safe.
    pub fn is_settled(&self) -> bool {
        self.ledger.as_ref().is_none_or(Ledger::is_settled)
    }

    /// Whether the file still contains the bytes that were read.
    pub fn is_same(&self) -> io::Result<bool> {
        Ok(self.has_same_head()? && self.verified_window(&mut [0; WINDOW])?.is_some())
    }

    /// Returns a new checkpoint at the same offset, if the file is longer than a header and starts as before.
    pub fn edited_checkpoint(&mut self) -> io::Result<Option<Checkpoint>> {
        let end = self.mark.checkpoint.end;
        if end > MAX_HEADER && self.has_same_head()? {
            Checkpoint::read(&mut self.content, end)
        } else {
            Ok(None)
        }
    }

    /// Whether the file still begins as it did. What is packed does not change.
    fn has_same_head(&self) -> io::Result<bool> {
        let Content::Plain(file) = &self.content else { return Ok(true) };
        let mut head = [0; HEAD];
        let length = fill(file, 0, &mut head[..self.mark.head.length.min(HEAD)])?;
        Ok(self.mark.head.begins(&head[..length]))
    }
}
