//! Follows a path across rotations. Earlier files of the path are read to their end first, including files
//! that were created and rotated between two polls.

use std::collections::VecDeque;
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use model::Labels;

use crate::content::{Buffer, Content, Format, Head, SIGNATURE, unsupported_format};
use crate::generations::{self, Id};
use crate::identity::{Checkpoint, Current, Match, is_prefix};
use crate::known::{Found, Hold, Known};
use crate::lines::{TextProblem, Writing};
use crate::mark::Mark;
use crate::options::{Options, Start};
use crate::reader::{Reader, Round, open_files};
use crate::recovery::{Opened, Recovered, recover};

/// How long a renamed file is still read, because writers may keep it open.
const LATE: Duration = Duration::from_secs(10);
/// The poll interval is the idle time divided by this, so a file that was idle for a minute is polled about
/// once a second.
const QUIET: u32 = 64;
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The number of trailing bytes that are searched for the start of the last line.
const LAST: u64 = 64 << 10;
/// After this many polls in a row were interrupted by a rotation, the next one uses what it finds. Otherwise
/// a directory that never stops changing would block the log.
const MAX_INTERRUPTED: u8 = 8;

/// The labels of a target, which the files of a pattern share.
pub(crate) struct Kind {
    pub labels: Labels,
    /// The labels as text, for the position store.
    pub about: Box<str>,
}

/// A file at the path that is not being read.
struct Refused {
    inode: u64,
    size: u64,
    trouble: Option<Trouble>,
    /// Whether the file is compressed and was read as far as possible.
    is_read: bool,
}

impl Refused {
    fn of(reader: &Reader, trouble: Option<Trouble>) -> Box<Self> {
        Box::new(Self { inode: reader.mark.inode, size: reader.seen.0, trouble, is_read: true })
    }
}

/// A path and the labels of its lines. There can be tens of thousands, so rarely used fields are boxed.
pub(crate) struct Follower {
    pub path: Arc<str>,
    pub kind: Arc<Kind>,
    /// The readers, from the oldest file to the current one.
    pub readers: VecDeque<Reader>,
    pub trouble: Option<Box<Trouble>>,
    /// Why the lines of the current file may not be what its author intended.
    pub text_problem: Option<TextProblem>,
    refused: Option<Box<Refused>>,
    /// Since when the file has not been read because it may be a copy of another target.
    deferred: Option<Instant>,
    /// How many polls in a row a rotation has interrupted.
    interrupted: u8,
    /// When the file was last seen to grow.
    active: Instant,
    pub next_look: Instant,
    /// Whether unread data remains because of the time limit or backpressure.
    pub has_more: bool,
    /// Whether the path was in the last target update.
    pub is_wanted: bool,
}

/// Why a file is not read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    /// The cause, with a remedy where there is one.
    pub text: String,
    /// Whether the user must act. Otherwise the condition may be intended.
    pub is_fault: bool,
}

impl Trouble {
    fn fault(cause: impl ToString) -> Self {
        Self { text: cause.to_string(), is_fault: true }
    }
}

impl Follower {
    pub fn new(path: Arc<str>, kind: Arc<Kind>, now: Instant) -> Self {
        Self {
            path,
            kind,
            readers: VecDeque::with_capacity(1),
            trouble: None,
            text_problem: None,
            refused: None,
            deferred: None,
            interrupted: 0,
            active: now,
            next_look: now,
            has_more: false,
            is_wanted: true,
        }
    }

    /// Returns whether all forwarded lines are acknowledged.
    pub fn is_settled(&self) -> bool {
        self.readers.iter().all(|reader| reader.is_settled())
    }

    /// Re-examines a skipped file, because another follower may have released it.
    pub fn reconsider(&mut self) {
        self.refused.take_if(|refused| !refused.is_read);
    }

