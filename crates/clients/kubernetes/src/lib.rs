//! A Kubernetes API client: server access ([`Access`]), watches that all components share ([`Watches`]),
//! change streams ([`Changes`]), and the conversion of objects to targets ([`target`]).
//!
//! `docs/development/design/metrics.md#kubernetes-client` explains why the project has its own client.

mod access;
mod admission;
mod api;
mod arguments;
mod backends;
mod backoff;
mod change_log;
mod changes;
mod conditions;
mod error;
mod event;
mod exec;
mod kubeconfig;
mod lines;
pub mod object;
mod objects;
mod oldest_changes;
pub mod operator;
mod page;
mod reflector;
pub mod selector;
mod status;
pub mod target;
mod tracker;
mod watch_stream;
mod watches;

pub use access::{Access, HostEnvironment, ServerIdentity};
pub use admission::shortage_message;
pub use api::Api;
pub use arguments::ClientArguments;
pub use changes::{ChangeBatch, Changes};
pub use conditions::{MatchExpression, Selector};
pub use error::{RequestError, permission_hint};
pub use lines::{Lines, StreamEnd};
pub use objects::Objects;
pub use page::{PAGE_SIZE, Page};
pub use status::WatchStatus;
pub use tracker::{Data, DataKind, Tracker};
pub use watches::{AnyView, EventCounts, Query, View, Watches};
