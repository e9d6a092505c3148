//! Passes the admitted series of an ended target to the targets that replace it on this node, as when a
//! component is renamed or `foreach` replaces one.

use std::sync::Arc;

use crate::continuation::EndedTarget;
use crate::engine::entry::ScheduleEntry;
use crate::engine::job::Job;
use crate::engine::markers::with_equal_labels;
use crate::engine::{Ownership, Shared};
use crate::series::LimitState;
use crate::target::Health;

/// Leaves the admitted series of a target that is about to end for the next scrape of its successors.
pub(super) fn pass_on_admissions(shared: &Shared, entry: &ScheduleEntry, job: &Job) {
    // The successor of an assigned target inherits its claim, and gets this state in the handover.
    if job.config.ownership == Ownership::Assigned {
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
