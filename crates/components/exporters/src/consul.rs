//! `prometheus.exporter.consul`: metrics of a Consul cluster, its services and their health.
//!
//! Metric names and labels match `consul_exporter` 0.8, which Alloy 1.18 embeds
//! (<https://github.com/prometheus/consul_exporter>). The API is documented at
//! <https://developer.hashicorp.com/consul/api-docs>.

use std::collections::BTreeSet;
use std::time::Duration;

use component::exporter::{Exporter, Families, Kind, Scrape};
use component::{BuildError, ClassifiedError, Setup};
use futures_util::StreamExt as _;
use http::HeaderName;
use model::re2;
use net::{Api, ApiError, Client, ClientOptions, FetchError, HttpClientConfig, HttpUrl, TlsConfig};
use regex::Regex;
use serde_json::Value;
use syntax::Block;

/// The number of concurrent service health requests if no limit is configured.
const MAX_CONCURRENCY: usize = 50;
const MEMBER_STATUS_HELP: &str = "Status of the member: 1 alive, 2 leaving, 3 left, 4 failed.";

/// Exposes the metrics of a Consul cluster as a scrape target. The ACL token is read from the environment
/// variable `CONSUL_HTTP_TOKEN`, or from the file in `CONSUL_HTTP_TOKEN_FILE`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// URL of the Consul agent or server. The scheme defaults to `http`.
    #[syntax(default = "http://localhost:8500")]
    pub server: String,
    /// Path of the CA certificate that verifies the server.
    pub ca_file: String,
    /// Path of the client certificate for mutual TLS.
    pub cert_file: String,
    /// Path of the private key of the client certificate.
    pub key_file: String,
    /// Name to verify the server's certificate against, instead of the hostname in `server`.
    pub server_name: String,
    /// Timeout of each API request. With 0, only the scrape timeout applies.
    #[syntax(default = Duration::from_millis(500))]
    pub timeout: Duration,
    /// Disables validation of the server certificate.
    pub insecure_skip_verify: bool,
    /// Maximum number of concurrent service health requests. 0 means 50.
    pub concurrent_request_limit: usize,
    /// Allow any server to serve reads, not only the leader. Results may be stale.
    #[syntax(default = true)]
    pub allow_stale: bool,
    /// Make the leader confirm its leadership for each read. Applies only if `allow_stale` is `false`.
    pub require_consistent: bool,
    /// Prefix of the key-value entries to expose. Only numeric values are exposed. If empty, the store is not
    /// read.
    pub kv_prefix: String,
    /// Regular expression that keys below `kv_prefix` must match.
    #[syntax(default = ".*")]
    pub kv_filter: String,
    /// Expose the health of each service instance. This takes one request per service.
    #[syntax(default = true)]
    pub generate_health_summary: bool,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        self.url()?;
        self.filter().map(drop)
    }

    fn url(&self) -> Result<HttpUrl, String> {
        let url =
            if self.server.contains("://") { self.server.clone() } else { format!("http://{}", self.server) };
        url.parse().map_err(|error| format!("server {error}"))
    }

    fn filter(&self) -> Result<Regex, String> {
        let filter = re2::translate(&self.kv_filter).and_then(|pattern| pattern.compile());
        filter.map_err(|error| format!("kv_filter: {error}"))
    }
}

/// The `prometheus.exporter.consul` component.
pub struct Consul {
    arguments: Arguments,
    filter: Regex,
    api: Api,
}

