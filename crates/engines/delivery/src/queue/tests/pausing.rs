//! Tests that held data waits, is bounded, survives a restart and keeps its order.

use super::*;
use crate::queue::holds::MAX_PAUSE;

/// A queue that indexes its log. Only explicit pauses hold its sources.
fn indexed_queue(front_batches: usize, now: Instant) -> Queue<Rows> {
    let mut queue = Queue::new(limits(front_batches, 100, true), 1, 100);
    queue.set_coordination(Coordination::Reports);
    queue.finish_write(DiskBacklog::Drained, now);
    queue
}

#[test]
fn held_source_does_not_block_other_sources() {
    let mut queue = in_memory_queue(10);
    let source = BatchFactory::new(1);
    let now = Instant::now();
    queue.pause(7);
    assert_eq!(queue.woken_by(|queue| queue.enqueue(source.batch(7, 1), now).unwrap()), Wake::default());
    queue.enqueue(source.batch(8, 2), now).unwrap();
    assert_eq!((lane(&mut queue, 0), queue.usage().held_rows), (vec![2], 1));
    queue.pause(7);
    assert_eq!(queue.usage().held_rows, 1, "a repeated pause releases nothing");
    queue.resume(7);
    queue.enqueue(source.batch(7, 3), now).unwrap();
    assert_eq!((lane(&mut queue, 0), queue.usage().held_rows), (vec![2, 1, 3], 0));
    queue.complete(0, 3, 0, now);
    assert!(queue.is_empty());
}

#[test]
fn held_data_counts_against_memory_limit() {
    let mut queue = in_memory_queue(2);
    let source = BatchFactory::new(10);
    let now = Instant::now();
    queue.pause(7);
    assert!(queue.enqueue(source.batch(7, 1), now).is_ok());
    assert!(queue.enqueue(source.batch(7, 2), now).is_ok());
    assert_eq!(queue.enqueue(source.batch(8, 3), now), Err(EnqueueError::Full));
}

#[test]
fn held_data_spills_to_disk_and_keeps_order() {
    let now = Instant::now();
    let mut queue = disk_queue(2, now);
    let source = BatchFactory::new(10);
    queue.pause(7);
    for at in 1..=4 {
        queue.enqueue(source.batch(7, at), now).unwrap();
    }
    assert_eq!(queue.usage().held_rows, 20, "two batches are held and two are in the back");
    let mut record = 0;
    assert_eq!(timestamps(&write(&mut queue, now, &mut record)), [1, 2, 3, 4]);
    queue.finish_write(DiskBacklog::Unread, now);
    assert!(queue.read_capacity() > 0, "held data does not block disk reads");
    queue.push_replayed(vec![(3, source.batch(7, 3)), (4, source.batch(7, 4))], now);
    queue.finish_write(DiskBacklog::Drained, now);
    assert!(lane(&mut queue, 0).is_empty());
    assert!(queue.woken_by(|queue| queue.resume(7)).all_lanes);
    assert_eq!(lane(&mut queue, 0), [1, 2, 3, 4]);
    queue.peek(0, 3);
    queue.complete(0, 4, 0, now);
    assert_eq!(queue.take_acknowledged(), [1, 2, 3, 4], "every batch keeps its record");
    assert!(queue.is_empty());
}

#[test]
fn batch_released_during_write_keeps_its_record() {
    let now = Instant::now();
    let mut queue = disk_queue(10, now);
    let source = BatchFactory::new(10);
    queue.pause(7);
    queue.enqueue(source.batch(7, 1), now).unwrap();
    queue.enqueue(source.batch(8, 2), now).unwrap();
    let items = queue.begin_write(now + SPILL_AFTER, Phase::Running, usize::MAX);
    queue.resume(7);
    queue.mark_written(items.into_iter().map(|item| {
        let record = 10 + item.payload.time as u64;
        (item, record)
    }));
    queue.finish_write(DiskBacklog::Drained, now);
    assert!(queue.take_acknowledged().is_empty(), "no batch has been acknowledged yet");
    assert_eq!(lane(&mut queue, 0), [2, 1]);
    queue.peek(0, 1);
    queue.complete(0, 2, 0, now);
    assert_eq!(queue.take_acknowledged(), [11, 12]);
}

#[test]
fn pause_expires_after_one_minute_without_failures() {
    let mut queue = in_memory_queue(10);
    let source = BatchFactory::new(1);
    let now = Instant::now();
    queue.pause(7);
    queue.enqueue(source.batch(7, 1), now).unwrap();
    queue.mark_failing();
    assert_eq!(queue.age_pauses(10 * MAX_PAUSE), 0, "pauses do not age while requests fail");
    queue.enqueue(source.batch(8, 2), now).unwrap();
    queue.peek(0, 0);
    queue.complete(0, 1, 0, now);
    assert_eq!(queue.age_pauses(MAX_PAUSE), 0);
    assert_eq!(queue.age_pauses(Duration::from_secs(1)), 1);
    assert_eq!(lane(&mut queue, 0), [1]);
}

