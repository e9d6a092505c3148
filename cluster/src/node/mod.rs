//! A cluster node. [`Cluster`] is its public handle. Behind it, `driver` routes inputs to parts that each own
//! their state and perform no I/O:
//!
//! | Part | Decides |
//! |---|---|
//! | `join` | When this node has joined a cluster, holds its name and participates |
//! | `peers` | Which peers are admitted, dialled and probed |
//! | `quorum` | Whether this node may work during a partition |
//! | `majority` | Whether this node may do work that must never be done twice |
//! | `keys` | Which keys are held here, and where they should be |
//! | `leave` | When this node announces its departure |
//! | `view` | When changes are published to `keys` and the application |
//!
//! The parts share a `context` and emit the actions defined in `effect`, which `io` executes.

mod calls;
mod cluster;
mod connectivity;
mod context;
mod discovery_status;
mod driver;
mod effect;
mod input;
mod io;
mod join;
mod join_event;
mod keys;
mod leadership;
mod leave;
mod lost;
mod majority;
mod own_record;
mod peer;
mod peers;
mod placement_job;
mod quorum;
mod start;
mod status;
mod view;

pub use calls::PeerCalls;
pub use cluster::{Cluster, StartError};
pub use connectivity::Connectivity;
pub use discovery_status::{DiscoveryStatus, IncompleteCause, IncompleteDiscovery, Obstacle};
pub use io::ForecastError;
pub use join_event::JoinEvent;
pub use keys::{MoveEntry, MoveLog, MovedWay, NextOwner};
pub use leadership::Leadership;
pub use lost::LostNode;
pub use majority::{LostNodePolicy, Majority, MajorityWatch};
pub use peer::{LeaveReport, Peer};
pub use status::StatusReader;
