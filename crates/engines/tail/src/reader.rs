//! Reads one file from its position, in pieces that each have a receipt.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use encoding_rs::Encoding;
use model::flow::Consume;
use model::logs::{Lines, Logs};
use model::{Labels, PauseGuard};
use xxhash_rust::xxh3::xxh3_64;

use crate::bundle::{Bundle, MAX_PIECE_BYTES};
use crate::code_page::CodePage;
use crate::content::{Buffer, FileContent, Fingerprint, HEAD_LEN, read_full_at};
use crate::identity::{CHECKPOINT_WINDOW, Checkpoint, MAX_HEADER};
use crate::ledger::Ledger;
use crate::lines::{TextEncoding, TextProblem};
use crate::mark::Mark;
use crate::options::Options;
use crate::position_index::PositionClaim;
use crate::positions::Positions;
use crate::rewind::Rewind;
use crate::split_characters::SplitCharacters;

/// The number of bytes that are read and forwarded at a time.
const PIECE_BYTES: usize = 128 << 10;
/// The factor by which a read grows until it contains the end of a line.
const READ_GROWTH: usize = 4;
/// The longest end of a line: CR and LF in UTF-16.
const LINE_END: usize = 4;
/// The number of bytes to read from a file before switching to the next one.
const BYTES_PER_TURN: usize = 1 << 20;

/// The context and the results of a polling round.
pub(crate) struct PollRound<'a> {
    pub downstream: &'a dyn Consume<Logs>,
    pub buffer: &'a mut Buffer,
    pub bundle: &'a mut Bundle,
    pub options: &'a Options,
    pub started_at: Instant,
    /// Nanoseconds since the epoch.
    pub now: i64,
    /// The number of forwarded lines.
    pub lines: u64,
    /// Lines that were too long.
    pub split_lines: u64,
    /// The error from saving the positions.
    pub save_error: Option<io::Error>,
}

impl PollRound<'_> {
    /// Forwards the bundled lines.
    pub fn flush(&mut self, positions: &mut Positions) {
        flush(self.bundle, self.downstream, positions, &mut self.save_error);
    }
}

/// Saves the positions, then forwards the bundled lines. This order ensures that lines get the same
/// timestamps after a crash.
fn flush(
    bundle: &mut Bundle,
    downstream: &dyn Consume<Logs>,
    positions: &mut Positions,
    save_error: &mut Option<io::Error>,
) {
    if let Err(error) = positions.save() {
        *save_error = Some(error);
    }
    if !bundle.is_empty() {
        bundle.forward(downstream);
    }
}

/// Returns growing read sizes that end with `max`, so that only a long line causes a long read.
fn read_sizes(max: usize) -> impl Iterator<Item = usize> {
    let first = PIECE_BYTES.min(max);
    std::iter::successors(Some(first), move |size| (*size < max).then(|| max.min(size * READ_GROWTH)))
}

fn with_label(labels: &Labels, name: &str, value: &str) -> Labels {
    let mut labels = labels.to_builder();
    labels.set(name, value);
    labels.build()
}

/// Files that are held open, by all components.
static OPEN_FILES: AtomicUsize = AtomicUsize::new(0);

pub(crate) fn open_files() -> usize {
    OPEN_FILES.load(Ordering::Relaxed)
}

impl Drop for FileReader {
    fn drop(&mut self) {
        OPEN_FILES.fetch_sub(1, Ordering::Relaxed);
    }
}

pub(crate) struct FileReader {
    pub content: FileContent,
    pub claim: PositionClaim,
    pub mark: Mark,
    /// The offset up to which lines were forwarded.
    pub offset: u64,
    /// Present only while lines are unacknowledged, because most files are idle.
    ledger: Option<Ledger<u64>>,
    /// Present only while lost lines are being read again.
    last_rewind: Option<Box<Rewind>>,
    /// Held between two turns while the file has unread lines. Other files can take longer than the timeout
    /// of a stage that waits for the rest of a record, and the pause suspends that timeout.
    turn_pause: Option<PauseGuard>,
    /// The encoding, which is known once the file is not empty.
    encoding: Option<TextEncoding>,
    configured_encoding: &'static Encoding,
    code_page: Option<CodePage>,
    split_characters: SplitCharacters,
    /// The labels of the lines. Later components recognize a clone without comparing its content.
    pub stream: Option<Labels>,
    pub at_end: bool,
    /// When the path stopped referring to this file.
    pub rotated_at: Option<Instant>,
    /// The size and modification time at the last poll.
    pub last_stat: (u64, i64),
    pub text_problem: Option<TextProblem>,
}

