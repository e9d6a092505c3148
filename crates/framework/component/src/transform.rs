//! The base for components that process data in a pipeline.
//!
//! An implementation provides arguments and the processing. This module provides the receiver, the fan-out
//! and health, and applies new arguments while data is flowing.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use model::LabelsBuilder;
use model::flow::{Capacity, Consume, CopyCost, Downstream as _, Gate, Signal, Visitor};
use model::source_state::SourceState;
use syntax::{Block, Stability};

use crate::backlog::RETRY_INTERVAL;
use crate::component::{BuildError, Component, RunError};
use crate::context::{Context, Event, Setup, Stop};
use crate::drop_trace;
use crate::fanout::Fanout;
use crate::permission::Permission;
use crate::receiver::Receiver;
use crate::tap::Tap;
use crate::tapped;

/// Which of its buffered data a transform forwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flush {
    /// The data whose time has come.
    Due,
    /// All of it, for example because the component stops or its arguments change.
    All,
}

/// A processor that modifies, drops or counts data. Each set of arguments gets a new instance.
pub trait Transform: Sized + Send + Sync + 'static {
    /// The component name used in configurations.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The health message while the component works, such as `relabeling`.
    const ACTIVITY: &'static str;
    /// How often [`Transform::release`] is called, or `None` if the transform buffers nothing.
    const TICK: Option<Duration> = None;
    /// The kind of data that the transform emits, if it generates new data instead of forwarding its input.
    const EMITS: Option<<Self::Signal as Signal>::Kind> = None;
    /// Whether the component is where its data is meant to end, as for one that writes it to the log. It has
    /// no outputs, and is never reported as a dead end.
    const IS_DESTINATION: bool = false;
    /// The signal that the transform processes.
    type Signal: Signal;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// The component's exports, which include at least its receiver.
    type Exports: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Returns the required Kubernetes API permissions. Without arguments, the result covers all possible
    /// ones.
    fn permissions(_arguments: Option<&Self::Arguments>) -> Vec<Permission> {
        Vec::new()
    }

    /// Creates the transform. Metrics that are looked up by name keep their values across argument updates.
    ///
    /// # Errors
    /// Fails if the arguments are unusable. On an update, the previous arguments stay in effect.
    fn new(arguments: &Self::Arguments, setup: &Setup) -> Result<Self, BuildError>;

    /// Takes over the state of the instance that this one replaces after a change of the arguments. That
    /// instance can still be processing data, and gets a last [`Transform::release`] afterwards.
    fn inherit(&mut self, _previous: &Self) {}

    /// Called when this instance starts to receive the component's input, before the last
    /// [`Transform::release`] of the one that it replaces. For a transform that also has other input.
    fn activate(&self, _next: &Fanout<Self::Signal>) {}

    /// Sends buffered data to other nodes when the component stops. The senders have stopped by then, and the
    /// outputs still run. A last [`Transform::release`] follows.
    fn hand_over(&self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Returns the state that moves to another node with a scrape target. Only a transform with a
    /// [`Transform::TICK`] can have any.
    fn source_state(&self) -> Option<&dyn SourceState> {
        None
    }

    /// Returns the downstream receivers.
    fn outputs(arguments: &Self::Arguments) -> Vec<Receiver<Self::Signal>>;

    /// Builds the exports from the component's own receiver.
    fn exports(&self, receiver: Receiver<Self::Signal>) -> Self::Exports;

    /// Processes the data and forwards the result. Runs in the sender's task and may be called concurrently.
    fn apply(&self, data: <Self::Signal as Signal>::Data<'_>, next: &Fanout<Self::Signal>);

    /// Processes one item like [`Transform::apply`], and returns the name of the stage that dropped it.
    /// Transforms that have stages implement this for live debugging.
    fn trace(&self, data: <Self::Signal as Signal>::Data<'_>, next: &Fanout<Self::Signal>) -> Option<String> {
        self.apply(data, next);
        None
    }

    /// Edits an item's labels like [`Transform::apply`], and returns `Some(false)` if the item is dropped.
    /// Transforms that use only labels implement this for live debugging.
    fn edit(&self, _labels: &mut LabelsBuilder) -> Option<bool> {
        None
    }

    /// Returns a hash of the settings, if they alone determine the output. See [`Consume::fingerprint`].
    fn fingerprint(&self) -> Option<u64> {
        None
    }

    /// See [`Consume::copy_cost`].
    fn copy_cost(&self) -> CopyCost {
        CopyCost::default()
    }

    /// Returns [`Transform::TICK`] for the current arguments, or `None` if they do not enable buffering.
    fn tick(&self) -> Option<Duration> {
        Self::TICK
    }

    /// Forwards the buffered data that is due, or all of it.
    fn release(&self, _flush: Flush, _next: &Fanout<Self::Signal>) {}

    /// Whether there is buffered data for [`Transform::release`] to forward.
    fn has_buffered_data(&self) -> bool {
        false
    }

    /// Returns whether the transform itself applies backpressure to senders.
    fn capacity(&self) -> Capacity {
        Capacity::Available
    }

    /// Returns the reason why the component is degraded. It is read after each tick.
    fn problem(&self) -> Option<&'static str> {
        None
    }

    /// Counts the items of a request that a source rejected while [`Transform::capacity`] blocked it.
    fn count_rejected(&self, _kind: <Self::Signal as Signal>::Kind, _items: usize) {}
}

