//! Tails log files across renames, truncation and compression, and stores the position up to which their
//! lines are acknowledged.
//!
//! The crate has no threads or tasks. The caller repeatedly runs a round on [`TailedFiles`], which polls the
//! files that are due and forwards their new lines.

mod aliases;
mod archive;
mod bookmark;
mod bundle;
mod code_page;
mod content;
mod directory_cache;
mod files;
mod follow;
mod followers;
mod generations;
mod glob;
mod identity;
mod ledger;
mod lines;
mod listings;
mod mark;
mod options;
mod position_index;
mod positions;
mod quiet;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod quiet_tests;
#[cfg(test)]
mod races;
mod reader;
mod recovery;
mod retired;
mod rewind;
mod rounds;
mod skipped;
mod slots;
mod split_characters;
mod start;
mod unseen;
mod watch;

pub use bookmark::{BOOKMARK_LABEL, Bookmark};
pub use code_page::CodePage;
pub use content::Format;
pub use directory_cache::DirectoryCache;
pub use encoding_rs::Encoding;
pub use files::{FileState, Observer, TailedFiles, Target};
pub use generations::possible_origins;
pub use glob::{FileSearch, IGNORED_BYTES_LABEL, Matches};
pub use ledger::Ledger;
pub use lines::TextProblem;
pub use listings::Listings;
pub use options::{DEFAULT_MAX_LINE_BYTES, LegacyPositions, Options, StartPosition, max_open_files};
pub use positions::{PositionEntry, Positions};
pub use rounds::{Rounds, RoundsGuard};
pub use skipped::ReadProblem;
pub use slots::Slot;

#[doc(hidden)]
pub use self::{lines::fuzz as fuzz_lines, mark::fuzz as fuzz_mark};
