//! Queries a node's HTTP API: targets in Prometheus format, peers in Alloy format, and internal metrics.

use std::collections::BTreeMap;
use std::time::Duration;

use process_kit::http::Client;
use serde::Deserialize;

use super::Node;
use crate::targets::Targets;
pub use process_kit::http::FetchError;

/// The request timeout, so that a suspended node does not block the caller.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A target that a node scrapes (`/api/v1/targets`, the fields that are used here).
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ActiveTarget {
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its address.
    pub scrape_url: String,
    /// `up`, `down` or `unknown`.
    pub health: String,
    /// Why the last scrape failed; empty if it did not.
    pub last_error: String,
    /// The node that scrapes the target. Set only in cluster-wide responses.
    pub owner: Option<String>,
}

impl ActiveTarget {
    /// Returns the name of the synthetic target, without the port that a user's configuration sees.
    pub(crate) fn instance(&self) -> Option<String> {
        let instance = self.labels.get("instance")?;
        Some(Targets::instance_in(instance).unwrap_or(instance).to_owned())
    }
}

/// A cluster member as seen by the queried node (`/api/v0/web/peers`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Peer {
    /// Its name.
    pub name: String,
    /// `host:port`.
    pub addr: String,
    /// Whether this is the queried node.
    pub is_self: bool,
    /// `viewer`, `participant` or `terminating`.
    pub state: String,
}

#[derive(Deserialize)]
struct TargetsResponse {
    data: TargetsData,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TargetsData {
    #[serde(default)]
    active_targets: Vec<ActiveTarget>,
}

/// The connections to one node.
#[derive(Debug)]
pub(crate) struct NodeClient(Client);

impl Default for NodeClient {
    fn default() -> Self {
        Self(Client::new(REQUEST_TIMEOUT))
    }
}

impl Node {
    /// Returns the targets that this node scrapes.
    ///
    /// # Errors
    ///
    /// Fails on an unexpected response, or if there is none within two seconds.
    pub async fn targets(&self) -> Result<Vec<ActiveTarget>, FetchError> {
        let response: TargetsResponse =
            self.client().0.get_json(&self.url("/api/v1/targets?state=active")).await?;
        Ok(response.data.active_targets)
    }

    /// Returns the targets of the whole cluster with their owners.
    ///
    /// # Errors
    ///
    /// Fails on an unexpected response, or if there is none within two seconds.
    pub async fn cluster_targets(&self) -> Result<Vec<ActiveTarget>, FetchError> {
        let response: TargetsResponse =
            self.client().0.get_json(&self.url("/api/v1/targets?state=active&scope=cluster")).await?;
        Ok(response.data.active_targets)
    }

    /// Returns the members known to this node, including itself.
    ///
    /// # Errors
    ///
    /// Fails on an unexpected response, or if there is none within two seconds.
    pub async fn peers(&self) -> Result<Vec<Peer>, FetchError> {
        self.client().0.get_json(&self.url("/api/v0/web/peers")).await
    }

    /// Returns the node's metrics as text.
    ///
    /// # Errors
    ///
    /// Fails unless the node responds with 200 within two seconds.
    pub async fn metrics(&self) -> Result<String, FetchError> {
        let body = self.client().0.get_ok(&self.url("/metrics")).await?;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    /// Triggers a configuration reload.
    ///
    /// # Errors
    ///
    /// Fails if the node rejects the configuration or does not respond within two seconds.
    pub async fn reload(&self) -> Result<(), FetchError> {
        self.client().0.get_ok(&self.url("/-/reload")).await.map(|_| ())
    }

    /// Returns whether `/-/ready` responds with 200.
    pub async fn is_ready(&self) -> bool {
        self.client().0.get_ok(&self.url("/-/ready")).await.is_ok()
    }
}

/// The sum over all series of a metric in exposition text; `None` if there is none.
#[must_use]
pub fn metric_sum(text: &str, metric: &str) -> Option<f64> {
    let values = text.lines().filter_map(|line| {
        let rest = line.strip_prefix(metric)?;
        let value = match rest.as_bytes().first()? {
            b' ' => rest,
            b'{' => rest.rsplit_once('}')?.1,
            _ => return None,
        };
        value.split_ascii_whitespace().next()?.parse::<f64>().ok()
    });
    values.reduce(|a, b| a + b)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_sum_matches_the_exact_name() {
        let text = "# TYPE a_total counter\na_total{x=\"}1\"} 2\na_total{x=\"2\"} 3 1700000000000\na_total_more 9\na 4\n";
        assert_eq!(metric_sum(text, "a_total"), Some(5.0));
        assert_eq!(metric_sum(text, "a"), Some(4.0));
        assert_eq!(metric_sum(text, "b"), None);
    }

    #[test]
    fn parses_targets_and_peers() {
        let targets: TargetsResponse = serde_json::from_str(
            r#"{"status":"success","data":{"activeTargets":[{"discoveredLabels":{"__address__":"h:1"},"labels":{"instance":"a","job":"j"},
                "scrapePool":"p","scrapeUrl":"http://h:1/metrics","health":"up","lastError":"","owner":"node-2","lastScrape":"2026-01-01T00:00:00Z"}],
                "droppedTargets":[]}}"#,
        )
        .unwrap();
        let target = &targets.data.active_targets[0];
        assert_eq!(
            (target.labels["instance"].as_str(), target.health.as_str(), target.owner.as_deref()),
            ("a", "up", Some("node-2"))
        );
        let peers: Vec<Peer> =
            serde_json::from_str(r#"[{"name":"n","addr":"h:1","isSelf":true,"state":"participant"}]"#)
                .unwrap();
        assert!(peers[0].is_self && peers[0].state == "participant");
    }
}
