//! Reads a sample page for each group of targets, without credentials.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use loadtest::fleet::recording::{Excerpt, SamplePage};
use net::{Client, ClientOptions, HttpClientConfig, read_body};
use tokio::sync::Semaphore;

use super::groups::Draft;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The time between the two scrapes, in which busy counters change.
const SCRAPE_GAP: Duration = Duration::from_secs(5);
/// About 400,000 series.
const MAX_PAGE_BYTES: usize = 64 << 20;
/// The series that are read at once. The command may share the memory limit of a node.
const CONCURRENT_SERIES: usize = 100_000;
const CONCURRENT_TARGETS: usize = 32;

/// Replaces the built-in page of each group whose target responds.
pub(super) async fn read_all(drafts: Vec<Draft>) -> Result<Vec<Draft>> {
    let client = Arc::new(Client::new(&HttpClientConfig::default(), ClientOptions::default())?);
    let capacity = Arc::new(Semaphore::new(CONCURRENT_SERIES));

    let mut tasks = Vec::new();
    for draft in drafts {
        let cost = draft.group.series.clamp(CONCURRENT_SERIES / CONCURRENT_TARGETS, CONCURRENT_SERIES);
        let permit = capacity.clone().acquire_many_owned(cost as u32).await?;
        let client = client.clone();

        tasks.push(tokio::spawn(async move {
            let _permit = permit;
            complete(&client, draft).await
        }));
    }

    let mut drafts = Vec::new();
    for task in tasks {
        drafts.push(task.await?);
    }
    Ok(drafts)
}

async fn complete(client: &Client, mut draft: Draft) -> Draft {
    match read_page(client, &draft.url).await {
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

async fn read_page(client: &Client, url: &str) -> Result<Excerpt> {
    let first = scrape(client, url).await?;
    tokio::time::sleep(SCRAPE_GAP).await;
    let second = scrape(client, url).await?;

    Excerpt::from_scrapes(&String::from_utf8_lossy(&first), &String::from_utf8_lossy(&second))
        .context("the response has no series in the Prometheus text format")
}

async fn scrape(client: &Client, url: &str) -> Result<Bytes> {
    let request = http::Request::get(url).header(http::header::ACCEPT, "text/plain;version=0.0.4");

    let exchange = async {
        let response = client.send(request.body(Bytes::new().into())?).await?;
        ensure!(response.status().is_success(), "the target responded with {}", response.status());
        Ok(read_body(response, MAX_PAGE_BYTES).await?)
    };
    tokio::time::timeout(TIMEOUT, exchange).await.context("the target did not respond")?
}
