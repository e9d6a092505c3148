//! `prometheus.exporter.elasticsearch`: cluster, node and index metrics of Elasticsearch and OpenSearch.
//!
//! Metric names and labels match `elasticsearch_exporter` 1.5, which Alloy 1.18 embeds
//! (<https://github.com/prometheus-community/elasticsearch_exporter>). The API is documented at
//! <https://www.elastic.co/guide/en/elasticsearch/reference/current/rest-apis.html>.

mod columns;
mod metrics;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, ClassifiedError, Setup};
use net::{Api, ApiError, BasicAuth, Client, ClientOptions, HttpClientConfig, HttpUrl, TlsConfig};
use parking_lot::Mutex;
use serde_json::{Value, json};
use syntax::Block;

/// Exposes the metrics of an Elasticsearch or OpenSearch cluster as a scrape target.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// URL of a node of the cluster.
    #[syntax(default = "http://localhost:9200")]
    pub address: String,
    /// Timeout of each API request. With 0, only the scrape timeout applies.
    #[syntax(default = Duration::from_secs(5))]
    pub timeout: Duration,
    /// Collect the statistics of all nodes in the cluster. Takes precedence over `node`.
    pub all: bool,
    /// Name of the node whose statistics are collected. `_local` is the node at `address`, and `""` selects
    /// all nodes.
    #[syntax(default = "_local")]
    pub node: String,
    /// Collect the statistics of each index.
    pub indices: bool,
    /// Collect the settings of each index.
    pub indices_settings: bool,
    /// Collect the cluster settings.
    pub cluster_settings: bool,
    /// Collect the statistics of each shard. Implies `indices`.
    pub shards: bool,
    /// Include index aliases if `indices` or `shards` is set.
    #[syntax(default = true)]
    pub aliases: bool,
    /// Collect the statistics of snapshot repositories.
    pub snapshots: bool,
    /// How long the cluster's name and version are cached.
    #[syntax(default = Duration::from_secs(300))]
    pub clusterinfo_interval: Duration,
    /// Path of the CA certificate that verifies the server.
    pub ca: String,
    /// Path of the private key of the client certificate.
    pub client_private_key: String,
    /// Path of the client certificate for mutual TLS.
    pub client_cert: String,
    /// Disables validation of the server certificate.
    pub ssl_skip_verify: bool,
    /// Collect the statistics of data streams.
    pub data_stream: bool,
    /// Collect the statistics of snapshot lifecycle management (SLM).
    pub slm: bool,
    /// Credentials for HTTP Basic authentication.
    #[syntax(block)]
    pub basic_auth: Option<BasicAuth>,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        self.url().map(drop)
    }

    fn url(&self) -> Result<HttpUrl, String> {
        self.address.parse().map_err(|error| format!("address {error}"))
    }
}

/// The `prometheus.exporter.elasticsearch` component.
pub struct Elasticsearch {
    arguments: Arguments,
    api: Api,
    state: Mutex<ScrapeState>,
}

/// State that persists between scrapes.
#[derive(Default)]
struct ScrapeState {
    /// The numbers of requests and of JSON parse failures, by collector.
    request_counts: BTreeMap<&'static str, (f64, f64)>,
    /// The cached cluster information and the time when it was fetched.
    info: Option<(Instant, Value)>,
}

type WriteFn = fn(&Value, &str, &mut Families);

impl Exporter for Elasticsearch {
    const NAME: &'static str = "prometheus.exporter.elasticsearch";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let tls_config = TlsConfig {
            ca_file: arguments.ca.clone(),
            cert_file: arguments.client_cert.clone(),
            key_file: arguments.client_private_key.clone(),
            insecure_skip_verify: arguments.ssl_skip_verify,
            ..TlsConfig::default()
        };
        let basic_auth = arguments.basic_auth.clone();
        let mut config = HttpClientConfig { tls_config, basic_auth, ..HttpClientConfig::default() };
        config.proxy.proxy_from_environment = true;
        let client = Client::new(&config, ClientOptions::default()).map_err(net::classified)?;
        let url = arguments.url().map_err(BuildError::new)?;
        let api = Api { client, url, headers: Vec::new() };
        Ok(Self { arguments: arguments.clone(), api, state: Mutex::default() })
    }

    fn instance(&self, _: &Setup) -> String {
        crate::url_authority(&self.api.url)
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let cluster = self.info(scrape, out).await;
        let cluster =
            cluster.as_ref().and_then(|info| info["cluster_name"].as_str()).unwrap_or("unknown_cluster");
        let collectors = self.collectors();
        let responses = collectors.iter().map(|(collector, _)| self.fetch(collector, scrape));
        let responses = futures_util::future::join_all(responses).await;
        for ((collector, write_metrics), response) in collectors.into_iter().zip(responses) {
            let (total, parse_failures) = {
                let mut state = self.state.lock();
                let (total, parse_failures) = state.request_counts.entry(collector).or_default();
                *total += 1.0;
                *parse_failures += f64::from(u8::from(matches!(response, Err(ApiError::Invalid(_)))));
                (*total, *parse_failures)
            };
            let up = f64::from(u8::from(response.is_ok()));
            out.gauge(format!("elasticsearch_{collector}_up"), "Whether the last request succeeded.")
                .add_unlabeled(up);
            out.counter(format!("elasticsearch_{collector}_total_scrapes"), "Total number of requests.")
                .add_unlabeled(total);
            out.counter(
                format!("elasticsearch_{collector}_json_parse_failures"),
                "Number of responses that were not valid JSON.",
            )
            .add_unlabeled(parse_failures);
            match response {
                Ok(response) => write_metrics(&response, cluster, out),
                Err(error) => out.report_error(
                    net::classified(error)
                        .context(format_args!("failed to fetch {collector} from Elasticsearch")),
                ),
            }
        }
        component::exporter::build_info("elasticsearch_exporter", out);
        Ok(())
    }
}