impl FileReader {
    pub fn new(
        content: FileContent,
        claim: PositionClaim,
        mark: Mark,
        configured_encoding: &'static Encoding,
        code_page: Option<CodePage>,
    ) -> Self {
        OPEN_FILES.fetch_add(1, Ordering::Relaxed);
        Self {
            content,
            claim,
            offset: mark.acknowledged,
            mark,
            ledger: None,
            last_rewind: None,
            turn_pause: None,
            encoding: None,
            configured_encoding,
            code_page,
            split_characters: SplitCharacters::default(),
            stream: None,
            at_end: false,
            rotated_at: None,
            last_stat: (0, 0),
            text_problem: None,
        }
    }

    /// Continues reading the same content from another file.
    pub fn replace(&mut self, content: FileContent, inode: u64) {
        self.content = content;
        self.mark.inode = inode;
        self.last_stat = (0, 0);
        self.at_end = false;
    }

    /// Reads to the end of the file or of this turn. `is_final` means that the file is complete, so an
    /// unterminated last line is forwarded too.
    pub fn read(
        &mut self,
        labels: &Labels,
        positions: &mut Positions,
        is_final: bool,
        round: &mut PollRound<'_>,
    ) -> io::Result<()> {
        self.turn_pause = None;
        self.rewind_if_lost(round.started_at);
        if self.at_end && self.rotated_at.is_none() && !is_final {
            return Ok(());
        }
        // A file that was empty at the last poll may have been copied and truncated since. The next poll
        // checks that before any line is read.
        let is_plain = matches!(self.content, FileContent::Plain(_));
        if is_plain && self.mark.head.length == 0 && self.rotated_at.is_none() && !is_final {
            self.at_end = true;
            return Ok(());
        }
        let mut bytes_read = 0;
        // After a loss, all further lines would be read again too.
        while bytes_read < BYTES_PER_TURN && !self.is_paused() && !self.has_lost_lines() {
            let Some(encoding) = self.encoding(round.buffer)? else {
                self.at_end = true;
                return Ok(());
            };
            self.init_checkpoint(positions)?;
            let length = self.read_piece(encoding, is_final, round)?;
            if length == 0 {
                return Ok(());
            }
            // The file may have been truncated and rewritten, even to the same length.
            let mut window = [0; CHECKPOINT_WINDOW];
            let Some(window) = self.verified_window(&mut window)? else {
                self.at_end = true;
                self.last_stat = (0, 0); // forces a check at the next poll
                return Ok(());
            };
            self.mark.checkpoint.advance(window, &round.buffer[..length], self.offset + length as u64);
            self.forward(encoding, length, labels, positions, round)?;
            bytes_read += length;
            if self.at_end && !is_final {
                return Ok(());
            }
        }
        self.at_end = false;
        self.turn_pause = self.ledger.as_ref().map(Ledger::pause);
        Ok(())
    }

    /// Returns to the acknowledged offset if lines were lost downstream and the backoff has ended.
    fn rewind_if_lost(&mut self, now: Instant) {
        if self.is_backing_off(now) {
            return;
        }
        let Some(acknowledged) = self.ledger.as_ref().and_then(Ledger::take_lost) else { return };

        let rewind = Rewind::after(self.last_rewind.as_deref(), self.offset, now);
        self.last_rewind = Some(Box::new(rewind));
        self.offset = acknowledged;
        self.at_end = false;
    }

    fn has_lost_lines(&self) -> bool {
        self.ledger.as_ref().is_some_and(Ledger::has_lost)
    }

    /// Whether lines were lost again, and it is too early to repeat them.
    pub fn is_backing_off(&self, now: Instant) -> bool {
        self.last_rewind.as_ref().is_some_and(|rewind| rewind.delays_next(now)) && self.has_lost_lines()
    }

