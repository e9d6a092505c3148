//! Two running endpoints behind a receiver that is too slow for both, in simulated time.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use model::flow::QueueControl as _;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Coordinator, PeerState};
use crate::testing::Rows;
use crate::{
    BufferConfig, BuiltRequest, Config, Counters, Delivery, Endpoint, OpenedDelivery, Outcome, Protocol,
    QueueConfig, Response, WhenFull,
};

const SECOND: Duration = Duration::from_secs(1);
/// Each node scrapes ten targets per second, and can deliver eight.
const TARGETS_PER_NODE: u64 = 10;
const REQUEST_TIME: Duration = Duration::from_millis(125);
/// By then, both nodes lag by more than [`BACKLOG_WAIT`].
const MOVE_AT: i64 = 200;
const BACKLOG_WAIT: Duration = Duration::from_secs(30);

/// Records when each sample arrives, by source and time.
#[derive(Default)]
struct SlowReceiver(Mutex<BTreeMap<(u64, i64), Instant>>);

impl Protocol for SlowReceiver {
    type Payload = Rows;
    type Request = Rows;
    type Shard = ();

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (Rows, usize)>,
        _: usize,
        (): &mut (),
    ) -> BuiltRequest<Rows> {
        let (request, _) = payloads.next().unwrap();
        BuiltRequest { request, rows: 1, kept_rows: 1, is_empty: false, bytes: 1 }
    }

    fn slice(&self, rows: &Rows, _: Range<usize>) -> Rows {
        *rows
    }

    async fn send(&self, request: &Rows, _: u32) -> Response {
        sleep(REQUEST_TIME).await;
        self.0.lock().insert((request.source, request.time), Instant::now());
        Response::new(Outcome::Accepted, 200, String::new())
    }

    async fn send_empty(&self, _: &Self::Payload) -> Response {
        unreachable!("nothing is rejected")
    }

    fn count_retry(&self, _: &Rows) {}

    fn count_drop(&self, _: &Rows, _: &Response) {}
}

fn start_node(receiver: &Arc<SlowReceiver>) -> Delivery<Rows> {
    let config = Config {
        name: "test".into(),
        url: "http://receiver".into(),
        queue: QueueConfig { max_shards: 1, max_samples_per_send: 1, ..QueueConfig::default() },
        buffer: BufferConfig::default(),
        when_full: WhenFull::DropOldest,
    };

    let opened = OpenedDelivery::new(&config, |_| Counters::unregistered()).unwrap();
    opened.enable_coordination();
    opened.start(receiver.clone(), &Handle::current())
}

async fn run_rounds(own: Arc<Endpoint<Rows>>, peer: Arc<Endpoint<Rows>>) {
    let mut coordinator = Coordinator::new(BACKLOG_WAIT);
    loop {
        let round = own.begin_round();
        let peers = [("peer".to_owned(), PeerState::Reported(peer.report(&round.sources)))].into();
        own.end_round(&round, &coordinator.decide(&round, &peers, Instant::now()));
        sleep(SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn target_that_moves_between_lagging_nodes_is_as_fresh_as_those_that_stay() {
    let receiver = Arc::new(SlowReceiver::default());
    let deliveries = [start_node(&receiver), start_node(&receiver)];
    let nodes = deliveries.each_ref().map(|delivery| delivery.endpoint().clone());
    tokio::spawn(run_rounds(nodes[0].clone(), nodes[1].clone()));
    tokio::spawn(run_rounds(nodes[1].clone(), nodes[0].clone()));

    // The nodes swap the first of their targets, so that their loads stay the same.
    let start = Instant::now();
    for time in 0..2 * MOVE_AT {
        sleep_until(start + SECOND * time as u32).await;

        for source in 0..2 * TARGETS_PER_NODE {
            let has_moved = source % TARGETS_PER_NODE == 0 && time >= MOVE_AT;
            let owner = &nodes[usize::from((source >= TARGETS_PER_NODE) != has_moved)];
            if has_moved && time == MOVE_AT {
                owner.pause(source);
                owner.resume(source);
            }
            assert!(owner.enqueue(Rows { source, time, rows: 1 }));
        }
    }
    sleep(200 * SECOND).await;

    let arrivals = receiver.0.lock();
    let lag_at_move = arrivals[&(1, MOVE_AT)] - (start + SECOND * MOVE_AT as u32);
    assert!(lag_at_move > BACKLOG_WAIT, "{lag_at_move:?}");

    for time in MOVE_AT..2 * MOVE_AT {
        assert!(arrivals[&(0, time - 1)] < arrivals[&(0, time)], "sample {time} is out of order");

        let extra_delay = arrivals[&(0, time)] - arrivals[&(1, time)];
        assert!(extra_delay <= 2 * SECOND, "sample {time} has waited {extra_delay:?} longer");
    }
}
