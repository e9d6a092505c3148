//! The failures of an exporter. Its scrape succeeds even if it cannot reach what it monitors.

use component::HealthState;
use model::SeriesRef;
use node_state::advice;
use runtime::ComponentInfo;
use scrape::{Target, TargetStatus};

use crate::report::{Stage, Step};

const COLLECTOR_SUCCESS: &str = "node_scrape_collector_success";
const TEXTFILE_ERROR: &str = "node_textfile_scrape_error";
/// Series that are 0 if an exporter cannot reach its subject. Other names that end in `_up`, such as
/// `node_network_up`, describe the subject instead.
const AVAILABILITY: [&str; 8] =
    ["probe_success", "mysql_up", "pg_up", "redis_up", "memcached_up", "mongodb_up", "apache_up", "nginx_up"];
/// The collectors of the node exporter that are off by default, and whose metrics start with their name.
const OPTIONAL_COLLECTORS: [&str; 14] = [
    "buddyinfo",
    "ethtool",
    "interrupts",
    "ksmd",
    "lnstat",
    "logind",
    "mountstats",
    "ntp",
    "processes",
    "qdisc",
    "softirqs",
    "sysctl",
    "systemd",
    "zoneinfo",
];

/// Returns the ID of the embedded exporter that serves a URL.
fn component_id(url: &str) -> Option<&str> {
    let (_, path) = url.split_once("/api/v0/component/")?;
    path.split('?').next()?.strip_suffix("/metrics")
}

/// Whether a target is an embedded exporter whose metrics start with the same word as `metric`.
pub(super) fn may_provide(target: &Target, status: &TargetStatus, metric: &str) -> bool {
    let Some(end) = metric.find('_').filter(|_| component_id(&target.url).is_some()) else { return false };
    let layouts = status.inventory.iter().flat_map(|inventory| inventory.layouts());

    layouts.flat_map(|layout| layout.iter()).any(|series| series.metric_name().starts_with(&metric[..=end]))
}

/// Returns the error in the health of the embedded exporter behind a URL.
pub(super) fn health_error(components: &[ComponentInfo], url: &str) -> Option<Step> {
    let id = component_id(url)?;
    let ComponentInfo { health, location, .. } = components.iter().find(|component| component.id == id)?;
    let has_error = health.is_degraded || health.state >= HealthState::Unhealthy;

    // An exporter with several targets prefixes each error with the target.
    let query = url.split_once('?').map_or("", |(_, query)| query);
    let probed = url::form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "target");
    if !has_error || probed.is_some_and(|(_, value)| !health.message.contains(&*value)) {
        return None;
    }

    let remedy = advice::for_kind(health.error_kind).unwrap_or("Check the arguments of the exporter.");
    Some(
        Step::failed(Stage::Scrape, format!("{id} reports: {}", health.message))
            .at(location)
            .with_remedy(remedy),
    )
}

/// Returns the pattern of the names that [`status_error`] reads.
pub(super) fn status_pattern() -> String {
    format!("{}|{COLLECTOR_SUCCESS}|{TEXTFILE_ERROR}", AVAILABILITY.join("|"))
}

/// Whether the value of a series can explain that `metric`, or any metric if it is empty, is missing.
pub(super) fn is_status(series: SeriesRef<'_>, metric: &str) -> bool {
    match series.metric_name() {
        // Collectors for absent hardware always fail, so only that of the metric matters.
        COLLECTOR_SUCCESS => series.get("collector").is_some_and(|name| collector_of(metric) == Some(name)),
        TEXTFILE_ERROR => !metric.starts_with("node_"),
        name => {
            AVAILABILITY.contains(&name)
                && (metric.is_empty() || name.split('_').next() == metric.split('_').next())
        }
    }
}

/// Returns the failure that a sample reports.
pub(super) fn status_error(series: SeriesRef<'_>, value: f64, metric: &str, url: &str) -> Option<Step> {
    let name = series.metric_name();
    let is_failure = if name == TEXTFILE_ERROR { value > 0.0 } else { value < 1.0 };
    if !is_failure || !is_status(series, metric) {
        return None;
    }

    let meaning = match name {
        COLLECTOR_SUCCESS => format!("the collector {} fails", collector_of(metric)?),
        TEXTFILE_ERROR => "a text file is invalid or unreadable".to_owned(),
        "probe_success" => "the probe fails".to_owned(),
        _ => "the exporter cannot reach its server".to_owned(),
    };
    let step = Step::failed(Stage::Scrape, format!("{url} reports {name} {value}, so {meaning}"));
    Some(step.with_remedy("The log of the exporter has the error."))
}

/// Reports that `metric` belongs to a collector that a node exporter with these series does not run.
pub(super) fn disabled_collector<'a>(
    series: impl Iterator<Item = SeriesRef<'a>>,
    metric: &str,
) -> Option<Step> {
    let wanted = collector_of(metric).filter(|name| OPTIONAL_COLLECTORS.contains(name))?;
    let running: Vec<&str> = series
        .filter(|series| series.metric_name() == COLLECTOR_SUCCESS)
        .filter_map(|series| series.get("collector"))
        .collect();

    let step = Step::failed(Stage::Scrape, format!("the collector {wanted} is not enabled"));
    let remedy =
        format!("Add {wanted:?} to enable_collectors, or start node_exporter with --collector.{wanted}.");
    (!running.is_empty() && !running.contains(&wanted)).then(|| step.with_remedy(remedy))
}

fn collector_of(metric: &str) -> Option<&str> {
    metric.strip_prefix("node_")?.split('_').next()
}

#[cfg(test)]
mod tests {
    use model::{Layout, LayoutBuilder};

    use super::*;

    fn layout(name: &str, collector: &str) -> Layout {
        let mut builder = LayoutBuilder::default();
        let _ = builder.push([("__name__", name), ("collector", collector)].into_iter());
        builder.finish()
    }

    #[test]
    fn status_series_reports_only_a_failure_that_concerns_the_metric() {
        let has_error = |name: &str, value: f64, metric: &str| {
            layout(name, "hwmon").iter().any(|series| status_error(series, value, metric, "url").is_some())
        };

        assert!(has_error("mysql_up", 0.0, "") && !has_error("mysql_up", 1.0, ""));
        assert!(has_error(TEXTFILE_ERROR, 1.0, "backup_ok") && !has_error(TEXTFILE_ERROR, 0.0, "backup_ok"));
        assert!(has_error(COLLECTOR_SUCCESS, 0.0, "node_hwmon_temp_celsius"));
        assert!(!has_error(COLLECTOR_SUCCESS, 0.0, "") && !has_error("node_network_up", 0.0, ""));
    }

    #[test]
    fn optional_collector_that_does_not_run_is_reported() {
        let is_disabled = |running: &str, metric: &str| {
            disabled_collector(layout(COLLECTOR_SUCCESS, running).iter(), metric).is_some()
        };

        assert!(is_disabled("cpu", "node_systemd_unit_state"));
        assert!(!is_disabled("systemd", "node_systemd_unit_state") && !is_disabled("cpu", "node_typo"));
    }
}
