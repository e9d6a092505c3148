//! The base for components that send data. A [`Writer`] has endpoints, each with its own queue.
//!
//! It is separate from the `component` crate, so that a change to the queue rebuilds only the families that
//! use it.

mod account;
mod connected_queue;
mod counters;
mod disk_queue;
mod endpoint_key;
mod endpoint_spec;
mod footprint;
mod idle_probe;
mod names;
mod ordering;
mod outputs;
mod post;
mod queue_dirs;
mod rejected_ratio;
mod remainder;
mod replacement_buffer;
mod running_endpoint;
mod tenant;
mod transfer;
mod transport;
mod writer;

pub use self::transfer::{ProbeCoverage, Reachability};
pub use ::transfer::Router as BacklogRouter;
#[doc(hidden)]
pub use ::transfer::fuzz_frame;
pub use counters::queue_counters;
pub use disk_queue::DiskQueue;
pub use endpoint_key::{EndpointKey, Tolerance, TransferScope};
pub use endpoint_spec::{
    Backlog, Balancer, EndpointSpec, Monitor, Order, OrderingSpec, QueueSpec, RemoveUnshared, SendProbe,
};
pub use footprint::{declare_client, declare_headers};
pub use idle_probe::{ConnectionCheck, ProbeStart};
pub use names::{EndpointIdentity, validate_endpoints};
pub use ordering::{BacklogWait, Destination, PushGroup};
pub use outputs::Outputs;
pub use post::{EXCERPT_BYTES, HttpResponse, Poster, PosterConfig, headers};
pub use queue_dirs::{endpoint_dir, is_drained, remove_if_drained};
pub use tenant::{TENANT_HEADER, TenantRouting};
pub use transport::Transport;
pub use writer::{EXIT_DEADLINE, EndpointError, EndpointState, NamedConsumer, Writer, WriterComponent};
