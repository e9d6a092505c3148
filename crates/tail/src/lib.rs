//! Follows log files through renames, truncation and compression, and remembers how far their lines are safe.
//!
//! [`Files`] is asked for a round again and again: it looks at files whose time has come and hands on what is
//! new. No thread and no task of its own; whoever asks decides where that happens.

mod bundle;
mod content;
mod files;
mod follow;
mod generations;
mod glob;
mod identity;
mod known;
mod ledger;
mod lines;
mod mark;
mod options;
mod positions;
#[cfg(test)]
mod races;
mod reader;
mod recovery;
mod slots;

pub use content::Format;
pub use encoding_rs::Encoding;
pub use files::{FileState, Files, Observer, Target};
pub use follow::Trouble;
pub use glob::{Matches, Search};
pub use ledger::Ledger;
pub use lines::TextProblem;
pub use options::{Before, Options, Start};
pub use positions::{Entry, Positions};
pub use slots::Slot;
