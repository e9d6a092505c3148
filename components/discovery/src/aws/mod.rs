//! Discoveries at AWS: `discovery.ec2`, `discovery.lightsail`, and `discovery.aws`, which is either of them
//! or finds clusters, by its role. What they share is who asks, and where.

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
use component::discovery::check_interval;
use http::header::CONTENT_TYPE;
use http::{HeaderName, Request};
use net::{Api, ClientOptions, CloudAuthConfig, HttpClientConfig, SigV4Config, xml};
use serde_json::Value;
use syntax::{Block, Secret};

use crate::found::at;
use crate::polled::{cloud_api, patience, query};

/// Answers to one question, far above what an account may have.
const MAX_PAGES: usize = 10_000;

/// Who asks AWS, and where. Without keys, those that AWS' own tools find: environment variables, profiles,
/// the instance's role.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Account {
    /// Access key.
    pub access_key: String,
    /// Secret key.
    pub secret_key: Secret,
    /// Named profile with the credentials.
    pub profile: String,
    /// The role to take on.
    pub role_arn: String,
    /// The external ID that the role asks for.
    pub external_id: String,
    /// The region. Without one, that of the environment, of the profile, or of this instance.
    pub region: String,
    /// The URL to ask, if it is not the region's own.
    pub endpoint: String,
    /// The port to scrape.
    #[syntax(default = 80)]
    pub port: u16,
    /// How often to ask.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
    /// How to reach the API.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Account {
    fn check(&self) -> Result<(), String> {
        if self.access_key.is_empty() != self.secret_key.is_empty() {
            return Err("access_key and secret_key must be given together".to_owned());
        }
        check_interval(self.refresh_interval)
    }

    fn signer(&self, service: &str, region: &str) -> SigV4Config {
        SigV4Config {
            region: region.to_owned(),
            access_key: self.access_key.clone(),
            secret_key: self.secret_key.clone(),
            profile: self.profile.clone(),
            role_arn: self.role_arn.clone(),
            external_id: self.external_id.clone(),
            use_fips_sts_endpoint: false,
            service_name: service.to_owned(),
        }
    }
}

/// One of AWS' services. Its region is known once it has been asked for.
struct Service {
    account: Account,
    name: &'static str,
    found: Option<(String, Api)>,
}

impl Service {
    fn new(account: Account, name: &'static str) -> Self {
        Self { account, name, found: None }
    }

    fn source(&self) -> String {
        format!("AWS {} {}", self.name, self.account.region)
    }

    /// The region.
    async fn region(&mut self) -> Result<&str, String> {
        if self.found.is_none() {
            let region = net::aws_region(&self.account.signer(self.name, &self.account.region)).await?;
            let url = match &*self.account.endpoint {
                "" => net::aws_endpoint(self.name, &region),
                given => given.to_owned(),
            };
            let signer = self.account.signer(self.name, &region);
            let cloud = CloudAuthConfig { sigv4: Some(signer), ..CloudAuthConfig::default() };
            let api = cloud_api(&self.account.client, &cloud, ClientOptions::default(), &url)?;
            self.found = Some((region, api));
        }
        Ok(self.found.as_ref().map_or("", |(region, _)| region))
    }

    /// The answer to a question.
    async fn ask(
        &mut self,
        kind: &str,
        headers: &[(HeaderName, &str)],
        question: String,
    ) -> Result<Bytes, String> {
        self.region().await?;
        let (_, api) = self.found.as_ref().ok_or("no region")?;
        let mut request = Request::post(api.url.parsed().as_str()).header(CONTENT_TYPE, kind);
        for (name, value) in headers {
            request = request.header(name, *value);
        }
        let request = request.body(question.into()).map_err(|error| error.to_string())?;
        let answer = api.client.ask(request, patience(self.account.refresh_interval)).await;
        answer.map(|answer| answer.body).map_err(|error| error.to_string())
    }

    /// The answer of a service that speaks XML, to an action of a version of its API.
    async fn xml(
        &mut self,
        (action, version): (&str, &str),
        parameters: &[(String, String)],
    ) -> Result<String, String> {
        let parameters = parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let question = query([("Action", action), ("Version", version)].into_iter().chain(parameters));
        xml::text(&self.ask("application/x-www-form-urlencoded; charset=utf-8", &[], question).await?)
    }

    /// All pages of such an answer. `token` is the parameter that asks for the next one.
    async fn xml_pages(
        &mut self,
        action: (&str, &str),
        parameters: &[(String, String)],
        token: &str,
    ) -> Result<Vec<String>, String> {
        let (mut pages, mut next) = (Vec::new(), String::new());
        while pages.len() < MAX_PAGES {
            let page = self.xml(action, &[parameters, &[(token.to_owned(), next)]].concat()).await?;
            next = {
                let page = xml::read(&page)?;
                let root = page.root_element();
                if root.tag_name().name() != format!("{}Response", action.0) {
                    return Err(format!("the answer is none to {}", action.0));
                }
                // EC2 has it elsewhere than the others.
                [xml::at(root, "nextToken"), xml::at(root, &format!("{}Result/{token}", action.0))].concat()
            };
            pages.push(page);
            if next.is_empty() {
                return Ok(pages);
            }
        }
        Err(format!("{} has more than {MAX_PAGES} pages", action.0))
    }

    /// All pages of what is at a path, in JSON.
    async fn get_pages(&mut self, path: &[&str]) -> Result<Vec<Value>, String> {
        self.region().await?;
        let (_, api) = self.found.as_ref().ok_or("no region")?;
        let pages = api.pages(api.below(path, ""), patience(self.account.refresh_interval), |_, _, page| {
            let next = at(page, "/nextToken");
            (!next.is_empty()).then(|| api.below(path, &query([("nextToken", next)])))
        });
        pages.await.map_err(|error| error.to_string())
    }
}

/// A list in an answer, which AWS may leave out when it is empty.
fn items<'a>(answer: &'a Value, name: &str) -> &'a [Value] {
    answer[name].as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests;
