//! The base for components that process data in a pipeline.
//!
//! An implementation provides arguments and the processing. This module provides the receiver, the fan-out
//! and health, and applies new arguments while data is flowing.

mod adapter;
mod parts;

use model::flow::Signal;
use syntax::{Block, Stability};

pub use self::adapter::TransformComponent;
pub use self::parts::{Admission, Buffering, DroppingStage, Flush, LabelEditor, Parts, PeerInput, Staged};
use crate::component::BuildError;
use crate::context::Setup;
use crate::fanout::Fanout;
use crate::footprint::Footprint;
use crate::permission::Permission;
use crate::receiver::Receiver;

/// A processor that modifies, drops or counts data. Each set of arguments gets a new instance.
///
/// A transform that wraps another one forwards its [`Parts`], and denies `clippy::missing_trait_methods`.
pub trait Transform: Sized + Send + Sync + 'static {
    /// The component name used in configurations.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The health message while the component works, such as `relabeling`.
    const ACTIVITY: &'static str;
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

    /// See [`Component::declare_footprint`](crate::Component::declare_footprint).
    fn declare_footprint(_arguments: &Self::Arguments, _footprint: &mut Footprint) {}

    /// Creates the transform. Metrics that are looked up by name keep their values across argument updates.
    ///
    /// # Errors
    /// Fails if the arguments are unusable. On an update, the previous arguments stay in effect.
    fn new(arguments: &Self::Arguments, setup: &Setup) -> Result<Self, BuildError>;

    /// Takes over the state of the instance that this one replaces after a change of the arguments. That
    /// instance can still be processing data, and gets a last [`Buffering::release`] afterwards.
    fn inherit(&mut self, _previous: &Self) {}

    /// Returns the downstream receivers.
    fn outputs(arguments: &Self::Arguments) -> Vec<Receiver<Self::Signal>>;

    /// Builds the exports from the component's own receiver.
    fn exports(&self, receiver: Receiver<Self::Signal>) -> Self::Exports;

    /// Processes the data and forwards the result. Runs in the sender's task and may be called concurrently.
    fn apply(&self, data: <Self::Signal as Signal>::Data<'_>, next: &Fanout<Self::Signal>);

    /// Returns the optional behavior of the transform. This is called for every batch, and must be cheap.
    fn parts(&self) -> Parts<'_, Self::Signal> {
        Parts::default()
    }
}
