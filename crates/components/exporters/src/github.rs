//! `prometheus.exporter.github`: repository statistics and API rate limits of GitHub.
//!
//! Metric names and labels match github-exporter 1.3, which Alloy 1.18 embeds
//! (<https://github.com/githubexporter/github-exporter>). The API is documented at
//! <https://docs.github.com/en/rest>.

use std::time::{Duration, Instant, UNIX_EPOCH};

use component::exporter::{Exporter, Families, Kind, Scrape};
use component::{BuildError, ClassifiedError, Setup};
use futures_util::StreamExt as _;
use http::{Request, header};
use net::{Api, ApiError, BufferedResponse, Client, ClientOptions, HttpClientConfig, HttpUrl};
use parking_lot::Mutex;
use serde_json::{Value, json};
use syntax::{Block, Secret};
use url::Url;

/// The request timeout, as in the reference exporter.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of concurrent requests. GitHub recommends keeping it low
/// (<https://docs.github.com/en/rest/using-the-rest-api/best-practices-for-using-the-rest-api>).
const MAX_CONCURRENCY: usize = 4;
/// How long a GitHub App token is reused. It expires after an hour.
const TOKEN_TTL: Duration = Duration::from_secs(50 * 60);

/// Exposes the statistics of GitHub repositories, and the remaining API rate limit, as a scrape target.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Base URL of the GitHub API.
    #[syntax(default = "https://api.github.com")]
    pub api_url: String,
    /// Repositories to report, as `owner/name`. Releases and pull requests are collected only for these.
    pub repositories: Vec<String>,
    /// Organizations whose repositories are all reported.
    pub organizations: Vec<String>,
    /// Users whose public repositories are all reported.
    pub users: Vec<String>,
    /// API token. Without authentication, GitHub allows 60 requests per hour. Mutually exclusive with the
    /// GitHub App arguments.
    pub api_token: Secret,
    /// Path of a file that contains the API token. Used if `api_token` is empty.
    pub api_token_file: String,
    /// Path of the private key of a GitHub App. App authentication requires this, `github_app_id` and
    /// `github_app_installation_id`.
    pub github_app_key_path: String,
    /// ID of the GitHub App.
    pub github_app_id: i64,
    /// Installation ID of the GitHub App.
    pub github_app_installation_id: i64,
    /// Has no effect: the App's token is refreshed before it expires.
    #[syntax(ignored)]
    pub github_rate_limit: f64,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        let has_token = !self.api_token.is_empty() || !self.api_token_file.is_empty();
        if has_token && self.has_app() {
            return Err("an API token and a GitHub App are mutually exclusive".to_owned());
        }
        self.url().map(drop)
    }

    fn has_app(&self) -> bool {
        self.github_app_id != 0
            && self.github_app_installation_id != 0
            && !self.github_app_key_path.is_empty()
    }

    fn url(&self) -> Result<HttpUrl, String> {
        self.api_url.parse().map_err(|error| format!("api_url {error}"))
    }
}

/// The `prometheus.exporter.github` component.
pub struct Github {
    arguments: Arguments,
    client: Client,
    url: HttpUrl,
    /// The cached GitHub App token and the time when it was issued.
    token: Mutex<Option<(Instant, String)>>,
}

impl Exporter for Github {
    const NAME: &'static str = "prometheus.exporter.github";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let mut config = HttpClientConfig::default();
        config.proxy.proxy_from_environment = true;
        let client = Client::new(&config, ClientOptions::default()).map_err(net::classified)?;
        let url = arguments.url().map_err(BuildError::new)?;
        Ok(Self { arguments: arguments.clone(), client, url, token: Mutex::default() })
    }

    fn instance(&self, _: &Setup) -> String {
        crate::url_authority(&self.url)
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let timeout = TIMEOUT.min(crate::time_remaining(scrape));
        let token = self.token(timeout).await?;
        let mut headers = vec![(header::ACCEPT, "application/vnd.github+json".to_owned())];
        if !token.is_empty() {
            headers.push((header::AUTHORIZATION, format!("token {token}")));
        }
        let api =
            ApiSession { api: Api { client: self.client.clone(), url: self.url.clone(), headers }, timeout };
        let Arguments { repositories, organizations, users, .. } = &self.arguments;
        let lists =
            organizations.iter().map(|name| ("orgs", name)).chain(users.iter().map(|name| ("users", name)));
        let sources = repositories.iter().map(|name| ("repos", name)).chain(lists);
        let requests: Vec<_> = sources.map(|(kind, name)| api.fetch_repositories(kind, name)).collect();
        let mut responses = futures_util::stream::iter(requests).buffered(MAX_CONCURRENCY);
        while let Some((name, response)) = responses.next().await {
            match response {
                Ok(fetched) => fetched.iter().for_each(|repository| repository.write_metrics(out)),
                Err(error) => out.report_error(
                    net::classified(error).context(format_args!("failed to fetch {name} from GitHub")),
                ),
            }
        }
        // GitHub Enterprise may have rate limiting disabled.
        if let Err(error) = api.write_rate_limits(out).await {
            out.report_error(net::classified(error).context("failed to fetch the GitHub rate limits"));
        }
        component::exporter::build_info("github_exporter", out);
        Ok(())
    }
}

