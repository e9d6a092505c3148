//! The files of a queue: a log of segments, the acknowledged records, and read-only checks. `spooler` moves
//! data between them and memory.

mod damage;
mod directory;
mod inspect;
mod log;
mod peek;
mod record;
mod segment;
mod state_files;
#[cfg(test)]
pub(crate) mod tests;

pub use damage::{Damage, DamageCause, Losses, LostRows};
pub use directory::is_in_use;
pub use inspect::{Cause, Inspection, Problem, inspect};
pub use log::Log;
pub(crate) use log::{MIN_SEGMENTS, SEGMENT_BYTES};
pub use peek::rows_on_disk;
pub(crate) use record::RecordReader;

#[doc(hidden)]
pub use self::{record::fuzz as fuzz_segment, state_files::fuzz as fuzz_acknowledged};
