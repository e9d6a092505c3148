//! A log under I/O errors, corruption, deletion and crashes.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use super::faults::{ERRORS, Fault, FaultyDisk};
use crate::spool::{Damage, DamageCause, Log, Losses, LostRows, state_files};
use crate::testing::Rows;

/// The size of a record on disk.
const RECORD_BYTES: usize = 44;
/// A quota whose segments hold ten records.
const QUOTA: u64 = 8 * 10 * RECORD_BYTES as u64;

fn try_open(disk: &FaultyDisk, losses: &mut Losses) -> io::Result<Log<Rows>> {
    let mut log = Log::open(&disk.queue(), QUOTA)?;
    log.recover(losses)?;
    Ok(log)
}

fn open(disk: &FaultyDisk) -> Log<Rows> {
    try_open(disk, &mut Losses::default()).unwrap()
}

/// Payloads have different sizes, so that a wrong count does not go unnoticed.
fn payload(time: i64) -> Rows {
    Rows { source: 1, time, rows: 100 + time as usize }
}

fn rows(times: impl IntoIterator<Item = i64>) -> u64 {
    times.into_iter().map(|time| payload(time).rows as u64).sum()
}

/// Returns a log with `count` unread records and a current checkpoint.
fn filled_log(disk: &FaultyDisk, count: i64) -> Log<Rows> {
    let mut log = open(disk);
    for time in 0..count {
        log.append(&[(&payload(time), false)], &mut Losses::default()).unwrap();
    }
    log.save().unwrap();
    log
}

fn read(log: &mut Log<Rows>, losses: &mut Losses) -> Vec<i64> {
    log.read(usize::MAX, losses).into_iter().map(|(_, payload)| payload.time).collect()
}

fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

#[test]
fn sync_is_repeated_after_a_failure() {
    let disk = FaultyDisk::new(0);
    let mut log = open(&disk);
    log.append(&[(&payload(0), false)], &mut Losses::default()).unwrap();

    disk.set(Fault::CrashAfter(1));
    assert!(log.sync().is_err() && log.is_unsynced());

    disk.set(Fault::None);
    log.sync().unwrap();
    assert!(!log.is_unsynced());

    drop(log);
    assert_eq!(read(&mut open(&disk), &mut Losses::default()), [0]);
}

#[test]
fn read_error_is_retried_and_deletes_nothing() {
    for error in ERRORS {
        let (disk, mut losses) = (FaultyDisk::new(0), Losses::default());
        let mut log = filled_log(&disk, 25);
        disk.set(Fault::Always(error));
        assert!(read(&mut log, &mut losses).is_empty());
        let message = log.read_error.take().unwrap().to_string();
        assert!(message.ends_with(&format!(".v1: {}", io::Error::from(error))), "{message}");
        disk.set(Fault::None);
        log.acknowledge(&[]);
        assert_eq!(read(&mut log, &mut losses), Vec::from_iter(0..25));
        assert_eq!(losses, Losses::default());
    }
}

#[test]
fn flipped_bit_loses_one_record_and_reports_its_rows() {
    for at in (0..15 * RECORD_BYTES).step_by(7) {
        let (disk, mut losses) = (FaultyDisk::new(0), Losses::default());
        drop(filled_log(&disk, 15));
        let (file, record) = (disk.segments().remove(at / (10 * RECORD_BYTES)), (at / RECORD_BYTES) as i64);
        edit(&file, |bytes| bytes[at % (10 * RECORD_BYTES)] ^= 1 << (at % 8));
        let mut log = try_open(&disk, &mut losses).unwrap();
        assert_eq!(read(&mut log, &mut losses), Vec::from_iter((0..15).filter(|time| *time != record)));
        let lost = LostRows::Exactly(rows([record]));
        assert_eq!(
            losses.damage,
            [Damage { file, cause: DamageCause::Corrupt, bytes: RECORD_BYTES as u64, lost }]
        );
        assert_eq!((losses.corrupt_samples, log.unread_samples()), (rows([record]), 0));
    }
}

#[test]
fn truncated_or_zeroed_tail_reports_lost_rows() {
    for len in (0..5 * RECORD_BYTES).step_by(RECORD_BYTES / 2) {
        for (zeroed, restart) in [(false, false), (false, true), (true, false), (true, true)] {
            let (disk, mut losses) = (FaultyDisk::new(0), Losses::default());
            let mut log = filled_log(&disk, 5);
            edit(
                &disk.segments()[0],
                |bytes| if zeroed { bytes[len..].fill(0) } else { bytes.truncate(len) },
            );
            if restart {
                drop(log);
                log = try_open(&disk, &mut losses).unwrap();
            }
            let intact = (len / RECORD_BYTES) as i64;
            assert_eq!(read(&mut log, &mut losses), Vec::from_iter(0..intact));
            let lost: Vec<_> = losses.damage.iter().map(|damage| damage.lost).collect();
            assert_eq!(lost, [LostRows::Exactly(rows(intact..5))], "{len} bytes");
        }
    }
}