impl Elasticsearch {
    /// Returns the enabled collectors, each with the name that its metrics use.
    fn collectors(&self) -> Vec<(&'static str, WriteFn)> {
        let arguments = &self.arguments;
        let candidates: [(bool, &'static str, WriteFn); 8] = [
            (true, "cluster_health", metrics::health),
            (true, "node_stats", metrics::nodes),
            (arguments.indices || arguments.shards, "index_stats", metrics::indices),
            (arguments.snapshots, "snapshot_stats", metrics::snapshots),
            (arguments.cluster_settings, "clustersettings_stats", metrics::cluster_settings),
            (arguments.data_stream, "data_stream_stats", metrics::data_streams),
            (arguments.indices_settings, "indices_settings_stats", metrics::indices_settings),
            (arguments.slm, "slm_stats", metrics::snapshot_lifecycle),
        ];
        candidates
            .into_iter()
            .filter(|(is_enabled, ..)| *is_enabled)
            .map(|(_, name, write_metrics)| (name, write_metrics))
            .collect()
    }

    async fn fetch(&self, collector: &str, scrape: &Scrape) -> Result<Value, ApiError> {
        let get = async |path: &[&str], query: &str| self.get(path, query, scrape).await;
        match collector {
            "cluster_health" => get(&["_cluster", "health"], "").await,
            "node_stats" if self.arguments.all || self.arguments.node.is_empty() => {
                get(&["_nodes", "stats"], "").await
            }
            "node_stats" => get(&["_nodes", &self.arguments.node, "stats"], "").await,
            "index_stats" => {
                let level = if self.arguments.shards { "&level=shards" } else { "" };
                let stats = get(&["_all", "_stats"], &format!("ignore_unavailable=true{level}")).await?;
                let aliases = if self.arguments.aliases { get(&["_alias"], "").await? } else { Value::Null };
                Ok(json!({ "indices": stats["indices"], "aliases": aliases }))
            }
            "snapshot_stats" => {
                let repositories = get(&["_snapshot"], "").await?;
                let mut by_repository = serde_json::Map::new();
                for name in
                    repositories.as_object().into_iter().flat_map(|by_repository| by_repository.keys())
                {
                    // Skip an unreadable repository, so that the others are still reported.
                    if let Ok(snapshots) = get(&["_snapshot", name, "_all"], "").await {
                        by_repository.insert(name.clone(), snapshots);
                    }
                }
                Ok(by_repository.into())
            }
            "clustersettings_stats" => get(&["_cluster", "settings"], "include_defaults=true").await,
            "data_stream_stats" => get(&["_data_stream", "*", "_stats"], "").await,
            "indices_settings_stats" => get(&["_all", "_settings"], "").await,
            _ => Ok(json!({
                "status": get(&["_slm", "status"], "").await?,
                "stats": get(&["_slm", "stats"], "").await?,
            })),
        }
    }

    async fn get(&self, path: &[&str], query: &str, scrape: &Scrape) -> Result<Value, ApiError> {
        self.api.get(path, query, crate::request_timeout(self.arguments.timeout, scrape)).await
    }

    /// Returns the cluster information, which is cached because it rarely changes, and writes its metrics.
    async fn info(&self, scrape: &Scrape, out: &mut Families) -> Option<Value> {
        let cached = self.state.lock().info.clone();
        let info = match cached {
            Some((fetched_at, info)) if fetched_at.elapsed() < self.arguments.clusterinfo_interval => {
                Some(info)
            }
            _ => {
                let info = self.get(&[], "", scrape).await.ok();
                self.state.lock().info = info.clone().map(|info| (Instant::now(), info));
                info
            }
        };
        metrics::info(info.as_ref(), &crate::strip_userinfo(&self.arguments.address), out);
        info
    }
}

#[cfg(test)]
mod tests;
