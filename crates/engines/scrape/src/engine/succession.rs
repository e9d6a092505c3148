//! Passes the admitted series of an ended target to the targets that replace it, as when a
//! component is renamed or `foreach` replaces one.

use std::sync::Arc;

use crate::engine::Shared;
use crate::engine::entry::ScheduleEntry;
use crate::engine::job::Job;
use crate::engine::markers::with_equal_labels;
use crate::series::LimitState;
use crate::target::Health;
use crate::target::continuation::EndedTarget;
use crate::target::slots::StatelessTarget;

/// Requests the admitted series of an assigned target that starts without state. It may have had another key
/// on another node, even if this node already holds its new key or has received a handover for it.
pub(super) fn fetch_predecessor(shared: &Shared, entry: &ScheduleEntry, job: &Job) {
    if !entry.target.is_assigned(&job.config) || !entry.has_no_series() {
        return;
    }

    let target = &entry.target;
    shared.deps.slots.fetch_predecessor(StatelessTarget {
        source: target.source(),
        id: target.id.0,
        has_series_limit: target.series_limit > 0 || job.rules.limits_series(),
    });
}

/// Leaves the admitted series of a target that is about to end for the next scrape of its successors.
pub(super) fn pass_on_admissions(shared: &Shared, entry: &ScheduleEntry, job: &Job) {
    // The successor of an assigned target inherits its claim, and gets this state in the handover.
    if entry.target.is_assigned(&job.config) {
        return;
    }
    let Some(snapshot) = entry.admissions() else { return };

    // A target that is already scraped at another URL has its own series, which these must not displace.
    let ended = EndedTarget::new(&entry.target);
    let mut successors = with_equal_labels(shared, &ended);
    successors.retain(|other| ended.is_continued_by(other) || other.status().health == Health::Unknown);
    if successors.is_empty() {
        return;
    }

    // As in a reload, series that other rules have renamed must not wait for the capacity of their old names.
    let state = Arc::new(LimitState { is_exceeded: false, ..snapshot.into_hashed().state });
    for successor in successors {
        successor.status.lock().inherited_admissions = Some(state.clone());
    }
}
