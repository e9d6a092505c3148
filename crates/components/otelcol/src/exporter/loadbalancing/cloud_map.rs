//! Discovers backends through AWS Cloud Map
//! (<https://docs.aws.amazon.com/cloud-map/latest/api/API_DiscoverInstances.html>).

use std::sync::Arc;
use std::time::Duration;

use component::ClassifiedError;
use http::{Request, header};
use net::{Client, ClientOptions, CloudAuthConfig, HttpClientConfig, ProxyConfig, SigV4Config};
use serde_json::{Value, json};
use syntax::Block;
use tokio::sync::OnceCell;

/// The region to use if none is configured, as in OpenTelemetry's `resolver_aws_cloudmap.go`.
const DEFAULT_REGION: &str = "us-east-1";
/// The maximum number of results that the API allows. Its default is 100.
const MAX_RESULTS: u32 = 1000;

syntax::text_enum! {
    /// Filters instances by health.
    pub enum HealthStatus {
        /// Instances that pass their health checks.
        Healthy = "HEALTHY",
        /// Instances that fail their health checks.
        Unhealthy = "UNHEALTHY",
        /// All instances.
        All = "ALL",
        /// Healthy instances, or all instances if none is healthy.
        HealthyOrElseAll = "HEALTHY_OR_ELSE_ALL",
    }
}

/// Discovers the instances of a service in AWS Cloud Map. The region and credentials come from the standard
/// AWS sources.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CloudMap {
    /// Name of the Cloud Map namespace.
    #[syntax(required)]
    pub namespace: String,
    /// Name of the Cloud Map service.
    #[syntax(required)]
    pub service_name: String,
    /// Instances to use: `HEALTHY`, `UNHEALTHY`, `ALL`, or `HEALTHY_OR_ELSE_ALL`, which falls back to all
    /// instances if none is healthy.
    #[syntax(default = HealthStatus::Healthy)]
    pub health_status: HealthStatus,
    /// Port of every backend. Defaults to each instance's `AWS_INSTANCE_PORT` attribute, then to 4317.
    pub port: Option<u16>,
    /// AWS account that owns the namespace, if it is shared from another account.
    pub owner_account: String,
    /// Interval between Cloud Map queries. 0 selects the default.
    #[syntax(default = Duration::from_secs(30))]
    pub interval: Duration,
    /// Timeout of each query. 0 selects the default.
    #[syntax(default = Duration::from_secs(5))]
    pub timeout: Duration,
}

/// The API client and URL. They are created by the first query and reused, because the client caches its
/// credentials.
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

/// Returns the addresses of the service's instances.
pub(super) async fn discover(config: CloudMap, cached_api: Api) -> Result<Vec<String>, ClassifiedError> {
    let describe_error = |error: &dyn std::fmt::Display| {
        format!("Cloud Map: {}.{}: {error}", config.service_name, config.namespace)
    };
    let (client, url) = cached_api.get_or_try_init(api).await.map_err(|error| describe_error(&error))?;
    let mut query = json!({
        "NamespaceName": config.namespace,
        "ServiceName": config.service_name,
        "HealthStatus": config.health_status.as_str(),
        "MaxResults": MAX_RESULTS,
    });
    if !config.owner_account.is_empty() {
        query["OwnerAccount"] = json!(config.owner_account);
    }
    let request = Request::post(url)
        .header(header::CONTENT_TYPE, "application/x-amz-json-1.1")
        .header("x-amz-target", "Route53AutoNaming_v20170314.DiscoverInstances")
        .body(query.to_string().into())
        .map_err(|error| describe_error(&error))?;
    let response = client
        .fetch(request, config.timeout)
        .await
        .map_err(|error| error.kind().error(describe_error(&error)))?;
    let response: Value = serde_json::from_slice(&response.body).map_err(|error| describe_error(&error))?;
    let address = |instance: &Value| {
        let attribute = |name: &str| instance["Attributes"][name].as_str();
        let port = config.port.or_else(|| attribute("AWS_INSTANCE_PORT")?.parse().ok()).unwrap_or(4317);
        let host = attribute("AWS_INSTANCE_IPV4").map(str::to_owned);
        let host = host.or_else(|| attribute("AWS_INSTANCE_IPV6").map(|host| format!("[{host}]")))?;
        Some(format!("{host}:{port}"))
    };
    Ok(response["Instances"].as_array().into_iter().flatten().filter_map(address).collect())
}
