//! The end of a file's old content, and its stored form (see docs/development/formats.md).

use std::fmt;
use std::time::UNIX_EPOCH;

use platform::fs::Stat;

/// Distinguishes a file from later ones at its path. The content is not used, because ignored files must not
/// cause reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileIdentity {
    inode: u64,
    /// The creation time in nanoseconds since the epoch, or 0 if it is unknown. It reveals a reused inode.
    created: u128,
}

/// The offset in a specific file after which the content is new.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileEnd {
    identity: FileIdentity,
    pub offset: u64,
}

impl FileEnd {
    /// Returns the end of a file at `offset`.
    pub fn new(stat: &Stat, offset: u64) -> Self {
        let created = stat.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let identity = FileIdentity { inode: stat.ino(), created: created.unwrap_or_default().as_nanos() };

        Self { identity, offset }
    }

    /// Returns the end of the old content in the file that is now at the path and ends at `current`. A
    /// replaced or truncated file has no old content.
    pub fn carry_over_to(self, current: Self) -> Self {
        let has_old_content = current.identity == self.identity && current.offset >= self.offset;

        if has_old_content { self } else { Self { offset: 0, ..current } }
    }

    /// Parses the stored form. Further fields are ignored, so that a later version can add some.
    pub fn parse(text: &str) -> Option<Self> {
        let mut fields = text.split(' ');
        let inode = fields.next()?.parse().ok()?;
        let created = fields.next()?.parse().ok()?;
        let offset = fields.next()?.parse().ok()?;

        Some(Self { identity: FileIdentity { inode, created }, offset })
    }
}

impl fmt::Display for FileEnd {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {} {}", self.identity.inode, self.identity.created, self.offset)
    }
}
