//! The base for unsupported components. A configuration that contains one still loads and runs, and the
//! component's health message names an alternative.

use std::marker::PhantomData;

use syntax::{Block, Stability};

use crate::component::{BuildError, Component, NoExports, RunError};
use crate::context::{Context, Event, Setup};

/// The reason why a component is unsupported.
#[derive(Clone, Copy, Debug)]
pub enum UnsupportedReason {
    /// The data source does not exist on this system. The same configuration works on other systems.
    OtherPlatform(&'static str),
    /// The component is not implemented. The message names an alternative.
    NotImplemented(&'static str),
}

/// An unsupported component, which loads but does nothing.
pub trait Unsupported: Sized + Send + Sync + 'static {
    /// The component name used in configurations.
    const NAME: &'static str;
    /// The component's stability level in Alloy.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The reason why the component is unsupported.
    const REASON: UnsupportedReason;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
}

/// Adapts an `Unsupported` implementation to the `Component` trait.
pub struct UnsupportedComponent<A: Unsupported>(PhantomData<A>);

impl<A: Unsupported> Component for UnsupportedComponent<A> {
    const NAME: &'static str = A::NAME;
    const STABILITY: Stability = A::STABILITY;
    const ALTERNATIVE: Option<&'static str> = match A::REASON {
        UnsupportedReason::OtherPlatform(reason) | UnsupportedReason::NotImplemented(reason) => Some(reason),
    };
    type Arguments = A::Arguments;
    type Exports = NoExports;

    fn build(_: A::Arguments, _: &Setup) -> Result<(Self, NoExports), BuildError> {
        Ok((Self(PhantomData), NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        match A::REASON {
            UnsupportedReason::OtherPlatform(reason) => context.health().degraded(reason),
            UnsupportedReason::NotImplemented(reason) => context.health().broken(reason),
        }
        loop {
            match context.next().await {
                Event::Debug(reply) => reply.send(&NoExports {}),
                Event::Update(_) => {}
                Event::Stop(_) => return Ok(()),
            }
        }
    }
}
