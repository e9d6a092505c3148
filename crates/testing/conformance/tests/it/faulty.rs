//! A component that forwards metrics, with selectable faults.

use component::{
    BuildError, Component, Context, Event, Fanout, MetricsReceiver, Registration, RunError, Services, Setup,
};
use model::Batch;
use model::flow::{Consume, QueueControl, Samples};
use prometheus::IntCounter;
use syntax::{Block, Secret};

/// The faults.
const NO_FAULT: u8 = 0;
const QUEUES: u8 = 1;
const SECRET: u8 = 2;
const LOGGED: u8 = 3;
const ARGUMENTS: u8 = 4;
const TASK: u8 = 5;
const METRIC: u8 = 6;
const HIDDEN: u8 = 7;
const UNREPORTED: u8 = 8;

const NAMES: [&str; 9] = [
    "wrong.nothing",
    "wrong.queues",
    "wrong.secret",
    "wrong.logged",
    "wrong.arguments",
    "wrong.task",
    "wrong.metric",
    "wrong.hidden",
    "wrong.unreported",
];

pub static COMPONENTS: &[Registration] = &[
    Registration::of::<FaultyComponent<NO_FAULT>>(),
    Registration::of::<FaultyComponent<QUEUES>>(),
    Registration::of::<FaultyComponent<SECRET>>(),
    Registration::of::<FaultyComponent<LOGGED>>(),
    Registration::of::<FaultyComponent<ARGUMENTS>>(),
    Registration::of::<FaultyComponent<TASK>>(),
    Registration::of::<FaultyComponent<METRIC>>(),
    Registration::of::<FaultyComponent<HIDDEN>>(),
    Registration::of::<FaultyComponent<UNREPORTED>>(),
];

#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    #[syntax(required)]
    forward_to: Vec<MetricsReceiver>,
    /// At most 10. The limit is checked at run time, not during decoding.
    level: u32,
    password: Secret,
}

#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    #[syntax(required)]
    receiver: MetricsReceiver,
}

/// Holds the message that the component reports when it is healthy.
pub struct FaultyComponent<const FAULT: u8>(String);

/// Forwards data, and reports the downstream queues unless that is the fault.
struct FaultyInput(Fanout, bool);

impl Consume<Samples> for FaultyInput {
    fn consume(&self, batch: Batch) {
        self.0.consume(batch);
    }

    fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
        if self.1 {
            self.0.queues((), visit);
        }
    }
}

impl<const FAULT: u8> Component for FaultyComponent<FAULT> {
    const NAME: &'static str = NAMES[FAULT as usize];
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        // The contract requires a failed reload only for arguments that also fail a start.
        if FAULT == UNREPORTED && arguments.level > 10 {
            return Err(BuildError::new("level must be at most 10"));
        }
        let receiver = MetricsReceiver::new(setup.id());
        let detached = Setup::detached(setup.id(), setup.data_path(), Services::default());
        let fanout_setup = if FAULT == HIDDEN { &detached } else { setup };
        let fanout = Fanout::new(arguments.forward_to, fanout_setup).map_err(BuildError::new)?;
        receiver.fill(FaultyInput(fanout, FAULT != QUEUES));
        let mut health_message = "fine".to_owned();
        match FAULT {
            SECRET => health_message = format!("logged in with {}", arguments.password.expose()),
            LOGGED => tracing::info!("logged in with {}", arguments.password.expose()),
            TASK => drop(tokio::spawn(std::future::pending::<()>())),
            METRIC => {
                let counter = IntCounter::new("wrong_total", "A counter in the global registry.").unwrap();
                prometheus::register(Box::new(counter)).unwrap_or_default(); // fails on a rebuild
            }
            _ => {}
        }
        Ok((Self(health_message), Exports { receiver }))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy(&*self.0);
        loop {
            match context.next().await {
                Event::Update(arguments) if arguments.level > 10 => match FAULT {
                    ARGUMENTS => return Err(RunError::new("the level is too high")),
                    UNREPORTED => context.health().unhealthy("level must be at most 10"),
                    _ => context.health().reject_update("level must be at most 10"),
                },
                Event::Update(_) => context.health().healthy("fine"),
                Event::Debug(_) => {}
                Event::Stop(_) => return Ok(()),
            }
        }
    }
}