impl Github {
    async fn token(&self, timeout: Duration) -> Result<String, ClassifiedError> {
        let Arguments { api_token, api_token_file, github_app_key_path: path, .. } = &self.arguments;
        let read = async |path: &str| {
            tokio::fs::read_to_string(path).await.map_err(|error| net::classified(error).context(path))
        };
        if !self.arguments.has_app() {
            let from_file = !api_token_file.is_empty() && api_token.is_empty();
            let token = if from_file { net::secret_from_file(api_token_file)? } else { api_token.clone() };
            return Ok(token.expose().to_owned());
        }
        if let Some((issued_at, token)) = &*self.token.lock()
            && issued_at.elapsed() < TOKEN_TTL
        {
            return Ok(token.clone());
        }
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        // Backdate the JWT to allow for clock skew. GitHub limits its lifetime to ten minutes.
        let claims =
            json!({ "iat": now - 60, "exp": now + 540, "iss": self.arguments.github_app_id.to_string() });
        let jwt = net::jwt::signed(&read(path).await?, None, &claims)
            .map_err(|error| format!("{path}: {error}"))?;
        let installation = self.arguments.github_app_installation_id.to_string();
        let mut url = self.url.parsed().clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(["app", "installations", &installation, "access_tokens"]);
        }
        let request = Request::post(url.as_str()).header(header::AUTHORIZATION, format!("Bearer {jwt}"));
        let request = request.body(Default::default()).map_err(|error| error.to_string())?;
        let response = self.client.fetch(request, timeout).await.map_err(net::classified)?;
        let response: Value = serde_json::from_slice(&response.body).map_err(|error| error.to_string())?;
        let token =
            response["token"].as_str().ok_or("the GitHub App token response contains no token")?.to_owned();
        *self.token.lock() = Some((Instant::now(), token.clone()));
        Ok(token)
    }
}

/// An authenticated API client for one scrape.
struct ApiSession {
    api: Api,
    timeout: Duration,
}

impl ApiSession {
    /// Fetches one repository, or all repositories of an organization or user.
    async fn fetch_repositories<'a>(
        &self,
        kind: &str,
        name: &'a str,
    ) -> (&'a str, Result<Vec<Repository>, ApiError>) {
        let path_segments: Vec<&str> = std::iter::once(kind).chain(name.split('/')).collect();
        let fetched = async {
            if kind != "repos" {
                let items = self.fetch_all_pages(&[&*path_segments, &["repos"]].concat()).await?;
                return Ok(items.into_iter().map(Repository::without_activity).collect());
            }
            Ok(vec![Repository {
                details: self.api.get(&path_segments, "", self.timeout).await?,
                releases: self.fetch_all_pages(&[&*path_segments, &["releases"]].concat()).await?,
                open_pull_requests: self.fetch_all_pages(&[&*path_segments, &["pulls"]].concat()).await?.len()
                    as f64,
            }])
        };
        (name, fetched.await)
    }

    /// Fetches all pages of a list.
    async fn fetch_all_pages(&self, path: &[&str]) -> Result<Vec<Value>, ApiError> {
        let next = |_: &Url, response: &BufferedResponse, _: &Value| {
            response.headers.get(header::LINK).and_then(|links| next_page(links.to_str().ok()?))
        };
        let pages = self.api.pages(self.api.url_for(path, "per_page=100"), self.timeout, next).await?;
        let lists = pages.into_iter().filter_map(|page| match page {
            Value::Array(items) => Some(items),
            _ => None,
        });
        Ok(lists.flatten().collect())
    }

    async fn write_rate_limits(&self, out: &mut Families) -> Result<(), ApiError> {
        let url = format!("{}/rate_limit", self.api.url.as_written().trim_end_matches('/'));
        let url =
            url.parse().map_err(|_| ApiError::Invalid(format!("{} is not a valid URL", self.api.url)))?;
        let (response, _) = self.api.get_url(url, self.timeout).await?;
        let names = [
            ("limit", "Number of API requests allowed per hour."),
            ("remaining", "Number of API requests remaining in the current window."),
            ("reset", "Unix time at which the rate limit resets."),
        ];
        for (name, help) in names {
            let value = response
                .headers
                .get(format!("x-ratelimit-{name}"))
                .and_then(|value| value.to_str().ok()?.parse().ok());
            if let Some(value) = value {
                out.gauge(format!("github_rate_{name}"), help).add_unlabeled(value);
            }
        }
        Ok(())
    }
}

