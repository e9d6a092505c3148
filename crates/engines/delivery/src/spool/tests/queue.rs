//! A queue and its spool under storage faults: single cases, and seeded histories that mix them.
//! `FAULT_SEEDS=<count>` runs more histories.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use model::flow::{Capacity, QueueControl as _};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rustix::io::Errno;
use tokio::time::sleep;

use super::faults::{Fault, FaultyDisk};
use super::harness::{CapturedLogs, FRONT_PAYLOADS, Process, ROWS, UndeliveredRows};
use crate::budget::Quota;
use crate::spooler::VERIFY_INTERVAL;

const SECOND: Duration = Duration::from_secs(1);
const LARGE_QUOTA: u64 = 1 << 20;

fn disk(seed: u64, max_bytes: u64) -> (FaultyDisk, Arc<Quota>) {
    let disk = FaultyDisk::new(seed);
    let quota = Quota::new(&disk.queue(), Some(max_bytes)).unwrap();
    (disk, quota)
}

/// Returns a disk on which an earlier process has left 20 payloads.
async fn with_backlog() -> (FaultyDisk, Arc<Quota>) {
    let (disk, quota) = disk(0, LARGE_QUOTA);
    let process = Process::start(&disk, &quota);
    process.enqueue(0..20);
    assert_eq!(process.stop().await, UndeliveredRows { on_disk: 20 * ROWS, ..UndeliveredRows::default() });
    (disk, quota)
}

#[tokio::test(start_paused = true)]
async fn recovery_is_retried_until_descriptors_are_available() {
    let (disk, quota) = with_backlog().await;
    let process = Process::start(&disk, &quota);
    disk.set(Fault::Always(Errno::MFILE));
    process.enqueue(20..25);
    sleep(3 * SECOND).await;
    assert!(process.endpoint.status().disk.unwrap().message.contains("os error 24"));
    assert_eq!(process.deliver(), None, "new data does not overtake the backlog");
    disk.set(Fault::None);
    assert_eq!(process.drain().await, BTreeSet::from_iter(0..25));
    assert_eq!(process.endpoint.status().disk, None);
    assert_eq!(process.stop().await, UndeliveredRows::default());
}

#[tokio::test(start_paused = true)]
async fn read_error_stays_in_status_until_retry_succeeds() {
    let (disk, quota) = with_backlog().await;
    let process = Process::start(&disk, &quota);
    process.enqueue(20..25); // in a second segment, which is not open for reading yet
    sleep(2 * SECOND).await;
    disk.set(Fault::Always(Errno::MFILE));
    let mut delivered = BTreeSet::new();
    for _ in 0..20 {
        delivered.extend(std::iter::from_fn(|| process.deliver()));
        sleep(SECOND).await;
    }
    assert!(process.endpoint.status().disk.is_some() && delivered.len() < 25);
    disk.set(Fault::None);
    delivered.extend(process.drain().await);
    sleep(2 * SECOND).await;
    assert_eq!((delivered, process.endpoint.status().disk), (BTreeSet::from_iter(0..25), None));
    assert_eq!(process.stop().await, UndeliveredRows::default());
}

#[tokio::test(start_paused = true)]
async fn shutdown_retries_failed_write() {
    let (disk, quota) = disk(0, LARGE_QUOTA);
    let process = Process::start(&disk, &quota);
    sleep(SECOND).await;
    disk.set(Fault::Always(Errno::MFILE));
    process.enqueue(0..2);
    let clear_fault = async {
        sleep(SECOND / 20).await;
        disk.set(Fault::None);
    };
    let (outcome, ()) = tokio::join!(process.stop(), clear_fault);
    assert_eq!(outcome, UndeliveredRows { on_disk: 2 * ROWS, ..UndeliveredRows::default() });
}

#[tokio::test(start_paused = true)]
async fn truncated_queue_is_logged_counted_and_reported_in_status() {
    let logged = CapturedLogs::capture();
    let (disk, quota) = with_backlog().await;
    let file = disk.segments().remove(0);
    fs::write(&file, &fs::read(&file).unwrap()[..15 * 44 + 7]).unwrap();
    let process = Process::start(&disk, &quota);
    assert_eq!(process.drain().await, BTreeSet::from_iter(0..15));
    let [line] = &logged.containing("corrupt or incomplete")[..] else { panic!("expected one warning") };
    assert!(line.contains(&format!("file={} bytes=7 lost=50 ", file.display())), "{line}");
    assert!(process.endpoint.status().dropping.unwrap().message.contains("lost rows: 50"));
    assert_eq!(process.stop().await, UndeliveredRows { damaged: 50, ..UndeliveredRows::default() });
}

