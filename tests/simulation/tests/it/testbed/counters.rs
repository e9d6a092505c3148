//! `prometheus.source.simulated`, which pushes counters of its node, as a connector does.

use std::sync::Arc;
use std::time::Duration;

use component::{
    BuildError, Component, Context, Fanout, MetricsReceiver, NoExports, RunError, Setup, WorkOutcome,
};
use model::flow::Consume as _;
use model::{Batch, Layout, LayoutBuilder};
use syntax::Block;
use tokio::time::sleep;

use super::discovery::Empty;
use super::surroundings::Uplink;
use crate::virtual_time::now_ms;

/// The number of counters. Each grows by 1 per second.
pub const COUNTERS: usize = 20;
const INTERVAL: Duration = Duration::from_secs(5);

pub fn counter_name(number: usize) -> String {
    format!("pushed_{number}_total")
}

pub struct Source {
    next: Fanout,
    layout: Arc<Layout>,
}

#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// The components that get the counters.
    #[syntax(required)]
    forward_to: Vec<MetricsReceiver>,
}

impl Component for Source {
    const NAME: &'static str = "prometheus.source.simulated";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let node = setup.services().get::<Arc<Uplink>>().unwrap().node.to_string();
        let mut layout = LayoutBuilder::default();
        for name in (0..COUNTERS).map(counter_name) {
            layout.push([("__name__", &*name), ("job", "pushed"), ("node", &*node)].into_iter()).unwrap();
        }

        let next = Fanout::new(arguments.forward_to, setup).unwrap();
        Ok((Self { next, layout: Arc::new(layout.finish()) }, NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy("pushing");

        while !matches!(context.run_until_event(&Empty {}, sleep(INTERVAL)).await, WorkOutcome::Stop) {
            let now = now_ms();
            self.next.consume(Batch::new(1, self.layout.clone(), now, vec![now as f64 / 1000.0; COUNTERS]));
        }
        Ok(())
    }
}
