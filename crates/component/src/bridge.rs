//! The shape of components that make one kind of data of another: log records of lines, samples of data
//! points. What a [`Transform`](crate::Transform) is for data that stays what it is.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use model::flow::{Consume, QueueControl, Signal};
use syntax::{Block, Stability};

use crate::component::{BuildError, Component, RunError};
use crate::context::{Context, Event, Setup};
use crate::fanout::Fanout;
use crate::receiver::Receiver;

/// How often [`Bridge::tick`] is called.
const TICK: Duration = Duration::from_secs(30);

/// One generation of a component that makes one kind of data of another.
pub trait Bridge: Sized + Send + Sync + 'static {
    /// The block's name.
    const NAME: &'static str;
    /// How far it may be relied upon.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// What comes.
    type From: Signal;
    /// What goes on.
    type To: Signal;
    /// What the block takes.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// What other blocks may refer to; at least the receiver.
    type Exports: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Prepares for data.
    ///
    /// # Errors
    /// The arguments can't work; those of before stay.
    fn new(arguments: &Self::Arguments, setup: &Setup) -> Result<Self, BuildError>;

    /// Where the data goes on.
    fn outputs(arguments: &Self::Arguments) -> Vec<Receiver<Self::To>>;

    /// The exports, with the receiver that leads here.
    fn exports(receiver: Receiver<Self::From>) -> Self::Exports;

    /// What becomes of data of a kind; none if it can't be taken.
    fn becomes(kind: <Self::From as Signal>::Kind) -> Option<<Self::To as Signal>::Kind>;

    /// Hands on what becomes of the data. Runs in the task of whoever sends it, and in several at a time.
    fn convert(&self, data: <Self::From as Signal>::Data<'_>, next: &Fanout<Self::To>);

    /// Called now and then: caches can be swept.
    fn tick(&self) {}
}

/// A bridge as a component.
pub struct Bridging<B: Bridge> {
    receiver: Receiver<B::From>,
    stage: Arc<ArcSwap<Stage<B>>>,
}

struct Stage<B: Bridge> {
    bridge: B,
    next: Fanout<B::To>,
    id: Box<str>,
    /// Whether somebody was told that something comes which can't be taken.
    told: AtomicBool,
}

impl<B: Bridge> Stage<B> {
    fn new(arguments: &B::Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let next = Fanout::new(B::outputs(arguments), setup).map_err(BuildError::new)?;
        let (bridge, id) = (B::new(arguments, setup)?, setup.id().into());
        Ok(Self { bridge, next, id, told: AtomicBool::new(false) })
    }
}

impl<B: Bridge> Component for Bridging<B> {
    const NAME: &'static str = B::NAME;
    const STABILITY: Stability = B::STABILITY;
    type Arguments = B::Arguments;
    type Exports = B::Exports;

    fn build(arguments: B::Arguments, setup: &Setup) -> Result<(Self, B::Exports), BuildError> {
        let stage = Arc::new(ArcSwap::from_pointee(Stage::new(&arguments, setup)?));
        let receiver = setup.receiver();
        receiver.fill(Entrance(stage.clone()));
        let exports = B::exports(receiver.clone());
        Ok((Self { receiver, stage }, exports))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy("converting");
        let mut ticks = tokio::time::interval(TICK);
        loop {
            let event = tokio::select! {
                event = context.next() => event,
                _ = ticks.tick() => {
                    self.stage.load().bridge.tick();
                    continue;
                }
            };
            match event {
                Event::Update(arguments) => match Stage::new(&arguments, context.setup()) {
                    Ok(stage) => {
                        self.stage.store(Arc::new(stage));
                        context.health().healthy("converting");
                    }
                    Err(error) => context.health().refused(error),
                },
                Event::Debug(_) => {}
                Event::Stop(_) => break,
            }
        }
        self.receiver.close();
        Ok(())
    }
}

struct Entrance<B: Bridge>(Arc<ArcSwap<Stage<B>>>);

impl<B: Bridge> Consume<B::From> for Entrance<B> {
    fn consume(&self, data: <B::From as Signal>::Data<'_>) {
        let stage = self.0.load();
        if B::becomes(B::From::kind(&data)).is_some() {
            return stage.bridge.convert(data, &stage.next);
        }
        if !stage.told.swap(true, Ordering::Relaxed) {
            let (component_id, items) = (&*stage.id, B::From::ITEMS);
            tracing::warn!(component_id, "{items} come that {} can't take; they are dropped", B::NAME);
        }
        B::From::settle(data);
    }

    fn queues(&self, kind: <B::From as Signal>::Kind, visit: &mut dyn FnMut(&dyn QueueControl)) {
        if let Some(kind) = B::becomes(kind) {
            self.0.load().next.queues(kind, visit);
        }
    }
}
