//! Tests of the log on a real directory: writes, reads, acknowledgements, restarts, corruption and limits.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use model::{Batch, Layout, LayoutBuilder};
use proptest::prelude::*;
use tempfile::TempDir;

use delivery::{Log, Losses};

use crate::batch::QueuedBatch;

const LARGE_QUOTA: u64 = 1 << 30;

fn layout(name: &str, series: usize) -> Arc<Layout> {
    let mut builder = LayoutBuilder::default();
    for i in 0..series {
        builder.push([("__name__", format!("{name}_{i}").as_str()), ("job", "test")].into_iter()).unwrap();
    }
    Arc::new(builder.finish())
}

/// Returns a batch of incompressible values, so that its size is predictable.
fn batch(layout: &Arc<Layout>, timestamp: i64) -> QueuedBatch {
    let noise = |i: usize| {
        f64::from_bits((i as u64 + 1).wrapping_mul(timestamp as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    };
    QueuedBatch::from(Batch::new(
        1,
        layout.clone(),
        timestamp,
        (0..layout.len()).map(noise).collect::<Vec<_>>(),
    ))
}

fn open(directory: &Path, max_bytes: u64) -> Log<QueuedBatch> {
    let mut log = Log::<QueuedBatch>::open(directory, max_bytes).unwrap();
    log.recover(&mut Losses::default()).unwrap();
    log
}

fn append(log: &mut Log<QueuedBatch>, batch: &QueuedBatch, in_memory: bool) -> u64 {
    log.append(&[(batch, in_memory)], &mut Losses::default()).unwrap()
}

/// Reads all unread records and returns their numbers and timestamps.
fn read(log: &mut Log<QueuedBatch>) -> Vec<(u64, i64)> {
    let mut losses = Losses::default();
    let all = log
        .read(usize::MAX, &mut losses)
        .into_iter()
        .map(|(record, batch)| (record, batch.0.timestamp))
        .collect();
    assert_eq!(losses, Losses::default());
    all
}

fn segments(directory: &TempDir) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path());
    let mut segments: Vec<PathBuf> =
        paths.filter(|path| path.extension().is_some_and(|suffix| suffix == "v1")).collect();
    segments.sort();
    segments
}

/// Corrupts the byte of the newest segment at the position that `at` returns.
fn corrupt_byte(directory: &TempDir, at: impl Fn(&[u8]) -> usize) {
    let path = segments(directory).pop().unwrap();
    let mut bytes = fs::read(&path).unwrap();
    let at = at(&bytes);
    bytes[at] ^= 0x10;
    fs::write(path, bytes).unwrap();
}

#[test]
fn only_batches_not_in_memory_are_read_back() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 700);
    let mut log = open(directory.path(), LARGE_QUOTA);
    assert_eq!(append(&mut log, &batch(&layout, 1), true), 0);
    assert!(!log.is_behind());
    assert_eq!(append(&mut log, &batch(&layout, 2), false), 1);
    assert_eq!((log.is_behind(), log.unread_samples()), (true, 700));
    let replayed = log.read(usize::MAX, &mut Losses::default()).pop().unwrap();
    assert_eq!(replayed.0, 1);
    assert!(
        replayed
            .1
            .0
            .iter()
            .zip(batch(&layout, 2).0.iter())
            .all(|(a, b)| a.0.iter().eq(b.0.iter()) && a.1 == b.1 && a.2.to_bits() == b.2.to_bits())
    );
    assert!(
        Arc::ptr_eq(&replayed.1.0.layout.chunks()[1], &layout.chunks()[1]),
        "a chunk that is still in memory is reused"
    );
    assert_eq!((log.is_behind(), log.unread_samples()), (false, 0));
    append(&mut log, &batch(&layout, 3), true);
    append(&mut log, &batch(&layout, 4), false);
    assert_eq!(read(&mut log), [(3, 4)]);
}

