//! The interface between components and the runtime.
//!
//! Components depend on this crate and on the engines, but not on the runtime or on each other. The runtime
//! sees components only as [`Registration`]s.
//!
//! A component is built from its first valid arguments ([`Component::build`]) and then owns its state in
//! [`Component::run`]. Updates, debug requests and the stop signal arrive as a single stream of [`Event`]s,
//! so that state needs no locks.

mod absent;
mod backlog;
mod bridge;
mod component;
mod context;
pub mod discovery;
mod enrichment;
pub mod exporter;
mod fanout;
mod health;
mod inbox;
mod instance;
mod offer;
mod permission;
mod receiver;
mod registration;
mod relabel;
pub mod remote;
mod serve;
mod services;
mod supervisor;
mod tap;
mod target;
mod told;
mod transform;
mod updates;
mod watched;

pub use absent::{Absent, Idle, Why};
pub use bridge::{Bridge, Bridging};
pub use component::{BuildError, Component, NoExports, RunError, Unsettled};
pub use context::{Attended, Context, DebugReply, Event, Setup, Stop};
pub use enrichment::Enrichment;
pub use fanout::Fanout;
pub use health::{Health, HealthCell, HealthState};
pub use inbox::{Inbox, dropped};
pub use instance::{ErasedArguments, Instance, InstanceControl};
pub use offer::{Offer, Offered, Verdict};
pub use permission::{Permission, Place};
pub use receiver::{MetricsReceiver, Receiver, detect_rejection};
pub use registration::{Doubles, Host, Registration, is_part};
pub use relabel::{RelabelRules, RuleBlock};
pub use self_metrics::Metrics;
pub use serve::{ComponentHttp, HttpReply, HttpRequest};
pub use services::Services;
pub use supervisor::{Supervisor, panic_message, spawn, supervised};
pub use syntax::Stability;
pub use tap::{Only, Passed, Tap, Wanted};
pub use target::Target;
pub use told::Told;
pub use transform::{Transform, Transformer};