/// A delay longer than any call into a transform takes.
const IN_FLIGHT_GRACE_PERIOD: Duration = Duration::from_millis(50);

/// Adapts a `Transform` to the `Component` trait.
pub struct TransformComponent<T: Transform> {
    receiver: Receiver<T::Signal>,
    stage: Arc<ArcSwap<Stage<T>>>,
}

/// A transform and its outputs. They are replaced together, so that data edited by old rules never goes to
/// new receivers.
struct Stage<T: Transform> {
    transform: T,
    next: Fanout<T::Signal>,
    tap: Tap,
}

impl<T: Transform> Stage<T> {
    fn new(arguments: &T::Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let next = if T::IS_DESTINATION {
            Fanout::of_destination(setup)
        } else {
            Fanout::new(T::outputs(arguments), setup)
        };
        let next = next.map_err(BuildError::new)?;

        Ok(Self { transform: T::new(arguments, setup)?, next, tap: setup.tap().clone() })
    }

    fn apply(&self, data: <T::Signal as Signal>::Data<'_>) {
        if self.tap.has_viewers() {
            tapped::apply(&self.transform, data, &self.next, &self.tap);
        } else {
            self.transform.apply(data, &self.next);
        }
    }

    /// Whether a batch that was just applied has reached its destination, or may still lead to output.
    fn may_keep_input(&self, has_forwarded: bool) -> bool {
        // Many transforms use their tick only for housekeeping, and forward their input immediately.
        let may_buffer =
            self.transform.tick().is_some() && (!has_forwarded || self.transform.has_buffered_data());

        may_buffer || T::EMITS.is_some() || T::IS_DESTINATION
    }

    fn activate(&self) {
        self.transform.activate(&self.next);
    }

    fn release(&self, flush: Flush) {
        self.next.backlog.retry(&self.next);
        self.transform.release(flush, &self.next);
    }
}

impl<T: Transform> Component for TransformComponent<T> {
    const NAME: &'static str = T::NAME;
    const STABILITY: Stability = T::STABILITY;
    type Arguments = T::Arguments;
    type Exports = T::Exports;

    fn permissions(arguments: Option<&T::Arguments>) -> Vec<Permission> {
        T::permissions(arguments)
    }

