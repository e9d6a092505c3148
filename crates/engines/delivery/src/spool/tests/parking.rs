//! Holds that outgrow the memory of the queue, with a real log.

use std::ops::Range;
use std::time::Duration;

use model::flow::QueueControl as _;
use rustix::io::Errno;
use tokio::time::sleep;

use super::faults::{Fault, FaultyDisk};
use super::harness::Process;
use crate::budget::Quota;
use crate::queue::{Coordination, Release};
use crate::testing::Rows;

const SOURCE: u64 = 1;
/// The memory of the queue holds about 120 payloads of this size.
const ROWS: usize = 1_000;

fn payload(source: u64, time: i64) -> Rows {
    Rows { source, time, rows: ROWS }
}

/// Starts a queue that has acquired [`SOURCE`] and holds a payload for each of `times`.
async fn holding(disk: &FaultyDisk, disk_bytes: u64, times: Range<i64>) -> Process {
    let process = Process::start(disk, &Quota::new(&disk.queue(), Some(disk_bytes)).unwrap());
    process.endpoint.with_queue(|queue| queue.set_coordination(Coordination::Holds));
    process.endpoint.pause(SOURCE);
    process.endpoint.resume(SOURCE);

    for time in times {
        assert!(process.endpoint.enqueue(payload(SOURCE, time)));
        sleep(Duration::from_secs(1)).await;
    }
    process
}

/// Ends the wait for other nodes, and returns the times in the order of delivery.
async fn release_and_deliver(process: &Process) -> Vec<i64> {
    process
        .endpoint
        .update_queue(|queue| queue.apply_peer_limits(queue.awaiting_peers(0).0, [(SOURCE, Release::All)]));

    let mut delivered = Vec::new();
    for _ in 0..10_000 {
        if process.endpoint.with_queue(|queue| queue.is_empty()) {
            return delivered;
        }

        delivered.extend(std::iter::from_fn(|| process.deliver()));
        sleep(Duration::from_millis(10)).await;
    }
    panic!("the queue did not drain");
}

#[tokio::test(start_paused = true)]
async fn adopted_backlog_precedes_a_hold_that_exceeds_memory() {
    let disk = FaultyDisk::new(0);
    let process = holding(&disk, 1 << 17, 300..600).await;

    // The node goes on scraping during the transfer.
    for time in 0..300 {
        process.endpoint.adopt(vec![payload(SOURCE, time)]).unwrap();
        assert!(process.endpoint.enqueue(payload(SOURCE, 600 + time)));
        sleep(Duration::from_secs(1)).await;
    }

    assert_eq!(release_and_deliver(&process).await, Vec::from_iter(0..900));
}

#[tokio::test(start_paused = true)]
async fn hold_that_exceeds_memory_delays_no_other_source() {
    let disk = FaultyDisk::new(0);
    let process = holding(&disk, 1 << 20, 0..300).await;

    assert!(process.endpoint.enqueue(payload(SOURCE + 1, 1_000)));
    sleep(Duration::from_secs(1)).await;

    assert_eq!(process.deliver(), Some(1_000));
    assert_eq!(process.endpoint.backlog_sources(), Some(vec![SOURCE]));
    assert_eq!(process.endpoint.report(&[SOURCE]).oldest, [(SOURCE, 0)]);
    assert_eq!(process.stop().await.on_disk, 300 * ROWS as u64);
}

#[tokio::test(start_paused = true)]
async fn held_rows_that_the_disk_limit_drops_are_counted_at_once() {
    let disk = FaultyDisk::new(0);
    let process = holding(&disk, 1 << 13, 0..300).await;

    let dropped = process.endpoint.counters.disk_full.get() as i64 / ROWS as i64;
    assert!(dropped > 0);
    assert_eq!(release_and_deliver(&process).await, Vec::from_iter(dropped..300));
}

#[tokio::test(start_paused = true)]
async fn held_rows_in_damaged_segments_are_counted() {
    let disk = FaultyDisk::new(0);
    let process = holding(&disk, 1 << 15, 0..300).await;

    let segments = disk.segments();
    let mut bytes = std::fs::read(&segments[0]).unwrap();
    bytes[500..700].fill(0);
    std::fs::write(&segments[0], bytes).unwrap();
    std::fs::remove_file(&segments[1]).unwrap();

    let delivered = release_and_deliver(&process).await;
    assert!(delivered.is_sorted() && delivered.len() > 150, "{delivered:?}");
    assert_eq!(process.stop().await.damaged, ((300 - delivered.len()) * ROWS) as u64);
}

#[tokio::test(start_paused = true)]
async fn parked_rows_count_as_on_disk() {
    let disk = FaultyDisk::new(0);
    let status = holding(&disk, 1 << 20, 0..300).await.endpoint.status();

    assert!(status.disk_samples > 200 * ROWS as u64);
    assert_eq!(status.disk_samples as usize + status.pending_samples, 300 * ROWS);
}

#[tokio::test(start_paused = true)]
async fn hold_fills_memory_while_the_disk_fails() {
    let disk = FaultyDisk::new(0);
    let process = holding(&disk, 1 << 20, 0..1).await;

    disk.set(Fault::Always(Errno::IO));
    for time in 1..90 {
        assert!(process.endpoint.enqueue(payload(SOURCE, time)));
        sleep(Duration::from_secs(1)).await;
    }

    assert!(process.endpoint.with_queue(|queue| queue.is_full_of_holds()));
}
