//! The AWS API client. It counts requests, because most of them are billed.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use component::exporter::{Families, Kind};
use http::Request;
use http::header::{ACCEPT, CONTENT_TYPE};
use http_body_util::Full;
use net::{Client, ClientOptions, CloudAuthConfig, HttpClientConfig, NoAnswer, SigV4Config, xml};
use parking_lot::Mutex;
use serde_json::{Value, json};
use url::form_urlencoded::Serializer;

use super::arguments::{Arguments, Role};

/// The request timeout.
const PATIENCE: Duration = Duration::from_secs(30);
/// The timeout for the optional account alias. IAM is unreachable from private networks.
const PATIENCE_FOR_ALIAS: Duration = Duration::from_secs(2);
/// The page limit of a listing, far above what real accounts need.
pub const MAX_PAGES: usize = 10_000;

/// The number of attempts per request. AWS's `adaptive` and `standard` modes make three, and the reference
/// exporter five.
const ATTEMPTS: u32 = 5;

/// An AWS account.
#[derive(Clone, Debug)]
pub struct Account {
    pub id: String,
    pub alias: String,
}

/// The region and role of a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Place {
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

type Counts = BTreeMap<(Api, &'static str), (f64, f64)>;

/// Sends requests to AWS. Its clients cache credentials and connections.
pub struct Aws {
    fips: bool,
    sts_region: String,
    clients: Mutex<HashMap<(Api, Place), Client>>,
    accounts: Mutex<HashMap<Role, Account>>,
    /// The total and failed requests, by API and action.
    counts: Mutex<Counts>,
    /// The number of series requested from `GetMetricData`, which AWS bills for.
    pub billed: AtomicU64,
    /// The errors of the collection in progress.
    pub troubles: Mutex<Vec<String>>,
}

impl Aws {
    pub fn new(arguments: &Arguments) -> Self {
        Self {
            fips: !arguments.fips_disabled,
            sts_region: arguments.sts_region.clone(),
            clients: Mutex::default(),
            accounts: Mutex::default(),
            counts: Mutex::default(),
            billed: AtomicU64::default(),
            troubles: Mutex::default(),
        }
    }

    /// Writes the request counters.
    pub fn show(&self, out: &mut Families) {
        let mut others = BTreeMap::<&str, f64>::new();
        for ((api, action), (asked, failed)) in &*self.counts.lock() {
            if *api != Api::CloudWatch {
                if let Some(name) = api.facts().2 {
                    *others.entry(name).or_default() += asked;
                }
                continue;
            }
            let labels = [("api_name", *action)];
            out.more(
                "yace_cloudwatch_requests_total",
                "Total number of CloudWatch API requests.",
                Kind::Counter,
            )
            .add(&labels, *asked);
            if *failed > 0.0 {
                out.more(
                    "yace_cloudwatch_request_errors",
                    "Total number of failed CloudWatch API requests.",
                    Kind::Counter,
                )
                .add(&labels, *failed);
            }
        }
        for (name, asked) in others {
            out.counter(
                format!("yace_cloudwatch_{name}_requests_total"),
                "Total number of requests to this API.",
            )
            .one(asked);
        }
        let billed = self.billed.load(Ordering::Relaxed) as f64;
        out.counter(
            "yace_cloudwatch_getmetricdata_metrics_requested_total",
            "Total number of metrics requested from GetMetricData, which AWS bills for.",
        )
        .one(billed);
    }

    fn client(&self, api: Api, place: &Place) -> Result<Client, String> {
        let mut clients = self.clients.lock();
        if let Some(client) = clients.get(&(api, place.clone())) {
            return Ok(client.clone());
        }
        let sigv4 = SigV4Config {
            region: place.region.clone(),
            access_key: String::new(),
            secret_key: "".into(),
            profile: String::new(),
            role_arn: place.role.role_arn.clone(),
            external_id: place.role.external_id.clone(),
            use_fips_sts_endpoint: self.fips,
            service_name: api.facts().0.to_owned(),
        };
        let cloud = CloudAuthConfig { sigv4: Some(sigv4), ..CloudAuthConfig::default() };
        let client = Client::with_cloud_auth(&HttpClientConfig::default(), &cloud, ClientOptions::default());
        let client = client.map_err(|error| error.to_string())?;
        clients.insert((api, place.clone()), client.clone());
        Ok(client)
    }

    /// Sends a request, and retries transient errors with exponential backoff and jitter.
    async fn ask(
        &self,
        api: Api,
        place: &Place,
        action: &'static str,
        question: &Question,
    ) -> Result<Bytes, String> {
        let client = self.client(api, place)?;
        let host = if self.fips { format!("{}-fips", api.facts().0) } else { api.facts().0.to_owned() };
        let url = net::aws_endpoint(&host, &place.region);
        for attempt in 1.. {
            let request = question.request(&url, api, action)?;
            let answer = client.ask(request, PATIENCE).await;
            {
                let mut counts = self.counts.lock();
                let count = counts.entry((api, action)).or_default();
                count.0 += 1.0;
                count.1 += f64::from(u8::from(answer.is_err()));
            }
            match answer {
                Err(error) if attempt < ATTEMPTS && may_pass(&error) => {
                    let longest = (1_u32 << attempt) as f32;
                    tokio::time::sleep(Duration::from_secs_f32(longest * rand::random::<f32>())).await;
                }
                answer => {
                    return answer
                        .map(|answer| answer.body)
                        .map_err(|error| format!("{action}: {}", cause(&error)));
                }
            }
        }
        Err(format!("{action}: no response"))
    }

    /// Calls an action of an API with form-encoded requests and XML responses.
    pub async fn form(
        &self,
        api: Api,
        place: &Place,
        action: &'static str,
        token: &str,
    ) -> Result<Bytes, String> {
        let form = [("Action", action), ("Version", api.facts().1), ("NextToken", token)];
        let given = form.into_iter().filter(|(_, value)| !value.is_empty());
        let form = Serializer::new(String::new()).extend_pairs(given).finish();
        self.ask(api, place, action, &Question::Form(form)).await
    }

    /// Fetches all pages of a REST listing. `token` names the pagination field.
    pub async fn listed(
        &self,
        api: Api,
        place: &Place,
        path: &'static str,
        query: &str,
        token: &str,
    ) -> Result<Vec<Value>, String> {
        let (mut pages, mut next) = (Vec::new(), String::new());
        while pages.len() < MAX_PAGES {
            let question = Question::Path(format!("{path}?{query}{next}"));
            let page: Value = read(path, &self.ask(api, place, path, &question).await?)?;
            next = page[token].as_str().filter(|next| !next.is_empty()).map_or_else(String::new, |value| {
                format!("&{}", Serializer::new(String::new()).append_pair(token, value).finish())
            });
            pages.push(page);
            if next.is_empty() {
                return Ok(pages);
            }
        }
        Err(format!("{path}: more than {MAX_PAGES} pages"))
    }

    /// Fetches all pages of a JSON action. `token` names the pagination field.
    pub async fn pages(
        &self,
        api: Api,
        place: &Place,
        action: &'static str,
        mut question: Value,
        token: &str,
    ) -> Result<Vec<Value>, String> {
        let mut pages = Vec::new();
        while pages.len() < MAX_PAGES {
            let answer = self.ask(api, place, action, &Question::Json(question.to_string())).await?;
            let page = read(action, &answer)?;
            let next = page[token].clone();
            pages.push(page);
            if next.as_str().is_none_or(|next| next.is_empty() || question[token] == next) {
                return Ok(pages);
            }
            question[token] = next;
        }
        Err(format!("{action}: more than {MAX_PAGES} pages"))
    }

    /// Looks up and caches the account of a role.
    pub async fn account(&self, role: &Role) -> Result<Account, String> {
        if let Some(known) = self.accounts.lock().get(role) {
            return Ok(known.clone());
        }
        let mut place = Place { region: self.sts_region.clone(), role: role.clone() };
        let answer = self.form(Api::Sts, &place, "GetCallerIdentity", "").await?;
        let id = element(&answer, "Account").ok_or("GetCallerIdentity: the response contains no account")?;
        if !place.region.starts_with("cn-") {
            place.region = "us-east-1".to_owned(); // IAM's signing region
        }
        // The role may lack permission for this.
        let alias = self.form(Api::Iam, &place, "ListAccountAliases", "");
        let alias = tokio::time::timeout(PATIENCE_FOR_ALIAS, alias).await;
        let alias = alias.ok().and_then(|answer| element(&answer.ok()?, "member")).unwrap_or_default();
        let account = Account { id, alias };
        self.accounts.lock().insert(role.clone(), account.clone());
        Ok(account)
    }

    /// Lists the resources of the given kinds that have all of these tags.
    pub async fn resources(
        &self,
        place: &Place,
        kinds: &[String],
        tags: &[String],
    ) -> Result<Vec<Resource>, String> {
        let tags: Value = tags.iter().map(|tag| json!({"Key": tag})).collect();
        let question = json!({"ResourceTypeFilters": kinds, "ResourcesPerPage": 100, "TagFilters": tags});
        let pages = self.pages(Api::Tagging, place, "GetResources", question, "PaginationToken").await?;
        let found = pages.iter().filter_map(|page| page["ResourceTagMappingList"].as_array()).flatten();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let resource = |resource: &Value| {
            let tags = resource["Tags"].as_array().into_iter().flatten();
            let tags = tags.map(|tag| (text(&tag["Key"]), text(&tag["Value"]))).collect();
            Resource { arn: text(&resource["ResourceARN"]), tags }
        };
        Ok(found.map(resource).collect())
    }
}

impl Api {
    /// Returns the API's host prefix, which is also its signing name; its action prefix or version; and the
    /// name of its request counter.
    fn facts(self) -> (&'static str, &'static str, Option<&'static str>) {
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
enum Question {
    Json(String),
    Form(String),
    Path(String),
}

impl Question {
    fn request(&self, url: &str, api: Api, action: &str) -> Result<Request<Full<Bytes>>, String> {
        let request = match self {
            Self::Json(text) => {
                let version = if api == Api::CloudWatch { "1.0" } else { "1.1" };
                Request::post(url)
                    .header(CONTENT_TYPE, format!("application/x-amz-json-{version}"))
                    .header("x-amz-target", format!("{}.{action}", api.facts().1))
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
fn may_pass(error: &NoAnswer) -> bool {
    match error {
        NoAnswer::Refused { status, said, .. } => {
            matches!(status.as_u16(), 429 | 500 | 502 | 503 | 504)
                || ["Throttl", "LimitExceeded", "TooManyRequests"].iter().any(|word| said.contains(word))
        }
        NoAnswer::Failed(_) => true,
    }
}

/// Formats an error without the request ID of XML errors, which would defeat log deduplication.
fn cause(error: &NoAnswer) -> String {
    let NoAnswer::Refused { status, said, .. } = error else { return error.to_string() };
    let part = |name: &str| {
        let (_, rest) = said.split_once(&format!("<{name}>"))?;
        Some(rest.split('<').next().unwrap_or_default())
    };
    match part("Code") {
        Some(code) => format!("{status}: {code}: {}", part("Message").unwrap_or_default()),
        None => error.to_string(),
    }
}

fn read(action: &str, answer: &[u8]) -> Result<Value, String> {
    serde_json::from_slice(answer).map_err(|error| format!("{action}: {error}"))
}

/// Returns the text of the first XML element with this name.
fn element(answer: &[u8], name: &str) -> Option<String> {
    let text = xml::text(answer).ok()?;
    let document = xml::read(&text).ok()?;
    let found = document.descendants().find(|node| node.tag_name().name() == name)?;
    found.text().map(str::to_owned)
}
