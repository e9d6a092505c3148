//! Copies some lines of a block, so that a line that the receiver rejects does not cost its neighbors.

use std::borrow::Cow;

use delivery::StreamId;
use proto::wire::{Malformed, Reader};
use proto::write;
use xxhash_rust::xxh3::xxh3_64;

use super::block::BlockContent;
use super::fragment::Fragment;

/// Fields of Loki's `PushRequest` and `StreamAdapter` (`pkg/push/push.proto`).
const STREAMS: u32 = 1;
const LABELS: u32 = 1;
const ENTRIES: u32 = 2;

/// The labels of a stream, and an encoded entry.
type Line<'a> = (&'a [u8], &'a [u8]);

/// Returns a block with the lines whose row `is_selected`.
pub(super) fn select(block: &BlockContent, is_selected: &dyn Fn(usize) -> bool) -> BlockContent {
    let decompressed = decompress(block);
    let lines = lines(&decompressed).unwrap_or_default();

    let rows: Vec<usize> = (0..block.entries as usize).filter(|row| is_selected(*row)).collect();
    let selected: Vec<Line<'_>> = rows.iter().filter_map(|row| lines.get(*row).copied()).collect();

    let (mut uncompressed, mut streams) = (Vec::new(), 0);
    for stream in selected.chunk_by(|a, b| a.0 == b.0) {
        streams += 1;
        write::message(STREAMS, &mut uncompressed, |out| {
            write::bytes(LABELS, stream[0].0, out);
            stream.iter().for_each(|(_, entry)| write::bytes(ENTRIES, entry, out));
        });
    }
    BlockContent {
        tenant: block.tenant.clone(),
        entries: rows.len() as u32,
        streams: block.streams.min(streams),
        uncompressed_len: uncompressed.len() as u32,
        fragment: Fragment::compress(&uncompressed),
        ..*block
    }
}

/// Returns the stream and the length of each run of lines with the same labels.
pub(super) fn streams(block: &BlockContent) -> Vec<(StreamId, usize)> {
    let decompressed = decompress(block);
    let lines = lines(&decompressed).unwrap_or_default();

    lines.chunk_by(|a, b| a.0 == b.0).map(|run| (StreamId(xxh3_64(run[0].0)), run.len())).collect()
}

/// Visits the labels of each stream of a block, with its number of lines.
pub(super) fn visit_streams(block: &BlockContent, visit: &mut dyn FnMut(&str, usize)) {
    let decompressed = decompress(block);

    for stream in lines(&decompressed).unwrap_or_default().chunk_by(|a, b| a.0 == b.0) {
        visit(&String::from_utf8_lossy(stream[0].0), stream.len());
    }
}

fn decompress(block: &BlockContent) -> Cow<'_, [u8]> {
    block.fragment.to_plain(block.uncompressed_len as usize)
}

/// Decodes the lines of a block. Labels come first in each of its streams.
fn lines(request: &[u8]) -> Result<Vec<Line<'_>>, Malformed> {
    let (mut streams, mut lines) = (Reader::new(request), Vec::new());
    while let Some((_, stream)) = streams.field()? {
        let (mut stream, mut labels) = (stream.bytes()?, &[][..]);
        while let Some((field, value)) = stream.field()? {
            match field {
                LABELS => labels = value.bytes()?.rest(),
                _ => lines.push((labels, value.bytes()?.rest())),
            }
        }
    }
    Ok(lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a block of these streams, each with its labels and entries.
    fn block(streams: &[(&str, &[&str])]) -> BlockContent {
        let mut uncompressed = Vec::new();
        for (labels, entries) in streams {
            write::message(STREAMS, &mut uncompressed, |out| {
                write::bytes(LABELS, labels.as_bytes(), out);
                entries.iter().for_each(|entry| write::bytes(ENTRIES, entry.as_bytes(), out));
            });
        }

        BlockContent {
            shard: 1,
            tenant: "tenant".into(),
            entries: streams.iter().map(|(_, entries)| entries.len() as u32).sum(),
            streams: streams.len() as u32,
            newest: 5,
            received_at: 6,
            uncompressed_len: uncompressed.len() as u32,
            fragment: Fragment::compress(&uncompressed),
        }
    }

    #[test]
    fn runs_with_the_same_labels_have_the_same_stream() {
        let runs = streams(&block(&[("a", &["0", "1"]), ("b", &["2"]), ("a", &["3"])]));

        let [(first, 2), (second, 1), (third, 1)] = runs[..] else { panic!("{runs:?}") };
        assert!(first == third && first != second);
    }

    #[test]
    fn selected_lines_need_not_be_adjacent() {
        let whole = block(&[("a", &["0", "1", "2"]), ("b", &["3"]), ("c", &["4"])]);

        assert_eq!(select(&whole, &|row| row % 2 == 0), block(&[("a", &["0", "2"]), ("c", &["4"])]));
    }
}
