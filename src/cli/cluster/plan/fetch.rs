//! Requests the state of a node and the series of all nodes.

use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use net::{BodyError, Client, ClientOptions, HttpClientConfig, stream_body};
use parking_lot::Mutex;
use plan::report::Plan;
use plan::{
    RunningState, SeriesComparison, SeriesPage, SeriesRequest, SeriesTally, StateReader, TargetSeries,
};
use tokio::runtime::Runtime;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::cli::cluster::client::{ClientArgs, NotFound};

/// The number of nodes that are read at a time. The node at `--server` holds a page for each.
const MAX_CONCURRENT_NODES: usize = 4;
/// The number of targets that wait for a thread.
const MAX_QUEUED_TARGETS: usize = 256;
/// More threads would wait for the pages.
const MAX_THREADS: usize = 8;
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// Reads the configuration and the targets of the node at `--server`.
pub(super) async fn state(server: &ClientArgs) -> Result<RunningState> {
    let client = Client::new(&HttpClientConfig::default(), ClientOptions::default())?;
    let response =
        server.open(&client, "/api/v1/plan/state").await.map_err(|error| match error.is::<NotFound>() {
            true => anyhow!("--server does not support plans: it is older than 2.0.0, or not a collector"),
            false => error,
        })?;

    let mut reader = StateReader::default();
    stream_body(response, usize::MAX, |data| reader.push(data).map_err(BodyError::Rejected)).await?;
    reader.finish().context("the response of --server has ended early")
}

/// Adds the series that begin or end to the plan. A node that fails is listed as unknown.
pub(super) fn add_series(
    runtime: &Runtime,
    server: &ClientArgs,
    nodes: &[String],
    comparison: &SeriesComparison,
    deadline: Instant,
    plan: &mut Plan,
) {
    let Some(request) = comparison.request() else { return };
    let (sender, targets) = mpsc::channel(MAX_QUEUED_TARGETS);
    let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_NODES));

    let mut readers = JoinSet::new();
    for node in nodes {
        let (server, sender, permits) = (server.clone(), sender.clone(), permits.clone());
        let (node, mut request) = (node.clone(), request.clone());
        request.node.clone_from(&node);

        let reader = async move {
            let _permit = permits.acquire().await;
            let result = timeout_at(deadline, read_node(&server, request, &sender)).await;
            (node, result.unwrap_or_else(|_| Err(anyhow!("the requests timed out; raise --timeout"))))
        };
        readers.spawn_on(reader, runtime.handle());
    }
    drop(sender);

    tally(comparison, targets).finish(plan);
    for (node, result) in runtime.block_on(readers.join_all()) {
        if let Err(error) = result {
            plan.add_unknown(&node, format!("some of its series are unknown: {error:#}"));
        }
    }
}

/// Sends each target of a node once it has all its series.
async fn read_node(
    server: &ClientArgs,
    mut request: SeriesRequest,
    targets: &mpsc::Sender<TargetSeries>,
) -> Result<()> {
    let mut unfinished: Option<TargetSeries> = None;

    loop {
        let body = serde_json::to_vec(&request)?.into();
        let page: SeriesPage =
            server.send(http::Method::POST, "/api/v1/plan/series", body, PAGE_TIMEOUT).await?;

        for part in page.targets {
            // A target that has moved between two pages is omitted, and thus listed as unknown.
            let target = match unfinished.take() {
                Some(mut start) => start.append(part).unwrap_or(start),
                None => part,
            };
            if target.continues {
                unfinished = Some(target);
            } else {
                targets.send(target).await.map_err(|_| anyhow!("the comparison has stopped"))?;
            }
        }

        let Some(next) = page.next else { return Ok(()) };
        request.start = next;
    }
}

/// Follows the series of all targets, on several threads.
fn tally(comparison: &SeriesComparison, targets: mpsc::Receiver<TargetSeries>) -> SeriesTally<'_> {
    let targets = Mutex::new(targets);
    let work = || {
        let mut tally = SeriesTally::new(comparison);
        std::iter::from_fn(|| targets.lock().blocking_recv()).for_each(|target| tally.add(&target));
        tally
    };

    std::thread::scope(|scope| {
        let threads = std::thread::available_parallelism().map_or(1, NonZero::get).min(MAX_THREADS);
        let others: Vec<_> = (1..threads).map(|_| scope.spawn(work)).collect();

        let mut total = work();
        for other in others {
            total.merge(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        total
    })
}
