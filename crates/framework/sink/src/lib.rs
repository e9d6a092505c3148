//! The bases for components at the edges of the process. A [`Writer`] sends data to endpoints, each with its
//! own queue, and a [`Push`] receives data that clients send.
//!
//! They are separate from the `component` crate, so that a change to the queue or the server rebuilds only
//! the families that use it.

mod counters;
mod disk_queue;
mod folders;
mod gap;
mod listening;
mod names;
mod outputs;
mod post;
mod queued;
mod transfer;
mod writer;

pub use counters::queue_counters;
pub use disk_queue::DiskQueue;
pub use folders::of_endpoint as queue_folder;
pub use listening::{
    Datagrams, Intake, Listener, Push, Pushing, Refusal, check_repeated_labels, json_items, text,
};
pub use names::{Addressed, check_each};
pub use outputs::Outputs;
pub use post::{Address, Answer, EXCERPT, Poster, headers};
pub use queued::Queued;
pub use transfer::Transfer;
pub use writer::{EXIT_DEADLINE, EndpointState, NamedWay, Sending, Started, Writer, Writing};
