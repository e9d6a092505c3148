//! A node of the cluster. [`Cluster`] is what the product holds; behind it `driver` routes inputs to parts
//! that each own their state and do no I/O:
//!
//! | part | decides |
//! |---|---|
//! | `join` | when this node is in a cluster, has its name, and takes part |
//! | `peers` | who is admitted, who is dialled, who is asked about whom |
//! | `quorum` | whether this node may work while the cluster is split |
//! | `keys` | which keys are held here, and where they should be |
//! | `leave` | when this node says goodbye |
//! | `view` | when `keys` and the product see what has changed |
//!
//! What they share is a `context`, what they ask for an `effect`, and `io` carries it out.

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
mod own_record;
mod peer;
mod peers;
mod placement_job;
mod quorum;
mod start;
mod status;
mod view;

pub use cluster::{Cluster, StartError};
pub use connectivity::Connectivity;
pub use discovery_status::{DiscoveryStatus, IncompleteDiscovery};
pub use io::ForecastError;
pub use join_event::JoinEvent;
pub use keys::{MoveLog, Moved, MovedWay, NextOwner};
pub use leadership::Leadership;
pub use lost::LostNode;
pub use peer::{LeaveReport, Peer};
pub use status::StatusReader;
