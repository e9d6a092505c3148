//! Gives `prometheus.aggregate` the view of the pipeline that it needs to end its results after a crash.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{SystemTime, UNIX_EPOCH};

use prometheus_components::aggregate::{FinalReceivers, end_orphaned_gauges};
use runtime::{ComponentInfo, Controller};

/// Returns the service, which works once `controller` is set.
pub fn final_receivers(controller: Arc<OnceLock<Controller>>) -> FinalReceivers {
    FinalReceivers(Box::new(move |id| {
        controller.get().map_or_else(Vec::new, |controller| pipeline_ends(&controller.components(), id))
    }))
}

/// Ends the results of the components that the first configuration lacks. `started` precedes all scrapes.
/// It blocks.
pub fn end_orphans(controller: &Controller, storage: &Path, started: SystemTime) {
    let time = started.duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as i64);

    end_orphaned_gauges(storage, time, &|id| controller.exports(id));
}

/// Returns the IDs of the components behind `start` that forward to no other one.
fn pipeline_ends(components: &[ComponentInfo], start: &str) -> Vec<String> {
    let mut visited = BTreeSet::new();
    let mut pending = vec![start];
    let mut ends = Vec::new();

    while let Some(id) = pending.pop() {
        let component = components.iter().find(|component| component.id == id);
        let Some(component) = component.filter(|_| visited.insert(id)) else { continue };

        if component.receivers.is_empty() {
            ends.push(component.id.clone());
        }
        pending.extend(component.receivers.iter().map(String::as_str));
    }
    ends
}
