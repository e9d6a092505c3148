//! `prometheus.exporter.github`: repository statistics and API rate limits of GitHub.
//!
//! Metric names and labels match github-exporter 1.3, which Alloy 1.18 embeds
//! (<https://github.com/githubexporter/github-exporter>). The API is documented at
//! <https://docs.github.com/en/rest>.

use std::time::{Duration, Instant, UNIX_EPOCH};

use component::exporter::{Exporter, Families, Kind, Scrape};
use component::{BuildError, Setup};
use futures_util::StreamExt as _;
use http::{Request, header};
use net::{Answer, Api, Client, ClientOptions, HttpClientConfig, HttpUrl, Missing};
use parking_lot::Mutex;
use serde_json::{Value, json};
use syntax::{Block, Secret};
use url::Url;

/// The request timeout, as in the reference exporter.
const PATIENCE: Duration = Duration::from_secs(10);
/// The number of concurrent requests. GitHub recommends keeping it low
/// (<https://docs.github.com/en/rest/using-the-rest-api/best-practices-for-using-the-rest-api>).
const AT_ONCE: usize = 4;
/// How long a GitHub App token is reused. It expires after an hour.
const TOKEN: Duration = Duration::from_secs(50 * 60);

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
        let client = Client::new(&config, ClientOptions::default()).map_err(BuildError::new)?;
        let url = arguments.url().map_err(BuildError::new)?;
        Ok(Self { arguments: arguments.clone(), client, url, token: Mutex::default() })
    }

    fn instance(&self, _: &Setup) -> String {
        crate::host_of(&self.url)
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), String> {
        let limit = PATIENCE.min(crate::left(scrape));
        let token = self.token(limit).await?;
        let mut headers = vec![(header::ACCEPT, "application/vnd.github+json".to_owned())];
        headers.extend((!token.is_empty()).then(|| (header::AUTHORIZATION, format!("token {token}"))));
        let api = Source { api: Api { client: self.client.clone(), url: self.url.clone(), headers }, limit };
        let Arguments { repositories, organizations, users, .. } = &self.arguments;
        let lists =
            organizations.iter().map(|name| ("orgs", name)).chain(users.iter().map(|name| ("users", name)));
        let wanted = repositories.iter().map(|name| ("repos", name)).chain(lists);
        let asked: Vec<_> = wanted.map(|(kind, name)| api.of(kind, name)).collect();
        let mut answers = futures_util::stream::iter(asked).buffered(AT_ONCE);
        while let Some((name, answer)) = answers.next().await {
            match answer {
                Ok(found) => found.iter().for_each(|repository| repository.show(out)),
                Err(error) => out.trouble(format!("failed to fetch {name} from GitHub: {error}")),
            }
        }
        // GitHub Enterprise may have rate limiting disabled.
        if let Err(error) = api.rates(out).await {
            out.trouble(format!("failed to fetch the GitHub rate limits: {error}"));
        }
        component::exporter::build_info("github_exporter", out);
        Ok(())
    }
}

impl Github {
    async fn token(&self, limit: Duration) -> Result<String, String> {
        let Arguments { api_token, api_token_file, github_app_key_path: path, .. } = &self.arguments;
        let read = async |path: &str| {
            tokio::fs::read_to_string(path).await.map_err(|error| format!("{path}: {error}"))
        };
        if !self.arguments.has_app() {
            let of_file = !api_token_file.is_empty() && api_token.is_empty();
            let token = if of_file { net::secret_in(api_token_file)? } else { api_token.clone() };
            return Ok(token.expose().to_owned());
        }
        if let Some((since, token)) = &*self.token.lock()
            && since.elapsed() < TOKEN
        {
            return Ok(token.clone());
        }
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        // Backdate the JWT to allow for clock skew. GitHub limits its lifetime to ten minutes.
        let claims =
            json!({ "iat": now - 60, "exp": now + 540, "iss": self.arguments.github_app_id.to_string() });
        let signed = net::jwt::signed(&read(path).await?, None, &claims)
            .map_err(|error| format!("{path}: {error}"))?;
        let installation = self.arguments.github_app_installation_id.to_string();
        let mut url = self.url.parsed().clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(["app", "installations", &installation, "access_tokens"]);
        }
        let request = Request::post(url.as_str()).header(header::AUTHORIZATION, format!("Bearer {signed}"));
        let request = request.body(Default::default()).map_err(|error| error.to_string())?;
        let answer = self.client.ask(request, limit).await.map_err(|error| error.to_string())?;
        let answer: Value = serde_json::from_slice(&answer.body).map_err(|error| error.to_string())?;
        let token =
            answer["token"].as_str().ok_or("the GitHub App token response contains no token")?.to_owned();
        *self.token.lock() = Some((Instant::now(), token.clone()));
        Ok(token)
    }
}

