//! The shape of components that can't do their work here. The rest of a configuration that has one loads and
//! runs, and the component says what to do instead.

use std::marker::PhantomData;

use syntax::{Block, Stability};

use crate::component::{BuildError, Component, NoExports, RunError};
use crate::context::{Context, Event, Setup};

/// Why a component does nothing.
#[derive(Clone, Copy, Debug)]
pub enum Why {
    /// What it reads is not on this system; on others the same configuration works.
    Elsewhere(&'static str),
    /// Nobody has built it. The text names a way out.
    Missing(&'static str),
}

/// A component that does nothing.
pub trait Absent: Sized + Send + Sync + 'static {
    /// The block's name.
    const NAME: &'static str;
    /// How far it may be relied upon, in Alloy.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// Why it does nothing.
    const WHY: Why;
    /// What the block takes.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
}

/// Such a component.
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
