//! The base for components that send data. A [`Writer`] has endpoints, each with its own queue.
//!
//! It is separate from the `component` crate, so that a change to the queue rebuilds only the families that
//! use it.

mod counters;
mod disk_queue;
mod folders;
mod gap;
mod names;
mod outputs;
mod post;
mod queued;
mod transfer;
mod writer;

pub use counters::queue_counters;
pub use disk_queue::DiskQueue;
pub use folders::of_endpoint as queue_folder;
pub use names::{Addressed, check_each};
pub use outputs::Outputs;
pub use post::{Address, Answer, EXCERPT, Poster, headers};
pub use queued::Queued;
pub use transfer::Transfer;
pub use writer::{EXIT_DEADLINE, EndpointState, NamedWay, Sending, Started, Writer, Writing};
