//! The scrape engine: the target set, slots, scheduling and limits of a scrape job.
//!
//! The crate is independent of the configuration language, the cluster protocol and target relabeling. Those
//! belong to the component that drives it, to `cluster`, and to the relabeling components.
//!
//! One [`Engine`] runs one job. The component passes it evaluated arguments and discovered targets, and reads
//! its status:
//!
//! ```
//! use std::sync::Arc;
//! use model::flow::{Consume, Samples, Visitor};
//! use model::{Batch, Labels};
//! use scrape::{Config, StopReason, Engine, Metrics, Dependencies, StandaloneSlots, SystemClock};
//!
//! struct Receiver;
//! impl Consume<Samples> for Receiver {
//!     fn consume(&self, _batch: Batch) {}
//!
//!     fn walk(&self, (): (), _visitor: &mut dyn Visitor) {} // no queues
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let parts = Dependencies {
//!     sink: Arc::new(Receiver),
//!     transport: Arc::new(net::Client::new(&net::HttpClientConfig::default(),
//! net::ClientOptions::default())?),
//!     slots: Arc::new(StandaloneSlots),
//!     clock: Arc::new(SystemClock::default()),
//!     metrics: Metrics::register(&prometheus::Registry::new())?,
//! };
//! let config = Config { job_name: "prometheus.scrape.default".to_owned(), ..Config::default() };
//! let engine = Engine::start(config.clone(), parts)?;
//!
//! // Whenever discovery updates the targets:
//! let target: Labels = [("__address__", "10.0.0.1:9100"), ("__meta_node", "a")].into_iter().collect();
//! let synced = engine.set_targets(vec![target]);
//! assert_eq!((synced.keys.len(), synced.invalid), (1, 0));
//!
//! // Whenever the arguments change:
//! engine.reload(Config { extra_metrics: true, ..config }, None)?;
//!
//! // For health and the API:
//! assert_eq!(engine.overview().targets, 1);
//! assert_eq!(&*engine.targets()[0].url, "http://10.0.0.1:9100/metrics");
//!
//! engine.stop(StopReason::Continued).await;
//! # Ok(())
//! # }
//! ```
//!
//! In a cluster, the job's `ownership` is [`Ownership::Assigned`], and the component passes `synced.keys` to
//! the cluster. The cluster starts and stops keys with [`Engine::own`], [`Engine::release`] (for a handover
//! to a peer) and [`Engine::disown`], and fences the node with [`Engine::disown_all`]. It also provides the
//! phases, the permission for each slot and the clock, through [`Slots`] and [`Clock`]. Targets with the same
//! URL and job but different labels share a key, and are owned, scraped and handed over together.
//!
//! # Layers
//!
//! Each directory imports only from those that precede it in this table. `tests/it/layers.rs` enforces that.
//!
//! | Layer | Directory | Contents |
//! |---|---|---|
//! | 1 | `identity` | The URL, key and ID of a target |
//! | 1 | `settings` | The configuration of a job, its rules for series, and the formats to request |
//! | 2 | [`series`] | The series state of a target, and the conversion of a body into batches |
//! | 3 | [`fetch`] | One scrape over HTTP, its buffers and its errors |
//! | 4 | `target` | One target: its labels, status, slots and handover state, and the events to log |
//! | 5 | `engine` | A running job: its target set, schedule and metrics, and the registry of all jobs |
//!
//! The re-exports of this file are for other crates. Code in this crate names the directory of an item.

mod engine;
pub mod fetch;
mod identity;
pub mod series;
mod settings;
mod target;
#[cfg(test)]
mod testing;

pub use engine::{
    AdmissionRecord, AdmissionStore, Dependencies, DropReason, DroppedTarget, Engine, JobInspector,
    JobMetrics, JobOverview, KeyIndex, LocalTargets, Metrics, PoolTargets, Registration, ReleasedState,
    ResponseExcerpt, StopReason, Summaries, SyncResult, TargetKeys, TargetList, TargetRegistry, TargetSource,
    TargetStub, omitted_targets,
};
pub use fetch::{ContentTypeError, FailureKind};
pub use identity::{
    KeyAlias, KeyHint, KeyLabels, KeyScope, KeyScopes, TargetLocation, redact_label, redact_labels,
    redact_value, redacted_url, url,
};
pub use series::DroppedSamples;
pub use series::{Inventory, declared_types};
pub use settings::{
    Config, ConfigError, DEFAULT_MAX_BODY_SIZE, Escaping, Ownership, ScrapeLimits, ScrapeProtocol,
    UnknownProtocol,
};
pub use sharding::ClaimKey;
pub use target::continuation::{EndedTarget, ScrapedSeries};
pub use target::handover::{Handover, HandoverError};
pub use target::journal::{DroppedTargets, LabelCollision, TargetEvent, TargetJournal};
pub use target::slots::{
    Clock, NetworkState, PendingAdmissions, SeriesQuery, SlotNumber, Slots, StandaloneSlots, StatelessTarget,
    SystemClock,
};
pub use target::{Health, Target, TargetError, TargetStatus};