    /// Polls the path.
    pub fn look(&mut self, known: &mut Known, options: &Options, now: Instant) {
        let met = match fs::metadata(&*self.path) {
            Ok(found) if found.is_file() => match self.meet(&found, known, options, now) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                    self.interrupted = self.interrupted.saturating_add(1);
                    self.next_look = now + options.min_pause;
                    return;
                }
                met => met.map_err(Trouble::fault),
            },
            Ok(found) => {
                self.leave(now);
                Err(Trouble::fault(if found.is_dir() {
                    "the path is a directory"
                } else {
                    "the path is not a regular file"
                }))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.leave(now);
                Ok(())
            }
            Err(error) => Err(Trouble::fault(error)),
        };
        self.interrupted = 0;
        let refused = self.refused.as_ref().and_then(|refused| refused.trouble.clone());
        self.trouble = met.err().or(refused).map(Box::new);
        let quiet = now.saturating_duration_since(self.active) / QUIET;
        self.next_look = now + quiet.min(MAX_PAUSE.max(options.max_pause)).max(options.min_pause);
    }

    /// Interrupts the poll if a rotation has invalidated its findings. The next poll starts over.
    fn require(&self, is_consistent: bool) -> io::Result<()> {
        if is_consistent || self.interrupted >= MAX_INTERRUPTED {
            Ok(())
        } else {
            Err(io::ErrorKind::Interrupted.into())
        }
    }

    /// Opens the file at the path, which must still be the one that `found` describes.
    fn open(&self, found: &Metadata, format: Option<Format>) -> io::Result<Content> {
        let content = Content::open(Path::new(&*self.path), format);
        self.require(!content.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound))?;
        let content = content?;
        self.require(content.inode()? == found.ino())?;
        Ok(content)
    }

    /// Looks up rotated files with unread lines; see [`recover`].
    fn recover(&self, found: &Metadata, unfinished: &[&Mark], known: &mut Known) -> io::Result<Recovered> {
        let recovered = recover(known, &self.kind.about, &self.path, found.ino(), unfinished);
        self.require(recovered.is_consistent)?;
        Ok(recovered)
    }

    /// Records that the path no longer refers to the previous file.
    fn leave(&mut self, now: Instant) {
        self.refused = None;
        if let Some(last) = self.readers.back_mut() {
            last.left.get_or_insert(now);
        }
    }

    fn meet(
        &mut self,
        found: &Metadata,
        known: &mut Known,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        if self
            .refused
            .as_ref()
            .is_some_and(|refused| (refused.inode, refused.size) == (found.ino(), found.size()))
        {
            return Ok(());
        }
        self.refused = None;
        let Some(last) = self.readers.back_mut() else { return self.begin(found, known, options, now) };
        if last.mark.inode != found.ino() {
            return self.replaced(found, known, options, now);
        }
        last.left = None;
        let seen = (found.size(), modified(found));
        if options.format.is_some() || last.seen == seen {
            return Ok(());
        }
        let is_shorter = found.size() < last.offset.max(last.seen.0);
        self.active = now;
        if is_shorter || !last.is_same()? {
            let edited = if is_shorter { None } else { last.edited_checkpoint()? };
            last.note(&mut known.positions);
            return self.truncated(found, edited, known, options, now);
        }
        let old_head = last.mark.head;
        if old_head.length > 0 {
            last.learn_head()?;
        } else if last.mark.modified != seen.1 || found.size() > 0 {
            self.read_unseen_copies(found, known, options, now)?;
        }
        let Some(last) = self.readers.back_mut() else { return Ok(()) };
        (last.seen, last.mark.modified, last.at_end) = (seen, seen.1, false);
        if self.has_more {
            last.mark.read_ahead(&mut last.content)?;
        }
        if self.has_more || !old_head.is_full() {
            last.note(&mut known.positions);
        }
        Ok(())
    }

    /// Identifies a file that was empty at the last poll, and reads the copies that were made of it since.
    /// No hash can detect that such a file was written, copied and truncated.
    fn read_unseen_copies(
        &mut self,
        found: &Metadata,
        known: &mut Known,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        let mut content = self.open(found, None)?;
        // The head is read before the lookup, so that the next poll detects any later truncation.
        let head = Head::of(&content.head()?);
        let mut copies = self.recover(found, &[], known)?.missed;
        copies.retain(|copy| copy.has_rotated_name);
        let Some(last) = self.readers.back_mut() else { return Ok(()) };
        if copies.is_empty() {
            last.mark.head = head;
            return Ok(());
        }
        // The file gets a new position, because positions are ordered by age.
        known.forget(last.hold.slot);
        self.readers.pop_back();
        self.read_missed(copies, known, options, now);
        let id = Id::of(found);
        self.read_new(content, id, new_mark(id, head, 0, modified(found)), known, options);
        Ok(())
    }

    /// Handles a path that refers to a different file than before.
    fn replaced(
        &mut self,
        found: &Metadata,
        known: &mut Known,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        // While the file is open, a later one cannot reuse its inode.
        let _pinned = self.open(found, None)?;
        let mut content = self.open(found, options.format)?;
        let Some(last) = self.readers.back_mut() else { return Ok(()) };
        let path = Path::new(&*self.path);
        // Editors and rsync replace a file with one that starts with all of its content. After a rotation,
        // the new file is a separate one even if it starts the same way.
        if last.left.is_none() && last.mark.head.is_full() {
            let mut current = Current::new(found, content.head()?, content);
            if current.matches(&last.mark)?
                && (options.format.is_some() || is_prefix(&mut last.content, &mut current.content)?)
                && !generations::search(path, |files| {
                    files.iter().any(|file| file.modified >= last.mark.modified && file.is(&last.mark))
                })
            {
                last.replace(current.content, found.ino());
                known.moved(last.hold.slot, &self.kind.about, current.id);
                last.note(&mut known.positions);
                return Ok(());
            }
        }
        self.catch_up(Vec::new(), found, known, options, now)?;
        self.begin(found, known, options, now)
    }

    /// Opens the file at the path. If it is unknown, the files that were rotated away unobserved are read
    /// first.
    fn begin(
        &mut self,
        found: &Metadata,
        known: &mut Known,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        if open_files() >= options.max_files {
            return Err(io::Error::other(format!(
                "the limit of open files is reached ({} open); raise it with ulimit -n or LimitNOFILE",
                open_files()
            )));
        }
        let path = self.path.clone();
        let is_young = |at: SystemTime| at.elapsed().is_ok_and(|age| age < options.initial_delay);
        // A compressor creates its file before it writes the signature.
        let is_incomplete = found.size() < SIGNATURE && generations::has_compressed_name(&path);
        if is_incomplete || found.modified().is_ok_and(is_young) {
            return Ok(());
        }
        self.active = now;
        let mut content = self.open(found, options.format)?;
        let head = content.head()?;
        if let Some(trouble) = packed(&head).filter(|_| options.format.is_none()) {
            self.refuse(found, Some(trouble));
            return Ok(());
        }
        let mut current = Current::new(found, head, content);
        let position = current.find(known, &self.kind.about, &path)?;
        let is_unknown = matches!(position, Found::Nothing);
        if self.readers.is_empty() {
            let unfinished = known.unfinished(&self.kind.about, &path);
            // The last known file may be finished, and another one may have been created and rotated since.
            let is_another = is_unknown && !known.marks(&self.kind.about, &path).is_empty();
            if is_another || !unfinished.is_empty() {
                self.catch_up(unfinished, found, known, options, now)?;
            }
        }
        // A copy appears before its original is truncated. The original's follower then claims the copy.
        if is_unknown
            && is_fresh(found)
            && current.may_be_copy(known, &self.kind.about, &path)
            && now < *self.deferred.get_or_insert(now) + LATE
        {
            return Ok(());
        }
        self.deferred = None;
        let Current { id, head, mut content, .. } = current;
        match position {
            Found::Taken => self.refuse(found, None),
            Found::Idle(hold, mut mark) => {
                if options.format.is_none() {
                    // A copy can end before the offset that was read in its original.
                    mark.safe = mark.safe.min(found.size());
                    mark.is_done &= hold.path != path;
                }
                self.take_up(content, hold, mark, options);
            }
            Found::Nothing => {
                let is_first = self.readers.is_empty() && known.marks(&self.kind.about, &path).is_empty();
                let start = if is_first { self.start(found, options) } else { Start::At(0) };
                let safe = match start {
                    Start::At(offset) => offset,
                    Start::End => last_line(&mut content, found.size(), &head, options)?,
                    Start::Never => {
                        self.refuse(
                            found,
                            Some(Trouble::fault("failed to read the file's previous position")),
                        );
                        return Ok(());
                    }
                };
                let mark = new_mark(id, Head::of(&head), safe, modified(found));
                self.read_new(content, id, mark, known, options);
            }
        }
        // A compressed file is not decompressed again while it has this size.
        if let Some(reader) = self
            .readers
            .back_mut()
            .filter(|reader| reader.mark.inode == found.ino() && options.format.is_some())
        {
            reader.seen.0 = found.size();
        }
        Ok(())
    }

    fn refuse(&mut self, found: &Metadata, trouble: Option<Trouble>) {
        self.refused =
            Some(Box::new(Refused { inode: found.ino(), size: found.size(), trouble, is_read: false }));
    }

    fn take_up(&mut self, content: Content, mut hold: Hold, mark: Mark, options: &Options) {
        if hold.path == self.path {
            hold.path = self.path.clone(); // share the allocation
        }
        self.readers.push_back(Reader::new(content, hold, mark, options.encoding));
    }

    /// Starts reading a file that has no stored position.
    fn read_new(
        &mut self,
        mut content: Content,
        id: Id,
        mut mark: Mark,
        known: &mut Known,
        options: &Options,
    ) {
        // An error here is reported when the lines are read.
        let _ = mark.read_ahead(&mut content);
        let hold = known.add(&self.path, &self.kind.about, &mark, id);
        self.take_up(content, hold, mark, options);
    }

    /// Returns the start offset for a file that has no stored position.
    fn start(&self, found: &Metadata, options: &Options) -> Start {
        // A file that is younger than the component has no old lines.
        let is_new = found.created().is_ok_and(|created| created >= options.began);
        if is_new {
            return Start::At(0);
        }
        let is_plain = options.format.is_none();
        match (options.before)(&self.path, &self.kind.about) {
            Some(Start::At(offset)) if is_plain && offset > found.size() => Start::At(0),
            Some(start) if is_plain || start != Start::End => start,
            None if is_plain && options.from_end => Start::End,
            _ => Start::At(0),
        }
    }

    /// Finds the earlier files of the path: those that were not read to their end, and those that were
    /// created and rotated since. `found` describes the current file.
    fn catch_up(
        &mut self,
        unfinished: Vec<(Hold, Mark)>,
        found: &Metadata,
        known: &mut Known,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        self.leave(now);
        if options.format.is_some() {
            return Ok(());
        }
        // An open file that was empty at the last poll needs hashes, or its archive looks like a missed file.
        for reader in self.readers.iter_mut().filter(|reader| reader.mark.head.length == 0) {
            // An error here is reported when the lines are read.
            let _ = reader.learn_head().and_then(|()| reader.mark.read_ahead(&mut reader.content));
            reader.note(&mut known.positions);
        }
        let marks: Vec<&Mark> = unfinished.iter().map(|(_, mark)| mark).collect();
        let Recovered { located, missed, .. } = self.recover(found, &marks, known)?;
        for ((hold, mut mark), located) in unfinished.into_iter().zip(located) {
            let Some((Opened { id, mut content, .. }, how)) = located else { continue };
            move_to_copy(&mut mark, &mut content, id, how);
            known.moved(hold.slot, &self.kind.about, id);
            known.positions.set(hold.slot, &mark.text());
            self.take_up(content, hold, mark, options);
            self.leave(now);
        }
        self.read_missed(missed, known, options, now);
        Ok(())
    }

    /// Reads rotated files that were never seen at the path.
    fn read_missed(&mut self, missed: Vec<Opened>, known: &mut Known, options: &Options, now: Instant) {
        for Opened { id, head, content, .. } in missed {
            // Its modification time is not one at which it is known to have been at the path.
            self.read_new(content, id, new_mark(id, head, 0, 0), known, options);
            self.leave(now);
        }
    }

    /// Handles a truncated file. If it was copied first, the unread lines are in the copy. If that happened
    /// several times since the last poll, the later copies are read too.
    fn truncated(
        &mut self,
        found: &Metadata,
        edited: Option<Checkpoint>,
        known: &mut Known,
        options: &Options,
        now: Instant,
    ) -> io::Result<()> {
        let mut content = self.open(found, None)?;
        // The head is read before the lookup, so that the next poll detects any later truncation.
        let head = Head::of(&content.head()?);
        let Some(last) = self.readers.back() else { return Ok(()) };
        let Recovered { mut located, missed, .. } = self.recover(found, &[&last.mark], known)?;
        let Some(mut last) = self.readers.pop_back() else { return Ok(()) };
        match located.pop().flatten() {
            Some((Opened { id, mut content, .. }, how)) => {
                move_to_copy(&mut last.mark, &mut content, id, how);
                last.replace(content, id.inode);
                last.left = Some(now);
                known.moved(last.hold.slot, &self.kind.about, id);
                last.note(&mut known.positions);
                self.readers.push_back(last);
            }
            // Without a copy, a large file that has not shrunk was edited in place, like a footer that each
            // append overwrites. Reading it again would repeat all of it.
            None if let Some(checkpoint) = edited => {
                (last.mark.checkpoint, last.mark.modified) = (checkpoint, modified(found));
                (last.seen, last.at_end) = ((found.size(), modified(found)), false);
                last.note(&mut known.positions);
                self.readers.push_back(last);
                return Ok(());
            }
            None => known.forget(last.hold.slot),
        }
        self.read_missed(missed, known, options, now);
        let mark = new_mark(Id::of(found), head, 0, modified(found));
        self.read_new(content, Id::of(found), mark, known, options);
        Ok(())
    }

    /// Reads the available lines, oldest file first. `is_last` marks the final read, which ends a deleted
    /// file.
    pub fn read(
        &mut self,
        known: &mut Known,
        options: &Options,
        now: Instant,
        is_last: bool,
        round: &mut Round<'_>,
    ) {
        let is_packed = options.format.is_some();
        // A renamed file may still be written until a newer file exists.
        let is_over = |reader: &Reader, has_next: bool| {
            let is_late = is_last || reader.left.is_some_and(|left| left + LATE <= now);
            is_packed || (is_late && (reader.is_deleted() || (has_next && !is_last)))
        };
        self.has_more = false;
        let last = self.readers.len().saturating_sub(1);
        let mut newest = 0;
        for (at, reader) in self.readers.iter_mut().enumerate() {
            // Files that are read in one round must not share timestamps, or Loki drops their equal lines.
            reader.mark.newest = reader.mark.newest.max(newest);
            let before = reader.offset;
            let is_over = is_over(reader, at < last);
            if let Err(error) = reader.read(&self.kind.labels, &mut known.positions, is_over, round) {
                let trouble = Trouble::fault(error);
                self.trouble = Some(Box::new(trouble.clone()));
                if !is_packed {
                    return;
                }
                // A corrupt archive is skipped until it changes. It is finished once its lines are
                // acknowledged.
                self.refused = Some(Refused::of(reader, Some(trouble)));
                reader.at_end = true;
            }
            newest = reader.mark.newest;
            self.text_problem = reader.text_problem;
            if reader.offset > before {
                self.active = now;
            }
            self.has_more = !reader.at_end;
            if self.has_more {
                break;
            }
        }
        let mut left = self.readers.len();
        while let Some(first) = self.readers.front_mut()
            && is_over(first, left > 1)
            && first.at_end
            && first.is_settled()
        {
            first.mark.is_done = true;
            first.note(&mut known.positions);
            if is_packed {
                self.refused.get_or_insert_with(|| Refused::of(first, None));
            }
            self.readers.pop_front();
            self.readers.shrink_to(1);
            left -= 1;
        }
    }
}

