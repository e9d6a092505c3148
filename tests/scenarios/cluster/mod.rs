//! Membership, the sharing of targets and rollouts.

mod cluster_tls;
mod compose;
mod defaults;
mod explain;
mod guarantees;
mod real_prometheus;
mod target_moves;
mod zones;
