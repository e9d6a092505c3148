//! Tests of the queue state machine: ordering, limits, and the paths through memory and disk.

mod live_first;
mod pausing;
mod shorthands;

use super::schedule::MAX_GRACE;
use super::*;
use crate::testing::{OVERHEAD, RETAINING_SOURCE, Rows, SHARING_SOURCE};

const DEADLINE: Duration = Duration::from_secs(5);
const SPILL_AFTER: Duration = Duration::from_millis(500);

/// Creates payloads with a fixed number of rows.
struct BatchFactory(usize);

impl BatchFactory {
    fn new(rows: usize) -> Self {
        Self(rows)
    }

    fn batch(&self, source: u64, time: i64) -> Rows {
        Rows { source, time, rows: self.0 }
    }
}

fn limits(front_batches: usize, total_batches: usize, disk: bool) -> Limits {
    let batch = OVERHEAD + 10 * 8;
    let front = front_batches * batch;
    Limits {
        front,
        front_while_failing: front,
        total: total_batches * batch,
        deadline: DEADLINE,
        spill_after: SPILL_AFTER,
        disk,
        order: SendOrder::Strict,
    }
}

fn in_memory_queue(total_batches: usize) -> Queue<Rows> {
    Queue::new(limits(total_batches, total_batches, false), 1, 100)
}

/// Returns a queue with an empty disk.
fn disk_queue(front_batches: usize, now: Instant) -> Queue<Rows> {
    let mut queue = Queue::new(limits(front_batches, 100, true), 1, 100);
    queue.finish_write(DiskBacklog::Drained, now);
    queue
}

/// Returns the times of a lane's payloads, in order.
fn lane(queue: &mut Queue<Rows>, lane: usize) -> Vec<i64> {
    let all = (0..).map_while(|nth| queue.peek(lane, nth)).map(|(batch, _)| batch.time).collect();
    queue.lanes.release(lane);
    all
}

fn timestamps(items: &[PendingWrite<Rows>]) -> Vec<i64> {
    items.iter().map(|item| item.payload.time).collect()
}

/// Simulates writing the due batches, and numbers their records from `record`.
fn write(queue: &mut Queue<Rows>, now: Instant, record: &mut u64) -> Vec<PendingWrite<Rows>> {
    let items = queue.begin_write(now, Phase::Running, usize::MAX);
    let pending_writes = queue.begin_write(now, Phase::Running, usize::MAX);
    queue.mark_written(items.into_iter().map(|item| {
        *record += 1;
        (item, *record)
    }));
    pending_writes
}

#[test]
fn full_queue_rejects_until_batch_is_acknowledged() {
    let mut queue = in_memory_queue(2);
    let source = BatchFactory::new(10);
    let now = Instant::now();
    assert!(queue.enqueue(source.batch(1, 1), now).is_ok());
    assert!(queue.enqueue(source.batch(1, 2), now).is_ok());
    assert_eq!(queue.enqueue(source.batch(1, 3), now), Err(EnqueueError::Full));
    queue.peek(0, 0);
    queue.complete(0, 1, 0, now);
    assert!(queue.enqueue(source.batch(1, 4), now).is_ok());
    assert_eq!(lane(&mut queue, 0), [2, 4]);
}

#[test]
fn batch_from_another_node_or_from_disk_is_a_backlog_at_once() {
    let source = BatchFactory::new(10);
    let now = Instant::now();
    let mut queue = disk_queue(10, now);
    queue.enqueue(source.batch(1, 3), now).unwrap();
    assert!(!queue.is_behind(now));

    queue.adopt(vec![source.batch(2, 1)], now).unwrap();
    assert!(queue.is_behind(now));

    let mut restarted = disk_queue(10, now);
    restarted.push_replayed(vec![(0, source.batch(1, 1))], now);
    assert!(restarted.is_behind(now));

    restarted.complete(0, 1, 0, now);
    assert!(!restarted.is_behind(now));
}

#[test]
fn age_counts_from_the_arrival_or_for_replayed_batches_from_the_timestamp() {
    let source = BatchFactory::new(10);
    let now = Instant::now();
    let wall_time = UNIX_EPOCH + Duration::from_secs(1000);
    let mut queue = disk_queue(10, now);
    assert_eq!(queue.oldest_age(now, wall_time), Some(Duration::ZERO));

    queue.enqueue(source.batch(1, 0), now).unwrap();
    assert_eq!(queue.oldest_age(now + DEADLINE, wall_time), Some(DEADLINE));

    queue.push_replayed(vec![(0, source.batch(2, 400_000))], now);
    assert_eq!(queue.oldest_age(now, wall_time), Some(Duration::from_secs(600)));

    queue.finish_write(DiskBacklog::Unread, now);
    queue.complete(0, 2, 0, now);
    assert_eq!(queue.oldest_age(now, wall_time), None, "the rest is on disk");
}

