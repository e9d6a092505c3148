//! A component that forwards metrics, with selectable faults.

use component::{
    BuildError, Component, Context, Event, Fanout, MetricsReceiver, Registration, Replicas, RunError,
    Services, Setup,
};
use model::Batch;
use model::flow::{Consume, Samples, Visitor};
use prometheus::IntCounter;
use syntax::{Block, Secret};

/// The faults.
const NO_FAULT: u8 = 0;
const OMITS_QUEUES: u8 = 1;
const EXPOSES_SECRET: u8 = 2;
const LOGS_SECRET: u8 = 3;
const EXITS_ON_BAD_ARGUMENTS: u8 = 4;
const LEAKS_TASK: u8 = 5;
const LEAKS_METRIC: u8 = 6;
const LACKS_LIVE_DEBUGGING: u8 = 7;
const HIDES_REJECTED_UPDATE: u8 = 8;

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
    Registration::of::<FaultyComponent<NO_FAULT>>(Replicas::Local),
    Registration::of::<FaultyComponent<OMITS_QUEUES>>(Replicas::Local),
    Registration::of::<FaultyComponent<EXPOSES_SECRET>>(Replicas::Local),
    Registration::of::<FaultyComponent<LOGS_SECRET>>(Replicas::Local),
    Registration::of::<FaultyComponent<EXITS_ON_BAD_ARGUMENTS>>(Replicas::Local),
    Registration::of::<FaultyComponent<LEAKS_TASK>>(Replicas::Local),
    Registration::of::<FaultyComponent<LEAKS_METRIC>>(Replicas::Local),
    Registration::of::<FaultyComponent<LACKS_LIVE_DEBUGGING>>(Replicas::Local),
    Registration::of::<FaultyComponent<HIDES_REJECTED_UPDATE>>(Replicas::Local),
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

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        if self.1 {
            self.0.walk((), visitor);
        }
    }
}

impl<const FAULT: u8> Component for FaultyComponent<FAULT> {
    const NAME: &'static str = NAMES[FAULT as usize];
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        // The contract requires a failed reload only for arguments that also fail a start.
        if FAULT == HIDES_REJECTED_UPDATE && arguments.level > 10 {
            return Err(BuildError::new("level must be at most 10"));
        }
        let receiver = MetricsReceiver::new(setup.id());
        let detached = Setup::detached(setup.id(), setup.data_path(), Services::default());
        let fanout_setup = if FAULT == LACKS_LIVE_DEBUGGING { &detached } else { setup };
        let fanout = Fanout::new(arguments.forward_to, fanout_setup).map_err(BuildError::new)?;
        receiver.fill(FaultyInput(fanout, FAULT != OMITS_QUEUES));
        let mut health_message = "fine".to_owned();
        match FAULT {
            EXPOSES_SECRET => health_message = format!("logged in with {}", arguments.password.expose()),
            LOGS_SECRET => tracing::info!("logged in with {}", arguments.password.expose()),
            LEAKS_TASK => drop(tokio::spawn(std::future::pending::<()>())),
            LEAKS_METRIC => {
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
                    EXITS_ON_BAD_ARGUMENTS => return Err(RunError::new("the level is too high")),
                    HIDES_REJECTED_UPDATE => context.health().unhealthy("level must be at most 10"),
                    _ => context.health().reject_update("level must be at most 10"),
                },
                Event::Update(_) => context.health().healthy("fine"),
                Event::Debug(_) => {}
                Event::Stop(_) => return Ok(()),
            }
        }
    }
}
