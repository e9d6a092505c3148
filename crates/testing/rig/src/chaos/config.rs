//! The nodes' configuration, before and after a reload.

use loadtest::local_cluster::NODE_VARIABLE;
use loadtest::targets::NODE_HEADER;

use super::schedule::{Change, Schedule};
use crate::aggregation::{AggregateCheck, RECEIVER};

pub(super) const REFRESH_INTERVAL_MS: i64 = 10_000;
pub(super) const BATCH_DEADLINE_MS: i64 = 500;
pub(super) const MAX_BACKOFF_MS: i64 = 2_000;

/// Renders the configuration. Each node names itself in a request header, taken from its environment so that
/// the text is the same on all nodes.
pub(super) fn render(
    schedule: &Schedule,
    sd_url: &str,
    write_url: &str,
    aggregates: Option<&AggregateCheck>,
    changes: &[Change],
) -> String {
    let changed = |expected, before, after| if changes.contains(&expected) { after } else { before };
    let label = changed(Change::ComponentLabel, "chaos", "renamed");
    let sample_limit = changed(Change::SampleLimit, "200000", "300000");
    let revision = changed(Change::Params, "1", "2");
    let max_samples = changed(Change::QueueConfig, "2000", "50");
    let write_url = write_url.replace("127.0.0.1", changed(Change::Url, "127.0.0.1", "localhost"));
    let aggregate_receiver = aggregates.map(|_| format!(", {RECEIVER}")).unwrap_or_default();
    let aggregation = aggregates.map(AggregateCheck::components).unwrap_or_default();
    let Schedule { interval_ms, replicas, .. } = schedule;
    format!(
        r#"discovery.http "chaos" {{
	url              = "{sd_url}"
	refresh_interval = "{REFRESH_INTERVAL_MS}ms"
	http_headers     = {{ "{NODE_HEADER}" = [sys.env("{NODE_VARIABLE}")] }}
}}

prometheus.scrape "{label}" {{
	targets         = discovery.http.chaos.targets
	forward_to      = [prometheus.remote_write.chaos.receiver{aggregate_receiver}]
	job_name        = "chaos"
	scrape_interval = "{interval_ms}ms"
	scrape_timeout  = "{interval_ms}ms"
	sample_limit    = {sample_limit}
	params          = {{ "revision" = ["{revision}"] }}
	http_headers    = {{ "{NODE_HEADER}" = [sys.env("{NODE_VARIABLE}")] }}

	clustering {{
		enabled            = true
		replication_factor = {replicas}
	}}
}}

prometheus.remote_write "chaos" {{
	external_labels = {{ "cluster" = "chaos" }}

	endpoint {{
		url     = "{write_url}"
		headers = {{ "{NODE_HEADER}" = sys.env("{NODE_VARIABLE}") }}

		queue_config {{
			batch_send_deadline  = "{BATCH_DEADLINE_MS}ms"
			max_backoff          = "{MAX_BACKOFF_MS}ms"
			max_samples_per_send = {max_samples}
		}}
	}}
}}

{aggregation}"#
    )
}