    fn build(arguments: T::Arguments, setup: &Setup) -> Result<(Self, T::Exports), BuildError> {
        let stage = Stage::<T>::new(&arguments, setup)?;
        let receiver = setup.receiver();
        let exports = stage.transform.exports(receiver.clone());
        let stage = Arc::new(ArcSwap::from_pointee(stage));
        receiver.fill(TransformInput(stage.clone()));
        Ok((Self { receiver, stage }, exports))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy(T::ACTIVITY);
        self.stage.load().activate();

        let mut reported_problem = None;
        let stop = loop {
            let problem = self.stage.load().transform.problem();
            if std::mem::replace(&mut reported_problem, problem) != problem {
                match problem {
                    Some(problem) => context.health().degraded(problem.to_owned()),
                    None => context.health().healthy(T::ACTIVITY),
                }
            }

            let tick = self.stage.load().transform.tick();
            let tick = if self.stage.load().next.backlog.is_empty() { tick } else { Some(RETRY_INTERVAL) };
            let tick = async {
                match tick {
                    Some(tick) => tokio::time::sleep(tick).await,
                    None => pending().await,
                }
            };
            let event = tokio::select! {
                biased;
                event = context.next() => event,
                () = tick => {
                    context.setup().supervisor().catch(|| self.stage.load().release(Flush::Due));
                    continue;
                }
            };
            match event {
                // After a panic the next event is the stop, which still releases the buffered data.
                Event::Update(arguments) => {
                    match context.setup().supervisor().catch(|| self.update(&arguments, context.setup())) {
                        Some(Ok(exports)) => {
                            // The update has reset the health, but the problem may have outlasted it.
                            reported_problem = None;
                            context.export(exports);
                        }
                        Some(Err(error)) => context.health().reject_update(error),
                        None => {}
                    }
                }
                Event::Debug(_) => {}
                Event::Stop(stop) => break stop,
            }
        };
        self.receiver.close();
        self.stage.load_full().transform.hand_over().await;
        self.stage.load().release(Flush::All);
        if T::TICK.is_some() {
            // Calls that were already in progress may have buffered more data.
            tokio::time::sleep(IN_FLIGHT_GRACE_PERIOD).await;
            self.stage.load().release(Flush::All);
        }
        let stage = self.stage.load_full();
        stage.next.backlog.drain(&stage.next).await;

        // Otherwise the receiver keeps the transform, and with it the limits that it has set downstream.
        if stop == Stop::Removed {
            self.receiver.clear();
        }
        Ok(())
    }
}

impl<T: Transform> TransformComponent<T> {
    /// Applies new arguments.
    ///
    /// # Errors
    /// Fails if the arguments are unusable, in which case nothing changes.
    pub fn update(&self, arguments: &T::Arguments, setup: &Setup) -> Result<T::Exports, BuildError> {
        let mut stage = Stage::<T>::new(arguments, setup)?;
        stage.next.backlog = self.stage.load().next.backlog.clone();
        stage.transform.inherit(&self.stage.load().transform);

        let exports = stage.transform.exports(self.receiver.clone());
        setup.health().healthy(T::ACTIVITY); // before the new transform reports warnings
        let mut previous_stage = self.stage.swap(Arc::new(stage));
        self.stage.load().activate();
        if T::TICK.is_some() {
            // Wait for calls in progress, which may still buffer data in the old transform.
            while Arc::get_mut(&mut previous_stage).is_none() {
                std::thread::yield_now();
            }
            previous_stage.transform.release(Flush::All, &self.stage.load().next);
        }
        Ok(exports)
    }
}

struct TransformInput<T: Transform>(Arc<ArcSwap<Stage<T>>>);

impl<T: Transform> Consume<T::Signal> for TransformInput<T> {
    fn fingerprint(&self) -> Option<u64> {
        let stage = self.0.load();
        let outputs: Vec<u64> = stage.next.fingerprints().collect();
        Some(crate::fingerprint((T::NAME, stage.transform.fingerprint()?, outputs)))
    }

    fn consume(&self, data: <T::Signal as Signal>::Data<'_>) {
        let stage = self.0.load();
        let may_keep = |has_forwarded| stage.may_keep_input(has_forwarded);
        drop_trace::process(&stage.next.owner, || stage.apply(data), may_keep);
    }

    fn walk(&self, kind: <T::Signal as Signal>::Kind, visitor: &mut dyn Visitor) {
        let stage = self.0.load();
        let is_blocked = stage.transform.capacity() == Capacity::Blocked;
        if is_blocked {
            visitor.gate(&BlockingTransform(&|items| stage.transform.count_rejected(kind, items)));
        }
        if let Some(emitted_kind) = T::EMITS {
            // The input ends at this component, so only the capacity of the queues downstream matters.
            return visitor.gate(&stage.next.capacity(emitted_kind));
        }

        if T::TICK.is_some() {
            visitor.buffer(&|| stage.release(Flush::All));
        }
        stage.next.walk(kind, visitor);
        if let Some(state) = stage.transform.source_state() {
            visitor.state(state);
        }
    }

    fn copy_cost(&self) -> CopyCost {
        let stage = self.0.load();
        stage.transform.copy_cost() + stage.next.copy_cost()
    }
}

/// Represents a transform that blocks its sources, and reports their rejected requests to it.
struct BlockingTransform<'a>(&'a dyn Fn(usize));

impl Gate for BlockingTransform<'_> {
    fn capacity(&self) -> Capacity {
        Capacity::Blocked
    }

    fn count_rejected(&self, items: usize) {
        (self.0)(items);
    }
}
