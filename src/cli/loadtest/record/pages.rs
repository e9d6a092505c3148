//! Reads a sample page for each group of targets: through the node that scrapes it, or else directly.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bytes::Bytes;
use http::{StatusCode, Uri};
use loadtest::fleet::recording::{Excerpt, SamplePage};
use net::{Client, ClientOptions, HttpClientConfig, read_body};
use tokio::sync::Semaphore;

use super::groups::Draft;
use crate::cli::cluster_key::ClusterKey;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The time between the two scrapes, in which busy counters change.
const SCRAPE_GAP: Duration = Duration::from_secs(5);
/// About 400,000 series.
const MAX_PAGE_BYTES: usize = 64 << 20;
/// The series that are read at once. The command may share the memory limit of a node.
const CONCURRENT_SERIES: usize = 100_000;
const CONCURRENT_TARGETS: usize = 32;
/// A node fetches at most four responses at once, and other users need some of that.
const CONCURRENT_OWNER_REQUESTS: usize = 2;
/// The host of embedded exporters, which exists only inside a collector.
const IN_MEMORY_HOST: &str = "alloy.internal";

/// Replaces the built-in page of each group whose target responds. `server` is a base URL.
pub(super) async fn read_all(server: &str, key: &ClusterKey, drafts: Vec<Draft>) -> Result<Vec<Draft>> {
    let reader = Arc::new(PageReader::new(server, key)?);
    let capacity = Arc::new(Semaphore::new(CONCURRENT_SERIES));

    let mut tasks = Vec::new();
    for draft in drafts {
        let cost = draft.group.series.clamp(CONCURRENT_SERIES / CONCURRENT_TARGETS, CONCURRENT_SERIES);
        let permit = capacity.clone().acquire_many_owned(cost as u32).await?;
        let reader = reader.clone();

        tasks.push(tokio::spawn(async move {
            let _permit = permit;
            complete(&reader, draft).await
        }));
    }

    let mut drafts = Vec::new();
    for task in tasks {
        drafts.push(task.await?);
    }
    Ok(drafts)
}

async fn complete(reader: &PageReader, mut draft: Draft) -> Draft {
    match reader.read(&draft).await {
        Ok(excerpt) => {
            if !draft.is_sized {
                draft.group.series = excerpt.series();
                draft.is_sized = true;
            }
            draft.group.page = SamplePage::Excerpt(excerpt);
        }
        Err(error) => eprintln!(
            "Warning: job {:?} gets a built-in page, which your metric filters may treat differently: {}",
            draft.group.job,
            syntax::redact_urls(&error.to_string())
        ),
    }
    draft
}