#[tokio::test(start_paused = true)]
async fn deleted_storage_is_recreated_and_rewritten_from_memory() {
    // The deletion is detected by the next write, by the periodic check, or by the shutdown.
    for (extra_payloads, wait) in [(3, SECOND), (0, VERIFY_INTERVAL + SECOND), (0, Duration::ZERO)] {
        let logged = CapturedLogs::capture();
        let (disk, quota) = disk(0, LARGE_QUOTA);
        let process = Process::start(&disk, &quota);
        process.enqueue(0..20);
        sleep(2 * SECOND).await;
        fs::remove_dir_all(disk.storage()).unwrap();
        process.enqueue(20..20 + extra_payloads);
        sleep(wait).await;
        assert!(wait.is_zero() || crate::is_in_use(&disk.queue()) && !disk.segments().is_empty());
        let (damaged, on_disk) =
            ((20 - FRONT_PAYLOADS) * ROWS, (FRONT_PAYLOADS + extra_payloads as u64) * ROWS);
        assert_eq!(process.stop().await, UndeliveredRows { damaged, on_disk, ..UndeliveredRows::default() });
        assert_eq!(logged.containing(&format!("lost={damaged} ")).len(), 1);
        let expected = BTreeSet::from_iter((0..FRONT_PAYLOADS as i64).chain(20..20 + extra_payloads));
        let process = Process::start(&disk, &quota);
        assert_eq!((process.drain().await, process.stop().await), (expected, UndeliveredRows::default()));
    }
}

#[tokio::test(start_paused = true)]
async fn idle_spool_frees_space_for_another_log_of_its_quota() {
    let ((first, quota), second) = (disk(0, 256 << 10), FaultyDisk::new(0));
    let (idle, busy) = (Process::start(&first, &quota), Process::start(&second, &quota));
    let mut accepted = 0;
    while idle.endpoint.capacity() == Capacity::Available {
        idle.enqueue(accepted..accepted + 20);
        accepted += 20;
        sleep(SECOND / 100).await;
    }
    assert!(quota.used() > 200 << 10 && idle.endpoint.counters.disk_full.get() == 0);
    for start in (0..2000).step_by(100) {
        busy.enqueue(start..start + 100);
        sleep(SECOND / 100).await;
        assert!(quota.used() <= quota.limit());
    }
    assert_eq!(busy.stop().await, UndeliveredRows { on_disk: 2000 * ROWS, ..UndeliveredRows::default() });
    let UndeliveredRows { evicted, unwritten, on_disk, .. } = idle.stop().await;
    assert!(evicted > 0);
    assert_eq!(evicted + unwritten + on_disk, accepted as u64 * ROWS);
}

/// What a history contains in addition to I/O errors, short writes and restarts.
#[derive(Clone, Copy, Default)]
struct FaultMix {
    crashes: bool,
    damage: bool,
    small_quota: bool,
}

/// Flips a bit in a segment, truncates a segment, or deletes the storage directory.
fn damage(disk: &FaultyDisk, rng: &mut StdRng) {
    let segments = disk.segments();
    let Some(file) = segments.get(rng.random_range(0..segments.len().max(1))) else { return };
    let mut bytes = fs::read(file).unwrap();
    let at = rng.random_range(0..bytes.len().max(1));
    match rng.random_range(0..5) {
        0 => return fs::remove_dir_all(disk.storage()).unwrap(),
        1 | 2 if !bytes.is_empty() => bytes[at] ^= 1_u8 << rng.random_range(0..8_u32),
        _ => bytes.truncate(at),
    }
    fs::write(file, bytes).unwrap();
}

/// Returns the number in the `lost` field of a log line.
fn parse_lost_field(line: &str) -> Option<u64> {
    line.split_once("lost=")?.1.trim_start_matches("at most ").split(' ').next()?.parse().ok()
}

