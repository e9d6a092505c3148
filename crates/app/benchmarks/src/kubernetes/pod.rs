//! The pods of the simulated cluster, as a function of time.

use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(super) const NODES: u64 = 40;
pub(super) const PODS_PER_NODE: u64 = 40;
/// Each node replaces one random pod in this time.
const REPLACEMENT_PERIOD_MS: u64 = 30_000;

/// Returns a pseudo-random number for two inputs.
pub(super) fn mix(seed: u64, value: u64) -> u64 {
    xxh3_64_with_seed([seed, value].map(u64::to_le_bytes).as_flattened(), 0)
}

/// A pod. The pods in the same position on all nodes form a Deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pod {
    pub node: u64,
    pub deployment: u64,
    /// Distinguishes the pod from those that it replaces.
    pub generation: u64,
}

impl Pod {
    /// Returns the pod of a Deployment that runs on `node` after `elapsed`.
    pub fn at(node: u64, deployment: u64, elapsed: Duration) -> Self {
        let offset_ms = node * REPLACEMENT_PERIOD_MS / NODES;
        let rounds = (elapsed.as_millis() as u64 + offset_ms) / REPLACEMENT_PERIOD_MS;

        let is_replaced = |round: &u64| mix(node, *round) % PODS_PER_NODE == deployment;
        Self { node, deployment, generation: (1..=rounds).rfind(is_replaced).unwrap_or(0) }
    }

    pub fn all_on(node: u64, elapsed: Duration) -> impl Iterator<Item = Self> {
        (0..PODS_PER_NODE).map(move |deployment| Self::at(node, deployment, elapsed))
    }

    pub fn seed(self) -> u64 {
        mix(mix(self.node, self.deployment), self.generation)
    }

    pub fn name(self) -> String {
        let template_hash = mix(0, self.deployment) >> 24;
        format!("service-{}-{template_hash:010x}-{:05x}", self.deployment, self.seed() >> 44)
    }

    /// Returns this pod's counterpart of a recorded UID or container ID.
    pub fn identifier(self, recorded: &str) -> String {
        let seed = xxh3_64_with_seed(recorded.as_bytes(), self.seed());
        let replace = |(position, character): (u64, char)| match character {
            '-' => '-',
            _ => char::from(b"0123456789abcdef"[mix(seed, position) as usize % 16]),
        };
        (0..).zip(recorded.chars()).map(replace).collect()
    }
}
