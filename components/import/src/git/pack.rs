//! Reads a packfile: a sequence of zlib-compressed objects, some of which are deltas against others
//! (<https://git-scm.com/docs/pack-format>).

use std::collections::HashMap;

use flate2::{Decompress, FlushDecompress, Status};
use sha1::{Digest as _, Sha1};

/// The maximum total size of the decompressed objects in a pack.
const MAX_BYTES: usize = 512 << 20;

/// An object ID (SHA-1).
pub(super) type Id = [u8; 20];

/// The type of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Commit,
    Tree,
    Blob,
    Tag,
}

/// Objects by their IDs.
#[derive(Debug, Default)]
pub(super) struct Objects(HashMap<Id, (Kind, Vec<u8>)>);

impl Objects {
    /// Returns an object if it exists and has this type.
    pub fn get(&self, id: &Id, kind: Kind) -> Option<&[u8]> {
        self.0.get(id).filter(|(actual, _)| *actual == kind).map(|(_, data)| data.as_slice())
    }
}

const CORRUPT: &str = "the server sent a corrupt packfile";

/// Reads all objects of a pack.
pub(super) fn read(pack: &[u8]) -> Result<Objects, String> {
    Reader {
        pack,
        position: 12,
        remaining: MAX_BYTES,
        ids_by_offset: HashMap::new(),
        objects: Objects::default(),
    }
    .read()
}

struct Reader<'a> {
    pack: &'a [u8],
    position: usize,
    /// The remaining size budget for objects.
    remaining: usize,
    /// Object IDs by their offset in the pack.
    ids_by_offset: HashMap<usize, Id>,
    objects: Objects,
}

/// The base of a delta entry, or the type of a complete object.
enum Base {
    None(Kind),
    Offset(usize),
    Object(Id),
}

impl Reader<'_> {
    fn read(mut self) -> Result<Objects, String> {
        let count = self.pack.get(8..12).filter(|_| self.pack.starts_with(b"PACK\0\0\0\x02"));
        let count = count.and_then(|count| count.try_into().ok()).map(u32::from_be_bytes).ok_or(CORRUPT)?;
        // Deltas whose base appears later in the pack.
        let mut pending: Vec<(usize, Id, Vec<u8>)> = Vec::new();
        for _ in 0..count {
            let start = self.position;
            let (base, size) = self.entry_header().ok_or(CORRUPT)?;
            let data = self.inflate(size)?;
            let base = match base {
                Base::None(kind) => {
                    self.add(start, kind, data);
                    continue;
                }
                Base::Offset(offset) => *self.ids_by_offset.get(&offset).ok_or(CORRUPT)?,
                Base::Object(id) => id,
            };
            match self.objects.0.contains_key(&base) {
                true => self.add_delta(start, &base, &data)?,
                false => pending.push((start, base, data)),
            }
        }
        while !pending.is_empty() {
            let pending_before = pending.len();
            for (start, base, data) in std::mem::take(&mut pending) {
                match self.objects.0.contains_key(&base) {
                    true => self.add_delta(start, &base, &data)?,
                    false => pending.push((start, base, data)),
                }
            }
            if pending.len() == pending_before {
                return Err(CORRUPT.to_owned());
            }
        }
        Ok(self.objects)
    }

    fn byte(&mut self) -> Option<u8> {
        let byte = *self.pack.get(self.position)?;
        self.position += 1;
        Some(byte)
    }

    /// Reads the type and size of the next entry.
    fn entry_header(&mut self) -> Option<(Base, usize)> {
        let start = self.position;
        let first = self.byte()?;
        let (mut size, mut shift, mut byte) = (usize::from(first & 15), 4, first);
        while byte & 128 != 0 {
            byte = self.byte()?;
            size |= usize::from(byte & 127).checked_shl(shift)?;
            shift += 7;
        }
        let base = match first >> 4 & 7 {
            1 => Base::None(Kind::Commit),
            2 => Base::None(Kind::Tree),
            3 => Base::None(Kind::Blob),
            4 => Base::None(Kind::Tag),
            6 => {
                let mut byte = self.byte()?;
                let mut distance = usize::from(byte & 127);
                while byte & 128 != 0 {
                    byte = self.byte()?;
                    distance = (distance + 1).checked_mul(128)? | usize::from(byte & 127);
                }
                Base::Offset(start.checked_sub(distance)?)
            }
            7 => {
                let id = self.pack.get(self.position..self.position + 20)?.try_into().ok()?;
                self.position += 20;
                Base::Object(id)
            }
            _ => return None,
        };
        Some((base, size))
    }

    fn inflate(&mut self, size: usize) -> Result<Vec<u8>, String> {
        self.reserve(size)?;
        let mut data = Vec::with_capacity(size);
        let mut stream = Decompress::new(true);
        let rest = self.pack.get(self.position..).ok_or(CORRUPT)?;
        // Reserve one extra byte, so that the decompressor can reach the end of the stream.
        data.reserve(1);
        let status = stream.decompress_vec(rest, &mut data, FlushDecompress::Finish);
        self.position += usize::try_from(stream.total_in()).unwrap_or(usize::MAX);
        match status {
            Ok(Status::StreamEnd) if data.len() == size => Ok(data),
            _ => Err(CORRUPT.to_owned()),
        }
    }

    fn reserve(&mut self, size: usize) -> Result<(), String> {
        self.remaining = self.remaining.checked_sub(size).ok_or_else(|| {
            format!(
                "the repository is larger than {} MiB; move the configuration to a separate repository",
                MAX_BYTES >> 20
            )
        })?;
        Ok(())
    }

    fn add(&mut self, start: usize, kind: Kind, data: Vec<u8>) {
        let name = match kind {
            Kind::Commit => "commit",
            Kind::Tree => "tree",
            Kind::Blob => "blob",
            Kind::Tag => "tag",
        };
        let hash = Sha1::new().chain_update(format!("{name} {}\0", data.len())).chain_update(&data);
        let id: Id = hash.finalize().into();
        self.ids_by_offset.insert(start, id);
        self.objects.0.insert(id, (kind, data));
    }

    fn add_delta(&mut self, start: usize, base: &Id, delta: &[u8]) -> Result<(), String> {
        let (kind, data) = self.objects.0.get(base).ok_or(CORRUPT)?;
        let (kind, size) = (*kind, parse_delta_header(delta).ok_or(CORRUPT)?.1);
        let data = apply_delta(data, delta).ok_or(CORRUPT)?;
        self.reserve(size)?;
        self.add(start, kind, data);
        Ok(())
    }
}

