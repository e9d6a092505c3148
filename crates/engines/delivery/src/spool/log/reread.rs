//! Reads single records before the read position, for payloads that the queue has parked.

use std::io;

use super::{Log, Losses};
use crate::files;
use crate::payload::Payload;
use crate::queue::Parked;
use crate::spool::damage::{Damage, DamageCause, LostRows};
use crate::spool::segment::{Reader, Segment, SegmentEntry};

/// A second reader of the log. It moves only forward, because a record depends on earlier ones of its
/// segment.
pub(super) struct Rereader<P: Payload> {
    /// The first record of its segment.
    pub segment: u64,
    /// The record that was requested last.
    position: u64,
    reader: Reader<P>,
    /// The number and the content of the record that was read last.
    current: Option<(u64, Vec<u8>)>,
}

impl<P: Payload> Rereader<P> {
    fn open(segment: &Segment<P>) -> io::Result<Self> {
        Ok(Self {
            segment: segment.first,
            position: segment.first,
            reader: Reader::open(segment)?,
            current: None,
        })
    }

    /// Returns the payload of `record`, or `None` if it is corrupt or missing.
    fn read(&mut self, segment: &Segment<P>, record: u64) -> io::Result<Option<P>> {
        self.position = record;
        while self.current.as_ref().is_none_or(|(current, _)| *current < record) {
            match self.reader.next(segment)? {
                SegmentEntry::Payload(header, content) => self.current = Some((header.record, content)),
                SegmentEntry::Corrupt => {}
                SegmentEntry::End => break,
            }
        }

        let found = self.current.as_ref().filter(|(current, _)| *current == record);
        found.map_or(Ok(None), |(_, content)| self.reader.decode(content))
    }
}

impl<P: Payload> Log<P> {
    /// Returns the first record that [`Log::reread`] reaches without starting over.
    pub(crate) fn reread_position(&self) -> u64 {
        self.rereader.as_ref().map_or(0, |rereader| rereader.position)
    }

    /// Reads parked payloads. One whose record is lost is counted, and returned as `None`. An I/O error ends
    /// the call early; see [`Log::take_read_error`].
    pub(crate) fn reread(&mut self, wanted: &[Parked], losses: &mut Losses) -> Vec<(Parked, Option<P>)> {
        let mut payloads = Vec::with_capacity(wanted.len());
        for &parked in wanted {
            match self.reread_record(parked.record) {
                Ok(Some(payload)) => payloads.push((parked, Some(payload))),
                Ok(None) => {
                    self.count_lost(parked, losses);
                    payloads.push((parked, None));
                }
                Err(error) => {
                    self.read_error = Some(error);
                    break;
                }
            }
        }
        payloads
    }

    fn reread_record(&mut self, record: u64) -> io::Result<Option<P>> {
        let segment = self.segments.iter().rfind(|segment| segment.first <= record);
        let Some(segment) = segment.filter(|segment| !segment.is_deleted) else { return Ok(None) };

        let mut rereader = match self.rereader.take() {
            Some(rereader) if rereader.segment == segment.first && rereader.position <= record => rereader,
            _ => Rereader::open(segment).map_err(|error| files::with_path(&segment.path, &error))?,
        };

        let payload =
            rereader.read(segment, record).map_err(|error| files::with_path(&segment.path, &error))?;
        self.rereader = Some(rereader);
        Ok(payload)
    }

    fn count_lost(&mut self, parked: Parked, losses: &mut Losses) {
        let rows = u64::from(parked.rows);
        if parked.record < self.evicted_below {
            losses.dropped += rows;
            return;
        }

        let segment = self.segments.iter().rfind(|segment| segment.first <= parked.record);
        let file = segment.map_or(self.directory.path(), |segment| &segment.path).to_owned();
        let exists = segment.is_some_and(|segment| !segment.is_deleted);
        let cause = if exists { DamageCause::Corrupt } else { DamageCause::Deleted };

        losses.corrupt_records += u64::from(exists);
        losses.add(Damage { file, cause, bytes: 0, lost: LostRows::Exactly(rows) }, rows);
        self.acknowledge(&[parked.record]);
    }
}
