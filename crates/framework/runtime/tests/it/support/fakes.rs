//! The fake components: the general-purpose `fake.node`, and one for each stability level.

use std::net::TcpListener;
use std::sync::Arc;

use bytes::Bytes;
use component::{
    BuildError, Component, ComponentHttp, Context, Event, HttpReply, HttpRequest, MetricsReceiver, NoExports,
    Offer, Offered, Registration, RunError, Setup, Unsettled,
};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use model::Batch;
use model::flow::{Consume, NoQueue, QueueControl, Room, Samples};
use prometheus::Gauge;
use syntax::{Block, Secret, Stability, Value};
use tokio::sync::mpsc;

use super::stage::{Cue, Stage};

pub static COMPONENTS: &[Registration] = &[
    Registration::of::<Node>(),
    Registration::of::<Slot>(),
    Registration::of::<Library>(),
    Registration::of::<Experimental>(),
    Registration::of::<Other>(),
    Registration::of::<Shadowing>(),
];

/// Exports `value` as `out`, references the values in `inputs`, and misbehaves on demand.
pub struct Node {
    arguments: Arguments,
    stage: Arc<Stage>,
    cues: mpsc::UnboundedReceiver<Cue>,
    receiver: MetricsReceiver,
    _listener: Option<TcpListener>,
}

#[derive(Clone, Debug, PartialEq, Block)]
pub struct Arguments {
    /// Exported as `out`.
    value: Value,
    /// References.
    inputs: Vec<Value>,
    /// Receivers, as `forward_to` has them.
    forward_to: Vec<MetricsReceiver>,
    /// A typed attribute.
    count: i64,
    /// Needs a lower stability than the component.
    experiment: bool,
    /// Never shown.
    password: Secret,
    /// The build fails with this message.
    build_error: String,
    /// The build panics with this message.
    build_panic: String,
    /// The build waits until the test lets it.
    build_blocks: bool,
    /// Answers HTTP requests.
    serve: bool,
    /// Exports nothing before it is cued.
    late: bool,
    /// Holds nothing any more once it is told to stop.
    lets_go: bool,
    /// Listens on this port of 127.0.0.1.
    port: u16,
}

#[derive(Clone, Debug, PartialEq, Block)]
pub struct Exports {
    out: Value,
    #[syntax(attr, required)]
    receiver: MetricsReceiver,
}

impl Component for Node {
    const NAME: &'static str = "fake.node";
    type Arguments = Arguments;
    type Exports = Exports;

    fn unsettled(arguments: &Arguments) -> Vec<Unsettled> {
        arguments.experiment.then(|| Unsettled::experimental("argument \"experiment\"")).into_iter().collect()
    }

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let stage = setup.services().get::<Stage>().unwrap();
        // Check that the build runs inside the data runtime.
        tokio::runtime::Handle::try_current().map_err(BuildError::new)?;
        if arguments.build_blocks {
            stage.write(format!("building {}", setup.id()));
            stage.wait_for_builds();
        }
        if !arguments.build_error.is_empty() {
            return Err(BuildError::new(&arguments.build_error));
        }
        assert!(arguments.build_panic.is_empty(), "{}", arguments.build_panic);
        let receiver = setup.receiver();
        receiver.fill(Input(setup.id().to_owned(), stage.clone()));
        assert!(!stage.has_fault("build", setup.id()), "fault in build");
        let listener =
            Some(arguments.port).filter(|port| *port > 0).map(|port| TcpListener::bind(("127.0.0.1", port)));
        let listener = listener.transpose().map_err(BuildError::new)?;
        stage.write(format!("build {}", setup.id()));
        let built = Gauge::new("fake_built", "A fake was built.").unwrap();
        built.set(1.0);
        setup.registry().register(Box::new(built)).unwrap();
        if arguments.serve {
            setup.serve(Arc::new(Echo(setup.id().to_owned(), stage.clone())));
        }
        setup.health().healthy("fine");
        if arguments.late {
            setup.exports_follow();
        }
        let exports = Exports { out: arguments.value.clone(), receiver: receiver.clone() };
        let cues = stage.enter(setup.id());
        Ok((Self { arguments, stage, cues, receiver, _listener: listener }, exports))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let id = context.setup().id().to_owned();
        self.stage.write(format!("run {id}"));
        loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments)
                        if !arguments.build_error.is_empty() || self.stage.has_fault("reject", &id) =>
                    {
                        self.stage.write(format!("reject {id}"));
                        context.health().refused(format!("unusable: {}", arguments.build_error));
                    }
                    Event::Update(arguments) => {
                        assert!(!self.stage.has_fault("update", &id), "fault in update");
                        if self.stage.has_fault("block", &id) {
                            self.stage.until_released(&id).await;
                        }
                        if self.stage.script().contains(&format!("reject {id}")) {
                            context.health().healthy("fine");
                        }
                        self.stage.write(format!("update {id} {} {}", arguments.value, arguments.count));
                        self.arguments = arguments;
                        self.export(&mut context, self.arguments.value.clone());
                    }
                    Event::Debug(reply) => reply.send(&DebugInfo { value: self.arguments.value.clone() }),
                    Event::Stop(reason) => {
                        self.stage.write(format!("stop {id} {reason:?}"));
                        if self.arguments.lets_go {
                            context.setup().let_go();
                        }
                        self.stage.until_released(&id).await;
                        self.stage.write(format!("end {id}"));
                        return Ok(());
                    }
                },
                Some(cue) = self.cues.recv() => match cue {
                    Cue::Export(value) => self.export(&mut context, value),
                    Cue::Healthy(message) => context.health().healthy(message),
                    Cue::Unhealthy(message) => context.health().unhealthy(message),
                    Cue::Return(result) => return result.map_err(RunError::new),
                    Cue::Panic(message) => panic!("{message}"),
                    Cue::PanicInTask(message) => drop(component::spawn(async move {
                        // Nested, because a task inherits its component from the task that spawns it.
                        drop(component::spawn(async move { assert!(message.is_empty(), "{message}") }));
                    })),
                    Cue::Haunt(value) => {
                        tokio::spawn(async move {
                            self.stage.until_released(&id).await;
                            self.export(&mut context, value);
                            self.stage.write(format!("late-export {id}"));
                        });
                        return Ok(());
                    }
                },
            }
        }
    }
}

