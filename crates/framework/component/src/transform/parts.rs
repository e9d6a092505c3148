//! The optional behavior of a [`Transform`](super::Transform), with one trait for each concern.

use std::time::Duration;

use futures_util::future::BoxFuture;
use model::LabelsBuilder;
use model::flow::{Capacity, CopyCost, Signal};
use model::source_state::SourceState;

use crate::fanout::{Fanout, Observer};

/// The optional behavior of a transform. A wrapper replaces the parts that it changes, and copies the rest.
pub struct Parts<'a, S: Signal> {
    /// Set if the transform buffers data or has periodic work.
    pub buffer: Option<&'a dyn Buffering<S>>,
    /// Set if the transform itself can apply backpressure.
    pub admission: Option<&'a dyn Admission<S>>,
    /// The state that moves to another node with a scrape target.
    pub state: Option<&'a dyn SourceState>,
    /// Set if the transform uses and changes only labels.
    pub labels: Option<&'a dyn LabelEditor>,
    /// Set if the transform can name the stage that drops an item.
    pub stages: Option<&'a dyn Staged<S>>,
    /// Set if the transform also receives input from other nodes.
    pub peers: Option<&'a dyn PeerInput<S>>,
    /// Receives the kind and the number of the items that the transform forwards.
    pub output_observer: Option<&'a Observer<S::Kind>>,
}

impl<S: Signal> Default for Parts<'_, S> {
    fn default() -> Self {
        Self {
            buffer: None,
            admission: None,
            state: None,
            labels: None,
            stages: None,
            peers: None,
            output_observer: None,
        }
    }
}

impl<S: Signal> Parts<'_, S> {
    /// See [`Buffering::tick`].
    #[must_use]
    pub fn tick(&self) -> Option<Duration> {
        self.buffer?.tick()
    }

    /// See [`Buffering::release`].
    pub fn release(&self, flush: Flush, next: &Fanout<S>) {
        if let Some(buffer) = self.buffer {
            buffer.release(flush, next);
        }
    }

    /// See [`Buffering::has_buffered_data`].
    #[must_use]
    pub fn has_buffered_data(&self) -> bool {
        self.buffer.is_some_and(Buffering::has_buffered_data)
    }

    /// See [`Admission::capacity`].
    #[must_use]
    pub fn capacity(&self) -> Capacity {
        self.admission.map_or(Capacity::Available, Admission::capacity)
    }

    /// See [`Admission::problem`].
    #[must_use]
    pub fn problem(&self) -> Option<&'static str> {
        self.admission?.problem()
    }
}

/// Which of its buffered data a transform forwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flush {
    /// The data whose time has come.
    Due,
    /// All of it, for example because the component stops or its arguments change.
    All,
}

/// Buffered data and periodic work.
pub trait Buffering<S: Signal> {
    /// Returns how often [`Buffering::release`] is called, or `None` if the arguments need no timer.
    fn tick(&self) -> Option<Duration>;

    /// Forwards the buffered data that is due, or all of it.
    fn release(&self, flush: Flush, next: &Fanout<S>);

    /// Whether there is buffered data for [`Buffering::release`] to forward.
    fn has_buffered_data(&self) -> bool {
        false
    }
}

/// Backpressure that a transform applies itself.
pub trait Admission<S: Signal> {
    /// Returns [`Capacity::Blocked`] while senders must wait.
    fn capacity(&self) -> Capacity;

    /// Returns the reason why the component is degraded. It is read after each [tick](Buffering::tick).
    fn problem(&self) -> Option<&'static str> {
        None
    }

    /// Counts the items of a request that a source rejected while [`Admission::capacity`] blocked it.
    fn count_rejected(&self, _kind: S::Kind, _items: usize) {}
}

/// A transform that uses and changes only labels.
pub trait LabelEditor {
    /// Edits an item's labels as the transform does, for live debugging. Returns false if the item is dropped.
    fn edit(&self, labels: &mut LabelsBuilder) -> bool;

    /// See [`Consume::copy_cost`](model::flow::Consume::copy_cost).
    fn copy_cost(&self) -> CopyCost;

    /// Returns a hash of the settings, if they alone determine the output. See
    /// [`Consume::fingerprint`](model::flow::Consume::fingerprint).
    fn fingerprint(&self) -> Option<u64> {
        None
    }
}

/// A transform that consists of stages or rules.
pub trait Staged<S: Signal> {
    /// Processes one item in place of [`Transform::apply`](super::Transform::apply), for live debugging.
    /// Returns the stage that dropped it.
    fn trace(&self, data: S::Data<'_>, next: &Fanout<S>) -> Option<DroppingStage>;
}

/// The stage or rule that has dropped an item.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DroppingStage {
    /// Completes the phrase "dropped by".
    pub description: String,
    /// The name of each enclosing block and of its own, with the index among the blocks of that name.
    pub path: Vec<(&'static str, usize)>,
}

impl From<String> for DroppingStage {
    fn from(description: String) -> Self {
        Self { description, path: Vec::new() }
    }
}

/// A transform that exchanges data with its instances on other nodes.
pub trait PeerInput<S: Signal>: Sync {
    /// Called when this instance starts to receive the component's input, before the last
    /// [`Buffering::release`] of the one that it replaces.
    fn activate(&self, next: &Fanout<S>);

    /// Sends buffered data to other nodes when the component stops. The senders have stopped by then, and the
    /// outputs still run. A last [`Buffering::release`] follows.
    fn hand_over(&self) -> BoxFuture<'_, ()>;
}
