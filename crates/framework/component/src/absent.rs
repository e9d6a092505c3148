//! The base for unsupported components. A configuration that contains one still loads and runs, and the
//! component's health message names an alternative.

use std::marker::PhantomData;

use syntax::{Block, Stability};

use crate::component::{BuildError, Component, NoExports, RunError};
use crate::context::{Context, Event, Setup};

/// The reason why a component is unsupported.
#[derive(Clone, Copy, Debug)]
pub enum Why {
    /// The data source does not exist on this system. The same configuration works on other systems.
    Elsewhere(&'static str),
    /// The component is not implemented. The message names an alternative.
    Missing(&'static str),
}

/// An unsupported component, which loads but does nothing.
pub trait Absent: Sized + Send + Sync + 'static {
    /// The component name used in configurations.
    const NAME: &'static str;
    /// The component's stability level in Alloy.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The reason why the component is unsupported.
    const WHY: Why;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
}

/// Adapts an `Absent` implementation to the `Component` trait.
pub struct Idle<A: Absent>(PhantomData<A>);

impl<A: Absent> Component for Idle<A> {
    const NAME: &'static str = A::NAME;
    const STABILITY: Stability = A::STABILITY;
    const INSTEAD: Option<&'static str> = match A::WHY {
        Why::Elsewhere(why) | Why::Missing(why) => Some(why),
    };
    type Arguments = A::Arguments;
    type Exports = NoExports;

    fn build(_: A::Arguments, _: &Setup) -> Result<(Self, NoExports), BuildError> {
        Ok((Self(PhantomData), NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        match A::WHY {
            Why::Elsewhere(why) => context.health().flawed(why),
            Why::Missing(why) => context.health().unhealthy(why),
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
