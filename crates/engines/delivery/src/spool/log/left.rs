//! Rereads the unacknowledged records of a log from its start, including those that are also in memory.

use std::io;

use tracing::{Span, warn};

use super::{Log, Losses};
use crate::payload::{Head, Payload};
use crate::queue::DiskIndex;
use crate::spool::segment::{Found, Reader};

impl<P: Payload> Log<P> {
    /// Returns the headers of the first `max` unacknowledged batches, in record order.
    pub fn left(&self, max: usize) -> io::Result<Vec<Head>> {
        let mut all = Vec::new();
        for segment in &self.segments {
            let mut reader = Reader::open(segment)?;
            while all.len() < max {
                match reader.next(segment)? {
                    Found::End => break,
                    Found::Corrupt => {}
                    Found::Payload(head, _) if self.acknowledged.contains(head.record) => {}
                    Found::Payload(head, _) => all.push(head),
                }
            }
        }
        Ok(all)
    }

    /// Indexes the unacknowledged records. It skips the rest of a segment that cannot be read; the spool
    /// reports that segment when it gets there.
    pub(crate) fn index(&self) -> DiskIndex {
        let mut index = DiskIndex::default();
        for (at, segment) in self.segments.iter().enumerate() {
            let (Ok(mut reader), (end, _)) = (Reader::open(segment), self.end_of(at)) else { continue };
            loop {
                match reader.next(segment) {
                    Ok(Found::Payload(head, _)) if head.record >= end => break,
                    Ok(Found::Payload(head, _)) if !self.acknowledged.contains(head.record) => {
                        index.push(head.source, head.record, head.time);
                    }
                    Ok(Found::Payload(..) | Found::Corrupt) => {}
                    Ok(Found::End) | Err(_) => break,
                }
            }
        }
        index
    }

    /// Resets [`Log::read_left`] to the oldest record.
    pub fn rewind(&mut self) {
        let first = self.segments.front();
        (self.cursor, self.cursor_samples) =
            first.map_or((self.next, self.samples), |segment| (segment.first, segment.rows_before));
        self.reader = None;
    }

    /// Like [`Log::read`], but only for the `wanted` records. The spool has stopped, so this method logs
    /// damage and read errors itself.
    pub fn read_left(
        &mut self,
        max_bytes: usize,
        losses: &mut Losses,
        wanted: impl Fn(u64) -> bool,
    ) -> Vec<(u64, P)> {
        let reported = losses.damage.len();
        let read = self.read_some(max_bytes, losses, wanted);
        losses.damage[reported..].iter().for_each(|damage| damage.log(&Span::current(), None, P::ROWS));
        if let Some(error) = &self.read_error {
            warn!(%error, "failed to read the disk queue; the remaining data stays on disk");
        }
        read
    }
}
