//! The periodic work of a queue: sizing its shards, ending pauses and removing drained partitions.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};

use super::ShardContext;
use crate::endpoint::{Endpoint, SERVED_WINDOW, log};
use crate::partition_key::QueueRole;
use crate::payload::Payload;
use crate::protocol::Protocol;
use crate::queue::Headroom;
use crate::sizing::{self, ShardSizer};

/// How long a change of the shard count waits for requests in flight. Without a limit, one slow request would
/// block all shards.
const RESHARD_TIMEOUT: Duration = Duration::from_secs(5);

/// Adjusts the number of shards, and runs the periodic work of the protocol and the partitions.
pub(super) async fn maintain<R: Protocol>(context: Arc<ShardContext<R>>) {
    let ShardContext { queue: endpoint, config, .. } = &*context;
    let mut sizer = ShardSizer::default();
    let mut ticks = interval_at(Instant::now() + sizing::INTERVAL, sizing::INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        ticks.tick().await;
        run_periodic_work(&context).await;

        let mut observation = endpoint.observe();
        observation.is_throttled |= context.main.headroom() == Headroom::Exhausted;

        let lanes = endpoint.with_queue(|queue| queue.lanes.len());
        let recommendation = sizer.evaluate(config, lanes, observation);
        endpoint.counters.shards_desired.set(recommendation.desired as i64);

        reshard(endpoint, recommendation.change.unwrap_or(lanes)).await;
    }
}

async fn run_periodic_work<R: Protocol>(context: &ShardContext<R>) {
    let ShardContext { queue: endpoint, protocol, role, partitions, .. } = context;

    let expired = endpoint.update_queue(|queue| queue.age_pauses(sizing::INTERVAL));
    if expired > 0 {
        endpoint.counters.pauses_expired.inc_by(expired as u64);
        let event = "stopped waiting for older data; the backend may reject it as out of order";
        log!(warn, *endpoint, sources = expired, "{event}");
    }

    endpoint.log_suppressed_losses();

    if *role == QueueRole::Main
        && let Some(partitions) = partitions.upgrade()
    {
        protocol.tick();
        context.policy.overtaken.lock().expire(Instant::now());
        context.policy.rejected_targets.lock().expire(Instant::now());
        endpoint.report_backlog();
        endpoint.expire_served(SERVED_WINDOW);
        partitions.remove_drained().await;
    }
}

/// Changes the number of shards, unless a request stays in flight for [`RESHARD_TIMEOUT`].
async fn reshard<P: Payload>(endpoint: &Endpoint<P>, wanted: usize) {
    let from = endpoint.with_queue(|queue| queue.lanes.len());
    if from == wanted {
        return;
    }

    endpoint.update_queue(|queue| queue.set_lanes(wanted));
    sleep(RESHARD_TIMEOUT).await;
    endpoint.update_queue(|queue| queue.set_lanes(queue.lanes.len()));

    let to = endpoint.with_queue(|queue| queue.lanes.len());
    endpoint.counters.shards.set(to as i64);

    if to == from {
        log!(info, endpoint, from, wanted, "a slow request has postponed the change of the number of shards");
    } else {
        log!(info, endpoint, from, to, wanted, "changed the number of shards");
    }
}