impl Exporter for Consul {
    const NAME: &'static str = "prometheus.exporter.consul";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let tls_config = TlsConfig {
            ca_file: arguments.ca_file.clone(),
            cert_file: arguments.cert_file.clone(),
            key_file: arguments.key_file.clone(),
            server_name: arguments.server_name.clone(),
            insecure_skip_verify: arguments.insecure_skip_verify,
            ..TlsConfig::default()
        };
        let config = HttpClientConfig { tls_config, ..HttpClientConfig::default() };
        let client = Client::new(&config, ClientOptions::default()).map_err(net::classified)?;
        let token = net::secret_from_env("CONSUL_HTTP_TOKEN");
        let token = token.map(|token| (HeaderName::from_static("x-consul-token"), token.expose().to_owned()));
        let headers = token.into_iter().collect();
        let api = Api { client, url: arguments.url().map_err(BuildError::new)?, headers };
        let filter = arguments.filter().map_err(BuildError::new)?;
        Ok(Self { arguments: arguments.clone(), filter, api })
    }

    fn instance(&self, _: &Setup) -> String {
        crate::url_authority(&self.api.url)
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let results = [
            self.peers(scrape, out).await,
            self.leader(scrape, out).await,
            self.nodes(scrape, out).await,
            self.lan_members(scrape, out).await,
            self.wan_members(scrape, out).await,
            self.services(scrape, out).await,
            self.checks(scrape, out).await,
            self.collect_kv(scrape, out).await,
        ];
        for error in results.iter().filter_map(|part| part.as_ref().err()) {
            out.report_error(
                net::classify(error).error(format!("failed to collect some Consul metrics: {error}")),
            );
        }
        let is_up = results.iter().all(Result::is_ok);
        out.gauge("consul_up", "Whether all requests to Consul succeeded.")
            .add_unlabeled(f64::from(u8::from(is_up)));
        component::exporter::build_info("consul_exporter", out);
        Ok(())
    }
}

impl Consul {
    async fn get(&self, path: &[&str], query: &str, scrape: &Scrape) -> Result<Value, ApiError> {
        let path: Vec<&str> = std::iter::once("v1").chain(path.iter().copied()).collect();
        self.api.get(&path, query, crate::request_timeout(self.arguments.timeout, scrape)).await
    }

