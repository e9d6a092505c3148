//! AWS service discovery: `discovery.ec2`, `discovery.lightsail` and `discovery.aws`, which selects a service
//! by role. This module contains their shared credential settings and API client.

pub mod any;
pub mod ec2;
mod ecs;
mod elasticache;
mod fields;
pub mod lightsail;
mod msk;
mod rds;

use std::time::Duration;

use bytes::Bytes;
use component::ClassifiedError;
use component::discovery::check_interval;
use http::header::CONTENT_TYPE;
use http::{HeaderName, Request};
use net::{Api, ClientOptions, CloudAuthConfig, HttpClientConfig, SigV4Config, xml};
use serde_json::Value;
use syntax::{Block, Secret};

use crate::polled::{cloud_api, query, request_timeout};
use crate::retry::{self, Retry};
use crate::target_builder::string_at;

/// The maximum number of pages per listing, far more than any account needs.
const MAX_PAGES: usize = 10_000;

/// AWS credentials, region and connection settings. If no keys are set, credentials come from the same
/// sources as in the AWS tools: environment variables, profiles or the instance role.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Account {
    /// AWS access key ID. Must be set together with `secret_key`.
    pub access_key: String,
    /// AWS secret access key. Must be set together with `access_key`.
    pub secret_key: Secret,
    /// Name of the AWS profile to read credentials from.
    pub profile: String,
    /// ARN of an IAM role to assume.
    pub role_arn: String,
    /// External ID to send when assuming `role_arn`.
    pub external_id: String,
    /// AWS region. If empty, the region comes from the environment, the profile or the instance metadata.
    pub region: String,
    /// URL of the API. If empty, the region's default endpoint is used.
    pub endpoint: String,
    /// Port to use in the address of each target.
    #[syntax(default = 80)]
    pub port: u16,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
    /// HTTP client settings for API requests.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Account {
    fn check(&self) -> Result<(), String> {
        if self.access_key.is_empty() != self.secret_key.is_empty() {
            return Err("access_key and secret_key must be set together".to_owned());
        }
        check_interval(self.refresh_interval)
    }

    fn sigv4_config(&self, service: &str, region: &str) -> SigV4Config {
        SigV4Config {
            region: region.to_owned(),
            access_key: self.access_key.clone(),
            secret_key: self.secret_key.clone(),
            profile: self.profile.clone(),
            role_arn: self.role_arn.clone(),
            external_id: self.external_id.clone(),
            session_name: String::new(),
            tags: Default::default(),
            use_fips_sts_endpoint: false,
            service_name: service.to_owned(),
        }
    }
}

/// A client for one AWS service. The region is resolved on first use.
struct ServiceClient {
    account: Account,
    name: &'static str,
    resolved: Option<(String, Api)>,
}

impl ServiceClient {
    fn new(account: Account, name: &'static str) -> Self {
        Self { account, name, resolved: None }
    }

    fn source(&self) -> String {
        format!("AWS {} {}", self.name, self.account.region)
    }

    /// Returns the region, resolving it and creating the client on the first call.
    async fn region(&mut self) -> Result<&str, ClassifiedError> {
        if self.resolved.is_none() {
            let region = net::aws_region(&self.account.sigv4_config(self.name, &self.account.region)).await?;
            let url = match &*self.account.endpoint {
                "" => net::aws_endpoint(self.name, &region),
                configured => configured.to_owned(),
            };
            let signer = self.account.sigv4_config(self.name, &region);
            let cloud = CloudAuthConfig { sigv4: Some(signer), ..CloudAuthConfig::default() };
            let api = cloud_api(&self.account.client, &cloud, ClientOptions::default(), &url)?;
            self.resolved = Some((region, api));
        }
        Ok(self.resolved.as_ref().map_or("", |(region, _)| region))
    }

    /// Sends a POST request and returns the response body.
    async fn post(
        &mut self,
        content_type: &str,
        headers: &[(HeaderName, &str)],
        body: String,
    ) -> Result<Bytes, ClassifiedError> {
        self.region().await?;
        let (_, api) = self.resolved.as_ref().ok_or("the region is not resolved")?;
        let (body, timeout) = (Bytes::from(body), request_timeout(self.account.refresh_interval));
        let mut retry = Retry::new(timeout);
        loop {
            let mut request = Request::post(api.url.parsed().as_str()).header(CONTENT_TYPE, content_type);
            for (name, value) in headers {
                request = request.header(name, *value);
            }
            let request = request.body(body.clone().into()).map_err(|error| error.to_string())?;
            let delay = match api.client.fetch(request, timeout).await {
                Ok(response) => return Ok(response.body),
                Err(error) => retry.backoff(&error).ok_or_else(|| net::classified(error))?,
            };
            tokio::time::sleep(delay).await;
        }
    }

    /// Calls an action of an XML API and returns the response.
    async fn call_xml(
        &mut self,
        (action, version): (&str, &str),
        parameters: &[(String, String)],
    ) -> Result<String, ClassifiedError> {
        let parameters = parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let body = query([("Action", action), ("Version", version)].into_iter().chain(parameters));
        let response = self.post("application/x-www-form-urlencoded; charset=utf-8", &[], body).await?;

        Ok(xml::text(&response)?)
    }

    /// Fetches all pages of an XML action. `token` is the name of the pagination parameter.
    async fn xml_pages(
        &mut self,
        action: (&str, &str),
        parameters: &[(String, String)],
        token: &str,
    ) -> Result<Vec<String>, ClassifiedError> {
        let (mut pages, mut next) = (Vec::new(), String::new());
        while pages.len() < MAX_PAGES {
            let page = self.call_xml(action, &[parameters, &[(token.to_owned(), next)]].concat()).await?;
            next = {
                let page = xml::parse(&page)?;
                let root = page.root_element();
                if root.tag_name().name() != format!("{}Response", action.0) {
                    return Err(format!("unexpected response to {}", action.0).into());
                }
                // EC2 returns the pagination token in a different element than the other services.
                [xml::text_at(root, "nextToken"), xml::text_at(root, &format!("{}Result/{token}", action.0))]
                    .concat()
            };
            pages.push(page);
            if next.is_empty() {
                return Ok(pages);
            }
        }
        Err(format!("{} has more than {MAX_PAGES} pages", action.0).into())
    }

    /// Fetches all pages of the JSON resource at `path`.
    async fn get_pages(&mut self, path: &[&str]) -> Result<Vec<Value>, ClassifiedError> {
        self.region().await?;
        let (_, api) = self.resolved.as_ref().ok_or("the region is not resolved")?;
        let timeout = request_timeout(self.account.refresh_interval);

        let pages = retry::pages(api, api.url_for(path, ""), timeout, |_, _, page| {
            let next = string_at(page, "/nextToken");
            (!next.is_empty()).then(|| api.url_for(path, &query([("nextToken", next)])))
        });
        pages.await.map_err(net::classified)
    }
}

/// Returns a list from a response. AWS may omit empty lists.
fn items<'a>(response: &'a Value, name: &str) -> &'a [Value] {
    response[name].as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests;
