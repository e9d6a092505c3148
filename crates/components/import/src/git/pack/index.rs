//! Computes the IDs of all objects of a pack, and writes the index that gix needs to find them.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufWriter, Read as _, Seek as _, Write as _};
use std::path::Path;

use gix::ObjectId;
use gix::objs::Kind;
use gix::odb::pack::data::header;
use memory::Reservation;

use super::{Base, HASH_KIND, Offset, Pack};
use crate::git::scratch::{Content, Scratch, check_object_size, corrupt};

/// The memory for an entry in [`Entries`] and in the index, including spare capacity.
const ENTRY_BYTES: usize = 192;
/// The maximum total size of the objects that are kept for further deltas: twice that of a checkout.
const MAX_BASE_BYTES: u64 = 1 << 30;

/// The entries of a pack whose objects have not been read yet.
struct Entries {
    whole: Vec<(Offset, Kind)>,
    deltas: HashMap<Base, Vec<Offset>>,
    /// The trailer of the pack.
    checksum: ObjectId,
    _reservation: Reservation,
}

/// An object, and the deltas that have yet to be applied to it.
struct PendingBase {
    content: Content,
    deltas: Vec<Offset>,
}

/// Writes the index of the pack at `path` next to it.
pub(in crate::git) fn write_index(path: &Path, scratch: &Scratch) -> io::Result<()> {
    let mut pack = Pack::open(path)?;
    let entries = scan(&mut pack, scratch)?;
    let mut indexer = Indexer { pack, scratch, deltas: entries.deltas, objects: Vec::new() };

    for (offset, kind) in entries.whole {
        indexer.add_with_deltas(offset, kind)?;
    }
    if !indexer.deltas.is_empty() {
        return Err(corrupt("the base of a delta is missing"));
    }

    write(&path.with_extension("idx"), indexer.objects, entries.checksum)
}

/// Finds the entries. Only decompressing an entry reveals where the next one begins.
fn scan(pack: &mut Pack, scratch: &Scratch) -> io::Result<Entries> {
    let mut pack_header = [0; header::SIZE];
    pack.file.read_exact(&mut pack_header)?;
    let (_, count) = header::decode(&pack_header).map_err(io::Error::other)?;

    let reservation = memory::budget().reserve(ENTRY_BYTES.saturating_mul(count as usize));
    let reservation = reservation.map_err(io::Error::other)?;
    let mut whole = Vec::new();
    let mut deltas = HashMap::<Base, Vec<Offset>>::new();

    for _ in 0..count {
        scratch.check_interrupt()?;

        let offset = Offset(pack.file.stream_position()?);
        let (entry, mut data) = pack.entry(offset)?;
        check_object_size(entry.decompressed_size)?;
        if io::copy(&mut data, &mut io::sink())? != entry.decompressed_size {
            return Err(corrupt("an object does not have its declared size"));
        }

        whole.extend(entry.header.as_kind().map(|kind| (offset, kind)));
        if let Some(base) = Base::of(&entry)? {
            deltas.entry(base).or_default().push(offset);
        }
    }

    // The checksum needs no verification, because each object is found by the hash of its content.
    let mut checksum = ObjectId::null(HASH_KIND);
    pack.file.read_exact(checksum.as_mut_slice())?;
    Ok(Entries { whole, deltas, checksum, _reservation: reservation })
}

struct Indexer<'a> {
    pack: Pack,
    scratch: &'a Scratch,
    /// The deltas whose base has not been read yet.
    deltas: HashMap<Base, Vec<Offset>>,
    objects: Vec<(ObjectId, Offset)>,
}

impl Indexer<'_> {
    /// Adds a whole object and all objects that derive from it. The order is depth first, so that each is
    /// decoded once and few are kept.
    fn add_with_deltas(&mut self, offset: Offset, kind: Kind) -> io::Result<()> {
        let content = self.pack.read_whole(offset, self.scratch)?;
        let mut bases = vec![self.add(offset, kind, content)?];

        while let Some(mut base) = bases.pop() {
            let Some(offset) = base.deltas.pop() else { continue };
            let content = self.pack.read_delta(offset, &mut base.content, self.scratch)?;

            if !base.deltas.is_empty() {
                bases.push(base);
            }
            bases.push(self.add(offset, kind, content)?);

            if bases.iter().map(|base| base.content.size()).sum::<u64>() > MAX_BASE_BYTES {
                return Err(io::Error::other(format!(
                    "the versions of a file need more than {} GiB of temporary space; move the modules to a \
                     smaller repository",
                    MAX_BASE_BYTES >> 30
                )));
            }
        }
        Ok(())
    }

    fn add(&mut self, offset: Offset, kind: Kind, mut content: Content) -> io::Result<PendingBase> {
        let mut hashing = gix::hash::io::Write::new(io::sink(), HASH_KIND);
        hashing.write_all(&gix::objs::encode::loose_header(kind, content.size()))?;
        content.copy_to(&mut hashing)?;

        let id = hashing.hash.try_finalize().map_err(io::Error::other)?;
        self.objects.push((id, offset));

        let references = [Base::Offset(offset), Base::Id(id)];
        let deltas = references.iter().filter_map(|base| self.deltas.remove(base)).flatten().collect();
        Ok(PendingBase { content, deltas })
    }
}

/// Writes an index of version 1. Version 2 only adds CRCs and support for packs above 4 GiB.
fn write(path: &Path, mut objects: Vec<(ObjectId, Offset)>, pack_checksum: ObjectId) -> io::Result<()> {
    objects.sort_unstable();
    let mut output = gix::hash::io::Write::new(BufWriter::new(File::create(path)?), HASH_KIND);

    for first_byte in 0..=u8::MAX {
        let count = objects.partition_point(|(id, _)| id.first_byte() <= first_byte);
        output.write_all(&(count as u32).to_be_bytes())?;
    }
    for (id, Offset(offset)) in objects {
        let offset = u32::try_from(offset).map_err(io::Error::other)?;
        output.write_all(&offset.to_be_bytes())?;
        output.write_all(id.as_bytes())?;
    }
    output.write_all(pack_checksum.as_bytes())?;

    let checksum = output.hash.try_finalize().map_err(io::Error::other)?;
    output.inner.write_all(checksum.as_bytes())?;
    output.inner.flush()
}
