//! The position at the end of a file that a search ignores for its age.
//!
//! The search can run in another component, which does not know the labels under which positions are stored.
//! It passes the bookmark in a target label, and the reader imports it as an ordinary position.

use std::borrow::Cow;
use std::fmt;
use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::content::{FileContent, Fingerprint};
use crate::follow::{modified, unix_nanos};
use crate::generations::possible_origins;
use crate::identity::{Checkpoint, ContentMatch, compare};
use crate::mark::Mark;

/// The target label with the [`Bookmark`] of a file.
pub const BOOKMARK_LABEL: &str = "__ignored_position__";

/// File times come from a coarse clock, so a write can appear this much earlier than it was.
const FILE_TIME_LAG: Duration = Duration::from_secs(1);

/// The end of an ignored file, with the hashes that identify its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bookmark {
    /// The name that the file had. A rotated file with another name can have the same bookmark.
    name: String,
    /// Its `newest_time` separates old writes from new ones.
    pub(crate) mark: Mark,
}

impl Bookmark {
    /// Returns the bookmark of a file whose old content ends at `end`. It reads at most 2 KiB.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or is shorter.
    pub fn read(path: &Path, end: u64) -> io::Result<Self> {
        let recorded_at = unix_nanos(SystemTime::now() - FILE_TIME_LAG);
        let metadata = platform::fs::stat(path)?;
        let mut content = FileContent::open(path, None)?;

        let mut head = content.head()?;
        head.truncate(usize::try_from(end).unwrap_or(usize::MAX));

        let mut mark = Mark::new(metadata.ino(), Fingerprint::from_bytes(&head), end, recorded_at);
        mark.modified = modified(&metadata);
        if end > 0 {
            mark.checkpoint = Checkpoint::read(&mut content, end)?.ok_or(io::ErrorKind::UnexpectedEof)?;
        }
        Ok(Self { name: file_name(path), mark })
    }

    /// Returns the bookmark of a file whose end was not recorded. The reader starts at its beginning, and
    /// reads the rotated files that were written after `time`.
    #[must_use]
    pub fn unknown(path: &Path, time: SystemTime) -> Self {
        Self { name: file_name(path), mark: Mark::new(0, Fingerprint::default(), 0, unix_nanos(time)) }
    }

    /// Returns whether the file at `path` starts with the old content. Without any, the inode decides.
    #[must_use]
    pub fn is_in(&self, path: &Path) -> bool {
        self.compare_with(path).unwrap_or(false)
    }

    fn compare_with(&self, path: &Path) -> io::Result<bool> {
        let mut content = FileContent::open(path, None)?;
        if self.mark.head.length == 0 {
            return Ok(content.inode()? == self.mark.inode);
        }

        let head = content.head()?;
        Ok(compare(&self.mark, &head, &mut content)? == ContentMatch::Same)
    }

    /// Returns the path at which the file was ignored, given the path of a target with this bookmark.
    pub(crate) fn origin<'a>(&self, path: &'a str) -> Cow<'a, str> {
        let origins = possible_origins(Path::new(path));
        let origin = origins.into_iter().find(|origin| file_name(Path::new(origin)) == self.name);

        origin.map_or(path.into(), Into::into)
    }

    /// Parses the text that [`fmt::Display`] writes.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (mark, name) = text.split_once('/')?;

        Some(Self { name: name.to_owned(), mark: Mark::parse(mark)? })
    }
}

impl fmt::Display for Bookmark {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.mark.encode(), self.name)
    }
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
