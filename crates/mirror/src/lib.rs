//! The shape of components that keep objects of Kubernetes in a service which knows nothing of it, such as
//! the rules of `mimir.rules.kubernetes`. In a cluster one node does it. A [`Mirror`] says what becomes of
//! the objects.

mod mirroring;
mod objects;
pub mod ruler;
mod service;

use std::future::{Future, pending};
use std::sync::Arc;
use std::time::Duration;

use component::Permission;
use kubernetes::object::Object;
use kubernetes::{Access, ClientArguments, Selector, Surroundings};
use metrics::Metrics;
use syntax::{Block, Stability};

pub use mirroring::Mirroring;
pub use service::{Failure, Service, address};

/// Keeps objects somewhere else.
pub trait Mirror: Sized + Send + Sync + 'static {
    /// The component's name.
    const NAME: &'static str;
    /// How far it may be relied upon.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// What its metrics begin with: `mimir_rules`.
    const METRICS: &'static str;
    /// What it keeps there.
    type Object: Object;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// What it shows of itself.
    type Debug: Block + Default + Send + Sync;

    /// Prepares for `apply`; asks nobody yet.
    ///
    /// # Errors
    /// The arguments can't work; the message names the argument.
    fn new(arguments: &Self::Arguments, metrics: &Metrics) -> Result<Self, String>;

    /// Which objects count.
    fn source(arguments: &Self::Arguments) -> Source<'_>;

    /// The rights that it needs besides those to watch the objects.
    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    /// Waits until something that the last `apply` read besides the objects has changed, such as a referenced
    /// Secret. Cancel-safe.
    fn references_changed(&self) -> impl Future<Output = ()> + Send {
        pending()
    }

    /// Makes the service equal to the objects. Given up at any point, the next call does the rest.
    fn apply(
        &self,
        arguments: &Self::Arguments,
        objects: &[Arc<Self::Object>],
    ) -> impl Future<Output = Applied<Self::Debug>> + Send;
}

/// Which objects count.
pub struct Source<'a> {
    /// Who answers for Kubernetes. Without it, whom kubectl would ask here, or the API server of the pod's
    /// cluster.
    pub client: Option<&'a ClientArguments>,
    /// The objects, by their labels.
    pub objects: &'a Selector,
    /// Their namespaces, by the labels of those.
    pub namespaces: &'a Selector,
    /// How often to look at the service, whose rules others may change.
    pub sync_interval: Duration,
}

impl Source<'_> {
    /// Who answers for Kubernetes.
    #[must_use]
    pub fn access(&self) -> Access {
        self.client.map_or_else(|| Access::usual(&Surroundings::of_process()), ClientArguments::access)
    }
}

/// What came of it.
#[derive(Debug, Default)]
pub struct Applied<D> {
    /// What did not work, each with its place and cause.
    pub failures: Vec<Failure>,
    /// For the health, if all did.
    pub summary: String,
    /// For whoever looks at the component.
    pub info: D,
}
