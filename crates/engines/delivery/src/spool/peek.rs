//! Read-only checks of a queue directory that do not open the queue.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

use super::acknowledged::AckSet;
use super::log::LOCK;
use super::segment::{Reader, Segment, SegmentEntry};
use crate::files;
use crate::partition_key;
use crate::payload::Payload;

/// Returns an upper bound of the rows queued in `directory`, or zero if there is no queue. For older files,
/// only the number of written rows is known.
///
/// # Errors
/// Fails if the queue cannot be read.
pub fn rows_on_disk<P: Payload>(directory: &Path) -> io::Result<u64> {
    count_pending::<P>(directory).map(|(samples, _)| samples)
}

/// Returns whether the queue in `directory` has neither pending nor unreadable records.
#[must_use]
pub fn is_drained<P: Payload>(directory: &Path) -> bool {
    count_pending::<P>(directory).is_ok_and(|counts| counts == (0, 0))
}

/// Returns the undelivered rows and the damaged records of a queue and its partitions.
fn count_pending<P: Payload>(directory: &Path) -> io::Result<(u64, usize)> {
    let (mut rows, mut damaged) = count_pending_in_log::<P>(directory)?;
    for partition in partition_key::directories(directory)? {
        let (partition_rows, partition_damaged) = count_pending_in_log::<P>(&partition)?;
        rows += partition_rows;
        damaged += partition_damaged;
    }
    Ok((rows, damaged))
}

fn count_pending_in_log<P: Payload>(directory: &Path) -> io::Result<(u64, usize)> {
    let segments = files::if_found(Segment::<P>::list(directory))?.unwrap_or_default();
    let (Some(first), Some(last)) = (segments.first(), segments.last()) else { return Ok((0, 0)) };
    let acknowledged = AckSet::load(directory).unwrap_or_default(); // a corrupt file counts as empty
    let mut samples = last.rows_before - first.rows_before;
    let mut corrupt = 0;
    let mut reader = Reader::open(last)?;
    loop {
        match reader.next(last)? {
            SegmentEntry::End => return Ok((samples, corrupt)),
            SegmentEntry::Payload(header, _) if !acknowledged.contains(header.record) => {
                samples += u64::from(header.rows)
            }
            SegmentEntry::Payload(..) => {}
            SegmentEntry::Corrupt => corrupt += 1,
        }
    }
}

/// Returns whether an endpoint of any process has locked the queue in `directory`.
#[must_use]
pub fn is_in_use(directory: &Path) -> bool {
    File::open(directory.join(LOCK))
        .is_ok_and(|lock| matches!(lock.try_lock(), Err(TryLockError::WouldBlock)))
}