#[test]
fn reader_does_not_keep_the_labels_of_a_removed_target() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 10);
    let chunk = Arc::downgrade(&layout.chunks()[0]);
    let mut log = open(directory.path(), LARGE_QUOTA);
    (0..5).for_each(|at| assert_eq!(append(&mut log, &batch(&layout, at), false), at as u64));

    assert_eq!(log.read(400, &mut Losses::default()).len(), 2);
    drop(layout);

    assert_eq!(chunk.strong_count(), 0);
    assert_eq!(read(&mut log), [(2, 2), (3, 3), (4, 4)]);
}

#[test]
fn read_stops_at_size_limit_and_resumes() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 10);
    let mut log = open(directory.path(), LARGE_QUOTA);
    (0..5).for_each(|at| assert_eq!(append(&mut log, &batch(&layout, at), false), at as u64));
    assert_eq!(log.read(400, &mut Losses::default()).len(), 2);
    assert_eq!(read(&mut log), [(2, 2), (3, 3), (4, 4)]);
}

#[test]
fn unacknowledged_batches_are_read_in_order_after_restart() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 10);
    let mut log = open(directory.path(), LARGE_QUOTA);
    (0..3).for_each(|at| assert_eq!(append(&mut log, &batch(&layout, at), true), at as u64));
    (3..6).for_each(|at| assert_eq!(append(&mut log, &batch(&layout, at), false), at as u64));
    log.acknowledge(&[0, 2, 4]);
    log.save().unwrap();
    drop((log, layout));

    let mut log = open(directory.path(), LARGE_QUOTA);
    assert!(log.is_behind());
    assert_eq!(read(&mut log), [(1, 1), (3, 3), (5, 5)]);
    let second_layout = self::layout("b", 10);
    assert_eq!(
        append(&mut log, &batch(&second_layout, 6), false),
        6,
        "record numbers continue after a restart"
    );
    assert_eq!(read(&mut log), [(6, 6)]);
    log.acknowledge(&[1, 3, 5, 6]);
    log.save().unwrap();
    drop(log);
    let log = open(directory.path(), LARGE_QUOTA);
    assert!(!log.is_behind());
    assert!(segments(&directory).is_empty(), "all segments are acknowledged and removed");
    drop(log);
    let mut log = open(directory.path(), LARGE_QUOTA);
    append(&mut log, &batch(&second_layout, 7), true);
    drop(log);
    assert_eq!(
        read(&mut open(directory.path(), LARGE_QUOTA)),
        [(7, 7)],
        "old acknowledgments do not apply to new records"
    );
}

#[test]
fn unsaved_acknowledgments_cause_only_resends() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 10);
    let mut log = open(directory.path(), LARGE_QUOTA);
    (0..3).for_each(|at| assert_eq!(append(&mut log, &batch(&layout, at), true), at as u64));
    log.acknowledge(&[0]);
    log.save().unwrap();
    log.acknowledge(&[1]);
    drop(log);
    assert_eq!(read(&mut open(directory.path(), LARGE_QUOTA)), [(1, 1), (2, 2)]);
}

#[test]
fn corrupt_acknowledgment_file_resends_everything() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 10);
    let mut log = open(directory.path(), LARGE_QUOTA);
    (0..2).for_each(|at| assert_eq!(append(&mut log, &batch(&layout, at), true), at as u64));
    log.acknowledge(&[0]);
    log.save().unwrap();
    drop(log);
    fs::write(directory.path().join("acknowledged"), b"nonsense").unwrap();
    assert_eq!(read(&mut open(directory.path(), LARGE_QUOTA)), [(0, 0), (1, 1)]);
}

