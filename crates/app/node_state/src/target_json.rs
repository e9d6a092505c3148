//! Formats targets as Prometheus' API does.

use model::Labels;
use scrape::{Target, TargetRegistry};
use serde_json::{Map, Value, json};

use crate::ownership::claim_domain;

/// The targets of a key that this node scrapes.
pub fn scraped(target_registry: &TargetRegistry, domain: &str, key: u64) -> Vec<Value> {
    let mut targets = Vec::new();
    for pool in target_registry.pools() {
        for target in pool.targets.iter().filter(|target| target.key == key) {
            let status = target.status();
            if status.owned && claim_domain(&pool.pool, target) == domain {
                targets.push(local_target_json(&pool.pool, target));
            }
        }
    }
    targets
}

/// Formats a target from this node's state, regardless of its owner.
pub fn local_target_json(pool: &str, target: &Target) -> Value {
    let mut json = brief_target_json(pool, target);
    json["discoveredLabels"] = labels_json(&target.discovered.labels());
    json
}

/// Like [`local_target_json`], without the discovered labels.
pub fn brief_target_json(pool: &str, target: &Target) -> Value {
    let status = target.status();
    let timestamp = |ms| jiff::Timestamp::from_millisecond(ms).unwrap_or_default().to_string();
    // Prometheus shows a target that was never scraped with Go's zero time.
    let last_scrape = if status.last_scrape == 0 {
        "0001-01-01T00:00:00Z".to_owned()
    } else {
        timestamp(status.last_scrape)
    };
    json!({
        "labels": labels_json(&target.labels),
        "scrapePool": pool,
        "scrapeUrl": target.url,
        "globalUrl": target.url,
        "lastError": status.last_error,
        "lastWarning": status.warning,
        "lastScrape": last_scrape,
        "lastScrapeDuration": status.last_duration.as_secs_f64(),
        "health": status.health.as_str(),
        "healthSince": (status.health_changed_at > 0).then(|| timestamp(status.health_changed_at)),
        "scrapeInterval": syntax::format_duration(target.interval),
        "scrapeTimeout": syntax::format_duration(target.timeout),
        "owner": "",
        "zone": target.zone(),
        "key": format!("{:016x}", target.key),
        "samples": status.samples,
        "bodyBytes": status.body_size,
        "load": status.load_per_minute(target.interval),
    })
}

/// Formats labels as an object, with secrets masked.
pub fn labels_json(labels: &Labels) -> Value {
    let labels = scrape::redact_labels(labels);
    labels.iter().map(|(name, value)| (name.to_owned(), Value::from(value))).collect::<Map<_, _>>().into()
}
