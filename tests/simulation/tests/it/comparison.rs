//! Without `clustering` blocks, queries return the same for a cluster as for one undisturbed node.

use std::collections::BTreeSet;
use std::time::Duration;

use loadtest::clock::millis;
use rig::chaos::Seeds;
use rig::comparison::{GATEWAY, Input, PIPELINES, Pipeline, SERVICES, Store};

use crate::testbed::lockstep::{BackendFault, Lockstep};
use crate::virtual_time::EPOCH;

/// What happens to a cluster of three nodes during the traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Steady,
    /// Pods send some exports of metrics immediately after each other.
    Bursts,
    Rollout,
    Scaling,
    Outage,
    RolloutInOutage,
    /// The backend throttles one tenant, while a node is added and another is removed.
    ThrottledTenant,
    ShortPauses,
    LongPauses,
}

impl Event {
    const fn pauses_secs(self) -> &'static [u64] {
        match self {
            Self::ShortPauses => &[1, 2, 4, 5, 8],
            Self::LongPauses => &[15, 30],
            _ => &[],
        }
    }

    fn perform(self, cluster: &mut Lockstep, input: &Input) {
        let seconds = Duration::from_secs;
        let gap = |number| Duration::from_millis(5_000 + input.random("gap", number) % 10_000);
        let roll_out = |cluster: &mut Lockstep| {
            for node in [3, 2, 1] {
                cluster.remove(&[node]);
                cluster.add(&[node]);
                cluster.wait(gap(node as u64));
            }
        };

        cluster.wait(gap(0));
        match self {
            Self::Steady | Self::Bursts => {}
            Self::Rollout => roll_out(cluster),
            Self::Scaling => {
                cluster.add(&[4, 5, 6]);
                cluster.wait(seconds(35) + gap(1));
                cluster.remove(&[4, 5, 6]);
            }
            Self::Outage => {
                cluster.set_fault(Some(BackendFault::Outage));
                cluster.wait(seconds(60));
            }
            Self::RolloutInOutage => {
                cluster.set_fault(Some(BackendFault::Outage));
                cluster.wait(seconds(15));
                roll_out(cluster);
            }
            Self::ThrottledTenant => {
                cluster.set_fault(Some(BackendFault::Throttled(SERVICES[1])));
                cluster.wait(seconds(15));
                cluster.add(&[4]);
                // Longer than the default of `--cluster.backlog-wait`.
                cluster.wait(seconds(70));
                cluster.remove(&[1]);
                cluster.wait(gap(1));
            }
            Self::ShortPauses | Self::LongPauses => {
                for &length in self.pauses_secs() {
                    cluster.pause(1 + input.random("paused", length) as usize % 3, seconds(length));
                    cluster.wait(gap(length));
                }
            }
        }
        cluster.set_fault(None);
    }
}

/// Runs the pipelines side by side. Returns the differences by pipeline, and the log of the cluster.
fn run(event: Event, seed: u64, pipelines: &[&'static Pipeline]) -> (Vec<(&'static str, String)>, String) {
    // Aggregation windows are aligned to the clock, so each seed starts at another point of a window.
    let start_ms = millis(EPOCH + Duration::from_secs(60 + seed % 61));
    let input = Input { seed, start_ms, has_bursts: event == Event::Bursts };
    let (single, _) = Lockstep::start(&[1], pipelines, input).finish();

    let mut cluster = Lockstep::start(&[1, 2, 3], pipelines, input);
    event.perform(&mut cluster, &input);
    let (several, log) = cluster.finish();

    let empty = Store::default();
    let differences = pipelines.iter().flat_map(|pipeline| {
        let [single, several] = [&single, &several].map(|stores| stores.get(pipeline.name).unwrap_or(&empty));
        let differences = pipeline.compare(single, several, &input, event.pauses_secs());

        differences.into_iter().map(|difference| (pipeline.name, difference))
    });
    (differences.collect(), log)
}

pub fn check(event: Event, default_seeds: &str, default_pipelines: &'static [Pipeline]) {
    let pipelines = match std::env::var("SIMULATION_PIPELINE") {
        Ok(name) => Vec::from_iter(PIPELINES.iter().filter(|pipeline| pipeline.name == name)),
        Err(_) => Vec::from_iter(default_pipelines),
    };
    assert!(!pipelines.is_empty(), "SIMULATION_PIPELINE is not the name of a pipeline");

    let Seeds(seeds) = std::env::var("SIMULATION_SEEDS").as_deref().unwrap_or(default_seeds).parse().unwrap();
    let mut failed = BTreeSet::new();

    for seed in seeds {
        let (differences, log) = run(event, seed, &pipelines);
        if !differences.is_empty() || std::env::var_os("SIMULATION_LOG").is_some() {
            println!("{log}");
        }
        for (pipeline, difference) in differences {
            println!("{event:?}, seed {seed}, {pipeline}: {difference}");
            failed.insert(pipeline);
        }
    }

    assert!(failed.is_empty(), "the cluster differs from one node in {failed:?}");
}

#[test]
fn steady_cluster_equals_one_node() {
    check(Event::Steady, "1", PIPELINES);
}

#[test]
fn rollout_changes_no_result() {
    check(Event::Rollout, "3", &[GATEWAY]);
}