/// Runs one history and checks the invariant. Returns the number of rows that were not delivered.
async fn run_history(seed: u64, mix: FaultMix) -> u64 {
    let logged = CapturedLogs::capture();
    let mut rng = StdRng::seed_from_u64(seed);
    let (disk, quota) = disk(seed, if mix.small_quota { 1 << 10 } else { 32 << 10 });
    let mut process = Process::start(&disk, &quota);
    let (mut accepted, mut delivered, mut outcomes) = (0_i64, BTreeSet::new(), Vec::new());
    for _ in 0..60 {
        match rng.random_range(0..12) {
            0..4 => {
                let count: i64 = rng.random_range(1..8);
                process.enqueue(accepted..accepted + count);
                accepted += count;
            }
            4..7 => delivered.extend((0..rng.random_range(1..6)).filter_map(|_| process.deliver())),
            7 => disk.set(Fault::Random(rng.random_range(0.02..0.4))),
            8 => disk.set(Fault::None),
            9 => {
                let crash = mix.crashes && rng.random_bool(0.7);
                disk.set(if crash { Fault::CrashAfter(rng.random_range(0..20)) } else { Fault::None });
                outcomes.push(process.stop().await);
                disk.set(Fault::None);
                process = Process::start(&disk, &quota);
                disk.set(Fault::Random(0.1));
            }
            _ if mix.damage => {
                // Damage is only certain to be detected if the checkpoint is current, and a deletion only
                // if the process lives until its next check.
                disk.set(Fault::None);
                sleep(3 * SECOND).await;
                damage(&disk, &mut rng);
                if !disk.storage().exists() {
                    sleep(VERIFY_INTERVAL + SECOND).await;
                }
            }
            _ => {}
        }
        sleep(Duration::from_millis(rng.random_range(1..700))).await;
    }
    disk.set(Fault::None);
    delivered.extend(process.drain().await);
    outcomes.push(process.stop().await);

    let sum = |field: fn(&UndeliveredRows) -> u64| outcomes.iter().map(field).sum::<u64>();
    let (damaged, evicted, unwritten) = (sum(|o| o.damaged), sum(|o| o.evicted), sum(|o| o.unwritten));
    let missing = (accepted as u64 - delivered.len() as u64) * ROWS;
    assert!(
        missing <= damaged + evicted + unwritten,
        "seed {seed}: {missing} rows are missing: {outcomes:?}"
    );
    assert!(mix.damage || damaged == 0, "seed {seed}: an I/O error was treated as corruption");
    assert!(mix.small_quota || evicted == 0, "seed {seed}: rows were dropped although there was space");
    assert!(mix.crashes || mix.small_quota || unwritten == 0, "seed {seed}: a shutdown lost rows");

    let warnings = logged.containing("a disk queue file");
    let reported: u64 = warnings.iter().filter_map(|line| parse_lost_field(line)).sum();
    let is_uncertain = !logged.containing("lost=unknown").is_empty();
    assert!(
        reported == damaged || is_uncertain && reported < damaged,
        "seed {seed}: {damaged}: {warnings:?}"
    );
    assert!(evicted == 0 || !logged.containing("the disk queue is full").is_empty(), "seed {seed}");
    missing
}

async fn run_histories(mix: FaultMix) -> u64 {
    let seeds: u64 = std::env::var("FAULT_SEEDS").map_or(16, |seeds| seeds.parse().unwrap());
    let mut missing = 0;
    for seed in 0..seeds {
        missing += run_history(seed, mix).await;
    }
    missing
}

#[tokio::test(start_paused = true)]
async fn io_errors_and_short_writes_lose_nothing() {
    assert_eq!(run_histories(FaultMix::default()).await, 0);
}

#[tokio::test(start_paused = true)]
async fn crashes_lose_only_unwritten_rows() {
    assert!(run_histories(FaultMix { crashes: true, ..FaultMix::default() }).await > 0);
}

#[tokio::test(start_paused = true)]
async fn every_row_lost_to_damage_is_counted_and_logged() {
    assert!(run_histories(FaultMix { damage: true, ..FaultMix::default() }).await > 0);
    assert!(run_histories(FaultMix { damage: true, crashes: true, ..FaultMix::default() }).await > 0);
}

#[tokio::test(start_paused = true)]
async fn every_row_dropped_from_a_full_queue_is_counted_and_logged() {
    assert!(run_histories(FaultMix { small_quota: true, crashes: true, ..FaultMix::default() }).await > 0);
}
