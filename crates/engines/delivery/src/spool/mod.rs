//! The files of a queue: a log of segments, the acknowledged records, and read-only checks. `spooler` moves
//! data between them and memory.

mod acknowledged;
mod checkpoint;
mod damage;
mod directory;
mod inspect;
mod log;
mod peek;
mod record;
mod segment;
#[cfg(test)]
pub(crate) mod tests;

pub use damage::{Damage, DamageCause, LostRows};
pub use inspect::{Backlog, Cause, Inspection, Problem, inspect};
pub use log::{Log, Losses};
pub(crate) use log::{MIN_SEGMENTS, SEGMENT_BYTES};
pub use peek::{is_drained, is_in_use, rows_on_disk};

#[doc(hidden)]
pub use self::{acknowledged::fuzz as fuzz_acknowledged, record::fuzz as fuzz_segment};
