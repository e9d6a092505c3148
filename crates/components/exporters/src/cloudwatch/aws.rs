//! The AWS API client. It counts requests, because most of them are billed.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use component::ClassifiedError;
use component::exporter::{Families, Kind};
use http::Request;
use http::header::{ACCEPT, CONTENT_TYPE};
use http_body_util::Full;
use net::{
    Client, ClientOptions, CloudAuthConfig, Environment, FetchError, HttpClientConfig, ProxyConfig,
    SigV4Config, xml,
};
use pacing::{Backoff, Jitter};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;
use url::form_urlencoded::Serializer;

use super::arguments::{Arguments, Role};

/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for the optional account alias. IAM is unreachable from private networks.
const ALIAS_TIMEOUT: Duration = Duration::from_secs(2);
/// The backoff after a repeated failure of the alias lookup.
const ALIAS_BACKOFF: Backoff = Backoff::new(Duration::from_secs(30), Duration::from_mins(32), Jitter::None);
/// The backoff between the attempts of a request. `MAX_ATTEMPTS` bounds it.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(2), Duration::MAX, Jitter::Full);
/// The page limit of a listing, far above what real accounts need.
pub const MAX_PAGES: usize = 10_000;

/// The number of attempts per request. AWS's `adaptive` and `standard` modes make three, and the reference
/// exporter five.
const MAX_ATTEMPTS: u32 = 5;

/// The request counters that the reference exporter exposes before the first request.
const INITIAL_COUNTERS: [&str; 9] = [
    "apigatewayapi",
    "autoscalingapi",
    "dmsapi",
    "ec2api",
    "getmetricdata",
    "getmetricstatistics",
    "resourcegrouptaggingapi",
    "storagegatewayapi",
    "targetgroupapi",
];

/// An AWS account.
#[derive(Clone, Debug)]
pub struct Account {
    pub id: String,
    pub alias: String,
}

/// The result of the last alias lookup.
#[derive(Clone)]
enum CachedAlias {
    /// Empty if the account has no alias.
    Known(String),
    Failed {
        failures: u32,
        retry_at: Instant,
    },
}

/// The region and role of a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RegionRole {
    pub region: String,
    pub role: Role,
}

/// A resource with its tags.
#[derive(Clone, Debug, PartialEq)]
pub struct Resource {
    pub arn: String,
    pub tags: Vec<(String, String)>,
}

/// One of AWS' APIs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Api {
    CloudWatch,
    Tagging,
    Sts,
    Iam,
    AutoScaling,
    Ec2,
    Prometheus,
    StorageGateway,
    Gateway,
    Dms,
    Shield,
}

