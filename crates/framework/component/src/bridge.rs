//! The base for components that convert one signal to another, such as log lines to log records or data
//! points to samples. Components that keep the signal type use [`Transform`](crate::Transform) instead.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use model::flow::{Consume, CopyCost, Signal, Visitor};
use syntax::{Block, Stability};

use crate::component::{BuildError, Component, RunError};
use crate::context::{Context, Event, Setup};
use crate::drop_recorder::DropRecorder;
use crate::drop_trace;
use crate::fanout::Fanout;
use crate::receiver::Receiver;

/// A converter between two signals. Each set of arguments gets a new instance.
pub trait Bridge: Sized + Send + Sync + 'static {
    /// The component name used in configurations.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// See [`Consume::copy_cost`].
    const COPY_COST: CopyCost = CopyCost { label_copies: 0, series_bytes: 0 };
    /// How often [`Bridge::tick`] is called.
    const TICK: Duration = Duration::from_secs(30);
    /// The input signal.
    type From: Signal;
    /// The output signal.
    type To: Signal;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// The component's exports, which include at least its receiver.
    type Exports: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Creates the converter.
    ///
    /// # Errors
    /// Fails if the arguments are unusable. On an update, the previous arguments stay in effect.
    fn new(arguments: &Self::Arguments, setup: &Setup) -> Result<Self, BuildError>;

    /// Takes over the state of the instance that this one replaces after a change of the arguments.
    fn inherit(&mut self, _previous: &Self) {}

    /// Called when this instance starts to receive the component's input.
    fn activate(&self, _next: &Fanout<Self::To>) {}

    /// Returns the downstream receivers.
    fn outputs(arguments: &Self::Arguments) -> Vec<Receiver<Self::To>>;

    /// Builds the exports from the component's own receiver.
    fn exports(receiver: Receiver<Self::From>) -> Self::Exports;

    /// Returns the output kind for an input kind, or `None` if the input kind is unsupported.
    fn output_kind(kind: <Self::From as Signal>::Kind) -> Option<<Self::To as Signal>::Kind>;

    /// Converts the data and forwards the result. Runs in the sender's task and may be called concurrently.
    fn convert(&self, data: <Self::From as Signal>::Data<'_>, next: &Fanout<Self::To>);

    /// Called periodically, for example to evict cache entries.
    fn tick(&self) {}

    /// Reports the converter's own gates and routes. See [`Consume::walk`].
    fn walk(&self, _visitor: &mut dyn Visitor) {}

    /// Forwards or hands over the data that the converter holds. The senders have stopped, and the outputs
    /// still run.
    fn stop(&self) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// Adapts a `Bridge` to the `Component` trait.
pub struct BridgeComponent<B: Bridge> {
    receiver: Receiver<B::From>,
    stage: Arc<ArcSwap<Stage<B>>>,
}

struct Stage<B: Bridge> {
    bridge: B,
    next: Fanout<B::To>,
    dropped: DropRecorder<B::From>,
    id: Box<str>,
    /// Whether the warning about unsupported input has been logged.
    warned: AtomicBool,
}

impl<B: Bridge> Stage<B> {
    fn new(arguments: &B::Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let next = Fanout::new(B::outputs(arguments), setup).map_err(BuildError::new)?;
        let (bridge, id) = (B::new(arguments, setup)?, setup.id().into());
        Ok(Self { bridge, next, dropped: DropRecorder::new(setup), id, warned: AtomicBool::new(false) })
    }

    fn activate(&self) {
        self.bridge.activate(&self.next);
    }
}

impl<B: Bridge> Component for BridgeComponent<B> {
    const NAME: &'static str = B::NAME;
    const STABILITY: Stability = B::STABILITY;
    type Arguments = B::Arguments;
    type Exports = B::Exports;

    fn build(arguments: B::Arguments, setup: &Setup) -> Result<(Self, B::Exports), BuildError> {
        let stage = Arc::new(ArcSwap::from_pointee(Stage::new(&arguments, setup)?));
        // Data can arrive before `run` starts, and what the bridge reports about it must stay.
        setup.health().healthy("converting");

        let receiver = setup.receiver();
        receiver.fill(BridgeInput(stage.clone()));
        let exports = B::exports(receiver.clone());
        Ok((Self { receiver, stage }, exports))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        self.stage.load().activate();
        let mut ticks = tokio::time::interval(B::TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let event = tokio::select! {
                event = context.next() => event,
                _ = ticks.tick() => {
                    self.stage.load().bridge.tick();
                    continue;
                }
            };
            match event {
                Event::Update(arguments) => match Stage::<B>::new(&arguments, context.setup()) {
                    Ok(mut stage) => {
                        stage.bridge.inherit(&self.stage.load().bridge);
                        self.stage.store(Arc::new(stage));
                        self.stage.load().activate();
                        context.health().healthy("converting");
                    }
                    Err(error) => context.health().reject_update(error),
                },
                Event::Debug(_) => {}
                Event::Stop(_) => break,
            }
        }
        self.receiver.close();
        let stage = self.stage.load_full();
        stage.bridge.stop().await;
        Ok(())
    }
}

struct BridgeInput<B: Bridge>(Arc<ArcSwap<Stage<B>>>);

impl<B: Bridge> Consume<B::From> for BridgeInput<B> {
    fn consume(&self, data: <B::From as Signal>::Data<'_>) {
        let stage = self.0.load();
        if B::output_kind(B::From::kind(&data)).is_some() {
            // A batch without output may have only updated the bridge's state, as metadata does.
            let may_keep = |has_forwarded: bool| !has_forwarded;
            return drop_trace::process(
                &stage.next.owner,
                || stage.bridge.convert(data, &stage.next),
                may_keep,
            );
        }
        if !stage.warned.swap(true, Ordering::Relaxed) {
            let (component_id, items) = (&*stage.id, B::From::ITEMS.name());
            tracing::warn!(component_id, items, component = B::NAME, "dropping data of an unsupported kind");
        }
        stage.dropped.record_loss(
            &data,
            self_metrics::LossCause::Unsupported,
            "the component, which does not support this signal",
        );
        B::From::acknowledge(data);
    }

    fn walk(&self, kind: <B::From as Signal>::Kind, visitor: &mut dyn Visitor) {
        if let Some(kind) = B::output_kind(kind) {
            let stage = self.0.load();
            stage.bridge.walk(visitor);
            stage.next.walk(kind, visitor);
        }
    }

    fn copy_cost(&self) -> CopyCost {
        B::COPY_COST + self.0.load().next.copy_cost()
    }
}
