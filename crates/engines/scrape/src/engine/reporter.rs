//! Selects the target that writes `up` and `scrape_*` if several paths of one address have the same labels.
//!
//! Such targets have different keys, so their samples pass through different nodes and shards. If all wrote
//! these series, the receiver would get them out of order. Every node knows all targets, and selects the same.

use std::time::Duration;

use tokio::time::Instant;

use crate::engine::Shared;
use crate::engine::markers::with_equal_labels;
use crate::target::Target;
use crate::target::continuation::EndedTarget;

/// A target with this path always reports, which spares most targets a lookup that visits every job.
const MAIN_PATH: &str = "/metrics";
/// How long a target relies on being the one that reports.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(60);

/// The result of the last lookups for a target.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum ReportRole {
    /// Another target reports, or there was no lookup yet.
    #[default]
    Silent,
    /// The target reports, but the job of a preferred target may still be starting.
    Provisional,
    /// The target still reported at this time.
    Confirmed(Instant),
}

impl ReportRole {
    /// Returns whether the current scrape of `target` writes the report series.
    pub(super) fn reports(&mut self, shared: &Shared, target: &Target) -> bool {
        let is_current = matches!(self, Self::Confirmed(at) if at.elapsed() < LOOKUP_INTERVAL);
        if is_current || has_main_path(target) {
            return true;
        }

        let others = with_equal_labels(shared, &EndedTarget::new(target));
        let reports = !others.iter().any(|other| is_preferred(other, target));

        *self = match (reports, *self) {
            (false, _) => Self::Silent,
            (true, Self::Silent) => Self::Provisional,
            (true, _) => Self::Confirmed(Instant::now()),
        };
        reports
    }
}

fn has_main_path(target: &Target) -> bool {
    let without_scheme = target.url.split_once("://").map_or("", |(_, rest)| rest);
    without_scheme.strip_suffix(MAIN_PATH).is_some_and(|host| !host.contains('/'))
}

fn is_preferred(other: &Target, target: &Target) -> bool {
    // Another address may be a terminating pod, whose failures must not hide its replacement.
    let has_same_address = other.address() == target.address();

    has_same_address && (has_main_path(other) || other.request_url() < target.request_url())
}