type RequestCounts = BTreeMap<(Api, &'static str), (f64, f64)>;

/// Sends requests to AWS. Its clients cache credentials and connections.
pub struct Aws {
    fips: bool,
    sts_region: String,
    /// The variables that provide credentials and proxies.
    environment: Environment,
    /// The URL that replaces the endpoints of all APIs.
    endpoint: Option<String>,
    clients: Mutex<HashMap<(Api, RegionRole), Client>>,
    account_ids: Mutex<HashMap<Role, String>>,
    aliases: Mutex<HashMap<Role, CachedAlias>>,
    /// The total and failed requests, by API and action.
    counts: Mutex<RequestCounts>,
    /// The number of series requested from `GetMetricData`, which AWS bills for.
    pub billed_metrics: AtomicU64,
    /// The number of duplicate series that scrapes have omitted.
    pub duplicates: AtomicU64,
    /// The errors of the collection in progress.
    pub errors: Mutex<Vec<ClassifiedError>>,
}

impl Aws {
    pub fn new(arguments: &Arguments) -> Self {
        Self {
            fips: !arguments.fips_disabled,
            sts_region: arguments.sts_region.clone(),
            environment: Environment::from_process(),
            endpoint: None,
            clients: Mutex::default(),
            account_ids: Mutex::default(),
            aliases: Mutex::default(),
            counts: Mutex::default(),
            billed_metrics: AtomicU64::default(),
            duplicates: AtomicU64::default(),
            errors: Mutex::default(),
        }
    }

    /// Creates a client that sends all requests to a mock, with fixed credentials.
    #[cfg(test)]
    pub fn mock(arguments: &Arguments, url: &str) -> Self {
        let environment = Environment::from_pairs([
            ("AWS_ACCESS_KEY_ID", "id"),
            ("AWS_SECRET_ACCESS_KEY", "key"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ]);
        Self { environment, endpoint: Some(url.to_owned()), ..Self::new(arguments) }
    }

    /// Writes the request counters.
    pub fn write_metrics(&self, out: &mut Families) {
        let mut other_api_totals: BTreeMap<&str, f64> =
            INITIAL_COUNTERS.into_iter().map(|name| (name, 0.0)).collect();
        for ((api, action), (total, failed)) in &*self.counts.lock() {
            if *api != Api::CloudWatch {
                if let Some(name) = api.descriptor().2 {
                    *other_api_totals.entry(name).or_default() += total;
                }
                continue;
            }
            if *action == "GetMetricData" {
                *other_api_totals.entry("getmetricdata").or_default() += total;
            }
            let labels = [("api_name", *action)];
            out.get_or_create(
                "yace_cloudwatch_requests_total",
                "Total number of CloudWatch API requests.",
                Kind::Counter,
            )
            .add(&labels, *total);
            if *failed > 0.0 {
                out.get_or_create(
                    "yace_cloudwatch_request_errors",
                    "Total number of failed CloudWatch API requests.",
                    Kind::Counter,
                )
                .add(&labels, *failed);
            }
        }
        for (name, total) in other_api_totals {
            out.counter(
                format!("yace_cloudwatch_{name}_requests_total"),
                "Total number of requests to this API.",
            )
            .add_unlabeled(total);
        }
        let billed_metrics = self.billed_metrics.load(Ordering::Relaxed) as f64;
        out.counter(
            "yace_cloudwatch_getmetricdata_metrics_requested_total",
            "Total number of metrics requested from GetMetricData, which AWS bills for.",
        )
        .add_unlabeled(billed_metrics);
        out.counter(
            "yace_cloudwatch_duplicate_metrics_filtered",
            "Total number of omitted duplicate series.",
        )
        .add_unlabeled(self.duplicates.load(Ordering::Relaxed) as f64);
    }

    /// Like the AWS SDKs, honors the proxy environment variables. Roles are assumed in `sts_region`, which
    /// may be the only STS endpoint that a private network can reach.
    fn http_config(&self) -> HttpClientConfig {
        let mut config =
            HttpClientConfig { proxy: ProxyConfig::from_environment(), ..HttpClientConfig::default() };
        config.further.session.region.clone_from(&self.sts_region);
        config
    }

    fn client(&self, api: Api, scope: &RegionRole) -> Result<Client, String> {
        let mut clients = self.clients.lock();
        if let Some(client) = clients.get(&(api, scope.clone())) {
            return Ok(client.clone());
        }
        let sigv4 = SigV4Config {
            region: scope.region.clone(),
            access_key: String::new(),
            secret_key: "".into(),
            profile: String::new(),
            role_arn: scope.role.role_arn.clone(),
            external_id: scope.role.external_id.clone(),
            session_name: String::new(),
            tags: Default::default(),
            use_fips_sts_endpoint: self.fips,
            service_name: api.descriptor().0.to_owned(),
        };
        let cloud = CloudAuthConfig { sigv4: Some(sigv4), ..CloudAuthConfig::default() };
        let options = ClientOptions { environment: self.environment.clone(), ..ClientOptions::default() };
        let client = Client::with_cloud_auth(&self.http_config(), &cloud, options);
        let client = client.map_err(|error| error.to_string())?;
        clients.insert((api, scope.clone()), client.clone());
        Ok(client)
    }

    /// Sends a request, and retries transient errors with exponential backoff and jitter.
    async fn send(
        &self,
        api: Api,
        scope: &RegionRole,
        action: &'static str,
        api_request: &ApiRequest,
    ) -> Result<Bytes, ClassifiedError> {
        let client = self.client(api, scope)?;
        let host =
            if self.fips { format!("{}-fips", api.descriptor().0) } else { api.descriptor().0.to_owned() };
        let url = self.endpoint.clone().unwrap_or_else(|| net::aws_endpoint(&host, &scope.region));
        for attempt in 1.. {
            let request = api_request.request(&url, api, action)?;
            let response = client.fetch(request, REQUEST_TIMEOUT).await;
            {
                let mut counts = self.counts.lock();
                let (total, failed) = counts.entry((api, action)).or_default();
                *total += 1.0;
                *failed += f64::from(u8::from(response.is_err()));
            }
            match response {
                Err(error) if attempt < MAX_ATTEMPTS && is_retryable(&error) => {
                    tokio::time::sleep(RETRY_BACKOFF.delay_after(attempt - 1)).await;
                }
                response => {
                    return response
                        .map(|response| response.body)
                        .map_err(|error| error.kind().error(describe_error(&error)).context(action));
                }
            }
        }
        Err(format!("{action}: no response").into())
    }

    /// Calls an action of an API with form-encoded requests and XML responses.
    pub async fn call_form(
        &self,
        api: Api,
        scope: &RegionRole,
        action: &'static str,
        token: &str,
    ) -> Result<Bytes, ClassifiedError> {
        let fields = [("Action", action), ("Version", api.descriptor().1), ("NextToken", token)];
        let parameters = fields.into_iter().filter(|(_, value)| !value.is_empty());
        let body = Serializer::new(String::new()).extend_pairs(parameters).finish();
        self.send(api, scope, action, &ApiRequest::Form(body)).await
    }

    /// Fetches all pages of a REST listing. `token` names the pagination field.
    pub async fn rest_pages(
        &self,
        api: Api,
        scope: &RegionRole,
        path: &'static str,
        query: &str,
        token: &str,
    ) -> Result<Vec<Value>, ClassifiedError> {
        let (mut pages, mut next) = (Vec::new(), String::new());
        while pages.len() < MAX_PAGES {
            let api_request = ApiRequest::Path(format!("{path}?{query}{next}"));
            let page: Value = parse_json(path, &self.send(api, scope, path, &api_request).await?)?;
            next = page[token].as_str().filter(|next| !next.is_empty()).map_or_else(String::new, |value| {
                format!("&{}", Serializer::new(String::new()).append_pair(token, value).finish())
            });
            pages.push(page);
            if next.is_empty() {
                return Ok(pages);
            }
        }
        Err(format!("{path}: more than {MAX_PAGES} pages").into())
    }

    /// Fetches all pages of a JSON action. `token` names the pagination field.
    pub async fn json_pages(
        &self,
        api: Api,
        scope: &RegionRole,
        action: &'static str,
        mut api_request: Value,
        token: &str,
    ) -> Result<Vec<Value>, ClassifiedError> {
        let mut pages = Vec::new();
        while pages.len() < MAX_PAGES {
            let response = self.send(api, scope, action, &ApiRequest::Json(api_request.to_string())).await?;
            let page = parse_json(action, &response)?;
            let next = page[token].clone();
            pages.push(page);
            if next.as_str().is_none_or(|next| next.is_empty() || api_request[token] == next) {
                return Ok(pages);
            }
            api_request[token] = next;
        }
        Err(format!("{action}: more than {MAX_PAGES} pages").into())
    }

    /// Looks up and caches the account of a role.
    pub async fn account(&self, role: &Role) -> Result<Account, ClassifiedError> {
        let mut scope = RegionRole { region: self.sts_region.clone(), role: role.clone() };
        let id = self.account_id(&scope).await?;
        if !scope.region.starts_with("cn-") {
            scope.region = "us-east-1".to_owned(); // IAM's signing region
        }
        let alias = self.alias(role, self.call_form(Api::Iam, &scope, "ListAccountAliases", "")).await;
        Ok(Account { id, alias })
    }

    async fn account_id(&self, scope: &RegionRole) -> Result<String, ClassifiedError> {
        if let Some(cached) = self.account_ids.lock().get(&scope.role) {
            return Ok(cached.clone());
        }
        let response = self.call_form(Api::Sts, scope, "GetCallerIdentity", "").await?;
        let id =
            element(&response, "Account").ok_or("GetCallerIdentity: the response contains no account")?;
        self.account_ids.lock().insert(scope.role.clone(), id.clone());
        Ok(id)
    }

    /// Returns the cached alias, or awaits `lookup`. A failed lookup results in an empty alias. It is retried
    /// with backoff, because the role may lack permission or IAM may be permanently unreachable.
    async fn alias(
        &self,
        role: &Role,
        lookup: impl Future<Output = Result<Bytes, ClassifiedError>>,
    ) -> String {
        let cached = self.aliases.lock().get(role).cloned();
        let failures = match cached {
            Some(CachedAlias::Known(alias)) => return alias,
            Some(CachedAlias::Failed { retry_at, .. }) if Instant::now() < retry_at => return String::new(),
            Some(CachedAlias::Failed { failures, .. }) => failures,
            None => 0,
        };
        let response = tokio::time::timeout(ALIAS_TIMEOUT, lookup).await;
        let mut aliases = self.aliases.lock();
        if let Ok(Ok(response)) = response {
            let alias = element(&response, "member").unwrap_or_default();
            aliases.insert(role.clone(), CachedAlias::Known(alias.clone()));
            return alias;
        }
        // The lookup of a concurrent job may have succeeded.
        if let Some(CachedAlias::Known(alias)) = aliases.get(role) {
            return alias.clone();
        }
        let backoff = match failures {
            0 => Duration::ZERO,
            _ => ALIAS_BACKOFF.delay_after(failures - 1),
        };
        let retry_at = Instant::now() + backoff;
        aliases.insert(role.clone(), CachedAlias::Failed { failures: failures + 1, retry_at });
        String::new()
    }

    /// Lists the resources of the given kinds that have all of these tags.
    pub async fn resources(
        &self,
        scope: &RegionRole,
        resource_types: &[String],
        tags: &[String],
    ) -> Result<Vec<Resource>, ClassifiedError> {
        let tags: Value = tags.iter().map(|tag| json!({"Key": tag})).collect();
        let api_request =
            json!({"ResourceTypeFilters": resource_types, "ResourcesPerPage": 100, "TagFilters": tags});
        let pages =
            self.json_pages(Api::Tagging, scope, "GetResources", api_request, "PaginationToken").await?;
        let mappings = pages.iter().filter_map(|page| page["ResourceTagMappingList"].as_array()).flatten();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let resource = |resource: &Value| {
            let tags = resource["Tags"].as_array().into_iter().flatten();
            let tags = tags.map(|tag| (text(&tag["Key"]), text(&tag["Value"]))).collect();
            Resource { arn: text(&resource["ResourceARN"]), tags }
        };
        Ok(mappings.map(resource).collect())
    }
}

impl Api {
    /// Returns the API's host prefix, which is also its signing name; its action prefix or version; and the
    /// name of its request counter.
    fn descriptor(self) -> (&'static str, &'static str, Option<&'static str>) {
        match self {
            Self::CloudWatch => ("monitoring", "GraniteServiceVersion20100801", None),
            Self::Tagging => {
                ("tagging", "ResourceGroupsTaggingAPI_20170126", Some("resourcegrouptaggingapi"))
            }
            Self::Sts => ("sts", "2011-06-15", None),
            Self::Iam => ("iam", "2010-05-08", None),
            Self::AutoScaling => ("autoscaling", "2011-01-01", Some("autoscalingapi")),
            Self::Ec2 => ("ec2", "2016-11-15", Some("ec2api")),
            Self::Prometheus => ("aps", "", Some("managedprometheusapi")),
            Self::StorageGateway => ("storagegateway", "StorageGateway_20130630", Some("storagegatewayapi")),
            Self::Gateway => ("apigateway", "", Some("apigatewayapi")),
            Self::Dms => ("dms", "AmazonDMSv20160101", Some("dmsapi")),
            Self::Shield => ("shield", "AWSShield_20160616", Some("shieldapi")),
        }
    }
}

/// A request in one of the AWS protocols.
enum ApiRequest {
    Json(String),
    Form(String),
    Path(String),
}

impl ApiRequest {
    fn request(&self, url: &str, api: Api, action: &str) -> Result<Request<Full<Bytes>>, String> {
        let request = match self {
            Self::Json(text) => {
                let version = if api == Api::CloudWatch { "1.0" } else { "1.1" };
                Request::post(url)
                    .header(CONTENT_TYPE, format!("application/x-amz-json-{version}"))
                    .header("x-amz-target", format!("{}.{action}", api.descriptor().1))
                    .body(text.clone().into())
            }
            Self::Form(text) => {
                let kind = "application/x-www-form-urlencoded; charset=utf-8";
                Request::post(url).header(CONTENT_TYPE, kind).body(text.clone().into())
            }
            Self::Path(path) => {
                let url = format!("{}/{path}", url.trim_end_matches('/'));
                Request::get(url).header(ACCEPT, "application/json").body(Full::default())
            }
        };
        request.map_err(|error| error.to_string())
    }
}

/// Whether the AWS SDKs would retry the error
/// (<https://docs.aws.amazon.com/sdkref/latest/guide/feature-retry-behavior.html>).
fn is_retryable(error: &FetchError) -> bool {
    match error {
        FetchError::Rejected { status, body_excerpt: error_body, .. } => {
            matches!(status.as_u16(), 429 | 500 | 502 | 503 | 504)
                || ["Throttl", "LimitExceeded", "TooManyRequests"]
                    .iter()
                    .any(|word| error_body.contains(word))
        }
        FetchError::Failed(_) => true,
    }
}

/// Formats an error without the request ID of XML errors, which would defeat log deduplication.
fn describe_error(error: &FetchError) -> String {
    let FetchError::Rejected { status, body_excerpt: error_body, .. } = error else {
        return error.to_string();
    };
    let part = |name: &str| {
        let (_, rest) = error_body.split_once(&format!("<{name}>"))?;
        Some(rest.split('<').next().unwrap_or_default())
    };
    match part("Code") {
        Some(code) => format!("{status}: {code}: {}", part("Message").unwrap_or_default()),
        None => error.to_string(),
    }
}

fn parse_json(action: &str, response: &[u8]) -> Result<Value, String> {
    serde_json::from_slice(response).map_err(|error| format!("{action}: {error}"))
}

/// Returns the text of the first XML element with this name.
fn element(response: &[u8], name: &str) -> Option<String> {
    let text = xml::text(response).ok()?;
    let document = xml::parse(&text).ok()?;
    let matched = document.descendants().find(|node| node.tag_name().name() == name)?;
    matched.text().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn aws() -> Aws {
        Aws::new(&syntax::decode_str("sts_region = \"us-east-2\"", &syntax::Scope::new()).unwrap())
    }

    #[test]
    fn clients_use_the_proxy_variables_and_sts_region() {
        let config = aws().http_config();
        assert!(config.proxy.proxy_from_environment);
        assert_eq!(config.further.session.region, "us-east-2");
    }

    #[tokio::test(start_paused = true)]
    async fn failed_alias_lookup_is_retried_with_backoff() {
        let (aws, role) = (aws(), Role::default());
        let success = || std::future::ready(Ok(Bytes::from_static(b"<R><member>shop</member></R>")));
        assert_eq!(aws.alias(&role, std::future::pending()).await, "");
        assert_eq!(aws.alias(&role, std::future::ready(Err("denied".into()))).await, "");
        assert_eq!(aws.alias(&role, success()).await, "");
        tokio::time::advance(ALIAS_BACKOFF.delay_after(0)).await;
        assert_eq!(aws.alias(&role, success()).await, "shop");
        assert_eq!(aws.alias(&role, std::future::pending()).await, "shop");
    }
}