#[test]
fn shared_memory_moves_batches_to_disk_but_rejects_none() {
    let source = BatchFactory::new(10);
    let now = Instant::now();
    let mut queue = disk_queue(70, now);
    for time in 0..100 {
        queue.enqueue(source.batch(SHARING_SOURCE, time), now).unwrap();
    }
    assert_eq!(lane(&mut queue, 0), [0, 1]);

    write(&mut queue, now, &mut 0);
    assert_eq!(queue.usage().rows, 20);
}

#[test]
fn oversized_batch_is_accepted_by_empty_queue() {
    let mut queue = in_memory_queue(2);
    let now = Instant::now();
    assert!(queue.enqueue(BatchFactory::new(10_000).batch(1, 1), now).is_ok());
    assert_eq!(queue.enqueue(BatchFactory::new(1).batch(1, 2), now), Err(EnqueueError::Full));
}

#[test]
fn lane_is_sent_when_full_due_or_flushed() {
    let mut queue = in_memory_queue(100);
    let source = BatchFactory::new(10);
    let now = Instant::now();
    assert_eq!(queue.step(0, now), Step::Wait(None));
    let wake = queue.woken_by(|queue| queue.enqueue(source.batch(1, 0), now).unwrap());
    assert_eq!(wake.lane, Some(0), "the shard must be woken to start its timer");
    assert_eq!(queue.step(0, now), Step::Wait(Some(now + DEADLINE)));
    assert_eq!(queue.step(0, now + DEADLINE), Step::Send);
    for at in 1..9 {
        assert_eq!(queue.woken_by(|queue| queue.enqueue(source.batch(1, at), now).unwrap()), Wake::default());
    }
    assert_eq!(
        queue.woken_by(|queue| queue.enqueue(source.batch(1, 9), now).unwrap()).lane,
        Some(0),
        "100 rows fill a request"
    );
    assert_eq!(queue.step(0, now), Step::Send);
    queue.peek(0, 9);
    queue.complete(0, 10, 0, now);
    assert!(queue.is_quiescent());

    queue.enqueue(source.batch(1, 10), now).unwrap();
    assert!(queue.woken_by(|queue| queue.flush()).all_lanes);
    assert_eq!(queue.step(0, now), Step::Send);
    queue.complete(0, 1, 0, now);
    queue.enqueue(source.batch(1, 11), now).unwrap();
    assert_eq!(
        queue.step(0, now),
        Step::Wait(Some(now + DEADLINE)),
        "a flush applies only to data that was already queued"
    );
}

#[test]
fn multi_request_batch_resumes_at_first_unsent_row() {
    let mut queue = in_memory_queue(100);
    let now = Instant::now();
    queue.enqueue(BatchFactory::new(250).batch(1, 1), now).unwrap();
    assert_eq!(queue.peek(0, 0).unwrap().1, 0);
    queue.complete(0, 0, 100, now);
    assert_eq!(queue.peek(0, 0).unwrap().1, 100);
    assert_eq!(queue.step(0, now), Step::Send, "150 rows are left");
    queue.complete(0, 0, 200, now);
    assert_eq!(queue.step(0, now), Step::Wait(Some(now + DEADLINE)));
    queue.complete(0, 1, 0, now);
    assert!(queue.is_quiescent());
    assert_eq!(queue.usage(), Usage { bytes: 0, pending: 0, rows: 0, held_rows: 0, parked_rows: 0 });
}

#[test]
fn unresolved_batch_stays_in_lane() {
    let mut queue = in_memory_queue(100);
    let source = BatchFactory::new(10);
    let now = Instant::now();
    queue.enqueue(source.batch(1, 1), now).unwrap();
    queue.peek(0, 0);
    queue.complete(0, 0, 0, now);
    assert_eq!(lane(&mut queue, 0), [1]);
}