#[test]
fn loss_is_unknown_without_checkpoint() {
    for record in [2, 4] {
        let (disk, mut losses) = (FaultyDisk::new(0), Losses::default());
        drop(filled_log(&disk, 5));
        fs::remove_file(disk.queue().join(state_files::CHECKPOINT)).unwrap();
        let file = disk.segments().remove(0);
        edit(&file, |bytes| bytes[record * RECORD_BYTES + 20] ^= 1);
        let mut log = try_open(&disk, &mut losses).unwrap();
        assert_eq!(read(&mut log, &mut losses).len(), 4);
        let (cause, lost) = (DamageCause::Corrupt, LostRows::Unknown);
        assert_eq!(losses.damage, [Damage { file, cause, bytes: RECORD_BYTES as u64, lost }]);
    }
}

#[test]
fn corruption_of_delivered_records_is_not_a_loss() {
    let mixed = LostRows::AtMost(rows([1, 3]));
    for (corrupt, lost) in [(&[1][..], LostRows::Exactly(0)), (&[1, 3][..], mixed)] {
        let (disk, mut losses) = (FaultyDisk::new(0), Losses::default());
        let mut log = filled_log(&disk, 5);
        log.acknowledge(&[1]);
        log.save().unwrap();
        drop(log);
        edit(&disk.segments()[0], |bytes| {
            corrupt.iter().for_each(|record: &usize| bytes[record * RECORD_BYTES] ^= 1)
        });
        assert_eq!(read(&mut open(&disk), &mut losses).len(), 5 - corrupt.len());
        assert_eq!(losses.damage.iter().map(|damage| damage.lost).collect::<Vec<_>>(), [lost]);
    }
}

#[test]
fn deleted_segment_loses_only_its_own_rows() {
    for (segment, verify) in (0..3_i64).flat_map(|segment| [(segment, false), (segment, true)]) {
        let (disk, mut losses) = (FaultyDisk::new(0), Losses::default());
        let mut log = filled_log(&disk, 30);
        let (file, deleted) = (disk.segments().remove(segment as usize), 10 * segment..10 * segment + 10);
        fs::remove_file(&file).unwrap();
        if verify {
            assert!(log.verify(&mut losses).unwrap());
            assert_eq!(log.unread_samples(), rows(0..30) - rows(deleted.clone()));
        }
        assert_eq!(
            read(&mut log, &mut losses),
            Vec::from_iter((0..30).filter(|time| !deleted.contains(time)))
        );
        let (cause, lost) = (DamageCause::Deleted, LostRows::Exactly(rows(deleted)));
        assert_eq!(losses.damage, [Damage { file, cause, bytes: 10 * RECORD_BYTES as u64, lost }]);
        assert_eq!((log.is_behind(), log.account.quota.used()), (false, 20 * RECORD_BYTES as u64));
    }
}

#[test]
fn partial_write_does_not_hide_later_records() {
    for operations in 0..8 {
        let disk = FaultyDisk::new(0);
        let mut log = filled_log(&disk, 1);
        disk.set(Fault::CrashAfter(operations)); // removing the partial write fails too
        let first = log.append(&[(&payload(1), false); 8], &mut Losses::default());
        disk.set(Fault::None);
        log.append(&[(&payload(2), false)], &mut Losses::default()).unwrap();
        drop(log);
        let times = read(&mut open(&disk), &mut Losses::default());
        assert_eq!((times.len(), times.last()), (if first.is_ok() { 10 } else { 2 }, Some(&2)));
    }
}

#[test]
fn write_exceeding_quota_is_split_instead_of_dropped() {
    let (disk, mut losses) = (FaultyDisk::new(0), Losses::default());
    let mut log = open(&disk);
    assert_eq!(log.append_prefix(&[(&payload(1), false); 100], &mut losses).unwrap(), 0..50);
    assert_eq!((read(&mut log, &mut losses).len(), losses), (50, Losses::default()));
}

/// Writes, reads and acknowledges until an operation fails. `pending` has the stored, unacknowledged times.
fn workload(disk: &FaultyDisk, pending: &mut BTreeSet<i64>) -> io::Result<()> {
    let losses = &mut Losses::default();
    for start in [0, 16] {
        let mut log = try_open(disk, losses)?;
        for time in (start..start + 16).step_by(4) {
            let payloads = [time, time + 1, time + 2, time + 3].map(payload);
            log.append(&payloads.each_ref().map(|payload| (payload, false)), losses)?;
            pending.extend(time..time + 4);
            for (record, payload) in log.read(3000, losses) {
                log.acknowledge(&[record]);
                pending.remove(&payload.time);
            }
            log.save()?;
        }
    }
    Ok(())
}

