//! Tests that new data overtakes a backlog under [`SendOrder::LiveFirst`].

use super::*;

/// Returns a queue whose front has space for 100 batches, and whose requests have 10 rows.
fn live_first_queue(now: Instant) -> Queue<Rows> {
    let limits = Limits { order: SendOrder::LiveFirst, ..limits(100, 1000, true) };
    let mut queue = Queue::new(limits, 1, 10);
    queue.finish_write(DiskBacklog::Drained, now);
    queue
}

#[test]
fn new_batch_overtakes_the_backlog_of_an_outage() {
    let now = Instant::now();
    let mut queue = live_first_queue(now);
    let source = BatchFactory::new(10);

    queue.mark_failing();
    for time in 1..=50 {
        queue.enqueue(source.batch(7, time), now).unwrap();
    }
    write(&mut queue, now, &mut 0);
    queue.finish_write(DiskBacklog::Unread, now);
    assert_eq!(lane(&mut queue, 0), [1], "the rest is only on disk");

    queue.complete(0, 1, 0, now);
    assert!(queue.read_capacity() <= BACKLOG_REQUESTS_PER_LANE * 10 * 8);
    queue.enqueue(source.batch(7, 51), now).unwrap();
    assert_eq!(lane(&mut queue, 0), [51]);
}

#[test]
fn new_batch_overtakes_an_adopted_backlog() {
    let now = Instant::now();
    let mut queue = live_first_queue(now);
    let source = BatchFactory::new(10);

    queue.adopt((1..=50).map(|time| source.batch(7, time)).collect(), now).unwrap();
    queue.enqueue(source.batch(7, 51), now).unwrap();
    assert_eq!(lane(&mut queue, 0), [1, 51]);
}

#[test]
fn pause_holds_nothing() {
    let now = Instant::now();
    let mut queue = live_first_queue(now);

    queue.pause(7);
    queue.enqueue(BatchFactory::new(10).batch(7, 1), now).unwrap();
    assert_eq!(lane(&mut queue, 0), [1]);
}

#[test]
fn batches_do_not_pile_up_behind_a_slow_request_or_beside_an_empty_lane() {
    let start = Instant::now();
    let mut queue = live_first_queue(start);
    queue.set_lanes(4);

    for second in 0..50 {
        let now = start + Duration::from_secs(second);
        queue.enqueue(BatchFactory::new(10).batch(7, second as i64), now).unwrap();
    }

    let index = queue.lanes.index_of(7).unwrap();
    assert_eq!(lane(&mut queue, index).len(), BACKLOG_REQUESTS_PER_LANE);
}
