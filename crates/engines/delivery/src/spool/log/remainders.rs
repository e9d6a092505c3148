//! Remainders: the undelivered parts of payloads, which are read in place of their records after a stop.
//!
//! They have a file of their own, because at the end of the log they would follow newer data of their source.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::Log;
use crate::files;
use crate::payload::{Codec, Payload};
use crate::records::Records;
use crate::spool::segment::{Reader, Segment};

/// The name of the file. It has the format of a segment.
const REMAINDERS: &str = "remainders";

impl<P: Payload> Log<P> {
    /// Replaces the payloads of these records, for this process and the next one.
    pub(crate) fn save_remainders(&mut self, added: impl Iterator<Item = (u64, P)>) -> io::Result<()> {
        for (record, remainder) in added {
            if remainder.rows() == 0 {
                self.acknowledge(&[record]);
            } else {
                self.remainders.insert(record, remainder);
            }
        }

        let mut codec = P::Codec::default();
        let mut records = Records::default();
        self.remainders.iter().for_each(|(record, remainder)| codec.write(*record, remainder, &mut records));

        if !self.remainders.is_empty() {
            files::replace(&self.directory.path.join(REMAINDERS), &records.0)?;
        }
        self.save()
    }

    /// Reads the file and deletes it, because new records can reuse the numbers of those that were lost.
    pub(super) fn load_remainders(&mut self) -> io::Result<()> {
        self.remainders = read_remainders::<P::Codec>(&self.directory.path)?;
        if self.remainders.is_empty() {
            return Ok(());
        }

        self.remainders.retain(|record, _| *record < self.end.record);
        files::remove(&self.directory.path.join(REMAINDERS))
    }
}

/// Returns the remainders in the directory of a log, by their record.
pub(crate) fn read_remainders<C: Codec>(directory: &Path) -> io::Result<BTreeMap<u64, C::Payload>> {
    let path = directory.join(REMAINDERS);
    let mut remainders = BTreeMap::new();
    let Some(bytes) = files::size(&path)? else { return Ok(remainders) };

    let file = Segment::<C> { path, bytes, ..Segment::default() };
    let mut reader = Reader::open(&file)?;
    while let Some(header) = reader.next(&file)? {
        remainders.extend(reader.decode()?.map(|remainder| (header.record, remainder)));
    }
    Ok(remainders)
}