#[test]
fn resharding_waits_for_requests_and_keeps_source_order() {
    let mut queue = in_memory_queue(1000);
    let source = BatchFactory::new(1);
    let now = Instant::now();
    for at in 0..60 {
        queue.enqueue(source.batch(at % 6, at as i64), now).unwrap();
    }
    queue.peek(0, 0);
    assert!(!queue.woken_by(|queue| queue.set_lanes(4)).all_lanes, "a request is in flight");
    assert_eq!(queue.step(0, now + DEADLINE), Step::Wait(None), "no new request starts during resharding");
    assert!(queue.woken_by(|queue| queue.complete(0, 1, 0, now)).all_lanes);
    assert_eq!(queue.lanes.len(), 4);
    queue.enqueue(source.batch(3, 63), now).unwrap();

    let mut lanes: Vec<Vec<i64>> = (0..4).map(|at| lane(&mut queue, at)).collect();
    assert!(lanes.iter().filter(|lane| !lane.is_empty()).count() > 1, "sources are spread across lanes");
    for source in 0..6 {
        let filter_source =
            |lane: &Vec<i64>| lane.iter().copied().filter(|at| at % 6 == source).collect::<Vec<_>>();
        let source_lanes: Vec<Vec<i64>> =
            lanes.iter().map(filter_source).filter(|lane| !lane.is_empty()).collect();
        assert_eq!(source_lanes.len(), 1, "a source has one lane");
        assert!(source_lanes[0].is_sorted());
        assert_eq!(source_lanes[0].len(), 10 - usize::from(source == 0) + usize::from(source == 3));
    }
    assert!(queue.woken_by(|queue| queue.set_lanes(1)).all_lanes);
    let mut all: Vec<i64> = lanes.drain(..).flatten().collect();
    all.sort_unstable();
    assert_eq!(lane(&mut queue, 0), all, "arrival order is restored");
}

#[test]
fn pending_reshard_can_be_canceled() {
    let mut queue = in_memory_queue(10);
    let source = BatchFactory::new(1);
    let now = Instant::now();
    queue.enqueue(source.batch(1, 1), now).unwrap();
    queue.peek(0, 0);
    queue.set_lanes(2);
    assert!(queue.woken_by(|queue| queue.set_lanes(queue.lanes.len())).all_lanes);
    queue.complete(0, 1, 0, now);
    assert_eq!(queue.lanes.len(), 1);
}

#[test]
fn closed_queue_rejects_new_batches_and_flushes() {
    let mut queue = in_memory_queue(10);
    let source = BatchFactory::new(1);
    let now = Instant::now();
    queue.enqueue(source.batch(1, 1), now).unwrap();
    queue.pause(2);
    queue.enqueue(source.batch(2, 2), now).unwrap();
    queue.close();
    assert!(!queue.is_quiescent());
    assert_eq!(queue.step(0, now), Step::Send);
    assert_eq!(lane(&mut queue, 0), [1, 2], "closing releases all holds");
    assert_eq!(queue.enqueue(source.batch(1, 3), now), Err(EnqueueError::Closed));
    queue.complete(0, 2, 0, now);
    assert!(queue.is_quiescent());
}

#[test]
fn only_batches_unacknowledged_after_spill_delay_are_written() {
    let now = Instant::now();
    let mut queue = disk_queue(100, now);
    let source = BatchFactory::new(10);
    queue.enqueue(source.batch(1, 1), now).unwrap();
    queue.enqueue(source.batch(1, 2), now + SPILL_AFTER / 2).unwrap();
    assert!(queue.begin_write(now + SPILL_AFTER / 2, Phase::Running, usize::MAX).is_empty());
    assert_eq!(queue.next_write(now), Some(now + SPILL_AFTER));
    let mut record = 100;
    assert_eq!(timestamps(&write(&mut queue, now + SPILL_AFTER, &mut record)), [1]);
    assert_eq!(queue.next_write(now), Some(now + SPILL_AFTER / 2 + SPILL_AFTER));
    queue.peek(0, 1);
    queue.complete(0, 2, 0, now + SPILL_AFTER);
    assert_eq!(queue.take_acknowledged(), [101], "the second batch was never written");
    assert_eq!(queue.next_write(now), None);
}

#[test]
fn batches_within_spill_window_are_written_together() {
    let now = Instant::now();
    let mut queue = disk_queue(100, now);
    for (time, after) in [(1, Duration::ZERO), (2, SPILL_AFTER / 5), (3, SPILL_AFTER / 4)] {
        queue.enqueue(BatchFactory::new(10).batch(1, time), now + after).unwrap();
    }
    assert_eq!(timestamps(&write(&mut queue, now + SPILL_AFTER, &mut 0)), [1, 2]);
    assert_eq!(queue.next_write(now), Some(now + SPILL_AFTER / 4 + SPILL_AFTER));
}