    /// Detects the encoding, or returns `None` if the file is still empty.
    fn encoding(&mut self, buffer: &mut Buffer) -> io::Result<Option<TextEncoding>> {
        if self.encoding.is_none() {
            self.content.read(0, 4, buffer)?;
            if !buffer.is_empty() {
                let encoding = TextEncoding::detect(buffer, self.configured_encoding)
                    .with_code_page(buffer, self.code_page);
                self.text_problem = encoding.is_unmarked_utf16(buffer).then_some(TextProblem::Utf16);
                self.encoding = Some(encoding);
                self.offset = self.offset.max(TextEncoding::bom_len(buffer) as u64);
            }
        }
        Ok(self.encoding)
    }

    /// Reads complete lines into the buffer, and returns their length in bytes.
    fn read_piece(
        &mut self,
        encoding: TextEncoding,
        is_final: bool,
        round: &mut PollRound<'_>,
    ) -> io::Result<usize> {
        // A repeated read uses the original boundaries, so that its lines keep their timestamps.
        let limit = self.mark.span_end(self.offset).map(|to| (to - self.offset) as usize);
        let unread_len = if limit.is_none() && !is_final { self.unread_len() } else { None };

        let max_line = round.options.max_line_bytes;
        for max_len in read_sizes(max_line + LINE_END) {
            let max_len = limit.or(unread_len).map_or(max_len, |limit| limit.min(max_len));
            self.content.read(self.offset, max_len, round.buffer)?;
            self.at_end = round.buffer.len() < max_len || unread_len == Some(max_len);
            let complete_len = encoding.complete_len(round.buffer);
            if complete_len > 0 {
                self.text_problem.take_if(|problem| *problem == TextProblem::CarriageReturns);
                return Ok(complete_len);
            }
            // Only in the first line: later ones with a CR are usually progress bars.
            if self.offset <= LINE_END as u64 && encoding.has_carriage_return(round.buffer) {
                self.text_problem.get_or_insert(TextProblem::CarriageReturns);
            }
            if self.at_end || limit == Some(max_len) {
                return Ok(if is_final || limit.is_some() { round.buffer.len() } else { 0 });
            }
        }
        round.split_lines += 1;
        Ok(encoding.split_point(&round.buffer[..max_line]))
    }

    /// Returns the unread bytes as of the last poll, which saves a read to detect the end. The next poll
    /// finds any later data, as long as the path refers to this file.
    fn unread_len(&self) -> Option<usize> {
        let is_polled = self.rotated_at.is_none() && matches!(self.content, FileContent::Plain(_));
        let unread_len = usize::try_from(self.last_stat.0.checked_sub(self.offset)?).ok()?;
        (is_polled && unread_len > 0).then_some(unread_len)
    }

    fn forward(
        &mut self,
        encoding: TextEncoding,
        length: usize,
        labels: &Labels,
        positions: &mut Positions,
        round: &mut PollRound<'_>,
    ) -> io::Result<()> {
        let end = self.offset + length as u64;
        let time = self.mark.assign_timestamp(self.offset, end, round.now);
        if end > self.mark.head.length as u64 {
            self.extend_head()?;
        }
        self.update_position(positions);
        let text = encoding.split(&round.buffer[..length], &mut self.split_characters);
        if self.text_problem.is_none() && text.has_invalid_bytes() {
            self.text_problem = Some(TextProblem::InvalidBytes);
        }
        let entries = text.entries(time, round.options.keeps_carriage_returns);
        let (path_label, path) = (round.options.path_label, &self.claim.path);
        let stream = self.stream.get_or_insert_with(|| with_label(labels, path_label, path));
        let stream = match round.options.offset_label {
            Some(name) => with_label(stream, name, &self.offset.to_string()),
            None => stream.clone(),
        };
        let ledger = self.ledger.get_or_insert_with(|| Ledger::new(self.mark.acknowledged));
        round.lines += entries.len() as u64;
        self.offset = end;
        if length <= MAX_PIECE_BYTES {
            round.bundle.add(&entries, stream, ledger.replayable_receipt(end));
            if round.bundle.is_full() {
                round.flush(positions);
            }
            return Ok(());
        }
        // The bundle may contain earlier lines of this file.
        flush(round.bundle, round.downstream, positions, &mut round.save_error);
        let receipt = ledger.replayable_receipt(end);
        round.downstream.consume(Lines {
            entries: &entries,
            streams: &[stream],
            metadata: &[],
            receipt: &receipt,
        });
        receipt.acknowledge();
        Ok(())
    }