/// Extracts the next page from a `Link` header (RFC 8288), such as `<https://api.github.com/…&page=2>;
/// rel="next", <…>; rel="last"`.
fn next_page(links: &str) -> Option<Url> {
    let mut links = links.split(',').filter_map(|link| link.split_once(';'));
    let (url, _) = links.find(|(_, relation)| relation.contains("rel=\"next\""))?;
    url.trim().trim_start_matches('<').trim_end_matches('>').parse().ok()
}

struct Repository {
    details: Value,
    releases: Vec<Value>,
    open_pull_requests: f64,
}

impl Repository {
    fn without_activity(details: Value) -> Self {
        Self { details, releases: Vec::new(), open_pull_requests: 0.0 }
    }

    fn write_metrics(&self, out: &mut Families) {
        let text = |name: &str| self.details[name].as_str().unwrap_or_default();
        let flag = |name: &str| if self.details[name] == true { "true" } else { "false" };
        let number = |name: &str| self.details[name].as_f64().unwrap_or_default();
        let owner = self.details["owner"]["login"].as_str().unwrap_or_default();
        let base_labels = [("repo", text("name")), ("user", owner)];
        let detail_labels = [
            ("private", flag("private")),
            ("fork", flag("fork")),
            ("archived", flag("archived")),
            ("license", self.details["license"]["key"].as_str().unwrap_or_default()),
            ("language", text("language")),
        ];
        let labels = [&base_labels[..], &detail_labels].concat();
        let mut add = |name: &str, help: &'static str, labels: &[(&'static str, &str)], value: f64| {
            out.get_or_create(format!("github_repo_{name}"), help, Kind::Gauge).add(labels, value);
        };
        add("stars", "Number of stars.", &labels, number("stargazers_count"));
        add("forks", "Number of forks.", &labels, number("forks"));
        add("watchers", "Number of watchers.", &labels, number("subscribers_count"));
        add("size_kb", "Size in KiB.", &labels, number("size"));
        // GitHub's count of open issues includes pull requests.
        add(
            "open_issues",
            "Number of open issues.",
            &labels,
            number("open_issues") - self.open_pull_requests,
        );
        add("pull_request_count", "Number of open pull requests.", &base_labels, self.open_pull_requests);
        for release in &self.releases {
            let field = |value: &Value, name: &str| value[name].as_str().unwrap_or_default().to_owned();
            for asset in release["assets"].as_array().into_iter().flatten() {
                let asset_labels = [
                    ("release", field(release, "name")),
                    ("name", field(asset, "name")),
                    ("tag", field(release, "tag_name")),
                    ("created_at", field(asset, "created_at")),
                ];
                let asset_labels = asset_labels.each_ref().map(|(name, value)| (*name, &**value));
                let count = asset["download_count"].as_f64().unwrap_or_default();
                add(
                    "release_downloads",
                    "Number of downloads of the release asset.",
                    &[&base_labels[..], &asset_labels].concat(),
                    count,
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_page_is_parsed_from_link_header() {
        let links = "<https://a/b?page=9>; rel=\"last\", <https://a/b?page=2>; rel=\"next\"";
        assert_eq!(next_page(links), Some("https://a/b?page=2".parse().unwrap()));
        assert_eq!(next_page("<https://a/b?page=1>; rel=\"prev\""), None);
    }
}
