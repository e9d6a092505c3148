//! The end of a file's old content, and its stored form (see docs/development/formats.md).

use std::fmt;
use std::io;
use std::path::Path;
use std::time::UNIX_EPOCH;

use platform::fs::{Stat, stat};
use tail::Bookmark;

/// Distinguishes a file without a bookmark from later ones at its path.
#[derive(Clone, Copy, PartialEq, Eq)]
struct FileIdentity {
    inode: u64,
    /// The creation time in nanoseconds since the epoch, or 0 if it is unknown. It reveals a reused inode.
    created: u128,
}

impl FileIdentity {
    fn new(stat: &Stat) -> Self {
        let created = stat.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());

        Self { inode: stat.ino(), created: created.unwrap_or_default().as_nanos() }
    }
}

/// What a target specifies about a file that was ignored.
pub(super) struct NewContent {
    /// Where the new content starts in the file that is now at the path.
    pub offset: u64,
    /// It lets the reader find the ignored file after a rotation.
    pub bookmark: Option<Bookmark>,
}

/// The offset in a specific file after which the content is new.
pub(super) struct FileEnd {
    identity: FileIdentity,
    offset: u64,
    /// `None` if the file was unreadable, or if release 1.1.0 has stored the entry.
    bookmark: Option<Bookmark>,
}

impl FileEnd {
    /// Returns the end of a file at `offset`. The file may have grown since the search found it too old.
    pub fn read(path: &str, offset: u64) -> io::Result<Self> {
        let identity = FileIdentity::new(&stat(path)?);

        Ok(Self { identity, offset, bookmark: Bookmark::read(Path::new(path), offset).ok() })
    }

    /// Returns this end with a bookmark, for a file that is still ignored and now has `size` bytes.
    pub fn read_again(&self, path: &str, size: u64) -> io::Result<Self> {
        // A volume that was copied or mounted again has the same files with other identities.
        let is_old_file = size == self.offset || self.is_at(path);

        Self::read(path, if is_old_file { self.offset } else { 0 })
    }

    pub fn has_bookmark(&self) -> bool {
        self.bookmark.is_some()
    }

    /// Returns the new content for the path that was ignored. A replaced or truncated file is entirely new.
    pub fn into_content(self, path: &str) -> NewContent {
        let offset = if self.is_at(path) { self.offset } else { 0 };

        NewContent { offset, bookmark: self.bookmark }
    }

    /// Returns the new content for `path`, if a rotation has moved the old content there from `origin`.
    pub fn into_rotated_content(self, origin: &str, path: &str) -> Option<NewContent> {
        // While the origin has the old content, another file with that content is a separate log.
        let is_rotated = self.is_at(path) && !self.is_at(origin);

        is_rotated.then_some(NewContent { offset: self.offset, bookmark: self.bookmark })
    }

    /// Returns whether the file at `path` has the old content.
    fn is_at(&self, path: &str) -> bool {
        match &self.bookmark {
            Some(bookmark) => bookmark.is_in(Path::new(path)),
            None => stat(path)
                .is_ok_and(|stat| FileIdentity::new(&stat) == self.identity && stat.len() >= self.offset),
        }
    }

    /// Parses the stored form. A rest that is no bookmark is ignored, so that a later version can change it.
    pub fn parse(text: &str) -> Option<Self> {
        let mut fields = text.splitn(4, ' ');
        let inode = fields.next()?.parse().ok()?;
        let created = fields.next()?.parse().ok()?;
        let offset = fields.next()?.parse().ok()?;
        let bookmark = fields.next().and_then(Bookmark::parse);

        Some(Self { identity: FileIdentity { inode, created }, offset, bookmark })
    }
}

impl fmt::Display for FileEnd {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {} {}", self.identity.inode, self.identity.created, self.offset)?;

        match &self.bookmark {
            Some(bookmark) => write!(formatter, " {bookmark}"),
            None => Ok(()),
        }
    }
}
