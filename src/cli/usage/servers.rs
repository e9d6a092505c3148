//! Reads dashboards and rules from the APIs of Grafana and Prometheus.

use std::time::Duration;

use anyhow::{Context as _, Error, Result, bail, ensure};
use bytes::Bytes;
use net::{Client, ClientOptions, HttpClientConfig, read_body};
use serde_json::Value;
use usage::Sources;

/// The timeout of one request.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// The size limit of a response, which allows for about 100,000 rules.
const MAX_RESPONSE_BYTES: usize = 256 << 20;
/// The number of pages of a list after which the server is assumed to ignore the page number.
const MAX_PAGES: usize = 1000;

pub(super) struct Server {
    /// The host and the port. The URL can contain a password.
    pub(super) name: String,
    url: String,
    token: Option<String>,
    client: Client,
}

impl Server {
    pub(super) fn new(url: &str, token: Option<String>) -> Result<Self> {
        let parsed = url::Url::parse(url).ok().filter(url::Url::has_host);
        let parsed = parsed.context("--grafana and --ruler must be URLs, such as http://localhost:3000")?;

        Ok(Self {
            name: parsed[url::Position::BeforeHost..url::Position::AfterPort].to_owned(),
            url: url.trim_end_matches('/').to_owned(),
            token,
            client: Client::new(&HttpClientConfig::default(), ClientOptions::default())?,
        })
    }

    /// Adds the queries at a path, and returns their number.
    pub(super) async fn read(&self, path: &str, sources: &mut Sources) -> Result<usize> {
        let document = self.get(path).await?;
        let is_partial = document["warnings"].as_array().is_some_and(|warnings| !warnings.is_empty());
        ensure!(!is_partial, "{}{path} may be incomplete: {}", self.name, document["warnings"]);

        let before = sources.count();
        sources.add_value(&self.name, &document).map_err(Error::msg)?;
        Ok(sources.count() - before)
    }

    /// Adds all that the token may read, and returns the number of queries.
    pub(super) async fn read_grafana(&self, sources: &mut Sources) -> Result<usize> {
        let panels = self.list("/api/library-elements?perPage=100", "/result/elements").await?;
        sources.add_value(&self.name, &Value::Array(panels)).map_err(Error::msg)?;

        let mut queries = self.read("/api/ruler/grafana/api/v1/rules", sources).await?;
        for dashboard in self.list("/api/search?type=dash-db&limit=1000", "").await? {
            let uid: String = url::form_urlencoded::byte_serialize(
                dashboard["uid"].as_str().unwrap_or_default().as_bytes(),
            )
            .collect();
            queries += self.read(&format!("/api/dashboards/uid/{uid}"), sources).await?;
        }
        Ok(queries)
    }

    /// Returns the items at the JSON `pointer` of all pages.
    async fn list(&self, path: &str, pointer: &str) -> Result<Vec<Value>> {
        let mut all = Vec::new();

        for page in 1..=MAX_PAGES {
            let mut response = self.get(&format!("{path}&page={page}")).await?;
            match response.pointer_mut(pointer).and_then(Value::as_array_mut) {
                Some(items) if items.is_empty() => return Ok(all),
                Some(items) => all.append(items),
                None => break,
            }
        }
        bail!(
            "{}{path} did not return a complete list; check that --grafana is the URL of Grafana",
            self.name
        )
    }

    async fn get(&self, path: &str) -> Result<Value> {
        let mut request = http::Request::get(format!("{}{path}", self.url));
        if let Some(token) = &self.token {
            request = request.header(http::header::AUTHORIZATION, format!("Bearer {}", token.trim()));
        }

        let exchange = async {
            let response = self.client.send(request.body(Bytes::new().into())?).await?;
            ensure!(
                response.status().is_success(),
                "the status is {}; check the URL and the credentials",
                response.status()
            );
            Ok(serde_json::from_slice(&read_body(response, MAX_RESPONSE_BYTES).await?)?)
        };
        let result =
            tokio::time::timeout(TIMEOUT, exchange).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
        result.with_context(|| format!("cannot read {}{path}", self.name))
    }
}