/// The position of a file that has none yet.
fn new_mark(id: Id, head: Head, safe: u64, modified: i64) -> Mark {
    let mut mark = Mark::new(id.inode, head, safe, nanoseconds(SystemTime::now()));
    mark.modified = modified;
    mark
}

/// Transfers a position to the rotated file that was found for it.
fn move_to_copy(mark: &mut Mark, copy: &mut Content, id: Id, found: Match) {
    mark.inode = id.inode;
    if found == Match::Shorter {
        let end = copy.size().ok().flatten();
        mark.checkpoint = end.and_then(|end| Checkpoint::read(copy, end).ok()?).unwrap_or_default();
    }
}

fn modified(found: &Metadata) -> i64 {
    found.modified().map_or(0, nanoseconds)
}

/// Returns whether a file was created recently.
fn is_fresh(found: &Metadata) -> bool {
    found.created().is_ok_and(|created| created.elapsed().is_ok_and(|age| age < LATE))
}

/// Returns the offset at which the last line of a file starts.
fn last_line(content: &mut Content, size: u64, head: &[u8], options: &Options) -> io::Result<u64> {
    let from = size.saturating_sub(LAST) & !1;
    let mut last = Buffer::default();
    content.read(from, LAST as usize, &mut last)?;
    Ok(from + Writing::of(head, options.encoding).whole(&last) as u64)
}

/// Why a file that starts with `head` is not read, if it is compressed.
fn packed(head: &[u8]) -> Option<Trouble> {
    let text = match (Format::of(head), unsupported_format(head)) {
        (Some(_), _) => {
            "the file is compressed; set `decompression`, or exclude it with `__path_exclude__`".to_owned()
        }
        (None, Some(name)) => {
            format!(
                "the file is compressed with {name}, which is not supported; exclude it with \
                 `__path_exclude__`"
            )
        }
        (None, None) => return None,
    };
    Some(Trouble { text, is_fault: false })
}

pub(crate) fn nanoseconds(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}
