//! Runs a [`Transform`] as a component.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use model::flow::{Capacity, Consume, CopyCost, Downstream as _, Gate, Signal, Visitor};
use syntax::Stability;

use super::{Admission, Flush, LabelEditor, Transform};
use crate::backlog::RETRY_INTERVAL;
use crate::component::{BuildError, Component, RunError};
use crate::context::{Context, Event, Setup, Stop};
use crate::drop_trace;
use crate::fanout::Fanout;
use crate::footprint::Footprint;
use crate::permission::Permission;
use crate::receiver::Receiver;
use crate::tap::Tap;
use crate::tapped;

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

        let transform = T::new(arguments, setup)?;
        let next = match transform.parts().output_observer {
            Some(observer) => next.observed(observer.clone()),
            None => next,
        };

        Ok(Self { transform, next, tap: setup.tap().clone() })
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
        let parts = self.transform.parts();
        let may_buffer = parts.tick().is_some() && (!has_forwarded || parts.has_buffered_data());

        may_buffer || T::EMITS.is_some() || T::IS_DESTINATION
    }

    fn has_buffer(&self) -> bool {
        self.transform.parts().buffer.is_some()
    }

    fn activate(&self) {
        if let Some(peers) = self.transform.parts().peers {
            peers.activate(&self.next);
        }
    }

    fn release(&self, flush: Flush) {
        self.next.backlog.retry(&self.next);
        self.transform.parts().release(flush, &self.next);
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

    fn declare_footprint(arguments: &T::Arguments, footprint: &mut Footprint) {
        T::declare_footprint(arguments, footprint);
    }

    fn build(arguments: T::Arguments, setup: &Setup) -> Result<(Self, T::Exports), BuildError> {
        let stage = Stage::<T>::new(&arguments, setup)?;
        // Data can arrive before `run` starts, and what the transform reports about it must stay.
        setup.health().healthy(T::ACTIVITY);

        let receiver = setup.receiver();
        let exports = stage.transform.exports(receiver.clone());
        let stage = Arc::new(ArcSwap::from_pointee(stage));
        receiver.fill(TransformInput(stage.clone()));
        Ok((Self { receiver, stage }, exports))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        self.stage.load().activate();

        let mut reported_problem = None;
        let stop = loop {
            let problem = self.stage.load().transform.parts().problem();
            if std::mem::replace(&mut reported_problem, problem) != problem {
                match problem {
                    Some(problem) => context.health().degraded(problem.to_owned()),
                    None => context.health().healthy(T::ACTIVITY),
                }
            }

            let tick = self.stage.load().transform.parts().tick();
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
        let stage = self.stage.load_full();
        let peers = stage.transform.parts().peers;
        if let Some(peers) = peers {
            peers.hand_over().await;
        }
        stage.release(Flush::All);
        if stage.has_buffer() {
            // Calls that were already in progress may have buffered more data.
            tokio::time::sleep(IN_FLIGHT_GRACE_PERIOD).await;
            stage.release(Flush::All);
        }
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
        if previous_stage.has_buffer() {
            // Wait for calls in progress, which may still buffer data in the old transform.
            while Arc::get_mut(&mut previous_stage).is_none() {
                std::thread::yield_now();
            }
            previous_stage.transform.parts().release(Flush::All, &self.stage.load().next);
        }
        Ok(exports)
    }
}

struct TransformInput<T: Transform>(Arc<ArcSwap<Stage<T>>>);

impl<T: Transform> Consume<T::Signal> for TransformInput<T> {
    fn fingerprint(&self) -> Option<u64> {
        let stage = self.0.load();
        let outputs: Vec<u64> = stage.next.fingerprints().collect();
        Some(crate::fingerprint((T::NAME, stage.transform.parts().labels?.fingerprint()?, outputs)))
    }

    fn consume(&self, data: <T::Signal as Signal>::Data<'_>) {
        let stage = self.0.load();
        let may_keep = |has_forwarded| stage.may_keep_input(has_forwarded);
        drop_trace::process(&stage.next.owner, || stage.apply(data), may_keep);
    }

    fn walk(&self, kind: <T::Signal as Signal>::Kind, visitor: &mut dyn Visitor) {
        let stage = self.0.load();
        let parts = stage.transform.parts();
        if let Some(admission) = parts.admission.filter(|admission| admission.capacity() == Capacity::Blocked)
        {
            visitor.gate(&BlockingTransform { admission, kind });
        }
        if let Some(emitted_kind) = T::EMITS {
            // The input ends at this component, so only the capacity of the queues downstream matters.
            return visitor.gate(&stage.next.capacity(emitted_kind));
        }

        if parts.buffer.is_some() {
            visitor.buffer(&|| stage.release(Flush::All));
        }
        stage.next.walk(kind, visitor);
        if let Some(state) = parts.state {
            visitor.state(state);
        }
    }

    fn copy_cost(&self) -> CopyCost {
        let stage = self.0.load();
        stage.transform.parts().labels.map(LabelEditor::copy_cost).unwrap_or_default()
            + stage.next.copy_cost()
    }
}

/// Represents a transform that blocks its sources, and reports their rejected requests to it.
struct BlockingTransform<'a, S: Signal> {
    admission: &'a dyn Admission<S>,
    kind: S::Kind,
}

impl<S: Signal> Gate for BlockingTransform<'_, S> {
    fn capacity(&self) -> Capacity {
        Capacity::Blocked
    }

    fn count_rejected(&self, items: usize) {
        self.admission.count_rejected(self.kind, items);
    }
}
