//! Rereads the unacknowledged records of a log from its start, including those that are also in memory.

use tracing::{Span, warn};

use super::{Log, Losses};
use crate::payload::Payload;
use crate::queue::DiskIndex;
use crate::spool::segment::{Reader, SegmentEntry};

impl<P: Payload> Log<P> {
    /// Indexes the unacknowledged records. It skips the rest of a segment that cannot be read; the spool
    /// reports that segment when it gets there.
    pub(crate) fn index(&self) -> DiskIndex {
        let mut index = DiskIndex::default();
        for (segment_index, segment) in self.segments.iter().enumerate() {
            let (Ok(mut reader), (end, _)) = (Reader::open(segment), self.end_of(segment_index)) else {
                continue;
            };
            loop {
                match reader.next(segment) {
                    Ok(SegmentEntry::Payload(header, _)) if header.record >= end => break,
                    Ok(SegmentEntry::Payload(header, _)) if !self.acknowledged.contains(header.record) => {
                        index.push(header.source, header.record, header.time);
                    }
                    Ok(SegmentEntry::Payload(..) | SegmentEntry::Corrupt) => {}
                    Ok(SegmentEntry::End) | Err(_) => break,
                }
            }
        }
        index
    }

    /// Resets [`Log::read_remaining`] to the oldest record.
    pub fn rewind(&mut self) {
        let first = self.segments.front();
        (self.cursor, self.cursor_samples) =
            first.map_or((self.next, self.samples), |segment| (segment.first, segment.rows_before));
        self.reader = None;
        self.overtakers = <_>::default();
    }

    /// Like [`Log::read`]. The spool has stopped, so this method logs damage and read errors itself.
    pub fn read_remaining(&mut self, max_bytes: usize) -> Vec<(u64, P)> {
        let mut losses = Losses::default();
        let read = self.read(max_bytes, &mut losses);

        losses.damage.iter().for_each(|damage| damage.log(&Span::current(), None, P::ROW_NAME));
        if let Some(error) = &self.read_error {
            warn!(%error, "failed to read the disk queue; the remaining data stays on disk");
        }
        read
    }
}
