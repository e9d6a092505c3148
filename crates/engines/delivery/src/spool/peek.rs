//! Estimates the size of a queue without opening it.

use std::io;
use std::path::Path;

use super::log::remainders::read_remainders;
use super::segment::{Reader, Segment};
use super::state_files::load_acknowledged;
use crate::files;
use crate::partition_key;
use crate::payload::Payload;

/// Returns an upper bound of the rows queued in the directory `queue` and its partitions, or zero if
/// there is no queue. For older files, only the number of written rows is known.
///
/// # Errors
/// Fails if the queue cannot be read.
pub fn rows_on_disk<P: Payload>(queue: &Path) -> io::Result<u64> {
    let mut rows = 0;
    for directory in partition_key::directories(queue)?.into_iter().chain([queue.to_owned()]) {
        let segments = files::if_found(Segment::<P::Codec>::list(&directory))?.unwrap_or_default();
        let Some((first, last)) = segments.first().zip(segments.last()) else { continue };
        rows += last.start.rows - first.start.rows;

        // Without these two files, the result is still an upper bound.
        let acknowledged = load_acknowledged(&directory).ok().flatten().unwrap_or_default();
        let remainders = read_remainders::<P::Codec>(&directory).unwrap_or_default();

        let mut reader = Reader::open(last)?;
        while let Some(header) = reader.next(last)? {
            let remaining = remainders.get(&header.record).map_or(header.rows as usize, P::rows);
            rows += if acknowledged.contains(header.record) { 0 } else { remaining as u64 };
        }
    }
    Ok(rows)
}
