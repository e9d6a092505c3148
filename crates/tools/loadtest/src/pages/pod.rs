//! The identity of a simulated pod.

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Returns a pseudo-random number for two inputs.
pub fn mix(seed: u64, value: u64) -> u64 {
    xxh3_64_with_seed([seed, value].map(u64::to_le_bytes).as_flattened(), 0)
}

/// A pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pod {
    /// Distinguishes the replicas of a Deployment.
    pub node: u64,
    /// The number of its Deployment.
    pub deployment: u64,
    /// Distinguishes the pod from those that it replaces.
    pub generation: u64,
}

impl Pod {
    /// Returns the seed of its values.
    pub fn seed(self) -> u64 {
        mix(mix(self.node, self.deployment), self.generation)
    }

    /// Returns a name such as a ReplicaSet generates.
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
