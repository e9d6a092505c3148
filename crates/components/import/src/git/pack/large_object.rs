//! Reads an object that is too large for gix, or whose delta base is.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;

use flate2::bufread::ZlibDecoder;
use gix::ObjectId;
use gix::odb::pack::index::File as Index;

use super::{Base, HASH_KIND, Offset, Pack};
use crate::git::scratch::{Content, Scratch, corrupt};

/// The maximum number of deltas between an object and a whole one. Git creates at most 4,095.
const MAX_CHAIN_LENGTH: usize = 10_000;
/// The maximum size of the type and length that precede the content of a loose object.
const MAX_LOOSE_HEADER_BYTES: u64 = 32;

/// Reads an object from the loose objects or packs of `repository` or of its alternates.
pub(in crate::git) fn read_large_object(
    repository: &gix::Repository,
    id: ObjectId,
    scratch: &Scratch,
) -> io::Result<Content> {
    let store = repository.objects.store_ref();
    let mut databases = store.alternate_db_paths().map_err(io::Error::other)?;
    databases.insert(0, store.path().to_owned());

    for database in databases {
        let name = id.to_string();
        let loose = database.join(&name[..2]).join(&name[2..]);
        if loose.is_file() {
            return read_loose(&loose, scratch);
        }

        // A database without packs may lack the directory.
        for file in fs::read_dir(database.join("pack")).into_iter().flatten() {
            let path = file?.path();
            if path.extension().is_none_or(|extension| extension != "idx") {
                continue;
            }

            let index = Index::at(&path, HASH_KIND).map_err(io::Error::other)?;
            if let Some(offset) = find(&index, id)? {
                return read_packed(&path.with_extension("pack"), &index, offset, scratch);
            }
        }
    }
    Err(corrupt(&format!("the object {id} is missing")))
}

fn find(index: &Index, id: ObjectId) -> io::Result<Option<Offset>> {
    index
        .lookup(id)
        .map(|position| index.pack_offset_at_index(position).map(Offset).map_err(io::Error::other))
        .transpose()
}

fn read_loose(path: &Path, scratch: &Scratch) -> io::Result<Content> {
    let input = BufReader::new(File::open(path)?);
    let mut object = BufReader::new(ZlibDecoder::new(input));

    let mut header = Vec::new();
    object.by_ref().take(MAX_LOOSE_HEADER_BYTES).read_until(0, &mut header)?;
    let (_, size, _) = gix::objs::decode::loose_header(&header).map_err(io::Error::other)?;

    scratch.store(size, |output| io::copy(&mut object.take(size + 1), output))
}

fn read_packed(path: &Path, index: &Index, mut offset: Offset, scratch: &Scratch) -> io::Result<Content> {
    let mut pack = Pack::open(path)?;
    let mut deltas = Vec::new();

    loop {
        let (entry, _) = pack.entry(offset)?;
        let Some(base) = Base::of(&entry)? else { break };
        if deltas.len() == MAX_CHAIN_LENGTH {
            return Err(corrupt("a chain of deltas does not end"));
        }

        deltas.push(offset);
        offset = match base {
            Base::Offset(offset) => offset,
            Base::Id(id) => find(index, id)?.ok_or_else(|| corrupt("the base of a delta is missing"))?,
        };
    }

    let mut content = pack.read_whole(offset, scratch)?;
    for delta in deltas.into_iter().rev() {
        content = pack.read_delta(delta, &mut content, scratch)?;
    }
    Ok(content)
}
