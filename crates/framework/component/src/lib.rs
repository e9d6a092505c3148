//! The interface between components and the runtime.
//!
//! Components depend on this crate and on the engines, but not on the runtime or on each other. The runtime
//! sees components only as [`Registration`]s.
//!
//! A component is built from its first valid arguments ([`Component::build`]) and then owns its state in
//! [`Component::run`]. Updates, debug requests and the stop signal arrive as a single stream of [`Event`]s,
//! so that state needs no locks.

mod availability;
mod backlog;
mod bridge;
mod component;
mod context;
pub mod discovery;
mod drop_recorder;
pub mod drop_trace;
mod enrichment;
pub mod exporter;
mod failure_log;
mod fanout;
mod footprint;
mod health;
mod idle_eviction;
mod inbox;
mod instance;
mod module_source;
mod own_host;
mod permission;
mod rate_limits;
mod receiver;
mod registration;
mod relabel;
pub mod remote;
mod replicas;
mod report;
mod serve;
mod services;
mod sharing;
mod state_limit;
mod supervisor;
mod tap;
mod tapped;
mod target;
mod targets;
mod transform;
mod unsupported;
mod updates;
mod wiring;

pub use availability::Unavailable;
pub use bridge::{Bridge, BridgeComponent};
pub use component::{BuildError, Component, NoExports, RunError, UnstableFeature};
pub use context::{Context, DebugReply, Event, Setup, Stop, WorkOutcome};
pub use drop_recorder::DropRecorder;
pub use enrichment::Enrichment;
pub use error_kind::{ClassifiedError, ErrorKind};
pub use failure_log::FailureLog;
pub use fanout::{Fanout, Observer};
pub use footprint::{Footprint, FootprintCell, Locality, SharingGroup};
pub use health::{
    EndpointCondition, EndpointFailure, Health, HealthCause, HealthCell, HealthState, ProbeEffect,
};
pub use idle_eviction::{IdleEviction, SeriesUsage};
pub use inbox::{Inbox, dropped};
pub use instance::{ErasedArguments, Instance, InstanceControl};
pub use module_source::{ModuleSource, ModuleSourceData, SourceStatus};
pub use own_host::may_be_own_host;
pub use permission::{Permission, PermissionScope};
pub use rate_limits::{Eviction, RateLimits, Rates, Taken};
pub use receiver::{MetricsReceiver, Receiver, detect_rejection, fingerprint};
pub use registration::{Host, Registration, TestDoubles, is_same_or_subcomponent};
pub use relabel::{RelabelRules, RuleBlock, RuleUsage};
pub use replicas::{Input, Related, Replicas};
pub use report::{EndpointReport, EndpointReports, SourceReport};
pub use self_metrics::Metrics;
pub use serve::{ComponentHttp, HttpReply, HttpRequest, Requester};
pub use services::Services;
pub use sharing::{Clustering, Sharing};
pub use state_limit::{StateCharge, StateLimit};
pub use supervisor::{Supervisor, panic_message, spawn, supervised};
pub use syntax::Stability;
pub use tap::{ItemSelector, LabelMatcher, OutcomeFilter, Tap, TapEvent, TapFilter};
pub use target::Target;
pub use targets::Targets;
pub use transform::{
    Admission, Buffering, DroppingStage, Flush, LabelEditor, Parts, PeerInput, Staged, Transform,
    TransformComponent,
};
pub use unsupported::{Unsupported, UnsupportedComponent, UnsupportedReason};
pub use wiring::{Wiring, WiringListener};
