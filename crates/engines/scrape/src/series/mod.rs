//! The series state of one target, and the conversion of a body into batches. This module does no I/O and
//! reads no clock. `fetch` retrieves the body, and the engine schedules it.
//!
//! Each series needs 10 bytes in addition to its labels: the hash (8) and the length (2) of its exposed text.
//! They identify a line at its expected position without lexing it. More memory is needed only while series
//! change, lines are reordered, the target exposes timestamps, or its samples are kept for an aggregate.

mod admission;
mod appender;
mod body_order;
mod columns;
mod comments;
mod commit;
mod compaction;
pub mod declared_types;
mod details;
mod dropped_samples;
mod error;
mod exclusion;
mod exemplars;
mod families;
mod format;
mod index;
mod inventory;
mod labels;
mod last_samples;
mod layouts;
mod limit;
mod new_series;
mod plan;
mod reconcile;
mod report;
mod scrape_time;
mod session;
mod state;
#[cfg(test)]
mod tests;
mod timestamps;

pub use crate::settings::{Format, NameValidation, Rules};
pub(crate) use admission::claim_size;
pub use dropped_samples::DroppedSamples;
pub use error::SeriesError;
pub use exemplars::SentExemplar;
pub use exposition::HistogramForms;
pub use inventory::Inventory;
pub use labels::with_target_labels;
pub use limit::{LimitState, MetricSizes, Priority, group_hash};
pub(crate) use report::FAILURE_REASON_METRIC;
pub use report::{ReportOptions, ReportSeries, ReportValues, is_report_series};
pub use scrape_time::ScrapeTime;
pub use session::{DroppedCounts, SampleCounts, ScrapeOutput, Scratch, Session};
pub use state::TargetSeries;
