//! The scrape job of each kind of target, in both configuration formats.

use std::fmt::Write as _;
use std::time::Duration;

use loadtest::pages::Kind;
use model::relabel::Config;

const fn honors_labels(kind: Kind) -> bool {
    matches!(kind, Kind::Cadvisor | Kind::Kubelet | Kind::KubeStateMetrics)
}

const fn scheme(kind: Kind) -> &'static str {
    if kind.uses_tls() { "https" } else { "http" }
}

/// Returns the components of the job, which forward to `prometheus.remote_write.out`.
pub(crate) fn alloy_job(kind: Kind, discovery_url: &str, interval: Duration, refresh: Duration) -> String {
    let name = kind.name();
    let label = name.replace('-', "_");
    let mut text = String::new();
    let mut receiver = "prometheus.remote_write.out.receiver".to_owned();

    if !kind.rules().is_empty() {
        let _ = writeln!(text, "prometheus.relabel \"{label}\" {{\nforward_to = [{receiver}]");
        for Config { source_labels, regex, .. } in kind.rules() {
            let _ = writeln!(
                text,
                "rule {{\nsource_labels = {source_labels:?}\nregex = {regex:?}\naction = \"drop\"\n}}"
            );
        }
        text.push_str("}\n");
        receiver = format!("prometheus.relabel.{label}.receiver");
    }

    let scheme = scheme(kind);
    let honor_labels = honors_labels(kind);
    text + &format!(
        r#"discovery.http "{label}" {{
    url              = "{discovery_url}/{name}"
    refresh_interval = "{refresh:?}"
}}
prometheus.scrape "{label}" {{
    targets                    = discovery.http.{label}.targets
    forward_to                 = [{receiver}]
    job_name                   = "{name}"
    scheme                     = "{scheme}"
    scrape_interval            = "{interval:?}"
    scrape_timeout             = "{interval:?}"
    honor_labels               = {honor_labels}
    track_timestamps_staleness = true
    clustering {{
        enabled = true
    }}
    tls_config {{
        insecure_skip_verify = true
    }}
}}
"#
    )
}

/// Returns the entry of `scrape_configs`. vmagent always tracks staleness and has a flag for the refresh
/// interval, so `refresh` is for Prometheus only.
pub(crate) fn prometheus_job(
    kind: Kind,
    discovery_url: &str,
    refresh: Option<Duration>,
) -> serde_json::Value {
    let rules = kind.rules().into_iter().map(|rule| {
            serde_json::json!({"source_labels": rule.source_labels, "regex": rule.regex, "action": "drop"})
        });
    let mut job = serde_json::json!({
        "job_name": kind.name(),
        "scheme": scheme(kind),
        "honor_labels": honors_labels(kind),
        "honor_timestamps": true,
        "tls_config": {"insecure_skip_verify": true},
        "http_sd_configs": [{"url": format!("{discovery_url}/{}", kind.name())}],
        "metric_relabel_configs": Vec::from_iter(rules),
    });

    if let Some(refresh) = refresh {
        job["track_timestamps_staleness"] = true.into();
        job["http_sd_configs"][0]["refresh_interval"] = format!("{refresh:?}").into();
    }
    job
}