#[test]
fn data_queued_before_pause_is_not_held() {
    let now = Instant::now();
    let mut queue = indexed_queue(1, now);
    let source = BatchFactory::new(10);
    for at in 1..=3 {
        queue.enqueue(source.batch(7, at), now).unwrap();
    }
    let mut record = 0;
    write(&mut queue, now, &mut record);
    queue.finish_write(DiskBacklog::Unread, now);
    queue.pause(7);
    queue.enqueue(source.batch(7, 4), now).unwrap();
    queue.peek(0, 0);
    queue.complete(0, 1, 0, now);
    queue.push_replayed(vec![(2, source.batch(7, 2)), (3, source.batch(7, 3))], now);
    queue.finish_write(DiskBacklog::Drained, now);
    assert_eq!(lane(&mut queue, 0), [2, 3], "the other node waits for these batches");
    queue.peek(0, 1);
    queue.complete(0, 2, 0, now);
    assert!(
        lane(&mut queue, 0).is_empty() && queue.usage().held_rows == 10,
        "the older batches are delivered and only newer data is held"
    );
    queue.resume(7);
    assert_eq!(lane(&mut queue, 0), [4]);
}

#[test]
fn adopted_batches_precede_held_batches_in_time_order() {
    let mut queue = in_memory_queue(10);
    let source = BatchFactory::new(1);
    let now = Instant::now();
    queue.enqueue(source.batch(7, 1), now).unwrap();
    queue.pause(7);
    queue.enqueue(source.batch(7, 10), now).unwrap();
    queue.adopt(vec![source.batch(7, 4), source.batch(8, 2)], now).unwrap();
    queue.adopt(vec![source.batch(7, 2), source.batch(7, 3)], now).unwrap();
    assert_eq!(lane(&mut queue, 0), [1, 2], "another node may have batches in between");
    queue.resume(7);
    assert_eq!(lane(&mut queue, 0), [1, 2, 2, 3, 4, 10]);
    queue.adopt(vec![source.batch(9, 5)], now).unwrap();
    assert_eq!(
        lane(&mut queue, 0),
        [1, 2, 2, 3, 4, 10, 5],
        "a source without a hold is released immediately"
    );
}

#[test]
fn held_data_waits_for_adopted_data_on_disk() {
    let now = Instant::now();
    let mut queue = disk_queue(2, now);
    let source = BatchFactory::new(10);
    queue.enqueue(source.batch(1, 0), now).unwrap();
    queue.pause(7);
    queue.enqueue(source.batch(7, 10), now).unwrap();
    queue.adopt(vec![source.batch(7, 1), source.batch(7, 2)], now).unwrap();
    queue.enqueue(source.batch(7, 11), now).unwrap();
    let mut record = 0;
    assert_eq!(timestamps(&write(&mut queue, now, &mut record)), [0, 10, 1, 2, 11]);
    queue.finish_write(DiskBacklog::Unread, now);
    queue.resume(7);
    assert_eq!(lane(&mut queue, 0), [0], "the remaining batches wait for older data on disk");
    queue.push_replayed(vec![(3, source.batch(7, 1))], now);
    queue.finish_write(DiskBacklog::Unread, now);
    assert_eq!(lane(&mut queue, 0), [0, 1]);
    queue.push_replayed(vec![(4, source.batch(7, 2)), (5, source.batch(7, 11))], now);
    queue.finish_write(DiskBacklog::Drained, now);
    assert_eq!(lane(&mut queue, 0), [0, 1, 2, 10, 11]);
    queue.peek(0, 4);
    queue.complete(0, 5, 0, now);
    assert_eq!(queue.take_acknowledged(), [1, 3, 4, 2, 5]);
    assert!(queue.is_empty());
}

#[test]
fn lost_adopted_records_do_not_block_held_data() {
    let now = Instant::now();
    let mut queue = disk_queue(1, now);
    let source = BatchFactory::new(10);
    queue.pause(7);
    queue.enqueue(source.batch(7, 10), now).unwrap();
    queue.adopt(vec![source.batch(7, 1)], now).unwrap();
    write(&mut queue, now, &mut 0);
    queue.finish_write(DiskBacklog::Unread, now);
    queue.resume(7);
    assert!(lane(&mut queue, 0).is_empty());
    queue.finish_write(DiskBacklog::Drained, now);
    assert_eq!(lane(&mut queue, 0), [10]);
}

#[test]
fn adoption_is_atomic_and_fails_after_close() {
    let mut queue = in_memory_queue(3);
    let source = BatchFactory::new(10);
    let now = Instant::now();
    queue.enqueue(source.batch(1, 1), now).unwrap();
    let three_batches = || (2..5).map(|at| source.batch(7, at)).collect();
    assert_eq!(queue.adopt(three_batches(), now), Err(EnqueueError::Full));
    assert_eq!(lane(&mut queue, 0), [1]);
    queue.complete(0, 1, 0, now);
    assert!(queue.adopt(three_batches(), now).is_ok());
    queue.close();
    assert_eq!(queue.adopt(three_batches(), now), Err(EnqueueError::Closed));
}

