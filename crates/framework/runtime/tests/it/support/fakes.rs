//! The fake components: the general-purpose `fake.node`, and one for each stability level.

use std::net::TcpListener;
use std::sync::Arc;

use bytes::Bytes;
use component::{
    BuildError, Component, ComponentHttp, Context, Event, HttpReply, HttpRequest, MetricsReceiver,
    ModuleSource, ModuleSourceData, NoExports, Registration, Replicas, RunError, Setup, UnstableFeature,
    WiringListener,
};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use model::Batch;
use model::flow::{Capacity, Consume, Samples, Visitor};
use prometheus::Gauge;
use syntax::{Block, FromValue as _, Secret, Stability, Value};
use tokio::sync::mpsc;

use super::director::{Director, FakeCommand};

pub static COMPONENTS: &[Registration] = &[
    Registration::of::<Node>(Replicas::Local),
    Registration::of::<Slot>(Replicas::Local),
    Registration::of::<Library>(Replicas::Local),
    Registration::of::<Experimental>(Replicas::Local),
    Registration::of::<Other>(Replicas::Local),
    Registration::of::<Shadowing>(Replicas::Local),
];

/// Exports `value` as `out`, references the values in `inputs`, and misbehaves on demand.
pub struct Node {
    arguments: Arguments,
    director: Arc<Director>,
    commands: mpsc::UnboundedReceiver<FakeCommand>,
    receiver: MetricsReceiver,
    _listener: Option<TcpListener>,
    _wiring: Arc<Input>,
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
    /// A secret, which must always be redacted.
    password: Secret,
    /// The build fails with this message.
    build_error: String,
    /// The build panics with this message.
    build_panic: String,
    /// The build blocks until the test unblocks it.
    build_blocks: bool,
    /// Serves HTTP requests.
    serve: bool,
    /// Defers its exports until it receives an export command.
    late: bool,
    /// Releases its resources as soon as it receives the stop signal.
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

