//! Membership, the sharing of targets and rollouts.

mod admission;
mod chaos;
mod clock_skew;
mod clustering;
mod comparison;
mod equal_labels;
mod guarantees;
mod network_partition;
mod peer_discovery;
mod rollouts;
mod untrusted_peers;