    /// Extends the head hash, because a longer head identifies the file more reliably.
    pub fn extend_head(&mut self) -> io::Result<()> {
        if !self.mark.head.is_full() && matches!(self.content, FileContent::Plain(_)) {
            let head = self.content.head()?;
            // After a truncation, the old hash is needed to find the copy.
            if self.mark.head.matches(&head) {
                self.mark.head = Fingerprint::from_bytes(&head);
            }
        }
        Ok(())
    }

    /// Sets the checkpoint if reading starts beyond it: at a position from elsewhere, or after a byte-order
    /// mark.
    fn init_checkpoint(&mut self, positions: &mut Positions) -> io::Result<()> {
        if self.mark.checkpoint.end < self.offset
            && matches!(self.content, FileContent::Plain(_))
            && self.is_unchanged()?
            && let Some(checkpoint) = Checkpoint::read(&mut self.content, self.offset)?
        {
            self.mark.checkpoint = checkpoint;
            self.update_position(positions);
        }
        Ok(())
    }

    /// The bytes that the checkpoint covers, or `None` if they have changed. A compressed file does not
    /// change, and yields no bytes because it cannot be read backwards.
    fn verified_window<'a>(&self, window: &'a mut [u8; CHECKPOINT_WINDOW]) -> io::Result<Option<&'a [u8]>> {
        let FileContent::Plain(file) = &self.content else { return Ok(Some(&[])) };
        let Checkpoint { end, hash } = self.mark.checkpoint;
        if end == 0 {
            return Ok(self.has_same_head()?.then_some(&[]));
        }
        let window = &mut window[..end.min(CHECKPOINT_WINDOW as u64) as usize];
        let is_complete = read_full_at(file, end - window.len() as u64, window)? == window.len();
        Ok((is_complete && xxh3_64(window) == hash).then_some(window))
    }

    /// Updates the stored position to the acknowledged offset. The next save writes it to disk.
    pub fn update_position(&mut self, positions: &mut Positions) {
        if let Some(ledger) = &self.ledger {
            // The order matters, because a receipt may be acknowledged between these calls.
            let is_acknowledged = ledger.is_acknowledged();
            self.mark.acknowledge(ledger.acknowledged());
            self.last_rewind.take_if(|rewind| rewind.is_recovered(self.mark.acknowledged));
            if is_acknowledged {
                self.ledger = None;
            }
        }
        positions.set(self.claim.slot, &self.mark.encode());
    }

    /// Returns whether the acknowledged offset is ahead of the stored position.
    pub fn has_new_acks(&self) -> bool {
        self.ledger.as_ref().is_some_and(|ledger| ledger.acknowledged() != self.mark.acknowledged)
    }

    /// Returns whether the file is still at its path, and was forwarded up to its size at the last poll.
    pub fn is_caught_up(&self) -> bool {
        let (size, modified) = self.last_stat;

        // Without a modification time, no poll has examined the file yet.
        self.rotated_at.is_none() && modified != 0 && self.offset == size
    }

    /// Returns whether the file has no links left. A compressed file always counts as deleted.
    pub fn is_deleted(&self) -> bool {
        match &self.content {
            FileContent::Plain(file) => platform::fs::fstat(file).is_ok_and(|metadata| metadata.nlink() == 0),
            FileContent::Compressed(_) => true,
        }
    }

    /// Whether a stage has paused this file because it still delays earlier lines.
    pub fn is_paused(&self) -> bool {
        let own_pauses = usize::from(self.turn_pause.is_some());
        self.ledger.as_ref().is_some_and(|ledger| ledger.pause_count() > own_pauses)
    }

    /// Returns whether all forwarded lines are acknowledged.
    pub fn is_acknowledged(&self) -> bool {
        self.ledger.as_ref().is_none_or(Ledger::is_acknowledged)
    }

    /// Whether the file still contains the bytes that were read.
    pub fn is_unchanged(&self) -> io::Result<bool> {
        Ok(self.has_same_head()? && self.verified_window(&mut [0; CHECKPOINT_WINDOW])?.is_some())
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

    /// Returns whether the file's head is unchanged. Compressed files are assumed not to change.
    fn has_same_head(&self) -> io::Result<bool> {
        let FileContent::Plain(file) = &self.content else { return Ok(true) };
        let mut head = [0; HEAD_LEN];
        let length = read_full_at(file, 0, &mut head[..self.mark.head.length.min(HEAD_LEN)])?;
        Ok(self.mark.head.matches(&head[..length]))
    }
}
