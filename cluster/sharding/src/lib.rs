//! Sharding logic as pure functions and sans-IO state machines.
//!
//! [`slots`] determines when a key is due, [`ring`] and [`placement`] which node should own it, [`ownership`]
//! which node does own it, and [`quorum`] which nodes may work during a partition. The `cluster` crate
//! connects them to a network.

mod claim_key;
pub mod ownership;
pub mod placement;
pub mod quorum;
pub mod ring;
pub mod slots;

pub use claim_key::ClaimKey;

/// The name of a node, zone or domain. Reference-counted because it occurs in every message and action.
pub type Name = std::sync::Arc<str>;
