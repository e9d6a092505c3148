//! What a component is.

use std::fmt::Display;
use std::future::Future;

use syntax::{Block, Stability};

use crate::context::{Context, Setup};
use crate::permission::Permission;

/// A component: arguments in, exports out, and a run loop that owns its state.
pub trait Component: Sized + Send + 'static {
    /// The block's name, as Alloy spells it: `prometheus.scrape`.
    const NAME: &'static str;
    /// How far it may be relied upon.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// Another way to the same, if it loads and does nothing.
    const INSTEAD: Option<&'static str> = None;
    /// What the block takes.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// What other blocks may refer to; [`NoExports`] if nothing.
    type Exports: Block + Clone + PartialEq + Send + Sync + 'static;

    /// What these arguments use that is less settled than the component. Below its level a process refuses
    /// them before anything is built, and so does `collector validate`.
    fn unsettled(_arguments: &Self::Arguments) -> Vec<Unsettled> {
        Vec::new()
    }

    /// What it asks of the API of Kubernetes with these arguments. Without any, they are known at run time
    /// only: then everything that it may ask.
    fn permissions(_arguments: Option<&Self::Arguments>) -> Vec<Permission> {
        Vec::new()
    }

    /// Makes the component and its first exports. Called at the first successful evaluation and for each
    /// restart, inside the data runtime. Must not block: what takes time belongs into [`Component::run`].
    ///
    /// # Errors
    /// The arguments are well-formed but can't work; the message names the argument, the cause and the
    /// remedy.
    fn build(arguments: Self::Arguments, setup: &Setup) -> Result<(Self, Self::Exports), BuildError>;

    /// Runs until [`Event::Stop`] comes. After an error or a panic, the component is unhealthy and is
    /// restarted with backoff. Returning `Ok` earlier shows the component as exited.
    fn run(self, context: Context<Self>) -> impl Future<Output = Result<(), RunError>> + Send;
}

/// A feature of a component that is less settled than the component itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsettled {
    /// What it is, in the words of messages: `argument "x"`.
    pub what: String,
    /// How far it may be relied upon.
    pub stability: Stability,
}

impl Unsettled {
    /// Something that may change or vanish at any time.
    pub fn experimental(what: impl Into<String>) -> Self {
        Self { what: what.into(), stability: Stability::Experimental }
    }
}

/// The exports of a component that exports nothing.
#[derive(Clone, Debug, Default, PartialEq, Block)]
pub struct NoExports {}

/// Why a component could not be built.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct BuildError(String);

impl BuildError {
    /// An error with this message.
    pub fn new(message: impl Display) -> Self {
        Self(message.to_string())
    }
}

/// Why a component stopped running by itself.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct RunError(String);

impl RunError {
    /// An error with this message.
    pub fn new(message: impl Display) -> Self {
        Self(message.to_string())
    }
}
