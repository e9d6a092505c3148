//! Runs each node of a [`SimulatedCluster`] on a machine of its own, so that it can be paused.

use std::time::Duration;

use rig::chaos::NodeNumber;

use super::SimulatedCluster;
use super::lockstep::machine::{Machine, STEP};
use crate::virtual_time::{EPOCH, Log};

pub struct PausableCluster {
    pub cluster: SimulatedCluster,
    pub log: Log,
    machines: Vec<Machine>,
    /// The time since the Unix epoch.
    pub now: Duration,
}

impl PausableCluster {
    /// Starts the nodes from 1 to `count`.
    pub fn start(cluster: SimulatedCluster, count: usize) -> Self {
        let log = Log::default();
        let numbers = (1..=count).map(NodeNumber);
        numbers.clone().for_each(|number| _ = cluster.pods.get_or_create(number));

        let launch = |number| {
            let machine = Machine::start(EPOCH, &log);
            machine.block_on(cluster.launch(number)).unwrap();
            machine
        };
        let machines = numbers.map(launch).collect();

        Self { cluster, log, machines, now: EPOCH + super::START_DELAY }
    }

    /// Runs all nodes but `paused`, which stops as with SIGSTOP.
    pub fn run(&mut self, length: Duration, paused: Option<usize>) {
        let end = self.now + length;

        while self.now < end {
            self.now += STEP;
            let running = (1..).zip(&self.machines).filter(|(number, _)| Some(*number) != paused);
            running.for_each(|(_, machine)| machine.step(self.now));
        }
    }
}
