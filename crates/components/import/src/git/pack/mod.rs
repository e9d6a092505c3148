//! Reads packs as streams (<https://git-scm.com/docs/gitformat-pack>).
//!
//! gix holds an object and its delta base in memory, so it needs a multiple of the largest file of the
//! repository, even if the module does not use that file. These modules keep large objects in scratch files.

mod delta;
mod index;
mod large_object;

use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _, SeekFrom};
use std::path::Path;

use flate2::bufread::ZlibDecoder;
use gix::ObjectId;
use gix::odb::pack::data::Entry;
use gix::odb::pack::data::entry::Header;

use super::scratch::{Content, Scratch, corrupt};
pub(super) use index::write_index;
pub(super) use large_object::read_large_object;

pub(super) const HASH_KIND: gix::hash::Kind = gix::hash::Kind::Sha1;

/// The position of an entry in its pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Offset(u64);

/// How a delta refers to its base.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Base {
    Offset(Offset),
    Id(ObjectId),
}

impl Base {
    /// Returns the base of an entry, or `None` if the entry is a whole object.
    fn of(entry: &Entry) -> io::Result<Option<Self>> {
        match entry.header {
            Header::OfsDelta { base_distance } => {
                let offset = entry.checked_base_pack_offset(base_distance);
                let offset = offset.ok_or_else(|| corrupt("a delta has an invalid base"))?;
                Ok(Some(Self::Offset(Offset(offset))))
            }
            Header::RefDelta { base_id } => Ok(Some(Self::Id(base_id))),
            Header::Commit | Header::Tree | Header::Blob | Header::Tag => Ok(None),
        }
    }
}

/// An open pack.
struct Pack {
    file: BufReader<File>,
}

impl Pack {
    fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { file: BufReader::new(File::open(path)?) })
    }

    /// Reads the header of an entry. Returns it with a reader for the entry's decompressed data.
    fn entry(&mut self, Offset(offset): Offset) -> io::Result<(Entry, impl Read + '_)> {
        self.file.seek(SeekFrom::Start(offset))?;
        let entry = Entry::from_read(&mut self.file, offset, HASH_KIND.len_in_bytes())?;

        // One more byte than declared is enough to detect a false size.
        let data = ZlibDecoder::new(&mut self.file).take(entry.decompressed_size.saturating_add(1));
        Ok((entry, data))
    }

    /// Reads an entry that is a whole object.
    fn read_whole(&mut self, offset: Offset, scratch: &Scratch) -> io::Result<Content> {
        let (entry, mut data) = self.entry(offset)?;
        scratch.store(entry.decompressed_size, |output| io::copy(&mut data, output))
    }

    /// Reads an entry that is a delta of `base`.
    fn read_delta(&mut self, offset: Offset, base: &mut Content, scratch: &Scratch) -> io::Result<Content> {
        let (_, data) = self.entry(offset)?;
        delta::apply(&mut BufReader::new(data), base, scratch)
    }
}

#[cfg(test)]
mod tests;
