//! Runs a configuration. The runtime reads and validates it, builds its component graph, and evaluates
//! arguments in dependency order and again whenever exports change. It starts and stops the components and
//! reports their health.
//!
//! This crate sees components only as [`component::Registration`]s. The application provides the HTTP server,
//! signal handling and the command line, and applies the logging settings.
//!
//! ```
//! # use std::{sync::Arc, time::Duration};
//! # async fn product(data: tokio::runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
//! static FAMILIES: &[&[component::Registration]] = &[];
//! let controller = runtime::Controller::start(runtime::Options {
//!     families: FAMILIES,
//!     stability: syntax::Stability::GenerallyAvailable,
//!     version: "1.0.0".to_owned(),
//!     storage: "data-alloy".into(),
//!     services: component::Services::default(),
//!     data,
//!     cluster_name: String::new(),
//!     removal_deadline: Duration::from_secs(600),
//!     on_logging: Arc::new(|logging| println!("{:?}", logging.level)),
//! })?;
//! let source = runtime::Source::read("config.alloy".as_ref())?;
//! if let Err(error) = controller.load(source.clone()).await {
//!     eprintln!("{}", error.render_plain());
//!     return Err("could not perform the initial load successfully".into());
//! }
//! let watching = runtime::watch(&controller, &source);
//! // … until a signal arrives:
//! let unfinished = controller.shutdown(Duration::from_secs(600)).await;
//! assert!(unfinished.is_empty());
//! # drop(watching);
//! # Ok(())
//! # }
//! ```

mod alloy;
mod catalog;
mod controller;
mod definition;
mod discoveries;
mod drain;
mod engine;
mod error;
mod evaluate;
mod failure;
mod footprint;
mod foreach;
mod graph;
mod import;
mod info;
mod live;
mod metrics;
mod module;
mod notices;
mod plan;
mod preview;
mod readiness;
mod removed_items;
mod restart;
mod secret_flow;
mod setting;
mod source;
mod source_map;
mod status;
mod usage;
mod watching;

pub use alloy::UNIMPLEMENTED_COMPONENTS;
pub use catalog::{Families, omission};
pub use controller::{Controller, Options, Review};
pub use definition::Definition;
pub use discoveries::PendingDiscovery;
pub use error::{Findings, LoadError, LoadReport, log_diagnostic, log_reload_warnings};
pub use info::{ComponentDetail, ComponentInfo, EvaluatedBlock, diagnostic_json};
pub use notices::Notice;
pub use plan::{ComponentPermissions, Isolation, builtin_blocks, permissions, validate, validate_isolated};
pub use preview::Preview;
pub use readiness::MissingBlock;
pub use setting::{LogFormat, LogLevel, LoggingConfig, TracingConfig};
pub use source::{Conversion, DirectoryListing, Source, SourceConverter, SourceError, list_files};
pub use source_map::OriginalLine;
pub use status::{Change, LoadStatus, TargetCounts};
pub use watching::watch;