/// Reads a delta's header. Returns the base size, the result size and the offset of the instructions.
fn parse_delta_header(delta: &[u8]) -> Option<(usize, usize, usize)> {
    let mut at = 0;
    let mut size = || {
        let (mut size, mut shift) = (0, 0);
        loop {
            let byte = *delta.get(at)?;
            at += 1;
            size |= usize::from(byte & 127).checked_shl(shift)?;
            shift += 7;
            if byte & 128 == 0 {
                return Some(size);
            }
        }
    };
    let (base_size, result_size) = (size()?, size()?);
    Some((base_size, result_size, at))
}

/// Applies a delta, whose instructions copy ranges from `base` or insert new data.
fn apply_delta(base: &[u8], delta: &[u8]) -> Option<Vec<u8>> {
    let (base_size, result_size, mut at) = parse_delta_header(delta)?;
    if base_size != base.len() || result_size > MAX_BYTES {
        return None;
    }
    let mut result = Vec::with_capacity(result_size);
    while let Some(instruction) = delta.get(at) {
        at += 1;
        if instruction & 128 == 0 {
            let length = usize::from(*instruction);
            result.extend_from_slice(delta.get(at..at + length).filter(|_| length > 0)?);
            at += length;
            continue;
        }
        // The instruction's bits indicate which bytes of the offset and length are present.
        let mut number = |bits: std::ops::Range<u32>| {
            let mut number = 0;
            for (index, bit) in bits.enumerate() {
                if instruction >> bit & 1 == 1 {
                    number |= usize::from(*delta.get(at)?) << (8 * index);
                    at += 1;
                }
            }
            Some(number)
        };
        let offset = number(0..4)?;
        let length = match number(4..7)? {
            0 => 0x10000,
            length => length,
        };
        result.extend_from_slice(base.get(offset..offset.checked_add(length)?)?);
        if result.len() > result_size {
            return None;
        }
    }
    (result.len() == result_size).then_some(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delta_copies_and_inserts() {
        // 5 bytes become 7: copy 3 from 1, add "xy", copy 2 from 0.
        let delta = [5, 7, 0b1001_0001, 1, 3, 2, b'x', b'y', 0b1001_0000, 2];
        assert_eq!(apply_delta(b"abcde", &delta).unwrap(), b"bcdxyab");
        for invalid in
            [&[5, 7, 0][..], &[4, 7], &[5, 7, 0b1001_0001, 4, 3], &[5, 1, 2, b'x', b'y'], &[255; 40]]
        {
            assert_eq!(apply_delta(b"abcde", invalid), None, "{invalid:?}");
        }
    }

    #[test]
    fn invalid_packfile_is_rejected() {
        for invalid in
            [&b""[..], b"PACK", b"PACK\0\0\0\x02\0\0\0\x01", b"PACK\0\0\0\x02\0\0\0\x01\xb5\x78\x9c"]
        {
            assert_eq!(read(invalid).unwrap_err(), CORRUPT);
        }
    }
}