impl Node {
    fn export(&self, context: &mut Context<Self>, out: Value) {
        context.export(Exports { out, receiver: self.receiver.clone() });
    }
}

/// The consumer behind the receiver of a `fake.node`.
struct Input(String, Arc<Stage>);

impl Consume<Samples> for Input {
    fn consume(&self, _: Batch) {
        assert!(!self.1.has_fault("consume", &self.0), "fault in consume");
        self.1.write(format!("consume {}", self.0));
    }

    fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
        assert!(!self.1.has_fault("queues", &self.0), "fault in queues");
        visit(&NoQueue(Room::Free));
    }
}

#[derive(Clone, Debug, PartialEq, Block)]
struct DebugInfo {
    value: Value,
}

/// Exports nothing but a receiver.
pub struct Slot;

#[derive(Clone, Debug, PartialEq, Block)]
pub struct SlotArguments {
    count: i64,
}

#[derive(Clone, Debug, PartialEq, Block)]
pub struct SlotExports {
    #[syntax(attr, required)]
    receiver: MetricsReceiver,
}

impl Component for Slot {
    const NAME: &'static str = "fake.slot";
    type Arguments = SlotArguments;
    type Exports = SlotExports;

    fn build(_: SlotArguments, setup: &Setup) -> Result<(Self, SlotExports), BuildError> {
        Ok((Self, SlotExports { receiver: MetricsReceiver::new(setup.id()) }))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        context.stopped().await;
        Ok(())
    }
}

/// Offers the content that it receives as a cue.
pub struct Library(Arc<Stage>, mpsc::UnboundedReceiver<Cue>);

#[derive(Clone, Debug, PartialEq, Block)]
pub struct LibraryArguments {
    version: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Block)]
pub struct LibraryExports {
    #[syntax(attr, required)]
    definitions: Offer,
}

impl Component for Library {
    const NAME: &'static str = "import.fake";
    type Arguments = LibraryArguments;
    type Exports = LibraryExports;

    fn build(_: LibraryArguments, setup: &Setup) -> Result<(Self, LibraryExports), BuildError> {
        setup.exports_follow();
        let stage = setup.services().get::<Stage>().unwrap();
        let cues = stage.enter(setup.id());
        Ok((Self(stage, cues), LibraryExports::default()))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Stop(_) => return Ok(()),
                    Event::Update(arguments) => self.0.write(format!("fetch {}", arguments.version)),
                    Event::Debug(_) => {}
                },
                Some(Cue::Export(text)) = self.1.recv() => {
                    let files = vec![("lib.alloy".to_owned(), syntax::text_from_value(&text).unwrap().into_owned())];
                    let offered = Offered { files, ..Offered::default() };
                    context.export(LibraryExports { definitions: Offer(offered.into()) });
                }
            }
        }
    }
}

/// Responds with the component's ID and the request path.
struct Echo(String, Arc<Stage>);

impl ComponentHttp for Echo {
    fn call(&self, request: HttpRequest) -> BoxFuture<'static, HttpReply> {
        assert!(!self.1.has_fault("serve", &self.0), "fault in serve");
        let body = format!("{} {}", self.0, request.uri().path());
        async move { http::Response::new(Bytes::from(body)) }.boxed()
    }
}

/// A component that only waits for its stop.
macro_rules! waiting {
    ($type:ident, $name:literal, $stability:expr) => {
        pub struct $type;

        impl Component for $type {
            const NAME: &'static str = $name;
            const STABILITY: Stability = $stability;
            type Arguments = NoExports;
            type Exports = NoExports;

            fn build(_: NoExports, _: &Setup) -> Result<(Self, NoExports), BuildError> {
                Ok((Self, NoExports {}))
            }

            async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
                context.stopped().await;
                Ok(())
            }
        }
    };
}

waiting!(Experimental, "fake.experimental", Stability::Experimental);
waiting!(Other, "other.kind.deep", Stability::GenerallyAvailable);
waiting!(Shadowing, "string.fake", Stability::GenerallyAvailable);
