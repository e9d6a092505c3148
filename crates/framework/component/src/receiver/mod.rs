//! Receivers as configuration values. A receiver is a slot that a component fills with its data consumer.

mod mismatch;

use std::any::Any;
use std::cell::Cell;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
use attribution::CostOwner;
use model::flow::{Capacity, Consume, CopyCost, Samples, Signal, Visitor};
use parking_lot::Mutex;
use syntax::{Capsule, FromValue, ToValue, Value, ValueError};

use crate::context::Setup;
use crate::supervisor::{SupervisedInput, Supervisor, WeakSupervisor};
use crate::tapped::TappedConsumer;

/// How long a closed receiver blocks its sources. This is long enough for a reload to replace it, and limits
/// how long a broken component can stall them.
const REPLACEMENT_GRACE_PERIOD: Duration = Duration::from_secs(10);

thread_local! {
    /// Whether a receiver has rejected data on this thread; see [`detect_rejection`].
    static REJECTED: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work`, and returns whether data that it forwarded was lost because a receiver panicked or had just
/// closed. A source must not acknowledge that data, although its check for capacity succeeded.
///
/// Forwarding is a synchronous call without a result, so a thread-local flag carries this rare case past all
/// transforms on the way.
pub fn detect_rejection<T>(work: impl FnOnce() -> T) -> (T, bool) {
    let outer = REJECTED.replace(false);
    let result = work();
    (result, REJECTED.replace(outer))
}

/// Hashes a value for [`Consume::fingerprint`].
pub fn fingerprint(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// A receiver for metric samples.
pub type MetricsReceiver = Receiver<Samples>;

/// A destination for one signal, implemented as a slot that a component fills. A restarted component refills
/// the same slot, so senders keep their references.
///
/// Fill the slot while the component is being built. Run loops start without waiting for each other, so a
/// slot that is first filled in the run loop drops early data.
pub struct Receiver<S: Signal> {
    slot: Arc<Slot<S>>,
    /// The only kind of data that is accepted, or `None` for all kinds.
    only: Option<S::Kind>,
}

struct Slot<S: Signal> {
    owner: Box<str>,
    /// The account of the component that created the slot. Calls into the consumer are charged to it.
    account: CostOwner,
    consumer: ArcSwapOption<Box<dyn Consume<S>>>,
    state: Mutex<SlotState>,
}

#[derive(Default)]
struct SlotState {
    /// When the slot was closed. A closed slot may still hold a consumer.
    closed_at: Option<Instant>,
    /// Since when the component has no working instance. Filling the slot does not end this.
    suspended_at: Option<Instant>,
    /// The instance that fails if the consumer panics.
    supervisor: WeakSupervisor,
}

impl<S: Signal> Slot<S> {
    fn new(owner: Box<str>) -> Self {
        let state = Mutex::new(SlotState { closed_at: Some(Instant::now()), ..SlotState::default() });
        Self { owner, account: CostOwner::current(), consumer: ArcSwapOption::empty(), state }
    }

    fn closed_since(&self) -> Option<Instant> {
        let state = self.state.lock();
        state.suspended_at.or(state.closed_at)
    }

    /// Calls into the consumer. A panic fails the slot's component instead of the caller, and returns false.
    fn call(&self, call: impl FnOnce()) -> bool {
        let Err(payload) = self.account.scope(|| catch_unwind(AssertUnwindSafe(call))) else { return true };
        let supervisor = self.state.lock().supervisor.upgrade();
        match supervisor {
            Some(supervisor) => supervisor.panicked(&*payload),
            None => std::panic::resume_unwind(payload),
        }
        false
    }
}

impl<S: Signal> SupervisedInput for Slot<S> {
    fn suspend(&self, owner: &Supervisor) {
        let mut state = self.state.lock();
        if state.supervisor.is(owner) {
            let since = *state.closed_at.get_or_insert_with(Instant::now);
            state.suspended_at.get_or_insert(since);
        }
    }

    fn resume(&self, owner: &Supervisor) {
        let mut state = self.state.lock();
        state.supervisor = owner.downgrade();
        state.suspended_at = state.suspended_at.filter(|_| owner.has_failed());
    }
}

impl<S: Signal> Receiver<S> {
    /// Creates an unsupervised slot that is closed until it is filled. Components use [`Setup::receiver`].
    pub fn new(owner: impl Into<Box<str>>) -> Self {
        Self { slot: Arc::new(Slot::new(owner.into())), only: None }
    }

    /// See [`Setup::receiver`].
    pub(crate) fn supervised(owner: &str, supervisor: &Supervisor) -> Self {
        Self { slot: supervisor.input(|| Slot::new(owner.into())), only: None }
    }

    /// Returns a receiver for the same slot that accepts only one kind of data.
    #[must_use]
    pub fn only(&self, kind: S::Kind) -> Self {
        Self { slot: self.slot.clone(), only: Some(kind) }
    }

    /// Whether this receiver accepts this kind of data.
    pub(crate) fn accepts(&self, kind: S::Kind) -> bool {
        self.only.is_none_or(|only| only == kind)
    }

    /// Installs `consumer` and opens the slot.
    pub fn fill(&self, consumer: impl Consume<S> + 'static) {
        self.slot.consumer.store(Some(Arc::new(Box::new(consumer))));
        self.slot.state.lock().closed_at = None;
    }

    /// Installs the consumer of a component at the end of a pipeline, and publishes its input to live
    /// debugging.
    pub fn fill_terminal(&self, consumer: impl Consume<S> + 'static, setup: &Setup) {
        setup.tap().mark_supported();
        self.fill(TappedConsumer { consumer, tap: setup.tap().clone() });
    }

    /// Stops accepting data. The consumer stays in place, so its queues can still be flushed and resumed.
    pub fn close(&self) {
        self.slot.state.lock().closed_at.get_or_insert_with(Instant::now);
    }

    /// Closes the slot and drops its consumer.
    pub fn clear(&self) {
        self.close();
        self.slot.consumer.store(None);
    }

    /// Returns the ID of the component that owns the slot.
    #[must_use]
    pub fn owner(&self) -> &str {
        &self.slot.owner
    }

    /// Returns the [`Consume::fingerprint`] of the consumer, or else one that only its component has.
    pub(crate) fn pipeline_fingerprint(&self) -> u64 {
        let of_consumer = self.slot.consumer.load().as_ref().and_then(|consumer| consumer.fingerprint());
        of_consumer.unwrap_or_else(|| fingerprint(self.owner()))
    }

    /// Passes data to the consumer. Returns false if the data is lost, because the slot is closed or the
    /// consumer panicked.
    pub(crate) fn deliver(&self, data: S::Data<'_>) -> bool {
        let (consumer, closed) = (self.slot.consumer.load(), self.slot.closed_since());
        let (Some(consumer), None) = (&*consumer, closed) else {
            if closed.is_none_or(|since| since.elapsed() < REPLACEMENT_GRACE_PERIOD) {
                REJECTED.set(true);
            }
            S::discard_as_lost(data);
            return false;
        };
        // Unwinding marks the receipts that the data owns as lost. Borrowed receipts need a copy of the data,
        // which costs nothing as it consists of references.
        let borrowed = (!std::mem::needs_drop::<S::Data<'_>>()).then(|| data.clone());
        let is_consumed = self.slot.call(|| consumer.consume(data));
        if !is_consumed {
            REJECTED.set(true);
            if let Some(data) = borrowed {
                S::discard_as_lost(data);
            }
        }
        is_consumed
    }
}

impl<S: Signal> Consume<S> for Receiver<S> {
    fn consume(&self, data: S::Data<'_>) {
        if !self.accepts(S::kind(&data)) {
            return S::acknowledge(data);
        }
        self.deliver(data);
    }

    fn walk(&self, kind: S::Kind, visitor: &mut dyn Visitor) {
        if !self.accepts(kind) {
            return;
        }
        let consumer = self.slot.consumer.load();
        match (&*consumer, self.slot.closed_since()) {
            (Some(consumer), None) if self.slot.call(|| consumer.walk(kind, visitor)) => return,
            (Some(consumer), Some(_)) if visitor.passes_closed_receivers() => {
                self.slot.call(|| consumer.walk(kind, visitor));
            }
            _ => {}
        }

        let is_abandoned =
            self.slot.closed_since().is_some_and(|since| since.elapsed() >= REPLACEMENT_GRACE_PERIOD);
        visitor.gate(if is_abandoned { &Capacity::NotRunning } else { &Capacity::Blocked });
    }

    fn copy_cost(&self) -> CopyCost {
        self.slot.consumer.load().as_ref().map(|consumer| consumer.copy_cost()).unwrap_or_default()
    }
}

impl<S: Signal> Clone for Receiver<S> {
    fn clone(&self) -> Self {
        Self { slot: self.slot.clone(), only: self.only }
    }
}

impl<S: Signal> std::fmt::Debug for Receiver<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}({})", S::RECEIVER, self.slot.owner)
    }
}

/// Receivers are equal if they have the same slot and accept the same kind of data.
impl<S: Signal> PartialEq for Receiver<S> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.slot, &other.slot) && self.only == other.only
    }
}

impl<S: Signal> Capsule for Receiver<S> {
    fn type_name(&self) -> &str {
        S::RECEIVER
    }

    fn equals(&self, other: &dyn Capsule) -> bool {
        other.as_any().downcast_ref::<Self>() == Some(self)
    }

    fn is_sink(&self) -> bool {
        true
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

impl<S: Signal> FromValue for Receiver<S> {
    fn from_value(value: &Value) -> Result<Self, ValueError> {
        let receiver = value.downcast::<Self>().ok_or_else(|| mismatch::error(S::RECEIVER, value))?;
        Ok((*receiver).clone())
    }

    fn type_name() -> String {
        S::RECEIVER.to_owned()
    }

    fn placeholder() -> Option<Self> {
        // A placeholder is never filled, so blocking the sources would only delay their other receivers.
        let receiver = Self::new("");
        if let Some(expired) = Instant::now().checked_sub(REPLACEMENT_GRACE_PERIOD) {
            receiver.slot.state.lock().closed_at = Some(expired);
        }
        Some(receiver)
    }
}

impl<S: Signal> ToValue for Receiver<S> {
    fn to_value(&self) -> Value {
        Value::capsule(self.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::flow::Downstream as _;
    use testkit::{MockQueue, batch};

    #[test]
    fn calls_into_a_receiver_are_charged_to_its_component() {
        let (owner, caller) = (CostOwner::named("receiver.owner"), CostOwner::named("receiver.caller"));
        let receiver = owner.scope(|| MetricsReceiver::new("receiver.owner"));
        caller.scope(|| {
            assert!(receiver.slot.call(|| assert_eq!(CostOwner::current(), owner)));
            assert_eq!(CostOwner::current(), caller);
        });
    }

    #[test]
    fn accepts_data_only_between_fill_and_close() {
        let receiver = MetricsReceiver::new("prometheus.remote_write.a");
        let queue = MockQueue::default();
        receiver.consume(batch());
        assert_eq!(receiver.capacity(()), Capacity::Blocked, "a new slot blocks until it is filled");
        receiver.fill(queue.clone());
        receiver.consume(batch());
        assert_eq!(receiver.capacity(()), Capacity::Available);
        receiver.close();
        receiver.consume(batch());
        assert_eq!((receiver.capacity(()), queue.len()), (Capacity::Blocked, 1));
        receiver.fill(queue.clone());
        receiver.consume(batch());
        assert_eq!(queue.len(), 2);
    }

    #[test]
    fn long_closed_receiver_stops_blocking_sources() {
        let receiver = MetricsReceiver::new("prometheus.remote_write.a");
        receiver.fill(MockQueue::default());
        receiver.slot.state.lock().closed_at = Instant::now().checked_sub(REPLACEMENT_GRACE_PERIOD);
        assert_eq!(receiver.capacity(()), Capacity::NotRunning);
    }

    #[test]
    fn receiver_of_a_component_that_never_started_names_the_cause_at_once() {
        let receiver = MetricsReceiver::placeholder().unwrap();
        assert_eq!(receiver.capacity(()), Capacity::NotRunning);
    }

    #[test]
    fn queues_behind_a_closed_receiver_can_be_resumed() {
        let receiver = MetricsReceiver::new("prometheus.remote_write.a");
        let queue = MockQueue::default();
        receiver.fill(queue.clone());
        receiver.close();
        receiver.for_each_queue((), |queue| queue.resume(1));
        receiver.clear();
        receiver.for_each_queue((), |queue| queue.resume(2));
        assert_eq!(queue.calls(), ["resume 1"]);
    }

    /// Panics when it gets data.
    struct PanickingConsumer;

    impl<S: Signal> Consume<S> for PanickingConsumer {
        fn consume(&self, _: S::Data<'_>) {
            panic!("intentional test panic");
        }

        fn walk(&self, _: S::Kind, _: &mut dyn Visitor) {}
    }

    #[test]
    fn consumer_panic_fails_the_receipt() {
        let supervisor = Supervisor::default();
        let receiver = Receiver::<model::logs::Logs>::supervised("loki.process.a", &supervisor);
        receiver.fill(PanickingConsumer);
        let (sender, outcome) = std::sync::mpsc::channel();
        let receipt = model::Receipt::new(move |is_safe| sender.send(is_safe).unwrap());
        let lines = model::logs::Lines { entries: &[], streams: &[], metadata: &[], receipt: &receipt };
        assert_eq!(detect_rejection(|| receiver.consume(lines)), ((), true));
        receipt.acknowledge();
        assert_eq!(outcome.try_recv(), Ok(false));
        assert!(supervisor.has_failed());
        assert_eq!(receiver.capacity(()), Capacity::Blocked, "blocked even though the consumer has no queue");
    }

    #[test]
    fn child_failure_propagates_and_predecessor_failure_does_not() {
        let first = Supervisor::default();
        let receiver = MetricsReceiver::supervised("a", &first);
        let second = first.successor();
        let build = || {
            MetricsReceiver::supervised("a", &second).fill(MockQueue::default());
            Ok::<_, ()>(())
        };
        second.build(build).unwrap();
        first.fail("an orphaned task");
        assert_eq!(receiver.capacity(()), Capacity::Available);
        second.child().fail("a subcomponent");
        assert_eq!(receiver.capacity(()), Capacity::Blocked);
    }

    #[test]
    fn receivers_round_trip_through_values() {
        let receiver = MetricsReceiver::new("prometheus.remote_write.a");
        let value = receiver.to_value();
        assert!(value.is_sink() && !"text".to_value().is_sink());
        assert_eq!(MetricsReceiver::from_value(&value).unwrap(), receiver);
        let error = MetricsReceiver::from_value(&"text".to_value()).unwrap_err().to_string();
        assert!(error.contains("a receiver of Prometheus metrics"), "{error}");
    }
}
