//! Record framing. Each record has a length, a checksum, and a marker that lets readers resynchronize after
//! corruption.
//!
//! ```text
//! mark u32 │ length u32 │ CRC-32 of length and content u32 │ content
//! ```

/// The marker that starts every record. The value is arbitrary, but it is not text and has no repeated byte.
pub(crate) const MARKER: [u8; 4] = [0xd1, 0x7e, 0xc0, 0x9b];
pub(crate) const HEADER_LEN: usize = 12;

/// Records that are about to be written.
#[derive(Default)]
pub struct Records(pub(crate) Vec<u8>);

impl Records {
    /// Appends a record whose content is what `put` appends.
    pub fn put(&mut self, put: impl FnOnce(&mut Vec<u8>)) {
        let out = &mut self.0;
        let start = out.len();
        out.extend_from_slice(&MARKER);
        out.extend_from_slice(&[0; HEADER_LEN - 4]);
        put(out);

        let length = ((out.len() - start - HEADER_LEN) as u32).to_le_bytes(); // batches are far below 4 GiB
        let checksum = checksum(length, &out[start + HEADER_LEN..]).to_le_bytes();
        out[start + 4..start + 8].copy_from_slice(&length);
        out[start + 8..start + HEADER_LEN].copy_from_slice(&checksum);
    }

    /// Returns the content of each record, without its header.
    pub fn contents(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let length = u32::from_le_bytes(*rest.get(MARKER.len()..)?.first_chunk()?) as usize;
            let content;
            (content, rest) = rest.get(HEADER_LEN..)?.split_at_checked(length)?;
            Some(content)
        })
    }
}

pub(crate) fn checksum(length: [u8; 4], content: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&length);
    hasher.update(content);
    hasher.finalize()
}
