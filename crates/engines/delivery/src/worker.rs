//! One running queue, either the main queue of an endpoint or a partition: its tasks, and how they stop.

use std::ops::AddAssign;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};
use tracing::{info, warn};

use crate::config::QueueConfig;
use crate::endpoint::Endpoint;
use crate::partitions::QueueRole;
use crate::payload::Payload;
use crate::protocol::Protocol;
use crate::queue::{MAX_PAUSE, Queue, Wake};
use crate::shards::sizing::{self, ShardSizer};
use crate::shards::{Shard, ShardContext};
use crate::spool::{Log, Spool};

/// How long a change of the shard count waits for requests in flight. Without a limit, one slow request would
/// block all shards.
const RESHARD_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a shutdown waits for the last responses of a healthy receiver. A slower receiver is assumed to be
/// failing for other nodes too.
pub const FINAL_RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// A receiver counts as down after failing for this long. Shorter failures may be a restart behind a load
/// balancer, or a brief rate limit.
const RECEIVER_DOWN_AFTER: Duration = Duration::from_secs(2);
/// How often a shutdown checks whether the receiver is down.
const DOWN_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A queue that is open and does not send yet.
pub(crate) struct UnstartedQueue<P: Payload> {
    pub endpoint: Arc<Endpoint<P>>,
    pub config: QueueConfig,
    pub log: Option<Log<P>>,
}

/// A queue with its shards. Dropping it without [`Worker::stop`] loses what is only in memory.
pub(crate) struct Worker<P: Payload> {
    endpoint: Arc<Endpoint<P>>,
    tasks: JoinSet<()>,
    spool: Option<SpoolTask<P>>,
}

/// The spool task. It returns the log after the sender signals it to finish.
type SpoolTask<P> = (oneshot::Sender<()>, JoinHandle<Option<Log<P>>>);

/// The result of a shutdown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DrainResult {
    /// Samples that were only in memory and are lost.
    pub lost: u64,
    /// Samples that stay on disk and are sent after the next start.
    pub on_disk: u64,
}

impl AddAssign for DrainResult {
    fn add_assign(&mut self, other: Self) {
        self.lost += other.lost;
        self.on_disk += other.on_disk;
    }
}

impl<P: Payload> Worker<P> {
    /// Starts the tasks of a queue on `handle`.
    pub fn start<R: Protocol<Payload = P>>(
        context: ShardContext<R>,
        log: Option<Log<P>>,
        handle: &Handle,
    ) -> Self {
        let (endpoint, context) = (context.queue.clone(), Arc::new(context));
        let mut tasks = JoinSet::new();
        for lane in 0..context.config.max_shards {
            tasks.spawn_on(
                attribution::inherit(supervised(endpoint.clone(), Shard::new(lane, context.clone()).run())),
                handle,
            );
        }
        tasks.spawn_on(attribution::inherit(supervised(endpoint.clone(), maintain(context))), handle);
        let spool = log.map(|log| {
            let (finish, finished) = oneshot::channel();
            let spool = Spool::new(log, endpoint.clone()).run(finished);
            (finish, handle.spawn(attribution::inherit(supervised(endpoint.clone(), spool))))
        });
        Self { endpoint, tasks, spool }
    }

    pub const fn endpoint(&self) -> &Arc<Endpoint<P>> {
        &self.endpoint
    }

    /// Closes the queue and sends until the `deadline`. It then waits briefly for the responses of a healthy
    /// receiver.
    pub async fn stop(
        &mut self,
        deadline: Duration,
        close: fn(&mut Queue<P>) -> Wake,
    ) -> (DrainResult, Option<Log<P>>) {
        self.endpoint.update_queue(close);
        // A lane whose shard has panicked never drains.
        let deadline = if self.endpoint.own_status().crashed.is_some() { Duration::ZERO } else { deadline };
        let drained_in_time = tokio::select! {
            biased;
            () = self.endpoint.wait_until_idle() => true,
            () = sleep(deadline) => false,
            () = self.wait_until_receiver_down(), if self.spool.is_some() => false,
        };
        if !drained_in_time && self.endpoint.own_status().retrying.is_none() {
            self.endpoint.with_queue(Queue::halt);
            // Data that is still unsent afterwards is counted below.
            let _completed = timeout(FINAL_RESPONSE_TIMEOUT, self.endpoint.wait_until_idle()).await;
        }
        self.tasks.shutdown().await;
        let log = match self.spool.take() {
            Some((finish, spool)) => {
                let _ = finish.send(()); // fails only if the spool has already ended
                spool.await.ok().flatten()
            }
            None => None,
        };
        let unread = log.as_ref().map_or(0, Log::unread_samples);
        let first = log.as_ref().map_or(u64::MAX, Log::first_record);
        let (rows, missing) =
            self.endpoint.with_queue(|queue| (queue.usage().rows, queue.missing_rows(first)));
        (DrainResult { lost: missing as u64, on_disk: unread + (rows - missing) as u64 }, log)
    }