#[test]
fn crash_at_any_file_operation_loses_no_stored_record() {
    for operations in 0.. {
        let (disk, mut pending, mut losses) = (FaultyDisk::new(1), BTreeSet::new(), Losses::default());
        disk.set(Fault::CrashAfter(operations));
        let result = workload(&disk, &mut pending);
        disk.set(Fault::None);
        let mut log = open(&disk);
        log.append(&[(&payload(99), false)], &mut losses).unwrap();
        pending.insert(99);
        let times = read(&mut log, &mut losses);
        assert!(
            times.is_sorted() && pending.iter().all(|time| times.contains(time)),
            "{operations}: {times:?}"
        );
        assert_eq!(losses, Losses::default(), "{operations}");
        if disk.injected() == 0 {
            assert!(result.is_ok() && operations > 50);
            break;
        }
    }
}

#[test]
fn only_the_owner_can_access_new_and_existing_queues() {
    let disk = FaultyDisk::new(0);
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    let mut log = filled_log(&disk, 15);
    log.acknowledge(&[0]);
    log.save().unwrap();
    drop(log);
    let files: Vec<_> = fs::read_dir(disk.queue()).unwrap().map(|entry| entry.unwrap().path()).collect();
    let modes = || (mode(&disk.queue()), files.iter().map(|file| mode(file)).collect::<Vec<_>>());
    assert_eq!((mode(&disk.storage()), modes()), (0o700, (0o700, vec![0o600; 5])));

    fs::set_permissions(disk.queue(), fs::Permissions::from_mode(0o755)).unwrap();
    files.iter().for_each(|file| fs::set_permissions(file, fs::Permissions::from_mode(0o644)).unwrap());
    drop(open(&disk));
    assert_eq!(modes(), (0o700, vec![0o600; 5]));
}

#[test]
fn batch_that_overtook_the_backlog_is_read_only_after_a_rewind() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = Log::<Rows>::open(directory.path(), 1 << 20).unwrap();
    let [old, live, newer] = [1, 2, 3].map(|time| Rows { source: 1, time, rows: 10 });
    let losses = &mut Losses::default();

    log.append(&[(&old, false)], losses).unwrap();
    log.append(&[(&live, true), (&newer, false)], losses).unwrap();
    assert_eq!(log.unread_samples(), 20);
    assert_eq!(log.read(usize::MAX, losses), [(0, old), (2, newer)]);
    assert_eq!(log.unread_samples(), 0);

    log.rewind();
    assert_eq!(log.read_remaining(usize::MAX), [(0, old), (1, live), (2, newer)]);
}

/// Returns a stopped log whose records have ten rows each, and these numbers of remaining rows.
fn log_with_remainders(directory: &Path, remaining_rows: &[usize]) -> Log<Rows> {
    let mut log = reopened(directory);
    let payload = |rows| Rows { source: 1, time: 0, rows };

    for _ in remaining_rows {
        log.append(&[(&payload(10), true)], &mut Losses::default()).unwrap();
    }
    log.save_remainders((0..).zip(remaining_rows.iter().copied().map(payload))).unwrap();
    log
}

fn reopened(directory: &Path) -> Log<Rows> {
    let mut log = Log::open(directory, 1 << 20).unwrap();
    log.recover(&mut Losses::default()).unwrap();
    log
}

/// Returns the rows of each pending record, as a transfer reads them.
fn pending_rows(mut log: Log<Rows>) -> Vec<usize> {
    log.rewind();
    log.read_remaining(usize::MAX).iter().map(|(_, payload)| payload.rows).collect()
}

#[test]
fn remainders_replace_their_records_until_a_crash() {
    let directory = tempfile::tempdir().unwrap();

    assert_eq!(pending_rows(log_with_remainders(directory.path(), &[3, 0, 7])), [3, 7]);
    assert_eq!(pending_rows(reopened(directory.path())), [3, 7]);
    assert_eq!(pending_rows(reopened(directory.path())), [10, 10]);
}

#[test]
fn record_with_a_corrupt_remainder_is_read_whole() {
    let directory = tempfile::tempdir().unwrap();
    drop(log_with_remainders(directory.path(), &[3, 7]));

    let path = directory.path().join("remainders");
    let mut bytes = fs::read(&path).unwrap();
    bytes[0] ^= 1;
    fs::write(path, bytes).unwrap();

    assert_eq!(pending_rows(reopened(directory.path())), [10, 7]);
}

#[test]
fn remainder_of_a_lost_record_does_not_replace_a_new_one() {
    let old = tempfile::tempdir().unwrap();
    drop(log_with_remainders(old.path(), &[3]));

    let directory = tempfile::tempdir().unwrap();
    fs::rename(old.path().join("remainders"), directory.path().join("remainders")).unwrap();
    let mut log = reopened(directory.path());
    log.append(&[(&Rows { source: 1, time: 0, rows: 10 }, false)], &mut Losses::default()).unwrap();

    assert_eq!(pending_rows(log), [10]);
}