#[test]
fn retained_batch_is_written_only_after_send_deadline() {
    let (now, source) = (Instant::now(), BatchFactory::new(10));
    let queue_with_deadline = |deadline| {
        let mut queue = Queue::new(Limits { deadline, ..limits(100, 100, true) }, 1, 100);
        queue.finish_write(DiskBacklog::Drained, now);
        queue.enqueue(source.batch(RETAINING_SOURCE, 1), now).unwrap();
        queue
    };
    assert_eq!(queue_with_deadline(MAX_GRACE).next_write(now), Some(now + MAX_GRACE + SPILL_AFTER));
    assert_eq!(
        timestamps(&write(&mut queue_with_deadline(MAX_GRACE), now + MAX_GRACE + SPILL_AFTER, &mut 0)),
        [1]
    );
    assert_eq!(
        queue_with_deadline(DEADLINE).next_write(now),
        Some(now + SPILL_AFTER),
        "a long deadline disables the grace period"
    );

    let mut queue = queue_with_deadline(MAX_GRACE);
    assert!(queue.woken_by(|queue| queue.flush()).spool);
    assert_eq!(queue.next_write(now), Some(now + SPILL_AFTER), "a flush ends the grace period");

    let mut queue = queue_with_deadline(MAX_GRACE);
    assert!(queue.woken_by(|queue| queue.enqueue(source.batch(1, 2), now).unwrap()).spool);
    assert_eq!(
        timestamps(&write(&mut queue, now + SPILL_AFTER, &mut 0)),
        [1, 2],
        "the grace period does not delay other batches"
    );
}

#[test]
fn sleeping_spool_is_woken_by_enqueue_and_acknowledgment() {
    let now = Instant::now();
    let mut queue = disk_queue(100, now);
    let source = BatchFactory::new(10);
    assert_eq!(queue.next_write(now), None);
    assert!(queue.woken_by(|queue| queue.enqueue(source.batch(1, 1), now).unwrap()).spool);
    assert!(
        !queue.woken_by(|queue| queue.enqueue(source.batch(1, 2), now).unwrap()).spool,
        "the spool is woken only once"
    );
    write(&mut queue, now + SPILL_AFTER, &mut 0);
    queue.finish_write(DiskBacklog::Drained, now);
    assert_eq!(queue.next_write(now), None);
    queue.peek(0, 0);
    assert!(queue.woken_by(|queue| queue.complete(0, 1, 0, now)).spool);
}

#[test]
fn batch_acknowledged_during_write_is_acknowledged_on_disk() {
    let now = Instant::now();
    let mut queue = disk_queue(100, now);
    let source = BatchFactory::new(10);
    queue.enqueue(source.batch(1, 1), now).unwrap();
    let items = queue.begin_write(now + SPILL_AFTER, Phase::Running, usize::MAX);
    queue.peek(0, 0);
    queue.complete(0, 1, 0, now);
    queue.mark_written(items.into_iter().map(|item| (item, 5)));
    assert_eq!(queue.take_acknowledged(), [5]);
}

#[test]
fn front_overflow_spills_to_disk_and_replays_in_order() {
    let now = Instant::now();
    let mut queue = disk_queue(2, now);
    let source = BatchFactory::new(10);
    for at in 1..=4 {
        let wake = queue.woken_by(|queue| queue.enqueue(source.batch(1, at), now).unwrap());
        assert_eq!(wake.spool, at > 2, "batches in the back are written immediately");
    }
    assert_eq!(lane(&mut queue, 0), [1, 2]);
    let mut record = 0;
    assert_eq!(
        timestamps(&write(&mut queue, now, &mut record)),
        [1, 2, 3, 4],
        "the front is older and is written first"
    );
    queue.finish_write(DiskBacklog::Unread, now);
    queue.enqueue(source.batch(1, 5), now).unwrap();
    assert_eq!(queue.step(0, now), Step::Send, "a backlog is sent immediately");
    queue.peek(0, 1);
    assert!(queue.woken_by(|queue| queue.complete(0, 2, 0, now)).spool, "the spool must be woken to read");
    assert!(lane(&mut queue, 0).is_empty(), "5 must not overtake what is on disk");
    assert!(queue.read_capacity() > 0 && !queue.is_empty());

    queue.push_replayed(vec![(3, source.batch(1, 3)), (4, source.batch(1, 4))], now);
    queue.finish_write(DiskBacklog::Drained, now);
    queue.peek(0, 1);
    queue.complete(0, 2, 0, now);
    assert_eq!(lane(&mut queue, 0), [5], "5 moves up from memory because the disk has no older data");
    queue.complete(0, 1, 0, now);
    assert_eq!(queue.take_acknowledged(), [1, 2, 3, 4]);
    assert!(queue.is_empty());
    assert_eq!(queue.usage(), Usage { bytes: 0, pending: 0, rows: 0, held_rows: 0, parked_rows: 0 });
}