    /// Returns when the receiver is known to be down while the disk works.
    async fn wait_until_receiver_down(&self) {
        while self
            .endpoint
            .health
            .lock()
            .failing_with_healthy_disk_since()
            .is_none_or(|since| since.elapsed() < RECEIVER_DOWN_AFTER)
        {
            sleep(DOWN_CHECK_INTERVAL).await;
        }
    }
}

impl<P: Payload> Drop for Worker<P> {
    fn drop(&mut self) {
        if let Some((_, spool)) = &self.spool {
            spool.abort();
        }
        self.endpoint.update_queue(Queue::close);
    }
}

/// Runs a task of `endpoint`, and records a panic in its status. The queue cannot work without the task.
async fn supervised<P: Payload, T>(endpoint: Arc<Endpoint<P>>, task: impl Future<Output = T>) -> T {
    struct Guard<P: Payload>(Arc<Endpoint<P>>);

    impl<P: Payload> Drop for Guard<P> {
        fn drop(&mut self) {
            if std::thread::panicking() {
                self.0.record_panic();
            }
        }
    }

    let _guard = Guard(endpoint);
    task.await
}

/// Adjusts the number of shards, and runs the periodic work of the protocol and the partitions.
async fn maintain<R: Protocol>(context: Arc<ShardContext<R>>) {
    let ShardContext { queue: endpoint, protocol, config, role, partitions, .. } = &*context;
    let mut sizer = ShardSizer::new(config.min_shards, config.max_shards);
    let mut ticks = interval_at(Instant::now() + sizing::INTERVAL, sizing::INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        expire_pauses(endpoint);
        if *role == QueueRole::Main
            && let Some(partitions) = partitions.upgrade()
        {
            protocol.tick();
            endpoint.log_suppressed_losses();
            partitions.remove_drained().await;
        }
        let lanes = endpoint.with_queue(|queue| queue.lanes());
        let recommendation = sizer.evaluate(lanes, endpoint.observe(config.max_samples_per_send));
        endpoint.counters.shards_desired.set(recommendation.desired as i64);
        if let Some(wanted) = recommendation.change {
            endpoint.update_queue(|queue| queue.set_lanes(wanted));
            sleep(RESHARD_TIMEOUT).await;
            let was_canceled = endpoint.with_queue(Queue::cancel_reshard);
            let current = endpoint.with_queue(|queue| queue.lanes());
            endpoint.counters.shards.set(current as i64);
            endpoint.update_queue(|_| Wake { all_lanes: was_canceled, ..Default::default() });
            info!(
                parent: &endpoint.span,
                remote_name = &*endpoint.name,
                url = &*endpoint.url,
                from = lanes,
                to = current,
                wanted,
                "changed the number of shards"
            );
        }
    }
}

/// Ends the pauses that have exceeded their time limit.
fn expire_pauses<P: Payload>(endpoint: &Endpoint<P>) {
    let overtaken = endpoint.with_queue(Queue::take_overtaken);
    if overtaken > 0 {
        endpoint.counters.pauses_expired.inc_by(overtaken as u64);
        warn!(
            parent: &endpoint.span,
            remote_name = &*endpoint.name,
            url = &*endpoint.url,
            sources = overtaken,
            "held data filled the memory and was sent before older data, which the receiver may reject"
        );
    }
    let mut expired = 0;
    endpoint.update_queue(|queue| {
        let (count, wake) = queue.age_pauses(sizing::INTERVAL);
        expired = count;
        wake
    });
    if expired > 0 {
        endpoint.counters.pauses_expired.inc_by(expired as u64);
        warn!(
            parent: &endpoint.span,
            remote_name = &*endpoint.name,
            url = &*endpoint.url,
            sources = expired,
            within = ?MAX_PAUSE,
            unit = P::ROW_NAME,
            "timed out waiting for another node to deliver older data; the receiver may reject it as out of order"
        );
    }
}