#[test]
fn corrupt_batch_is_skipped_and_counted() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 10);
    let mut log = open(directory.path(), LARGE_QUOTA);
    (0..3).for_each(|at| assert_eq!(append(&mut log, &batch(&layout, at), true), at as u64));
    drop(log);
    let at_three_quarters = |bytes: &[u8]| bytes.len() * 3 / 4;
    corrupt_byte(&directory, at_three_quarters);
    let mut log = open(directory.path(), LARGE_QUOTA);
    let mut losses = Losses::default();
    let remaining: Vec<u64> =
        log.read(usize::MAX, &mut losses).into_iter().map(|(record, _)| record).collect();
    assert_eq!(remaining.len(), 2);
    assert_eq!((losses.corrupt_records, losses.dropped), (1, 0));
    log.acknowledge(&remaining);
    append(&mut log, &batch(&layout, 9), false);
    assert_eq!(segments(&directory).len(), 1, "the damaged segment is removed");
}

#[test]
fn lost_samples_are_counted_at_segment_end() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 10);
    let mut log = open(directory.path(), 8 << 10); // segments of 1 KiB
    (0..20).for_each(|at| assert_eq!(append(&mut log, &batch(&layout, at), true), at as u64));
    drop(log);
    let first = segments(&directory).remove(0);
    let mut bytes = fs::read(&first).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(first, bytes).unwrap();
    let mut log = open(directory.path(), 8 << 10);
    let mut losses = Losses::default();
    assert_eq!(log.read(usize::MAX, &mut losses).len(), 19);
    assert_eq!((losses.dropped, losses.corrupt_records, losses.corrupt_samples), (0, 1, 10));
    assert_eq!((log.is_behind(), log.unread_samples()), (false, 0));
}

#[test]
fn corrupt_chunk_loses_only_the_next_batch() {
    let directory = tempfile::tempdir().unwrap();
    let first = layout("first", 10);
    let second = layout("second", 10);
    let mut log = open(directory.path(), LARGE_QUOTA);
    for at in 0..4 {
        append(&mut log, &batch(if at % 2 == 0 { &first } else { &second }, at), true);
    }
    drop((log, first));
    corrupt_byte(&directory, |bytes| bytes.windows(5).position(|text| text == b"first").unwrap());
    let mut log = open(directory.path(), LARGE_QUOTA);
    let mut losses = Losses::default();
    let remaining: Vec<u64> =
        log.read(usize::MAX, &mut losses).into_iter().map(|(record, _)| record).collect();
    assert_eq!(remaining, [1, 2, 3]);
    assert_eq!((losses.dropped, losses.corrupt_records, losses.corrupt_samples), (0, 2, 10));
}

/// Writes `count` batches of one target, changes the segment, and returns the batches and samples lost.
fn count_losses(count: i64, change: impl FnOnce(&mut Vec<u8>)) -> (u64, u64) {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 10);
    let mut log = Log::<QueuedBatch>::open(directory.path(), LARGE_QUOTA).unwrap();
    (0..count).for_each(|at| assert_eq!(append(&mut log, &batch(&layout, at), true), at as u64));
    log.save().unwrap();
    drop(log);
    let path = segments(&directory).remove(0);
    let mut bytes = fs::read(&path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
    let mut losses = Losses::default();
    let read = open(directory.path(), LARGE_QUOTA).read(usize::MAX, &mut losses).len();
    (count as u64 - read as u64, losses.corrupt_samples)
}

#[test]
fn flipped_bit_loses_at_most_one_batch() {
    for percent in 0..100 {
        let lost = count_losses(6, |bytes| {
            let at = bytes.len() * percent / 100;
            bytes[at] ^= 1;
        });
        assert!(matches!(lost, (0, 0) | (1, 10)), "{lost:?} at {percent} %");
    }
}

#[test]
fn labels_are_repeated_after_their_first_copies_are_corrupt() {
    assert_eq!(count_losses(200, |bytes| bytes[..4096].fill(0)), (128, 1280));
}

