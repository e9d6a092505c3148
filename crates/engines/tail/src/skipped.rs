//! Files that a path refers to but that are not being read, and the reasons for that.

use error_kind::{ClassifiedError, ErrorKind};

use crate::content::{Format, unsupported_format};
use crate::position_index::PositionIndex;
use crate::slots::Slot;

/// Why a file is not read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadProblem {
    /// The cause, with a remedy where there is one.
    pub message: String,
    /// Whether the user must act. Otherwise the condition may be intended.
    pub needs_action: bool,
    /// The kind of the cause.
    pub kind: ErrorKind,
}

impl ReadProblem {
    pub(crate) fn fault(cause: impl Into<ClassifiedError>) -> Self {
        let ClassifiedError { kind, message } = cause.into();

        Self { message, needs_action: true, kind }
    }

    /// Returns the problem of a file that starts with `head`, if it is compressed.
    pub(crate) fn unexpected_compression(head: &[u8]) -> Option<Self> {
        let message = if Format::detect(head).is_some() {
            "the file is compressed; set `decompression`, or exclude it with `__path_exclude__`".to_owned()
        } else {
            let name = unsupported_format(head)?;
            format!(
                "the file is compressed with {name}, which is not supported; exclude it with \
                 `__path_exclude__`"
            )
        };

        Some(Self { message, needs_action: false, kind: ErrorKind::Other })
    }
}

/// A file that is not being read. It is examined again when its inode or its size changes.
pub(crate) struct SkippedFile {
    pub inode: u64,
    pub size: u64,
    pub reason: SkipReason,
}

/// Why a file is skipped.
pub(crate) enum SkipReason {
    /// The reader of another path holds the file's position.
    Held(Slot),
    /// The file is an archive of a log whose reader holds this position.
    OriginalIsHeld(Slot),
    /// The file cannot be read with the current options.
    Unreadable(ReadProblem),
    /// The file is an archive that was read to its end.
    Finished,
    /// The file is an archive that is corrupt or still being written.
    Incomplete(ReadProblem),
}

impl SkippedFile {
    pub fn problem(&self) -> Option<&ReadProblem> {
        match &self.reason {
            SkipReason::Unreadable(problem) | SkipReason::Incomplete(problem) => Some(problem),
            SkipReason::Held(_) | SkipReason::OriginalIsHeld(_) | SkipReason::Finished => None,
        }
    }

    /// Returns whether the reason may have ended although the file has not changed. Examining an archive
    /// decompresses it, so that must not be repeated without need.
    pub fn needs_recheck(&self, index: &PositionIndex) -> bool {
        match self.reason {
            SkipReason::Held(_) | SkipReason::Unreadable(_) => true,
            SkipReason::OriginalIsHeld(slot) => !index.is_held(slot),
            SkipReason::Finished | SkipReason::Incomplete(_) => false,
        }
    }
}
