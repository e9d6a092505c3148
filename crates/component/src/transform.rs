//! The shape of components that data passes through on its way: a file gives arguments and what is done with
//! the data, this one the rest: receiver, fan-out, health, and new arguments while data passes.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use model::LabelsBuilder;
use model::flow::{Consume, Downstream as _, NoQueue, Passage, QueueControl, Room, Signal};
use syntax::{Block, Stability};

use crate::backlog::RETRY_INTERVAL;
use crate::component::{BuildError, Component, RunError};
use crate::context::{Context, Event, Setup};
use crate::fanout::Fanout;
use crate::health::HealthCell;
use crate::permission::Permission;
use crate::receiver::Receiver;
use crate::tap::Tap;
use crate::watched;

/// One generation of a component that edits, drops or counts data: made anew for new arguments.
pub trait Transform: Sized + Send + Sync + 'static {
    /// The block's name.
    const NAME: &'static str;
    /// How far it may be relied upon.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// What it does, as its health says: `relabelling`.
    const ACTIVITY: &'static str;
    /// How often [`Transform::release`] is called; never for those that keep nothing.
    const TICK: Option<Duration> = None;
    /// What it hands on, if that is data of its own making and not what came.
    const MAKES: Option<<Self::Signal as Signal>::Kind> = None;
    /// The kind of data.
    type Signal: Signal;
    /// What the block takes.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// What other blocks may refer to; at least the receiver.
    type Exports: Block + Clone + PartialEq + Send + Sync + 'static;

    /// What it asks of Kubernetes; all that it may ask for without arguments.
    fn permissions(_arguments: Option<&Self::Arguments>) -> Vec<Permission> {
        Vec::new()
    }

    /// Prepares for data. Metrics that are asked for by name go on counting over new arguments.
    ///
    /// # Errors
    /// The arguments can't work; those of before stay.
    fn new(arguments: &Self::Arguments, setup: &Setup) -> Result<Self, BuildError>;

    /// Where the data goes on.
    fn outputs(arguments: &Self::Arguments) -> Vec<Receiver<Self::Signal>>;

    /// The exports, with the receiver that leads here.
    fn exports(&self, receiver: Receiver<Self::Signal>) -> Self::Exports;

    /// Hands on what becomes of the data. Runs in the task of whoever sends it, and in several at a time.
    fn apply(&self, data: <Self::Signal as Signal>::Data<'_>, next: &Fanout<Self::Signal>);

    /// Does with one item what [`Transform::apply`] does, and says what part of it has dropped the item. For
    /// live debugging, from transforms that have parts.
    fn follow(
        &self,
        data: <Self::Signal as Signal>::Data<'_>,
        next: &Fanout<Self::Signal>,
    ) -> Option<String> {
        self.apply(data, next);
        None
    }

    /// Does to the labels of an item what [`Transform::apply`] does to them; false if it drops the item. For
    /// live debugging, from transforms that look at nothing but labels.
    fn edit(&self, _labels: &mut LabelsBuilder) -> Option<bool> {
        None
    }

    /// [`Transform::TICK`] for these arguments: none if they keep nothing for a time.
    fn tick(&self) -> Option<Duration> {
        Self::TICK
    }

    /// Hands on what was kept for long enough, or everything.
    fn release(&self, _all: bool, _next: &Fanout<Self::Signal>) {}

    /// Whether it has something that [`Transform::release`] will hand on.
    fn keeps(&self) -> bool {
        false
    }

    /// Whether whoever sends has to wait for this one.
    fn room(&self) -> Room {
        Room::Free
    }

    /// Counts the items of a request that a source rejected while [`Transform::room`] blocked it.
    fn count_rejected(&self, _kind: <Self::Signal as Signal>::Kind, _items: usize) {}
}

/// Longer than any data is in a transform.
const ON_THE_WAY: Duration = Duration::from_millis(50);

/// A transform as a component.
pub struct Transformer<T: Transform> {
    receiver: Receiver<T::Signal>,
    stage: Arc<ArcSwap<Stage<T>>>,
}

/// How the health ends of a component that drops everything.
const NOTHING_PASSES: &str = " in the last minute none has passed";
/// How often it is looked at whether anything passes.
const LOOK_EVERY: Duration = Duration::from_secs(60);

/// Replaced as a whole, so that no data is edited by old rules and sent to new receivers.
struct Stage<T: Transform> {
    transform: T,
    next: Fanout<T::Signal>,
    tap: Tap,
    /// How many items came.
    taken: AtomicU64,
}

impl<T: Transform> Stage<T> {
    fn new(arguments: &T::Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let next = Fanout::new(T::outputs(arguments), setup).map_err(BuildError::new)?;
        Ok(Self {
            transform: T::new(arguments, setup)?,
            next,
            tap: setup.tap().clone(),
            taken: AtomicU64::new(0),
        })
    }

    /// Says so if much has come since the last look and nothing has passed: `passed` is what had until then.
    fn look(&self, passed: &mut u64, health: &HealthCell) {
        let (taken, before) = (self.taken.swap(0, Ordering::Relaxed), *passed);
        *passed = self.next.forwarded();
        // What the transform itself has said of its data stays.
        let is_own = |message: &str| message == T::ACTIVITY || message.ends_with(NOTHING_PASSES);
        if self.next.is_nobody() || !is_own(&health.get().message) {
            return;
        }
        if taken > 0 && *passed == before && !self.transform.keeps() {
            health.flawed(format!("{}: of {taken} {}{NOTHING_PASSES}", T::ACTIVITY, T::Signal::ITEMS));
        } else if taken > 0 {
            health.healthy(T::ACTIVITY);
        }
    }

