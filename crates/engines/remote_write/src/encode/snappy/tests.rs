//! Tests that `snap` decodes blocks correctly after their placeholders are filled in.

use proptest::prelude::*;
use proto::write::varint;

use super::*;

/// Returns byte `at` of the text after the test's values for holes, stamps and numbers are filled in.
fn filled(text: &[Symbol], at: usize) -> u8 {
    let symbol = text[at];
    match (symbol.kind(), symbol.number_byte()) {
        (TIMESTAMP, _) => stamp(symbol.0 as u8),
        (_, Some((id, byte))) => number(id)[usize::from(byte)],
        _ if symbol == Symbol::HOLE => hole(at),
        _ => symbol.0 as u8,
    }
}

fn hole(at: usize) -> u8 {
    (at * 37 % 251) as u8
}

fn stamp(index: u8) -> u8 {
    index.wrapping_mul(3)
}

fn number(id: u16) -> [u8; 2] {
    id.wrapping_mul(7919).to_le_bytes()
}

/// (start, length) of the runs of holes in `text`.
fn hole_runs(text: &[Symbol]) -> Vec<(usize, usize)> {
    let mut runs: Vec<(usize, usize)> = Vec::new();
    for (at, _) in text.iter().enumerate().filter(|(_, symbol)| **symbol == Symbol::HOLE) {
        match runs.last_mut() {
            Some((start, len)) if *start + *len == at => *len += 1,
            _ => runs.push((at, 1)),
        }
    }
    runs
}

/// Fills and decodes `block`, and compares the result with `text`. Returns the block's size.
fn check_block(text: &[Symbol], mut block: Block) -> usize {
    let runs = hole_runs(text);
    let lens = |runs: &[(usize, usize)]| runs.iter().map(|(_, len)| *len).collect::<Vec<_>>();
    assert_eq!(lens(&block.holes), lens(&runs), "every hole is entirely within one literal");
    for (&(start, len), (from, _)) in block.holes.iter().zip(runs) {
        (0..len).for_each(|i| block.elements[start + i] = hole(from + i));
    }
    block.timestamp_bytes.iter().for_each(|&(at, index)| block.elements[at] = stamp(index));
    block.numbers.iter().for_each(|&(at, id)| block.elements[at..at + 2].copy_from_slice(&number(id)));
    let mut whole = Vec::new();
    varint(text.len() as u64, &mut whole);
    whole.extend_from_slice(&block.elements);
    let decoded = snap::raw::Decoder::new().decompress_vec(&whole).unwrap();
    assert_eq!(decoded, (0..text.len()).map(|at| filled(text, at)).collect::<Vec<_>>());
    block.elements.len()
}

fn check(text: &[Symbol]) -> usize {
    check_block(text, compress(text))
}

fn symbols(text: &str) -> Vec<Symbol> {
    text.bytes().map(Symbol::byte).collect()
}

#[test]
fn repetitive_text_compresses_and_round_trips() {
    assert!(check(&symbols(&"node_cpu_seconds_total ".repeat(40))) < 100);
    assert_eq!(check(&[]), 0);
    check(&symbols("a"));
    check(&symbols(&"a".repeat(100)));
}

#[test]
fn literals_of_every_length_form_round_trip() {
    for len in [59, 60, 61, 62, 255, 256, 257, 65_535, 65_536, 65_537, 70_000] {
        // Stamps with a running index never repeat within four symbols at a distance below 256.
        let text: Vec<Symbol> = (0..len)
            .map(|i| if i % 3 == 0 { Symbol::HOLE } else { Symbol::timestamp_byte((i % 251) as u8) })
            .collect();
        assert!(check(&text) >= len);
    }
}

#[test]
fn copies_of_every_length_and_distance_round_trip() {
    for distance in [8, 100, 2047, 2048, 2049, 65_535, 65_536, 70_000] {
        for len in [4, 5, 11, 12, 63, 64, 65, 67, 68, 128, 129, 200] {
            let mut text: Vec<Symbol> = (0..len).map(|i| Symbol::timestamp_byte((i % 250) as u8)).collect();
            text.resize(distance.max(len), Symbol::HOLE);
            text.extend((0..len).map(|i| Symbol::timestamp_byte((i % 250) as u8)));
            check(&text);
        }
    }
}