    /// Returns the query parameter that selects the consistency mode.
    fn consistency(&self) -> &'static str {
        match (self.arguments.allow_stale, self.arguments.require_consistent) {
            (true, _) => "stale=",
            (_, true) => "consistent=",
            _ => "",
        }
    }

    async fn peers(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ApiError> {
        let peers = self.get(&["status", "peers"], "", scrape).await?;
        out.gauge("consul_raft_peers", "Number of Raft peers (servers) in the cluster.")
            .add_unlabeled(len(&peers));
        Ok(())
    }

    async fn leader(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ApiError> {
        let leader = self.get(&["status", "leader"], "", scrape).await?;
        let has_leader = leader.as_str().is_some_and(|leader| !leader.is_empty());
        out.gauge("consul_raft_leader", "Whether the cluster has a leader.")
            .add_unlabeled(f64::from(u8::from(has_leader)));
        Ok(())
    }

    async fn nodes(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ApiError> {
        let nodes = self.get(&["catalog", "nodes"], self.consistency(), scrape).await?;
        out.gauge("consul_serf_lan_members", "Number of nodes in the cluster.").add_unlabeled(len(&nodes));
        Ok(())
    }

    async fn lan_members(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ApiError> {
        let members = self.get(&["agent", "members"], "", scrape).await?;
        let family = out.gauge("consul_serf_lan_member_status", MEMBER_STATUS_HELP);
        for member in as_array(&members) {
            family.add(&[("member", text(member, "Name"))], member["Status"].as_f64().unwrap_or_default());
        }
        Ok(())
    }

    async fn wan_members(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ApiError> {
        let members = self.get(&["agent", "members"], "wan=1", scrape).await?;
        let family = out.gauge("consul_serf_wan_member_status", MEMBER_STATUS_HELP);
        for member in as_array(&members) {
            let labels = [("member", text(member, "Name")), ("dc", text(&member["Tags"], "dc"))];
            family.add(&labels, member["Status"].as_f64().unwrap_or_default());
        }
        Ok(())
    }

    async fn services(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ApiError> {
        let services = self.get(&["catalog", "services"], self.consistency(), scrape).await?;
        let names: Vec<&String> =
            services.as_object().into_iter().flat_map(|services| services.keys()).collect();
        out.gauge("consul_catalog_services", "Number of services in the cluster.")
            .add_unlabeled(names.len() as f64);
        if !self.arguments.generate_health_summary {
            return Ok(());
        }
        let limit = match self.arguments.concurrent_request_limit {
            0 => MAX_CONCURRENCY,
            limit => limit,
        };
        let requests = names.into_iter().filter(|name| !name.starts_with('/')).cloned();
        let requests: Vec<_> = requests.map(|name| self.fetch_service_health(name, scrape)).collect();
        let mut responses = futures_util::stream::iter(requests).buffered(limit);
        let mut result = Ok(());
        while let Some(response) = responses.next().await {
            match response {
                Ok(response) => {
                    as_array(&response).iter().for_each(|entry| write_service_metrics(entry, out))
                }
                Err(error) => result = Err(error),
            }
        }
        result
    }

    async fn fetch_service_health(&self, service: String, scrape: &Scrape) -> Result<Value, ApiError> {
        self.get(&["health", "service", &service], self.consistency(), scrape).await
    }

    async fn checks(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ApiError> {
        let checks = self.get(&["health", "state", "any"], self.consistency(), scrape).await?;
        for check in as_array(&checks) {
            let (id, node) = (text(check, "CheckID"), text(check, "Node"));
            let (service, service_name) = (text(check, "ServiceID"), text(check, "ServiceName"));
            for status in ["passing", "warning", "critical", "maintenance"] {
                let has_status = f64::from(u8::from(text(check, "Status") == status));
                if service.is_empty() {
                    let labels = [("check", id), ("node", node), ("status", status)];
                    let help = "Whether the node health check has this status.";
                    out.get_or_create("consul_health_node_status", help, Kind::Gauge)
                        .add(&labels, has_status);
                } else {
                    let labels = [
                        ("check", id),
                        ("node", node),
                        ("service_id", service),
                        ("service_name", service_name),
                        ("status", status),
                    ];
                    let help = "Whether the service health check has this status.";
                    out.get_or_create("consul_health_service_status", help, Kind::Gauge)
                        .add(&labels, has_status);
                }
            }
            if !service.is_empty() {
                let labels = [
                    ("service_id", service),
                    ("service_name", service_name),
                    ("check_id", id),
                    ("check_name", text(check, "Name")),
                    ("node", node),
                ];
                out.get_or_create(
                    "consul_service_checks",
                    "Checks of a service; the value is 1.",
                    Kind::Gauge,
                )
                .add(&labels, 1.0);
            }
        }
        Ok(())
    }

    async fn collect_kv(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ApiError> {
        if self.arguments.kv_prefix.is_empty() {
            return Ok(());
        }
        let query = format!("recurse&{}", self.consistency());
        let prefix: Vec<&str> = std::iter::once("kv").chain(self.arguments.kv_prefix.split('/')).collect();
        let pairs = match self.get(&prefix, &query, scrape).await {
            // No key has this prefix.
            Err(ApiError::Request(FetchError::Rejected { status, .. })) if status == 404 => return Ok(()),
            pairs => pairs?,
        };
        let family = out.gauge("consul_catalog_kv", "Numeric values in the key-value store.");
        for pair in as_array(&pairs) {
            let value = base64::Engine::decode(&base64::prelude::BASE64_STANDARD, text(pair, "Value"));
            let value =
                value.ok().and_then(|value| go_compat::float::parse(std::str::from_utf8(&value).ok()?));
            if let Some(value) = value
                && self.filter.is_match(text(pair, "Key"))
            {
                family.add(&[("key", text(pair, "Key"))], value);
            }
        }
        Ok(())
    }
}

/// Writes the health and tags of one service instance.
fn write_service_metrics(entry: &Value, out: &mut Families) {
    let (service, node) = (&entry["Service"], text(&entry["Node"], "Node"));
    let is_passing = as_array(&entry["Checks"]).iter().all(|check| text(check, "Status") == "passing");
    let labels =
        [("service_id", text(service, "ID")), ("node", node), ("service_name", text(service, "Service"))];
    let help = "Whether all checks of a service on a node pass.";
    out.get_or_create("consul_catalog_service_node_healthy", help, Kind::Gauge)
        .add(&labels, f64::from(u8::from(is_passing)));
    let tags: BTreeSet<&str> = as_array(&service["Tags"]).iter().filter_map(Value::as_str).collect();
    for tag in tags {
        let labels = [("service_id", text(service, "ID")), ("node", node), ("tag", tag)];
        out.get_or_create("consul_service_tag", "Tags of a service; the value is 1.", Kind::Gauge)
            .add(&labels, 1.0);
    }
}

fn as_array(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], |items| items)
}

fn len(value: &Value) -> f64 {
    as_array(value).len() as f64
}

fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or_default()
}