    fn release(&self, all: bool) {
        self.next.backlog.retry(&self.next);
        self.transform.release(all, &self.next);
    }
}

impl<T: Transform> Component for Transformer<T> {
    const NAME: &'static str = T::NAME;
    const STABILITY: Stability = T::STABILITY;
    type Arguments = T::Arguments;
    type Exports = T::Exports;

    fn permissions(arguments: Option<&T::Arguments>) -> Vec<Permission> {
        T::permissions(arguments)
    }

    fn build(arguments: T::Arguments, setup: &Setup) -> Result<(Self, T::Exports), BuildError> {
        let stage = Stage::<T>::new(&arguments, setup)?;
        let receiver = setup.receiver();
        let exports = stage.transform.exports(receiver.clone());
        let stage = Arc::new(ArcSwap::from_pointee(stage));
        receiver.fill(Entrance(stage.clone()));
        Ok((Self { receiver, stage }, exports))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy(T::ACTIVITY);
        let (mut looks, mut passed) = (tokio::time::interval(LOOK_EVERY), 0);
        loop {
            let tick = self.stage.load().transform.tick();
            let tick = if self.stage.load().next.backlog.is_empty() { tick } else { Some(RETRY_INTERVAL) };
            let tick = async {
                match tick {
                    Some(tick) => tokio::time::sleep(tick).await,
                    None => pending().await,
                }
            };
            let event = tokio::select! {
                biased;
                event = context.next() => event,
                _ = looks.tick() => {
                    self.stage.load().look(&mut passed, context.health());
                    continue;
                }
                () = tick => {
                    context.setup().supervisor().catch(|| self.stage.load().release(false));
                    continue;
                }
            };
            match event {
                // After a panic the next event is the stop, which still releases the buffered data.
                Event::Update(arguments) => {
                    match context.setup().supervisor().catch(|| self.update(&arguments, context.setup())) {
                        Some(Ok(exports)) => context.export(exports),
                        Some(Err(error)) => context.health().refused(error),
                        None => {}
                    }
                }
                Event::Debug(_) => {}
                Event::Stop(_) => break,
            }
        }
        self.receiver.close();
        self.stage.load().release(true);
        if T::TICK.is_some() {
            // Those who were on their way in may have left something.
            tokio::time::sleep(ON_THE_WAY).await;
            self.stage.load().release(true);
        }
        let stage = self.stage.load_full();
        stage.next.backlog.drain(&stage.next).await;
        Ok(())
    }
}

impl<T: Transform> Transformer<T> {
    /// Takes up new arguments.
    ///
    /// # Errors
    /// They can't work; everything is as before.
    pub fn update(&self, arguments: &T::Arguments, setup: &Setup) -> Result<T::Exports, BuildError> {
        let mut stage = Stage::<T>::new(arguments, setup)?;
        stage.next.backlog = self.stage.load().next.backlog.clone();
        let exports = stage.transform.exports(self.receiver.clone());
        setup.health().healthy(T::ACTIVITY); // before the data says what is odd about the new arguments
        let mut before = self.stage.swap(Arc::new(stage));
        if T::TICK.is_some() {
            // Data that still passes may leave something there.
            while Arc::get_mut(&mut before).is_none() {
                std::thread::yield_now();
            }
            before.transform.release(true, &self.stage.load().next);
        }
        Ok(exports)
    }
}

struct Entrance<T: Transform>(Arc<ArcSwap<Stage<T>>>);

impl<T: Transform> Consume<T::Signal> for Entrance<T> {
    fn consume(&self, data: <T::Signal as Signal>::Data<'_>) {
        let stage = self.0.load();
        stage.taken.fetch_add(T::Signal::count(&data) as u64, Ordering::Relaxed);
        if stage.tap.is_open() {
            watched::apply(&stage.transform, data, &stage.next, &stage.tap);
        } else {
            stage.transform.apply(data, &stage.next);
        }
    }

    fn queues(&self, kind: <T::Signal as Signal>::Kind, visit: &mut dyn FnMut(&dyn QueueControl)) {
        let stage = self.0.load();
        if let Some(made) = T::MAKES {
            // Only room counts: what came is done with here.
            return visit(&NoQueue(stage.next.room(made)));
        }
        if T::TICK.is_none() {
            return stage.next.queues(kind, visit);
        }
        let is_blocked = stage.transform.room() == Room::Blocked;
        Passage { is_blocked, flush: &|| stage.release(true) }.queues(&stage.next, kind, visit);
        if is_blocked {
            visit(&Blocking(&|items| stage.transform.count_rejected(kind, items)));
        }
    }
}

/// Represents a transform that blocks its sources, and reports their rejected requests to it.
struct Blocking<'a>(&'a dyn Fn(usize));

impl QueueControl for Blocking<'_> {
    fn room(&self) -> Room {
        Room::Blocked
    }

    fn is_durable(&self) -> bool {
        false
    }

    fn flush(&self) {}

    fn pause(&self, _: u64) {}

    fn resume(&self, _: u64) {}

    fn is_acknowledged(&self, _: u64) -> bool {
        true
    }

    fn count_rejected(&self, items: usize) {
        (self.0)(items);
    }
}