    fn unstable_features(arguments: &Arguments) -> Vec<UnstableFeature> {
        arguments
            .experiment
            .then(|| UnstableFeature::experimental("argument \"experiment\""))
            .into_iter()
            .collect()
    }

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let director = setup.services().get::<Director>().unwrap();
        // Check that the build runs inside the data runtime.
        tokio::runtime::Handle::try_current().map_err(BuildError::new)?;
        if arguments.build_blocks {
            director.record(format!("building {}", setup.id()));
            director.wait_for_builds();
        }
        if !arguments.build_error.is_empty() {
            return Err(BuildError::new(&arguments.build_error));
        }
        assert!(arguments.build_panic.is_empty(), "{}", arguments.build_panic);
        let receiver = setup.receiver();
        receiver.fill(Input(setup.id().to_owned(), director.clone()));
        assert!(!director.has_fault("build", setup.id()), "fault in build");
        let listener =
            Some(arguments.port).filter(|port| *port > 0).map(|port| TcpListener::bind(("127.0.0.1", port)));
        let listener = listener.transpose().map_err(BuildError::new)?;
        director.record(format!("build {}", setup.id()));
        let built = Gauge::new("fake_built", "A fake was built.").unwrap();
        built.set(1.0);
        setup.registry().register(Box::new(built)).unwrap();
        if arguments.serve {
            setup.serve(Arc::new(Echo(setup.id().to_owned(), director.clone())));
        }
        setup.health().healthy("fine");
        if arguments.late {
            setup.defer_exports();
        }
        let exports = Exports { out: arguments.value.clone(), receiver: receiver.clone() };
        let commands = director.register(setup.id());
        let wiring = Arc::new(Input(setup.id().to_owned(), director.clone()));
        setup.listen_to_wiring(&wiring);
        Ok((Self { arguments, director, commands, receiver, _listener: listener, _wiring: wiring }, exports))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let id = context.setup().id().to_owned();
        self.director.record(format!("run {id}"));
        loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments)
                        if !arguments.build_error.is_empty() || self.director.has_fault("reject", &id) =>
                    {
                        self.director.record(format!("reject {id}"));
                        context.health().reject_update(format!("unusable: {}", arguments.build_error));
                    }
                    Event::Update(arguments) => {
                        assert!(!self.director.has_fault("update", &id), "fault in update");
                        if self.director.has_fault("block", &id) {
                            self.director.wait_until_released(&id).await;
                        }
                        if self.director.events().contains(&format!("reject {id}")) {
                            context.health().healthy("fine");
                        }
                        self.director.record(format!("update {id} {} {}", arguments.value, arguments.count));
                        self.arguments = arguments;
                        if !self.director.has_fault("fetch", &id) { self.export(&mut context, self.arguments.value.clone()); }
                    }
                    Event::Debug(reply) => reply.send(&DebugInfo { value: self.arguments.value.clone() }),
                    Event::Stop(reason) => {
                        self.director.record(format!("stop {id} {reason:?}"));
                        if self.arguments.lets_go {
                            context.setup().release_resources();
                        }
                        self.director.wait_until_released(&id).await;
                        self.director.record(format!("end {id}"));
                        return Ok(());
                    }
                },
                Some(command) = self.commands.recv() => match command {
                    FakeCommand::Export(value) => self.export(&mut context, value),
                    FakeCommand::Healthy(message) => context.health().healthy(message),
                    FakeCommand::Unhealthy(message) => context.health().unhealthy(message),
                    FakeCommand::Return(result) => return result.map_err(RunError::new),
                    FakeCommand::Panic(message) => panic!("{message}"),
                    FakeCommand::PanicInTask(message) => drop(component::spawn(async move {
                        // Nested, because a task inherits its component from the task that spawns it.
                        drop(component::spawn(async move { assert!(message.is_empty(), "{message}") }));
                    })),
                    FakeCommand::ExportAfterExit(value) => {
                        tokio::spawn(async move {
                            self.director.wait_until_released(&id).await;
                            self.export(&mut context, value);
                            self.director.record(format!("late-export {id}"));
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
struct Input(String, Arc<Director>);

impl Consume<Samples> for Input {
    fn consume(&self, _: Batch) {
        assert!(!self.1.has_fault("consume", &self.0), "fault in consume");
        self.1.record(format!("consume {}", self.0));
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        assert!(!self.1.has_fault("queues", &self.0), "fault in queues");
        visitor.gate(&Capacity::Available);
    }
}

impl WiringListener for Input {
    fn wired(&self) {
        if self.1.has_fault("record-wiring", &self.0) {
            self.1.record(format!("wired {}", self.0));
        }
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

/// Exports the content of each export command as a module source. A list is the content and its directory.
pub struct Library(Arc<Director>, mpsc::UnboundedReceiver<FakeCommand>);

#[derive(Clone, Debug, PartialEq, Block)]
pub struct LibraryArguments {
    version: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Block)]
pub struct LibraryExports {
    #[syntax(attr, required)]
    definitions: ModuleSource,
}

impl Component for Library {
    const NAME: &'static str = "import.fake";
    type Arguments = LibraryArguments;
    type Exports = LibraryExports;

    fn build(_: LibraryArguments, setup: &Setup) -> Result<(Self, LibraryExports), BuildError> {
        setup.defer_exports();
        let director = setup.services().get::<Director>().unwrap();
        let commands = director.register(setup.id());
        Ok((Self(director, commands), LibraryExports::default()))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Stop(_) => return Ok(()),
                    Event::Update(arguments) => self.0.record(format!("fetch {}", arguments.version)),
                    Event::Debug(_) => {}
                },
                Some(FakeCommand::Export(value)) = self.1.recv() => {
                    let parts = Vec::<String>::from_value(&value)
                        .unwrap_or_else(|_| vec![String::from_value(&value).unwrap(), String::new()]);
                    let files = vec![("lib.alloy".to_owned(), parts[0].clone())];
                    let source = ModuleSourceData { files, directory: parts[1].clone(), ..ModuleSourceData::default() };
                    context.export(LibraryExports { definitions: ModuleSource(source.into()) });
                }
            }
        }
    }
}

/// Responds with the component's ID and the request path.
struct Echo(String, Arc<Director>);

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
