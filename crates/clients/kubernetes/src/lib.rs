//! A Kubernetes API client: server access ([`Access`]), watches that all components share ([`Watches`]),
//! change streams ([`Changes`]), and the conversion of objects to targets ([`target`]).
//!
//! `docs/development/adr/0017-kubernetes-watches.md` explains why the project has its own client.

mod access;
mod api;
mod arguments;
mod changes;
mod conditions;
mod event;
mod exec;
mod kubeconfig;
mod lines;
mod news;
pub mod object;
mod objects;
mod page;
mod pauses;
mod reflector;
mod refusal;
pub mod selector;
pub mod target;
mod tracker;
mod watches;
pub mod written;

pub use access::{Access, Surroundings};
pub use api::Api;
pub use arguments::ClientArguments;
pub use changes::{Changes, Part};
pub use conditions::{MatchExpression, Selector};
pub use lines::{End, Lines};
pub use news::News;
pub use objects::Objects;
pub use page::{PAGE, Page};
pub use refusal::{Refusal, right};
pub use tracker::{Data, Holder, Tracker};
pub use watches::{Events, Query, View, Watched, Watches};