#[test]
fn backlog_moves_to_disk_under_memory_pressure() {
    static MEMORY: Budget = Budget::new(100);
    let (now, source) = (Instant::now(), BatchFactory::new(10));
    let small = limits(2, 100, true).front;
    let mut queue: Queue<Rows> =
        Queue::new(Limits { front_while_failing: small, ..limits(10, 100, true) }, 1, 100);
    queue.memory = &MEMORY;
    queue.finish_write(DiskBacklog::Drained, now);
    MEMORY.observe(70);
    for at in 1..=4 {
        queue.enqueue(source.batch(1, at), now).unwrap();
    }
    assert_eq!(lane(&mut queue, 0), [1, 2]);
    assert_eq!(timestamps(&write(&mut queue, now, &mut 0)), [1, 2, 3, 4]);
    assert_eq!(queue.usage().bytes, small);
    MEMORY.observe(0);
    assert_eq!(queue.front_limit(), 5 * small);
}

#[test]
fn queue_that_cannot_spill_stops_growing_under_memory_pressure() {
    static MEMORY: Budget = Budget::new(100);
    let (now, source) = (Instant::now(), BatchFactory::new(10));
    let accepted = |disk, is_disk_failing| {
        let mut queue: Queue<Rows> = Queue::new(limits(2, 10, disk), 1, 100);
        queue.memory = &MEMORY;
        queue.set_disk(if is_disk_failing { Disk::Failing } else { Disk::Working });
        (0..20).filter(|at| queue.enqueue(source.batch(1, *at), now).is_ok()).count()
    };
    MEMORY.observe(86);
    assert_eq!([accepted(true, false), accepted(true, true), accepted(false, false)], [10, 2, 2]);
    MEMORY.observe(0);
    assert_eq!([accepted(true, true), accepted(false, false)], [10, 10]);
}

#[test]
fn front_limit_shrinks_while_requests_fail() {
    let now = Instant::now();
    let source = BatchFactory::new(10);
    let small = limits(2, 100, true).front;
    let mut queue = Queue::new(Limits { front_while_failing: small, ..limits(10, 100, true) }, 1, 100);
    queue.finish_write(DiskBacklog::Drained, now);
    for at in 1..=3 {
        queue.enqueue(source.batch(1, at), now).unwrap();
    }
    queue.mark_failing();
    queue.enqueue(source.batch(1, 4), now).unwrap();
    assert_eq!(lane(&mut queue, 0), [1, 2, 3], "batches already in the front stay there");
    let written = queue.begin_write(now, Phase::Running, usize::MAX);
    assert_eq!(timestamps(&written), [1, 2, 3, 4]);
    queue.mark_written(written.into_iter().zip(0..));
    queue.finish_write(DiskBacklog::Unread, now);
    assert_eq!(queue.read_capacity(), 0, "nothing is read back");
    queue.complete(0, 2, 0, now);
    assert_eq!(queue.read_capacity(), 9 * (small / 2), "the full limit applies again after a success");
    queue.mark_failing();
    assert_eq!(queue.read_capacity(), small / 2);
}

#[test]
fn failing_lane_does_not_block_other_lanes() {
    let now = Instant::now();
    let source = BatchFactory::new(10);
    let small = limits(1, 100, true).front;
    let mut queue = Queue::new(Limits { front_while_failing: small, ..limits(10, 100, true) }, 2, 100);
    queue.finish_write(DiskBacklog::Drained, now);
    let lane_of = |id| queue.lanes.index_for(&source.batch(id, 0));
    let other = (2..).find(|other| lane_of(*other) != lane_of(1)).unwrap();
    for at in 1..=3 {
        queue.enqueue(source.batch(1, at), now).unwrap();
    }
    queue.mark_failing();
    queue.enqueue(source.batch(other, 4), now).unwrap();
    let other_lane = queue.lanes.index_of(other).unwrap();
    assert_eq!(lane(&mut queue, other_lane), [4]);
}