/// An authenticated API client for one scrape.
struct Source {
    api: Api,
    limit: Duration,
}

impl Source {
    /// Fetches one repository, or all repositories of an organization or user.
    async fn of<'a>(&self, kind: &str, name: &'a str) -> (&'a str, Result<Vec<Repository>, Missing>) {
        let parts: Vec<&str> = std::iter::once(kind).chain(name.split('/')).collect();
        let found = async {
            if kind != "repos" {
                let all = self.pages(&[&*parts, &["repos"]].concat()).await?;
                return Ok(all.into_iter().map(Repository::alone).collect());
            }
            Ok(vec![Repository {
                facts: self.api.get(&parts, "", self.limit).await?,
                releases: self.pages(&[&*parts, &["releases"]].concat()).await?,
                pulls: self.pages(&[&*parts, &["pulls"]].concat()).await?.len() as f64,
            }])
        };
        (name, found.await)
    }

    /// Fetches all pages of a list.
    async fn pages(&self, path: &[&str]) -> Result<Vec<Value>, Missing> {
        let next = |_: &Url, answer: &Answer, _: &Value| {
            answer.headers.get(header::LINK).and_then(|links| next_page(links.to_str().ok()?))
        };
        let pages = self.api.pages(self.api.below(path, "per_page=100"), self.limit, next).await?;
        let lists = pages.into_iter().filter_map(|page| match page {
            Value::Array(items) => Some(items),
            _ => None,
        });
        Ok(lists.flatten().collect())
    }

    async fn rates(&self, out: &mut Families) -> Result<(), Missing> {
        let url = format!("{}/rate_limit", self.api.url.as_written().trim_end_matches('/'));
        let url = url.parse().map_err(|_| Missing::NoJson(format!("{} is not a valid URL", self.api.url)))?;
        let (answer, _) = self.api.at(url, self.limit).await?;
        let names = [
            ("limit", "Number of API requests allowed per hour."),
            ("remaining", "Number of API requests remaining in the current window."),
            ("reset", "Unix time at which the rate limit resets."),
        ];
        for (name, help) in names {
            let value = answer
                .headers
                .get(format!("x-ratelimit-{name}"))
                .and_then(|value| value.to_str().ok()?.parse().ok());
            if let Some(value) = value {
                out.gauge(format!("github_rate_{name}"), help).one(value);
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
    facts: Value,
    releases: Vec<Value>,
    pulls: f64,
}

impl Repository {
    fn alone(facts: Value) -> Self {
        Self { facts, releases: Vec::new(), pulls: 0.0 }
    }

    fn show(&self, out: &mut Families) {
        let text = |name: &str| self.facts[name].as_str().unwrap_or_default();
        let flag = |name: &str| if self.facts[name] == true { "true" } else { "false" };
        let number = |name: &str| self.facts[name].as_f64().unwrap_or_default();
        let owner = self.facts["owner"]["login"].as_str().unwrap_or_default();
        let short = [("repo", text("name")), ("user", owner)];
        let more = [
            ("private", flag("private")),
            ("fork", flag("fork")),
            ("archived", flag("archived")),
            ("license", self.facts["license"]["key"].as_str().unwrap_or_default()),
            ("language", text("language")),
        ];
        let labels = [&short[..], &more].concat();
        let mut add = |name: &str, help: &'static str, labels: &[(&'static str, &str)], value: f64| {
            out.more(format!("github_repo_{name}"), help, Kind::Gauge).add(labels, value);
        };
        add("stars", "Stars.", &labels, number("stargazers_count"));
        add("forks", "Forks.", &labels, number("forks"));
        add("watchers", "Number of watchers.", &labels, number("subscribers_count"));
        add("size_kb", "Size in KiB.", &labels, number("size"));
        // GitHub's count of open issues includes pull requests.
        add("open_issues", "Number of open issues.", &labels, number("open_issues") - self.pulls);
        add("pull_request_count", "Number of open pull requests.", &short, self.pulls);
        for release in &self.releases {
            let of = |value: &Value, name: &str| value[name].as_str().unwrap_or_default().to_owned();
            for asset in release["assets"].as_array().into_iter().flatten() {
                let own = [
                    ("release", of(release, "name")),
                    ("name", of(asset, "name")),
                    ("tag", of(release, "tag_name")),
                    ("created_at", of(asset, "created_at")),
                ];
                let own = own.each_ref().map(|(name, value)| (*name, &**value));
                let count = asset["download_count"].as_f64().unwrap_or_default();
                add(
                    "release_downloads",
                    "Number of downloads of the release asset.",
                    &[&short[..], &own].concat(),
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
