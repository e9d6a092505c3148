//! Gives `prometheus.aggregate` the view of the pipeline that it needs to end the results of a crashed 1.1.0.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use prometheus_components::aggregate::end_orphaned_gauges;
use runtime::Controller;

/// Ends the results of the components that the first configuration lacks. `started` precedes all scrapes.
/// It blocks.
pub fn end_orphans(controller: &Controller, storage: &Path, started: SystemTime) {
    let time = started.duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as i64);

    end_orphaned_gauges(storage, time, &|id| controller.exports(id));
}
