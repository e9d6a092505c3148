//! `discovery.simulated`, which lists the simulated targets.

use std::sync::Arc;
use std::time::Duration;

use component::discovery::Exports;
use component::{BuildError, Component, Context, RunError, Setup, WorkOutcome};
use rig::chaos::Fault;
use rig::history::DiscoveryUpdate;
use syntax::Block;
use tokio::time::sleep;

use super::surroundings::Uplink;
use super::targets;
use crate::virtual_time::now_ms;

/// Each node polls on its own, so the nodes disagree about a change for up to this long.
pub const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The usual response time.
const LATENCY: Duration = Duration::from_millis(200);

pub struct Discovery(Arc<Uplink>);

/// The component has neither arguments nor debug information.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Empty {}

impl Component for Discovery {
    const NAME: &'static str = "discovery.simulated";
    type Arguments = Empty;
    type Exports = Exports;

    fn build(_: Empty, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let uplink = setup.services().get::<Arc<Uplink>>().unwrap();

        Ok((Self((*uplink).clone()), Exports::default()))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        let Uplink { node, surroundings, .. } = &*self.0;
        let mut exported = None;
        let mut delay = self.latency();

        while !matches!(context.run_until_event(&Empty {}, sleep(delay)).await, WorkOutcome::Stop) {
            delay = REFRESH_INTERVAL.max(self.latency());
            if surroundings.has(Fault::StaleDiscovery(*node)) {
                context.setup().health().unhealthy("the discovery service is unavailable");
                continue;
            }

            let listed = surroundings.listed.lock().clone();
            if exported.replace(listed.clone()).as_ref() != Some(&listed) {
                let update =
                    DiscoveryUpdate { node: node.to_string(), at_ms: now_ms(), targets: listed.clone() };
                surroundings.discovery_updates.lock().push(update);

                context.export(Exports { targets: Vec::from_iter(listed.map(targets::discovered)).into() });
            }
            context.setup().health().healthy("discovered the targets");
        }
        Ok(())
    }
}

impl Discovery {
    fn latency(&self) -> Duration {
        let slow = self.0.surroundings.faults.lock().iter().find_map(|fault| match fault {
            Fault::SlowDiscovery(latency) => Some(*latency),
            _ => None,
        });
        slow.unwrap_or(LATENCY)
    }
}
