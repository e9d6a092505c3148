//! Lists what would make a sizing wrong for the real fleet, each with its remedy.

use super::SizingOptions;
use super::model::Workload;
use super::plan::Plan;
use crate::fleet::FleetSource;

/// The default `max_bytes` of an endpoint's disk queue.
const DEFAULT_QUEUE_GIB: u64 = 8;
/// Below this share, a prediction multiplies the noise of a measurement by more than ten.
const MIN_RELIABLE_SHARE: f64 = 0.1;

pub(super) fn caveats(options: &SizingOptions, workload: &Workload, plan: &Plan) -> Vec<String> {
    let mut warnings = options.config.warnings.clone();

    if plan.replicas > 1 {
        warnings.extend(
            options
                .config
                .unclustered
                .iter()
                .map(|id| format!("{id} disables `clustering`, so every replica does all of its work")),
        );
    }

    if let FleetSource::Kubernetes(size) = &options.fleet.source
        && workload.is_static
    {
        warnings.push(format!(
            "a static target is assumed to have {} series, unless its URL names a known program; set --series, \
             or record your fleet",
            size.pod_series
        ));
    }

    for (id, _) in workload.jobs.iter().filter(|(_, traffic)| traffic.has_only_reports) {
        warnings.push(format!(
            "job {:?} sends only `up` and `scrape_*` to {}; if its rules keep your own metrics, the result is \
             too low, so use a recording with its pages",
            id.job, id.writer
        ));
    }

    if let FleetSource::Recorded(recording) = &options.fleet.source {
        warnings.extend(recording.jobs_without_page().iter().map(|job| {
            format!("job {job:?} was recorded without its page, so metric rules may keep other series")
        }));
    }

    for (setting, age) in options.config.age_limits.iter().filter(|(_, age)| *age < options.outage) {
        let age = model::duration::format(*age);
        warnings.push(format!("{setting} drops samples after {age} of the outage; raise or remove it"));
    }

    if plan.queue_gib > DEFAULT_QUEUE_GIB {
        warnings.push(format!(
            "the outage needs `disk_queue {{ max_bytes = \"{}GiB\" }}`, divided among the endpoints",
            plan.queue_gib
        ));
    }

    if options.share < MIN_RELIABLE_SHARE && !workload.is_static {
        warnings
            .push("a prediction from less than 10% of the fleet is rough; raise --sample if you can".into());
    }
    warnings
}