#[test]
fn segment_truncated_by_crash_yields_complete_records() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 10);
    let mut log = open(directory.path(), LARGE_QUOTA);
    (0..3).for_each(|at| assert_eq!(append(&mut log, &batch(&layout, at), true), at as u64));
    drop(log);
    let path = segments(&directory).pop().unwrap();
    let bytes = fs::read(&path).unwrap();
    fs::write(&path, &bytes[..bytes.len() - 7]).unwrap();
    let mut log = Log::<QueuedBatch>::open(directory.path(), LARGE_QUOTA).unwrap();
    let mut losses = Losses::default();
    log.recover(&mut losses).unwrap();
    assert_eq!(losses.corrupt_records, 1);
    assert_eq!(append(&mut log, &batch(&layout, 7), false), 2, "the lost record's number is reused");
    assert_eq!(read(&mut log), [(0, 0), (1, 1), (2, 7)]);
}

#[test]
fn segments_are_self_contained_and_removed_when_acknowledged() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 100);
    let mut log = open(directory.path(), 32 << 10); // segments of 4 KiB: a few batches each
    let records: Vec<u64> = (0..20).map(|at| append(&mut log, &batch(&layout, at), true)).collect();
    assert_eq!(segments(&directory).len(), 7, "each segment holds three batches");
    log.acknowledge(&records[..10]);
    assert_eq!(segments(&directory).len(), 4);
    log.save().unwrap();
    drop((log, layout));
    let mut log = open(directory.path(), 32 << 10);
    assert_eq!(read(&mut log), (10..20).map(|at| (at as u64, at)).collect::<Vec<_>>());
}

#[test]
fn size_limit_drops_and_counts_oldest_samples() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 100);
    let mut log = open(directory.path(), 16 << 10);
    let mut losses = Losses::default();
    for at in 0..100 {
        log.append(&[(&batch(&layout, at), false)], &mut losses).unwrap();
        assert!(log.bytes() <= 16 << 10);
    }
    let remaining = read(&mut log);
    assert_eq!(remaining.last(), Some(&(99, 99)));
    assert!(remaining.len() >= 8 && remaining.windows(2).all(|pair| pair[0].0 + 1 == pair[1].0));
    assert_eq!(losses.dropped, 100 * (100 - remaining.len() as u64));
}

#[test]
fn batch_larger_than_limit_is_dropped_and_counted() {
    let directory = tempfile::tempdir().unwrap();
    let small = layout("a", 1);
    let large = layout("b", 5000);
    let mut log = open(directory.path(), 8 << 10);
    let mut losses = Losses::default();
    log.append(&[(&batch(&small, 1), false)], &mut losses).unwrap();
    log.append(&[(&batch(&large, 2), false)], &mut losses).unwrap();
    log.append(&[(&batch(&small, 3), false)], &mut losses).unwrap();
    assert_eq!(losses.dropped, 5000);
    assert_eq!(read(&mut log).into_iter().map(|(_, timestamp)| timestamp).collect::<Vec<_>>(), [1, 3]);
    assert!(log.bytes() < 8 << 10);
}

#[test]
fn failed_write_can_be_retried() {
    let directory = tempfile::tempdir().unwrap();
    let layout = layout("a", 10);
    let mut log = open(directory.path(), LARGE_QUOTA);
    let obstacle = directory.path().join(format!("{:020}-{:020}.v1", 0, 0));
    fs::create_dir(&obstacle).unwrap(); // blocks the first segment's path
    let failed = log.append(&[(&batch(&layout, 1), false)], &mut Losses::default());
    assert!(failed.is_err());
    assert!(!log.is_behind());
    fs::remove_dir(&obstacle).unwrap();
    append(&mut log, &batch(&layout, 1), false);
    assert_eq!(read(&mut log), [(0, 1)]);
}

#[test]
fn later_writes_do_not_depend_on_failed_write() {
    let directory = tempfile::tempdir().unwrap();
    let first = layout("a", 10);
    let second = layout("b", 10);
    let mut log = open(directory.path(), 64 << 10);
    append(&mut log, &batch(&first, 1), false);

    // The write fails after its labels were encoded, because it exceeds the quota.
    let too_many = batch(&second, 2);
    assert!(log.append(&vec![(&too_many, false); 10_000], &mut Losses::default()).is_err());
    drop(too_many);

    assert_eq!(append(&mut log, &batch(&second, 2), false), 1);
    assert_eq!(read(&mut log), [(0, 1), (1, 2)]);
    drop((log, first, second)); // drops all chunks from memory
    assert_eq!(read(&mut open(directory.path(), LARGE_QUOTA)), [(0, 1), (1, 2)]);
}

