//! Backpressure for transforms that flush more data at once than the queues downstream hold in memory.
//!
//! A queue drops what exceeds its memory limit, even if its disk is empty. A flush is therefore forwarded one
//! chunk at a time while every queue has capacity, and the remaining chunks wait here.

use std::collections::VecDeque;
use std::time::Duration;

use model::flow::{Capacity, Consume, Downstream as _, Owned, Signal};
use parking_lot::Mutex;
use self_metrics::{AccountEntry, ItemTotals, LossCause};
use tokio::time::Instant;

/// The interval at which a backlog is retried.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// A queue that is full for this long is not just waiting for a disk write. It no longer delays other queues
/// or a shutdown.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The backlog may exceed [`MAX_BYTES`] for this long, so that a single flush of any size fits. After that,
/// the oldest chunks are forwarded without capacity, and the queues count what they drop.
const MAX_DELAY: Duration = Duration::from_secs(60);
const MAX_BYTES: usize = 64 << 20;
/// Bytes per retry that are forwarded without capacity. A queue reports that it is full before it drops data,
/// so it can usually still write these to disk.
const FORCED_BYTES: usize = 2 << 20;

/// Chunks that wait for capacity.
pub(crate) struct Backlog<S: Signal> {
    component_id: Box<str>,
    account: ItemTotals,
    /// One per kind of data, so that a full queue for one kind does not delay the others.
    lanes: Vec<Mutex<Lane<S>>>,
}

struct Lane<S: Signal> {
    chunks: VecDeque<Chunk<S>>,
    bytes: usize,
    /// Since when every check has found a full queue.
    full_since: Option<Instant>,
}

struct Chunk<S: Signal> {
    kind: S::Kind,
    items: usize,
    bytes: usize,
    queued_at: Instant,
    forward: Forward<S>,
}

/// Owns the data of a chunk. A closure, because only an [`Owned`] signal has a type for stored data.
type Forward<S> = Box<dyn FnOnce(&dyn Consume<S>) + Send>;

impl<S: Owned> Backlog<S> {
    /// Forwards a chunk, or stores it if earlier chunks are waiting or a queue has no capacity.
    pub fn push(&self, data: S::OwnedData, bytes: usize, next: &dyn Consume<S>) {
        let (kind, items) = (S::kind(&data), S::count(&data));
        let mut lane = self.lanes[S::kind_index(kind)].lock();
        if lane.chunks.is_empty() && lane.all_have_capacity(kind, next) {
            drop(lane); // concurrent senders run the components downstream in parallel
            return next.consume(data);
        }
        let forward: Forward<S> = Box::new(move |next: &dyn Consume<S>| next.consume(data));
        lane.bytes += bytes;
        lane.chunks.push_back(Chunk { kind, items, bytes, queued_at: Instant::now(), forward });
        lane.forward(next, ComponentState::Running);
    }
}

impl<S: Signal> Backlog<S> {
    pub fn new(component_id: &str, account: ItemTotals) -> Self {
        let lane = |_| Mutex::new(Lane { chunks: VecDeque::new(), bytes: 0, full_since: None });
        Self {
            component_id: component_id.into(),
            account,
            lanes: S::ITEMS_BY_KIND.iter().map(lane).collect(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.lanes.iter().all(|lane| lane.lock().chunks.is_empty())
    }

    /// Forwards as many chunks as there is capacity for.
    pub fn retry(&self, next: &dyn Consume<S>) {
        self.lanes.iter().for_each(|lane| lane.lock().forward(next, ComponentState::Running));
    }

    /// Forwards all chunks before the component stops.
    pub async fn drain(&self, next: &dyn Consume<S>) {
        while !self.is_empty() {
            tokio::time::sleep(RETRY_INTERVAL).await;
            self.lanes.iter().for_each(|lane| lane.lock().forward(next, ComponentState::Stopping));
        }
    }
}

/// The state of the component that owns a backlog.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ComponentState {
    Running,
    Stopping,
}

impl<S: Signal> Lane<S> {
    fn all_have_capacity(&mut self, kind: S::Kind, next: &dyn Consume<S>) -> bool {
        let all_available = next.all_have_capacity(kind);
        self.full_since = if all_available { None } else { self.full_since.or_else(|| Some(Instant::now())) };
        all_available
    }

    fn forward(&mut self, next: &dyn Consume<S>, state: ComponentState) {
        let is_stopping = state == ComponentState::Stopping;

        let mut forced_bytes = 0;
        while let Some(&Chunk { kind, bytes, queued_at, .. }) = self.chunks.front() {
            if !self.all_have_capacity(kind, next) {
                let is_stalled = self.full_since.is_some_and(|since| since.elapsed() >= STALL_TIMEOUT);
                let is_overdue = queued_at.elapsed() >= MAX_DELAY;
                // Unlike a single flush, a steady input never lets a slow queue catch up.
                let is_lagging =
                    self.chunks.back().is_some_and(|last| last.queued_at - queued_at >= STALL_TIMEOUT);
                // The rule for sources: one queue with capacity is enough, unless another one blocks.
                let skips_full_queues =
                    (is_stalled || is_overdue || is_lagging) && next.capacity(kind) == Capacity::Available;
                if !skips_full_queues {
                    let cannot_wait = is_stopping && is_stalled || is_overdue && self.bytes > MAX_BYTES;
                    if !cannot_wait || forced_bytes >= FORCED_BYTES {
                        return;
                    }
                    forced_bytes += bytes;
                }
            }
            self.bytes -= bytes;
            if let Some(chunk) = self.chunks.pop_front() {
                (chunk.forward)(next);
            }
        }
    }
}

/// Chunks remain only if the component was aborted, as at the shutdown deadline.
impl<S: Signal> Drop for Backlog<S> {
    fn drop(&mut self) {
        let mut lost = 0;
        for (lane, items) in self.lanes.iter_mut().zip(S::ITEMS_BY_KIND) {
            let count: usize = lane.get_mut().chunks.iter().map(|chunk| chunk.items).sum();
            self.account.add(AccountEntry::lost(items.name(), LossCause::Stopped), count as u64);
            lost += count;
        }
        if lost > 0 {
            let component_id = &*self.component_id;
            tracing::warn!(component_id, lost, "component stopped before its buffered data was forwarded");
        }
    }
}

#[cfg(test)]
mod tests {
    use model::flow::Samples;
    use testkit::{MockQueue, samples};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn chunks_wait_in_order_and_only_the_excess_is_forced_out() {
        let (backlog, queue) = (Backlog::<Samples>::new("x", ItemTotals::default()), MockQueue::default());
        queue.set_capacity(Capacity::Full);
        for time in 1..=3 {
            backlog.push(samples(1, time, &[0.0]), MAX_BYTES / 2, &queue);
        }
        let waiting = || backlog.lanes[0].lock().chunks.len();
        tokio::time::advance(STALL_TIMEOUT).await;
        backlog.retry(&queue);
        assert_eq!(waiting(), 3);
        tokio::time::advance(MAX_DELAY).await;
        backlog.retry(&queue);
        backlog.retry(&queue);
        assert_eq!(waiting(), 2);
        queue.set_capacity(Capacity::Available);
        backlog.push(samples(1, 4, &[0.0]), 1, &queue);
        assert_eq!(queue.calls(), ["batch 2", "batch 3", "batch 4"]);
    }
}
