//! The pushed series that other nodes have admitted, as sorted lists of big-endian u64 hashes.

use bytes::Bytes;

use crate::admissions::PIECE_BYTES;

/// A set of series hashes. It is searched in the pieces that the peers have sent.
#[derive(Default, PartialEq, Eq)]
pub(super) struct PeerSeries(Vec<Bytes>);

impl PeerSeries {
    /// Takes the results of [`PeerSeries::encode`] from any number of nodes.
    pub(super) fn new(pieces: Vec<Bytes>) -> Self {
        Self(pieces)
    }

    /// Returns the pieces for the series of one node.
    pub(super) fn encode(mut hashes: Vec<u64>) -> Vec<Bytes> {
        hashes.sort_unstable();

        let pieces = hashes.chunks(PIECE_BYTES / size_of::<u64>());
        pieces.map(|piece| piece.iter().flat_map(|hash| hash.to_be_bytes()).collect()).collect()
    }

    pub(super) fn piece_count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn contains(&self, hash: u64) -> bool {
        let wanted = hash.to_be_bytes();

        self.0.iter().any(|piece| {
            let (hashes, _) = piece.as_chunks::<8>();

            // The pieces of one node cover separate ranges, so most need no search.
            hashes.first().is_some_and(|first| *first <= wanted)
                && hashes.last().is_some_and(|last| wanted <= *last)
                && hashes.binary_search(&wanted).is_ok()
        })
    }
}