/// How a page is requested.
#[derive(Clone, Copy)]
enum Route<'a> {
    /// The target's owner fetches it with the job's settings. Holds the query of `/debug/response`.
    Owner(&'a str),
    /// The command requests this URL, without credentials.
    Direct(&'a str),
}

struct PageReader {
    client: Client,
    /// The base URL of `--server`.
    server: String,
    key: ClusterKey,
    owner_requests: Semaphore,
}

impl PageReader {
    fn new(server: &str, key: &ClusterKey) -> Result<Self> {
        Ok(Self {
            client: Client::new(&HttpClientConfig::default(), ClientOptions::default())?,
            server: server.to_owned(),
            key: key.clone(),
            owner_requests: Semaphore::new(CONCURRENT_OWNER_REQUESTS),
        })
    }

    async fn read(&self, draft: &Draft) -> Result<Excerpt> {
        let direct = Route::Direct(&draft.url);
        let Some(query) = &draft.owner_query else { return self.excerpt(direct).await };

        match self.excerpt(Route::Owner(query)).await {
            Ok(excerpt) => Ok(excerpt),
            Err(owner_error) => {
                self.excerpt(direct).await.map_err(|error| anyhow!("{error}, and {owner_error}"))
            }
        }
    }

    async fn excerpt(&self, route: Route<'_>) -> Result<Excerpt> {
        let first = self.page(route).await?;
        tokio::time::sleep(SCRAPE_GAP).await;
        let second = self.page(route).await?;

        Excerpt::from_scrapes(&String::from_utf8_lossy(&first), &String::from_utf8_lossy(&second))
            .context("the response has no series in the Prometheus text format")
    }

    async fn page(&self, route: Route<'_>) -> Result<Bytes> {
        match route {
            Route::Owner(query) => self.page_from_owner(query).await,
            Route::Direct(url) => self.page_from_target(url).await,
        }
    }

    /// The page starts with a comment that has the target's status, which an excerpt omits.
    async fn page_from_owner(&self, query: &str) -> Result<Bytes> {
        let _permit = self.owner_requests.acquire().await?;
        let response = self.get(&format!("{}/debug/response?{query}", self.server)).await;
        let (status, page) = response.context("its owner did not respond")?;

        if status == StatusCode::FORBIDDEN {
            bail!(
                "its owner reads it only for its own user on localhost, or with `livedebugging {{ enabled = true }}`"
            );
        }

        let first_line = page.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let heading = String::from_utf8_lossy(first_line).into_owned();
        ensure!(status.is_success(), "its owner responded with {status}: {heading}");

        // The start of a page lacks whole metrics, so a filter would keep the wrong share.
        ensure!(!heading.contains("only the first MiB"), "its owner returns only the first MiB of the page");
        ensure!(heading.ends_with("returned 200 OK"), "its owner failed to read it too");
        Ok(page)
    }

    async fn page_from_target(&self, url: &str) -> Result<Bytes> {
        let target: Uri = url.parse()?;
        let url = match target.path_and_query() {
            Some(path) if target.host() == Some(IN_MEMORY_HOST) => format!("{}{path}", self.server),
            _ => url.to_owned(),
        };

        // The advice of a TLS error is about `tls_config`, which does not apply to this request.
        let response = self.get(&url).await;
        let (status, page) = if target.scheme_str() == Some("https") {
            response.context("the target cannot be read from here without the job's TLS settings")?
        } else {
            response?
        };

        ensure!(status.is_success(), "the target responded with {status} to a request without credentials");
        Ok(page)
    }

    async fn get(&self, url: &str) -> Result<(StatusCode, Bytes)> {
        let request = http::Request::get(url).header(http::header::ACCEPT, "text/plain;version=0.0.4");
        let mut request = request.body(Bytes::new().into())?;
        if url.strip_prefix(&self.server).is_some_and(|path| path.starts_with('/')) {
            self.key.sign(&mut request)?;
        }

        let exchange = async {
            let response = self.client.send(request).await?;
            let status = response.status();
            anyhow::Ok((status, read_body(response, MAX_PAGE_BYTES).await?))
        };
        tokio::time::timeout(TIMEOUT, exchange).await.context("the target did not respond")?
    }
}

#[cfg(test)]
mod tests {
    use testkit::server::{Server, build_response};

    use super::*;

    /// Reads a target from a node whose `/debug/response` has this status and body.
    async fn read(url: &str, status: u16, body: &'static str) -> Result<usize> {
        let node = Server::start(move |request| match request.uri().path() {
            "/debug/response" => build_response(status, body),
            "/api/v0/component/e/metrics" => build_response(200, "a 1\nb 1\nc 1\n"),
            _ => build_response(404, ""),
        })
        .await;

        let mut draft = Draft::default();
        draft.url = url.replace("NODE", &node.address().to_string());
        draft.owner_query = Some("node=a".to_owned());
        Ok(PageReader::new(&node.url(""), &ClusterKey::default())?.read(&draft).await?.series())
    }

    #[tokio::test]
    async fn owner_reads_a_target_that_needs_the_settings_of_its_job() {
        let page = "# https://kubelet/metrics returned 200 OK\na 1\nb 1\n";

        assert_eq!(read("https://NODE/metrics", 200, page).await.unwrap(), 2);
    }

    #[tokio::test]
    async fn embedded_exporter_is_read_from_the_server_if_the_owner_truncates_it() {
        let page = "# http://alloy.internal returned 200 OK; only the first MiB follows\na 1\n";

        assert_eq!(
            read("http://alloy.internal:12345/api/v0/component/e/metrics", 200, page).await.unwrap(),
            3
        );
    }

    #[tokio::test]
    async fn tls_failure_advises_live_debugging() {
        let error = read("https://NODE/metrics", 403, "").await.unwrap_err().to_string();

        assert!(error.contains("livedebugging") && !error.contains("tls_config"), "{error}");
    }
}