#[test]
fn directory_lock_is_exclusive() {
    let directory = tempfile::tempdir().unwrap();
    let log = open(directory.path(), LARGE_QUOTA);
    let error = Log::<QueuedBatch>::open(directory.path(), LARGE_QUOTA).err().unwrap();
    assert_eq!(error.kind(), io::ErrorKind::ResourceBusy);
    drop(log);
    assert!(Log::<QueuedBatch>::open(directory.path(), LARGE_QUOTA).is_ok());
}

#[test]
fn unrelated_files_are_not_modified() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("notes.txt"), b"mine").unwrap();
    drop(open(directory.path(), LARGE_QUOTA));
    assert_eq!(fs::read(directory.path().join("notes.txt")).unwrap(), b"mine");
}

/// An operation that a queue performs on its log.
#[derive(Clone, Debug)]
enum Step {
    Write { in_memory: bool },
    Read(usize),
    Acknowledge(prop::sample::Index),
    Save,
    Crash,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => any::<bool>().prop_map(|in_memory| Step::Write { in_memory }),
        2 => (1_usize..500).prop_map(Step::Read),
        4 => any::<prop::sample::Index>().prop_map(Step::Acknowledge),
        1 => Just(Step::Save),
        1 => Just(Step::Crash),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    /// For any sequence of operations, each batch is returned in order until it is acknowledged, and never
    /// after its acknowledgement was saved.
    #[test]
    fn batches_are_never_lost_or_replayed_after_saved_ack(steps in prop::collection::vec(step(), 1..60)) {
        let directory = tempfile::tempdir().unwrap();
        let layouts = [layout("a", 20), layout("b", 7)];
        let mut log = open(directory.path(), 64 << 10);
        let mut in_memory = Vec::<(u64, i64)>::new();
        let (mut ever_acknowledged, mut acknowledged, mut saved) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let mut written = 0;
        for step in steps {
            match step {
                Step::Write { in_memory: stays_in_memory } => {
                    let stays_in_memory = stays_in_memory && !log.is_behind();
                    let record = append(&mut log, &batch(&layouts[written as usize % 2], written), stays_in_memory);
                    in_memory.extend(stays_in_memory.then_some((record, written)));
                    written += 1;
                }
                Step::Read(bytes) => {
                    let read = log.read(bytes, &mut Losses::default());
                    in_memory.extend(read.iter().map(|(record, batch)| (*record, batch.0.timestamp)));
                }
                Step::Acknowledge(index) => {
                    if !in_memory.is_empty() {
                        let (record, batch) = in_memory.remove(index.index(in_memory.len()));
                        log.acknowledge(&[record]);
                        acknowledged.insert(batch);
                        ever_acknowledged.insert(batch);
                    }
                }
                Step::Save => {
                    log.save().unwrap();
                    saved = acknowledged.clone();
                }
                Step::Crash => {
                    drop(log);
                    log = open(directory.path(), 64 << 10);
                    in_memory.clear();
                    acknowledged = saved.clone();
                }
            }
            prop_assert!(in_memory.is_sorted_by_key(|(record, _)| *record) && in_memory.is_sorted_by_key(|(_, batch)| *batch));
        }
        in_memory.extend(log.read(usize::MAX, &mut Losses::default()).iter().map(|(record, batch)| (*record, batch.0.timestamp)));
        for batch in 0..written {
            let occurrences = in_memory.iter().filter(|(_, other)| *other == batch).count();
            prop_assert!(occurrences == 1 || occurrences == 0 && ever_acknowledged.contains(&batch), "batch {} was returned {} times", batch, occurrences);
            prop_assert!(occurrences == 0 || !saved.contains(&batch), "batch {} was replayed after its acknowledgment was saved", batch);
        }
    }
}