#[test]
fn close_holding_keeps_held_data_and_drains_the_rest() {
    let now = Instant::now();
    let mut queue = disk_queue(10, now);
    let source = BatchFactory::new(10);
    queue.pause(7);
    queue.enqueue(source.batch(7, 1), now).unwrap();
    queue.enqueue(source.batch(8, 2), now).unwrap();
    queue.close_holding();
    assert!(!queue.is_quiescent());
    assert_eq!(lane(&mut queue, 0), [2]);
    queue.peek(0, 0);
    queue.complete(0, 1, 0, now);
    assert!(queue.is_quiescent());
    assert_eq!(
        timestamps(&queue.begin_write(now, Phase::Final, usize::MAX)),
        [1],
        "held data is written to disk for the successor"
    );
    queue.close();
    assert_eq!(lane(&mut queue, 0), [1]);
}

fn clustered_queue(total_batches: usize, now: Instant) -> Queue<Rows> {
    let mut queue = Queue::new(limits(1, total_batches, true), 1, 100);
    queue.set_coordination(Coordination::Holds);
    queue.finish_write(DiskBacklog::Drained, now);
    queue
}

#[test]
fn report_that_predates_hold_releases_nothing() {
    let now = Instant::now();
    let mut queue = clustered_queue(100, now);
    queue.pause(7);
    let (earlier, _) = queue.awaiting_peers(10);
    queue.pause(7);
    queue.resume(7);
    queue.enqueue(BatchFactory::new(10).batch(7, 1), now).unwrap();
    queue.apply_peer_limits(earlier, [(7, Release::All)]);
    assert!(lane(&mut queue, 0).is_empty());
    let (epoch, sources) = queue.awaiting_peers(10);
    assert_eq!(sources, [7]);
    queue.apply_peer_limits(epoch, [(7, Release::UpTo(2))]);
    assert_eq!(lane(&mut queue, 0), [1]);
    assert!(queue.holds.sources.is_empty(), "the peer has only newer data");
}

#[test]
fn hold_does_not_follow_a_lagging_peer_that_produces_the_same_source() {
    let now = Instant::now();
    let mut queue = clustered_queue(100, now);
    let source = BatchFactory::new(10);

    queue.pause(7);
    queue.resume(7);
    [10, 20, 30].into_iter().for_each(|time| queue.enqueue(source.batch(7, time), now).unwrap());

    for (oldest_on_peer, waits_for_peer) in [(5, true), (15, false)] {
        let (epoch, _) = queue.awaiting_peers(10);
        queue.apply_peer_limits(epoch, [(7, Release::UpTo(oldest_on_peer))]);

        assert_eq!(queue.awaiting_peers(10).1.contains(&7), waits_for_peer);
    }
}

#[test]
fn parked_payloads_are_released_when_even_their_references_fill_memory() {
    let now = Instant::now();
    let mut queue = clustered_queue(4, now);
    let source = BatchFactory::new(10);

    let mut index = DiskIndex::default();
    (0..).zip((10..40).chain([1])).for_each(|(record, time)| index.push(7, record, time));
    queue.load_index(index);
    queue.push_replayed((0..30).map(|record| (record, source.batch(7, 10 + record as i64))).collect(), now);
    queue.finish_write(DiskBacklog::Unread, now);
    assert_eq!((queue.read_capacity(), queue.select_parked(0)), (0, vec![]));

    queue.apply_peer_limits(queue.holds.epoch, [(7, Release::All)]);
    let oldest = queue.select_parked(0)[0];
    queue.unpark(vec![(oldest, Some(source.batch(7, 10)))], now);
    queue.finish_write(DiskBacklog::Unread, now);
    assert_eq!((lane(&mut queue, 0), queue.age_pauses(Duration::ZERO)), (vec![10], 1));
}

#[test]
fn first_batch_of_an_acquired_source_does_not_wait_for_the_deadline() {
    let now = Instant::now();
    let mut queue = in_memory_queue(10);
    let source = BatchFactory::new(1);
    queue.enqueue(source.batch(8, 1), now).unwrap();
    queue.pause(7);
    queue.resume(7);

    assert_eq!(queue.woken_by(|queue| queue.enqueue(source.batch(7, 2), now).unwrap()).lane, Some(0));
    assert_eq!(queue.step(0, now + DEADLINE / 5), Step::Send);

    queue.complete(0, 2, 0, now);
    queue.enqueue(source.batch(7, 3), now).unwrap();
    assert_eq!(queue.step(0, now), Step::Wait(Some(now + DEADLINE)));
}
