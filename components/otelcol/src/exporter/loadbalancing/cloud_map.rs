//! Receivers that are registered with AWS Cloud Map
//! (<https://docs.aws.amazon.com/cloud-map/latest/api/API_DiscoverInstances.html>).

use std::sync::Arc;
use std::time::Duration;

use http::{Request, header};
use net::{Client, ClientOptions, CloudAuthConfig, HttpClientConfig, ProxyConfig, SigV4Config};
use serde_json::{Value, json};
use syntax::Block;
use tokio::sync::OnceCell;

/// Where nothing says which region it is; as in OpenTelemetry's `resolver_aws_cloudmap.go`.
const DEFAULT_REGION: &str = "us-east-1";
/// The most that the API tells; unasked, it tells of 100.
const MAX_RESULTS: u32 = 1000;

syntax::text_enum! {
    /// Which instances count.
    pub enum HealthStatus {
        /// Those that pass their checks.
        Healthy = "HEALTHY",
        /// The others.
        Unhealthy = "UNHEALTHY",
        /// All.
        All = "ALL",
        /// All, if none is healthy.
        HealthyOrElseAll = "HEALTHY_OR_ELSE_ALL",
    }
}

/// The instances of a service. Region and credentials come from where AWS' tools find them.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CloudMap {
    /// The name of the namespace.
    #[syntax(required)]
    pub namespace: String,
    /// The name of the service.
    #[syntax(required)]
    pub service_name: String,
    /// Which instances count: `HEALTHY`, `UNHEALTHY`, `ALL` or `HEALTHY_OR_ELSE_ALL`.
    #[syntax(default = HealthStatus::Healthy)]
    pub health_status: HealthStatus,
    /// The port of all receivers; by default, the one that each is registered with.
    pub port: Option<u16>,
    /// The account that owns the namespace, if it is another one.
    pub owner_account: String,
    /// How often it is asked.
    #[syntax(default = Duration::from_secs(30))]
    pub interval: Duration,
    /// How long an answer may take.
    #[syntax(default = Duration::from_secs(5))]
    pub timeout: Duration,
}

/// The client and the address of the API, from the first question on: the client keeps its credentials.
pub(super) type Api = Arc<OnceCell<(Client, String)>>;

async fn api() -> Result<(Client, String), String> {
    let defaults = SigV4Config::defaults().ok_or("sigv4 has no defaults")?;
    let region = net::aws_region(&defaults).await.unwrap_or_else(|_| DEFAULT_REGION.to_owned());
    let url = net::aws_endpoint("data-servicediscovery", &region);
    let signing = SigV4Config { region, service_name: "servicediscovery".to_owned(), ..defaults };
    let cloud = CloudAuthConfig { sigv4: Some(signing), ..CloudAuthConfig::default() };
    let proxy = ProxyConfig { proxy_from_environment: true, ..ProxyConfig::default() };
    let http = HttpClientConfig { proxy, ..HttpClientConfig::default() };
    let client = Client::with_cloud_auth(&http, &cloud, ClientOptions::default());
    Ok((client.map_err(|error| error.to_string())?, url))
}

/// The addresses of the instances.
pub(super) async fn discover(config: CloudMap, known: Api) -> Result<Vec<String>, String> {
    let failed = |error: &dyn std::fmt::Display| {
        format!("Cloud Map: {}.{}: {error}", config.service_name, config.namespace)
    };
    let (client, url) = known.get_or_try_init(api).await.map_err(|error| failed(&error))?;
    let mut question = json!({
        "NamespaceName": config.namespace,
        "ServiceName": config.service_name,
        "HealthStatus": config.health_status.as_str(),
        "MaxResults": MAX_RESULTS,
    });
    if !config.owner_account.is_empty() {
        question["OwnerAccount"] = json!(config.owner_account);
    }
    let request = Request::post(url)
        .header(header::CONTENT_TYPE, "application/x-amz-json-1.1")
        .header("x-amz-target", "Route53AutoNaming_v20170314.DiscoverInstances")
        .body(question.to_string().into())
        .map_err(|error| failed(&error))?;
    let answer = client.ask(request, config.timeout).await.map_err(|error| failed(&error))?;
    let answer: Value = serde_json::from_slice(&answer.body).map_err(|error| failed(&error))?;
    let address = |instance: &Value| {
        let attribute = |name: &str| instance["Attributes"][name].as_str();
        let port = config.port.or_else(|| attribute("AWS_INSTANCE_PORT")?.parse().ok()).unwrap_or(4317);
        let host = attribute("AWS_INSTANCE_IPV4").map(str::to_owned);
        let host = host.or_else(|| attribute("AWS_INSTANCE_IPV6").map(|host| format!("[{host}]")))?;
        Some(format!("{host}:{port}"))
    };
    Ok(answer["Instances"].as_array().into_iter().flatten().filter_map(address).collect())
}