#[test]
fn small_batch_does_not_overtake_overflowed_large_batch() {
    let now = Instant::now();
    let mut queue = disk_queue(2, now);
    let small = BatchFactory::new(10);
    let large = BatchFactory::new(50);
    queue.enqueue(small.batch(1, 1), now).unwrap();
    queue.enqueue(large.batch(1, 2), now).unwrap();
    queue.enqueue(small.batch(1, 3), now).unwrap();
    assert_eq!(lane(&mut queue, 0), [1]);
    queue.complete(0, 1, 0, now);
    assert_eq!(lane(&mut queue, 0), [2], "an empty front accepts an oversized batch");
    queue.complete(0, 1, 0, now);
    assert_eq!(lane(&mut queue, 0), [3]);
}

#[test]
fn disk_failure_keeps_batches_in_memory_and_in_order() {
    let now = Instant::now();
    let source = BatchFactory::new(10);
    let mut queue = Queue::new(limits(1, 3, true), 1, 100);
    queue.finish_write(DiskBacklog::Drained, now);
    for at in 1..=3 {
        queue.enqueue(source.batch(1, at), now).unwrap();
    }
    assert_eq!(queue.enqueue(source.batch(1, 4), now), Err(EnqueueError::Full));
    let failed = queue.begin_write(now, Phase::Running, usize::MAX);
    assert_eq!(failed.len(), 3);
    queue.peek(0, 0);
    queue.complete(0, 1, 0, now);
    assert!(lane(&mut queue, 0).is_empty(), "the back stays while it is being written");
    queue.finish_write(DiskBacklog::Drained, now);
    assert_eq!(lane(&mut queue, 0), [2]);
    queue.complete(0, 1, 0, now);
    assert_eq!(lane(&mut queue, 0), [3]);
}

#[test]
fn backlog_of_previous_process_is_sent_first() {
    let now = Instant::now();
    let mut queue = Queue::new(limits(10, 100, true), 1, 100);
    let source = BatchFactory::new(10);
    queue.enqueue(source.batch(1, 9), now).unwrap();
    assert!(lane(&mut queue, 0).is_empty());
    let mut record = 50;
    write(&mut queue, now, &mut record);
    queue.push_replayed(vec![(1, source.batch(1, 1)), (51, source.batch(1, 9))], now);
    queue.finish_write(DiskBacklog::Drained, now);
    assert_eq!(lane(&mut queue, 0), [1, 9]);
}

#[test]
fn write_size_is_bounded() {
    let now = Instant::now();
    let mut queue = disk_queue(100, now);
    let source = BatchFactory::new(10);
    (1..=5).for_each(|at| queue.enqueue(source.batch(1, at), now).unwrap());
    let two_batches = 2 * (OVERHEAD + 80);
    assert_eq!(timestamps(&queue.begin_write(now, Phase::Final, two_batches)), [1, 2]);
    assert_eq!(queue.begin_write(now, Phase::Final, 1).len(), 1, "at least one batch is written");
}

#[test]
fn lane_waits_for_more_rows_when_relabeling_drops_rows() {
    let mut queue = in_memory_queue(1000);
    let source = BatchFactory::new(10);
    let now = Instant::now();
    (0..100).for_each(|_| queue.lanes.record_kept_rows(50, 100));
    (0..19).for_each(|at| queue.enqueue(source.batch(1, at), now).unwrap());
    assert_eq!(queue.step(0, now), Step::Wait(Some(now + DEADLINE)));
    (0..3).for_each(|at| queue.enqueue(source.batch(1, at), now).unwrap());
    assert_eq!(queue.step(0, now), Step::Send);
    (0..100).for_each(|_| queue.lanes.record_kept_rows(0, 100));
    assert_eq!(queue.lanes.ready_rows(), 1600, "the row threshold is capped");
}

#[test]
fn queue_is_behind_once_a_batch_is_overdue_or_fails() {
    let now = Instant::now();
    let mut queue = disk_queue(10, now);

    queue.enqueue(BatchFactory::new(10).batch(1, 1), now).unwrap();
    assert!(!queue.is_behind(now + DEADLINE));
    assert!(queue.is_behind(now + DEADLINE + 2 * OVERDUE_AFTER));

    queue.mark_failing();
    assert!(queue.is_behind(now));
}
