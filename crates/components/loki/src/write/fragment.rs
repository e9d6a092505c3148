//! The bytes of a block, and how those of several blocks become the body of a request.

use std::borrow::Cow;
use std::cell::RefCell;

use bytes::Bytes;
use prost::encoding::{encode_varint, encoded_len_varint};

/// Smaller blocks compress badly, because each repeats the labels and the common words of its lines.
pub(super) const MIN_COMPRESSED_BYTES: usize = 8 << 10;
/// Larger buffers are freed, so that one long line does not hold memory indefinitely.
pub(super) const MAX_BUFFER: usize = 1 << 20;

thread_local! {
    /// The encoder and its buffer. One per shard would be evicted from the CPU caches between uses.
    static COMPRESSOR: RefCell<(snap::raw::Encoder, Vec<u8>)> = RefCell::new((snap::raw::Encoder::new(), Vec::new()));
}

/// Complete `streams` fields of Loki's push message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Fragment {
    /// Compressed, without Snappy's length prefix.
    Snappy(Bytes),
    /// Compressed only later, together with its neighbors in a request.
    Plain(Bytes),
}

impl Fragment {
    /// Compresses the fields.
    pub fn compress(plain: &[u8]) -> Self {
        Self::Snappy(with_compressed(plain, Bytes::copy_from_slice))
    }

    /// Returns the number of bytes in memory.
    pub fn size(&self) -> usize {
        let (Self::Snappy(bytes) | Self::Plain(bytes)) = self;
        bytes.len()
    }

    /// Appends the compressed form to `out`.
    pub fn write_compressed(&self, out: &mut impl bytes::BufMut) {
        match self {
            Self::Snappy(compressed) => out.put_slice(compressed),
            Self::Plain(plain) => with_compressed(plain, |compressed| out.put_slice(compressed)),
        }
    }

    /// Returns the fields, which have `plain_len` bytes.
    pub fn to_plain(&self, plain_len: usize) -> Cow<'_, [u8]> {
        match self {
            Self::Plain(plain) => Cow::Borrowed(plain),
            // This component encoded the block and a checksum protects it on disk, so it decodes.
            Self::Snappy(_) => {
                snap::raw::Decoder::new().decompress_vec(&join(&[self], plain_len)).unwrap_or_default().into()
            }
        }
    }
}

/// Joins fragments, which have `plain_len` bytes before compression, into one Snappy block.
pub(super) fn join(fragments: &[&Fragment], plain_len: usize) -> Vec<u8> {
    let mut body = Vec::with_capacity(10 + fragments.iter().map(|fragment| fragment.size()).sum::<usize>());
    encode_varint(plain_len as u64, &mut body);

    for run in fragments.chunk_by(|a, b| matches!((a, b), (Fragment::Plain(_), Fragment::Plain(_)))) {
        if let [fragment] = run {
            fragment.write_compressed(&mut body);
        } else {
            let parts: Vec<_> = run.iter().map(|fragment| fragment.to_plain(fragment.size())).collect();
            with_compressed(&parts.concat(), |compressed| body.extend_from_slice(compressed));
        }
    }
    body
}

/// Compresses with Snappy, and passes the result without its length prefix to `consume`.
fn with_compressed<T>(plain: &[u8], consume: impl FnOnce(&[u8]) -> T) -> T {
    COMPRESSOR.with_borrow_mut(|(encoder, compressed)| {
        let max_len = snap::raw::max_compress_len(plain.len());
        if compressed.len() < max_len {
            *compressed = vec![0; max_len.next_power_of_two()];
        }
        // Compression fails only above 4 GiB; such a block is sent without its lines.
        let len = encoder.compress(plain, compressed).unwrap_or_default();
        let head = encoded_len_varint(plain.len() as u64).min(len);
        let result = consume(&compressed[head..len]);
        if compressed.len() > MAX_BUFFER {
            *compressed = Vec::new();
        }
        result
    })
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn plain_neighbors_are_compressed_together() {
        let text = b"{namespace=\"shop\", pod=\"web-6d9c7b5f4-x2x7q\", container=\"nginx\"} GET /index.html";
        let size = |fragment: Fragment| join(&[&fragment; 10], 10 * text.len()).len();

        assert!(size(Fragment::Plain(Bytes::from_static(text))) * 4 < size(Fragment::compress(text)));
    }

    proptest! {
        #[test]
        fn joined_fragments_decompress_to_their_content(parts in vec(("[ab]{1,200}", any::<bool>()), 0..8)) {
            let fragment = |(text, is_plain): &(String, bool)| {
                if *is_plain { Fragment::Plain(text.clone().into()) } else { Fragment::compress(text.as_bytes()) }
            };
            let fragments: Vec<Fragment> = parts.iter().map(fragment).collect();
            let expected: String = parts.iter().map(|(text, _)| text.as_str()).collect();

            let body = join(&Vec::from_iter(&fragments), expected.len());
            prop_assert_eq!(snap::raw::Decoder::new().decompress_vec(&body).unwrap(), expected.as_bytes());
        }
    }
}
