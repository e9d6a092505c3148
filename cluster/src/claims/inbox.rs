//! The queue of events for a component, bounded by the number of its keys. Events that cancel each other out
//! before the component reads them are never delivered. `claims` defines the events.

use std::collections::{HashMap, HashSet, VecDeque};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{ClaimEvent, StartEvent, StopCause, StopEvent};
use crate::ownership::StartReason;

/// The number of events for which an empty inbox keeps its allocations.
const IDLE_CAPACITY: usize = 64;

/// The pending events of one domain: at most one stop and one start per key, and those of ended keys.
#[derive(Default)]
pub(crate) struct Inbox {
    pub(super) state: Mutex<InboxState>,
    wake: Notify,
}

#[derive(Default)]
pub(super) struct InboxState {
    pub(super) stops: HashMap<u64, StopEvent>,
    pub(super) starts: HashMap<u64, StartEvent>,
    /// Keys in event order. May contain keys whose events cancelled each other out.
    pub(super) order: VecDeque<u64>,
    /// The events of keys that ended before the component got their state. They are delivered first.
    ended: VecDeque<ClaimEvent>,
    queued: HashSet<u64>,
    closed: bool,
}

impl Inbox {
    /// Queues a start. A pending stop of the same key is delivered first.
    pub(crate) fn start(&self, mut start: StartEvent) {
        let mut state = self.state.lock();
        if let Some(undelivered) = state.starts.remove(&start.key)
            && start.reason == StartReason::Rescheduled
        {
            // The component has not seen the earlier start, so keep its reason and state.
            start.reason = undelivered.reason;
            start.state = undelivered.state;
        }
        state.enqueue(start.key);
        state.starts.insert(start.key, start);
        drop(state);
        self.wake.notify_one();
    }

    /// Queues a stop. If the start is still pending, both are discarded and the start's state is handed over.
    /// A key that ends is the exception, because its staleness markers need that state.
    pub(crate) fn stop(&self, mut stop: StopEvent) {
        let mut state = self.state.lock();
        if let Some(undelivered) = state.starts.remove(&stop.key)
            && undelivered.reason != StartReason::Rescheduled
        {
            if stop.reason == StopCause::Undiscovered && undelivered.state.is_some() {
                let earlier = state.stops.remove(&stop.key);
                state.ended.extend(earlier.map(ClaimEvent::Stop));
                state.ended.extend([ClaimEvent::Start(undelivered), ClaimEvent::Stop(stop)]);
                return;
            }

            drop(state);
            if let Some(handover) = &mut stop.handover {
                handover.state = undelivered.state;
            }
            return;
        }

        state.enqueue(stop.key);
        state.stops.insert(stop.key, stop);
        drop(state);

        self.wake.notify_one();
    }

    /// Closes the inbox. No further events follow.
    pub(crate) fn close(&self) {
        self.state.lock().closed = true;
        self.wake.notify_one();
    }

    /// The next event; `None` after the last one of a closed inbox. Cancel-safe.
    pub(super) async fn next(&self) -> Option<ClaimEvent> {
        loop {
            {
                let mut state = self.state.lock();
                if let Some(event) = state.pop() {
                    return Some(event);
                }
                if state.closed {
                    return None;
                }
            }
            self.wake.notified().await;
        }
    }
}

impl InboxState {
    fn enqueue(&mut self, key: u64) {
        if self.queued.insert(key) {
            self.order.push_back(key);
        }
    }

    fn pop(&mut self) -> Option<ClaimEvent> {
        if let Some(event) = self.ended.pop_front() {
            return Some(event);
        }

        while let Some(key) = self.order.pop_front() {
            if let Some(stop) = self.stops.remove(&key) {
                // The key keeps its position, so that its start directly follows its stop.
                if self.starts.contains_key(&key) {
                    self.order.push_front(key);
                } else {
                    self.queued.remove(&key);
                }
                return Some(ClaimEvent::Stop(stop));
            }

            self.queued.remove(&key);
            if let Some(start) = self.starts.remove(&key) {
                return Some(ClaimEvent::Start(start));
            }
        }

        // A domain starts all of its keys at once, and later changes are much smaller.
        self.stops.shrink_to(IDLE_CAPACITY);
        self.starts.shrink_to(IDLE_CAPACITY);
        self.ended.shrink_to(IDLE_CAPACITY);
        self.order.shrink_to(IDLE_CAPACITY);
        self.queued.shrink_to(IDLE_CAPACITY);
        None
    }
}