#[test]
fn adjacent_matches_need_no_copy_for_their_common_part() {
    let name: Vec<Symbol> = (128..).take(MAX_COPY).map(Symbol::byte).collect();
    let common = symbols("job=node,");
    let rest = symbols("mode=softirq,zone=b");
    let earlier = [&name[..], &common, &[Symbol::HOLE], &common, &rest, &[Symbol::HOLE]].concat();

    let text = [&earlier[..], &name, &common, &rest].concat();

    assert_eq!(check(&text) - check(&earlier), 6, "two copies of three bytes");
}

#[test]
fn holes_are_never_copied() {
    let run = [Symbol::byte(1), Symbol::HOLE, Symbol::HOLE, Symbol::byte(2), Symbol::byte(3)];
    check(&run.repeat(50));
}

#[test]
fn numbers_are_copied_whole_and_only_when_equal() {
    let series = |number: u16| {
        [symbols("\x0a\x08"), Symbol::number(7).to_vec(), Symbol::number(number).to_vec(), symbols("end")]
            .concat()
    };
    let text: Vec<Symbol> = (0..200).flat_map(|i| series(100 + i / 2)).collect();
    assert!(check(&text) < text.len());
    let block = compress(&text);
    assert!(block.numbers.iter().filter(|(_, id)| *id == 7).count() < 10, "{:?}", block.numbers);
}

/// Generates template-like texts with runs of every kind of symbol.
fn any_text() -> impl Strategy<Value = Vec<Symbol>> {
    prop::collection::vec((0_u16..7, 1_usize..40), 0..200).prop_map(|parts| {
        let run = |(kind, len): (u16, usize)| {
            let symbol = move |i: usize| match kind {
                0 => vec![Symbol::HOLE],
                1 => vec![Symbol::timestamp_byte((i % 6) as u8)],
                2 => vec![Symbol::byte((i * 7) as u8)],
                3 => vec![Symbol::byte(b'a' + (i % 3) as u8)],
                4 => vec![Symbol::byte(0)],
                5 => Symbol::number((i % 3) as u16).to_vec(),
                _ => vec![Symbol::byte(0xff)],
            };
            (0..len).flat_map(symbol).collect::<Vec<_>>()
        };
        parts.into_iter().flat_map(run).collect()
    })
}

/// Returns the argument for `open` that opens disjoint `ranges` of `text`, and the expected text.
fn opened(text: &[Symbol], ranges: &[(usize, usize)]) -> (Vec<OpenedRange>, Vec<Symbol>) {
    let mut openings = Vec::new();
    let mut after = text.to_vec();
    let mut free_from = 0;
    let mut ranges = ranges.to_vec();
    ranges.sort_unstable();
    for (start, len) in ranges {
        let range = start..start + len;
        let plain =
            text.get(range.clone()).is_some_and(|symbols| symbols.iter().all(|symbol| symbol.kind() == 0));
        if plain && start >= free_from {
            let mut bytes = [0; 8];
            text[range.clone()].iter().zip(&mut bytes).for_each(|(symbol, byte)| *byte = symbol.0 as u8);
            after[range.clone()].fill(Symbol::HOLE);
            free_from = range.end;
            openings.push(OpenedRange { range, bytes });
        }
    }
    (openings, after)
}

#[test]
fn opened_bytes_are_excluded_from_copies() {
    let text = symbols(&"value 12345678 stamp ".repeat(30));
    for row in [0, 1, 17, 29] {
        let (openings, after) = opened(&text, &[(21 * row + 6, 8)]);
        assert_eq!(openings.len(), 1);
        let size = check_block(&after, open(&compress(&text), &openings));
        assert!(size < 120, "row {row}: {size} bytes");
    }
}

#[test]
fn opening_no_ranges_leaves_block_unchanged() {
    let block = compress(&symbols(&"value 12345678 stamp ".repeat(30)));
    assert_eq!(open(&block, &[]), block);
}

proptest! {
    #[test]
    fn arbitrary_text_round_trips(text in any_text()) {
        check(&text);
    }

    #[test]
    fn arbitrary_ranges_can_be_opened_repeatedly(
        text in any_text(),
        first in prop::collection::vec((0_usize..4000, 1_usize..9), 0..12),
        second in prop::collection::vec((0_usize..4000, 1_usize..9), 0..12),
    ) {
        let (openings, once) = opened(&text, &first);
        let block = open(&compress(&text), &openings);
        check_block(&once, block.clone());
        let (openings, twice) = opened(&once, &second);
        check_block(&twice, open(&block, &openings));
    }
}
