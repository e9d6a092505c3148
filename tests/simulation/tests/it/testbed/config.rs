//! The nodes' configuration. It sets no timeout, deadline or queue size until a schedule changes one.

use rig::aggregation::{AggregateCheck, RECEIVER};
use rig::chaos::{Change, Schedule};

pub fn render(schedule: &Schedule, aggregates: Option<&AggregateCheck>, changes: &[Change]) -> String {
    let changed = |change, before, after| if changes.contains(&change) { after } else { before };
    let label = changed(Change::ComponentLabel, "pods", "renamed");
    let sample_limit = changed(Change::SampleLimit, "", "sample_limit = 300000");
    let params = changed(Change::Params, "", r#"params = { "revision" = ["2"] }"#);
    let queue = changed(Change::QueueConfig, "", "queue_config { max_samples_per_send = 50 }");
    let host = changed(Change::Url, "receiver", "moved");

    let aggregate_receiver = aggregates.map_or("", |_| RECEIVER);
    let aggregation = aggregates.map(with_default_timing).unwrap_or_default();
    let Schedule { interval_ms, replicas, .. } = schedule;

    format!(
        r#"discovery.simulated "pods" {{ }}

prometheus.scrape "{label}" {{
	targets         = discovery.simulated.pods.targets
	forward_to      = [prometheus.remote_write.out.receiver, {aggregate_receiver}]
	job_name        = "pods"
	scrape_interval = "{interval_ms}ms"
	{sample_limit}
	{params}

	clustering {{
		enabled            = true
		replication_factor = {replicas}
	}}
}}

prometheus.remote_write "out" {{
	external_labels = {{ "cluster" = "simulated" }}

	endpoint {{
		url = "http://{host}.invalid/write"
		{queue}
	}}
}}

{aggregation}"#
    )
}

/// Returns the components of the check without the settings that adapt them to short tests in real time.
fn with_default_timing(check: &AggregateCheck) -> String {
    let is_timing =
        |line: &str| matches!(line.split_whitespace().next(), Some("delay" | "batch_send_deadline"));

    check.components().split_inclusive('\n').filter(|line| !is_timing(line)).collect()
}
