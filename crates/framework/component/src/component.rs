//! The `Component` trait and its error types.

use std::fmt::Display;
use std::future::Future;

use error_kind::ClassifiedError;
use syntax::{Block, Stability};

use crate::context::{Context, Setup};
use crate::footprint::Footprint;
use crate::permission::Permission;

/// A component takes arguments, publishes exports and owns its state in a run loop.
pub trait Component: Sized + Send + 'static {
    /// The component name, spelled as in Alloy, such as `prometheus.scrape`.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The alternative to use, if this component loads but does nothing.
    const ALTERNATIVE: Option<&'static str> = None;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// The values that other blocks can reference, or [`NoExports`].
    type Exports: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Returns the features in these arguments that are less stable than the component. If the configured
    /// stability level does not permit one, loading and `collector validate` fail before anything is built.
    fn unstable_features(_arguments: &Self::Arguments) -> Vec<UnstableFeature> {
        Vec::new()
    }

    /// Returns the Kubernetes API permissions that these arguments require. `None` means that the arguments
    /// are known only at run time, so the result must cover all possible arguments.
    fn permissions(_arguments: Option<&Self::Arguments>) -> Vec<Permission> {
        Vec::new()
    }

    /// Adds what makes this component's results differ from those with other arguments: its destinations, the
    /// labels that it gives to all data, and any use of the own host.
    fn declare_footprint(_arguments: &Self::Arguments, _footprint: &mut Footprint) {}

    /// Creates the component and its initial exports.
    ///
    /// Called inside the data runtime after the first successful evaluation and on each restart. Must not
    /// block: slow work belongs in [`Component::run`].
    ///
    /// # Errors
    /// Fails if the arguments are well-formed but unusable. The message names the argument, the cause and the
    /// remedy.
    fn build(arguments: Self::Arguments, setup: &Setup) -> Result<(Self, Self::Exports), BuildError>;

    /// Runs until [`Event::Stop`] arrives. After an error or a panic, the component is unhealthy and is
    /// restarted with backoff. If this returns `Ok` before the stop, the component is reported as exited.
    fn run(self, context: Context<Self>) -> impl Future<Output = Result<(), RunError>> + Send;
}

/// A feature that is less stable than its component.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnstableFeature {
    /// Describes the feature in messages, such as `argument "x"`.
    pub description: String,
    /// The feature's stability level.
    pub stability: Stability,
}

impl UnstableFeature {
    /// Creates an experimental feature, which may change or be removed at any time.
    pub fn experimental(description: impl Into<String>) -> Self {
        Self { description: description.into(), stability: Stability::Experimental }
    }
}

/// The exports of a component that exports nothing.
#[derive(Clone, Debug, Default, PartialEq, Block)]
pub struct NoExports {}

/// An error from building a component.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct BuildError(ClassifiedError);

impl BuildError {
    /// Creates an error with this message and no kind. An I/O error converts through [`ClassifiedError`].
    pub fn new(message: impl Display) -> Self {
        Self(message.to_string().into())
    }
}

impl From<ClassifiedError> for BuildError {
    fn from(error: ClassifiedError) -> Self {
        Self(error)
    }
}

impl From<BuildError> for ClassifiedError {
    fn from(error: BuildError) -> Self {
        error.0
    }
}

/// An error that ended a component's run loop.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct RunError(ClassifiedError);

impl RunError {
    /// Creates an error with this message and no kind.
    pub fn new(message: impl Display) -> Self {
        Self(message.to_string().into())
    }
}

impl From<ClassifiedError> for RunError {
    fn from(error: ClassifiedError) -> Self {
        Self(error)
    }
}

impl From<RunError> for ClassifiedError {
    fn from(error: RunError) -> Self {
        error.0
    }
}
