//! Placement jobs and the peer requests that they use. Weighing and planning run off the control runtime's
//! thread, because they are slow with 100,000 keys.

use bytes::{BufMut, Bytes, BytesMut};
use futures_util::StreamExt;
use tokio::task::spawn_blocking;

use super::requests::Requests;
use crate::{
    node::{
        input::{Commands, KeysInput},
        placement_job::{PlacementJob, PlacementResult, PlacementSnapshot},
    },
    ownership::Name,
    placement::{Forecast, MAX_REPORTED_KEYS, Report, Table, forecast, plan},
    transport::rpc::{Handlers, RequestError},
};

/// The maximum number of concurrent report requests.
const MAX_CONCURRENT_REQUESTS: usize = 16;

/// The request kinds.
const TABLE: &str = "placement.table";
const REPORT: &str = "placement.report";

/// Request bodies that select the heaviest keys or all keys.
const HEAVIEST_ONLY: &[u8] = b"heaviest";
const ALL: &[u8] = b"all";

/// The reason that a forecast failed.
#[derive(Debug, thiserror::Error)]
pub enum ForecastError {
    /// A node to be removed is not in the cluster, or one to be added is in it already.
    #[error("{0}")]
    Nodes(String),
    /// A node did not return its report.
    #[error("failed to get the key report from {node}: {error}")]
    ReportFailed {
        /// The node's name.
        node: String,
        /// The request error.
        error: RequestError,
    },
    /// The node has shut down.
    #[error("the cluster node has shut down")]
    Stopped,
}

pub(super) async fn run(requests: Requests, job: PlacementJob) -> PlacementResult {
    match job {
        PlacementJob::Fetch(peer) => PlacementResult::Fetched(fetch(&requests, &peer).await),
        PlacementJob::Weigh(snapshot) => {
            PlacementResult::Weighed(spawn_blocking(move || snapshot.load()).await.ok())
        }
        PlacementJob::RequestReports(nodes) => {
            let responses = request_reports(&requests, &nodes, HEAVIEST_ONLY).await;
            PlacementResult::Reports(nodes.into_iter().zip(responses).collect())
        }
        PlacementJob::Plan { proposal, table, reports, mut planner_state } => {
            let planning = spawn_blocking(move || {
                let plan = plan(&proposal, &table, &reports, &requests.me, &mut planner_state);
                (plan, planner_state)
            });
            let (plan, planner_state) = planning.await.unwrap_or_default();
            PlacementResult::Planned(plan, planner_state)
        }
    }
}

/// Registers the handlers for placement requests.
pub(super) fn serve(handlers: &Handlers, commands: &Commands) {
    const STOPPED: &str = "this node has shut down";

    let node = commands.clone();
    handlers.set(TABLE, move |_| {
        let node = node.clone();
        async move {
            let table = node.request(KeysInput::Table).await.ok_or(STOPPED)?;
            Ok(encode_table(&table))
        }
    });

    let node = commands.clone();
    handlers.set(REPORT, move |body| {
        let node = node.clone();
        async move {
            let snapshot = node.request(KeysInput::Snapshot).await.ok_or(STOPPED)?;
            let limit = if body == ALL { usize::MAX } else { MAX_REPORTED_KEYS };
            let report = build_report(snapshot, limit).await.ok_or(STOPPED)?;
            Ok(report.encode().into())
        }
    });
}

async fn build_report(snapshot: PlacementSnapshot, limit: usize) -> Option<Report> {
    spawn_blocking(move || snapshot.report(limit)).await.ok()
}

/// Predicts key placement after adding `add` and removing `remove`.
pub(in crate::node) async fn predict(
    requests: &Requests,
    commands: &Commands,
    add: Vec<Name>,
    remove: Vec<Name>,
) -> Result<Forecast, ForecastError> {
    let PlacementSnapshot { table, proposal, channels, .. } =
        commands.request(KeysInput::Snapshot).await.ok_or(ForecastError::Stopped)?;
    let nodes = proposal.ring().nodes();
    check_change(nodes, &add, &remove)?;

    let mut reports = Vec::with_capacity(nodes.len());
    for (node, response) in nodes.iter().zip(request_reports(requests, nodes, ALL).await) {
        let report =
            response.map_err(|error| ForecastError::ReportFailed { node: node.to_string(), error })?;
        reports.push((node.clone(), report));
    }

    let internal: Vec<Name> = channels
        .into_iter()
        .filter(|(_, channel)| !channel.kind().is_target())
        .map(|(name, _)| name)
        .collect();

    let task = spawn_blocking(move || forecast(&proposal, &table, &reports, &add, &remove, &internal));
    task.await.map_err(|_| ForecastError::Stopped)
}

/// Checks that `add` and `remove` describe a possible change of the participants `nodes`.
fn check_change(nodes: &[Name], add: &[Name], remove: &[Name]) -> Result<(), ForecastError> {
    if let Some(unknown) = remove.iter().find(|name| !nodes.contains(name)) {
        let known = nodes.join(", ");
        return Err(ForecastError::Nodes(format!(
            "cannot remove {unknown}: it is not a participant; the participants are {known}"
        )));
    }

    if let Some(known) = add.iter().find(|name| nodes.contains(name)) {
        return Err(ForecastError::Nodes(format!("cannot add {known}: it is already in the cluster")));
    }

    if remove.len() >= nodes.len() + add.len() {
        return Err(ForecastError::Nodes("cannot remove all nodes".to_owned()));
    }
    Ok(())
}

async fn fetch(requests: &Requests, peer: &str) -> Option<Table> {
    match requests.request(peer, TABLE, Bytes::new()).await {
        Ok(response) => {
            let table = decode_table(response);
            if table.is_none() {
                tracing::warn!(peer, "discarding an invalid placement table");
            }
            table
        }
        Err(error) => {
            tracing::debug!(peer, %error, "failed to fetch a newer placement table");
            None
        }
    }
}

/// Requests the reports of `nodes` and returns the responses in the same order.
async fn request_reports(
    requests: &Requests,
    nodes: &[Name],
    body: &'static [u8],
) -> Vec<Result<Report, RequestError>> {
    // Collected first: a stream over a borrowing closure would not be `Send` to the compiler.
    let pending: Vec<_> =
        nodes.iter().map(|node| request_report(requests.clone(), node.clone(), body)).collect();
    futures_util::stream::iter(pending).buffered(MAX_CONCURRENT_REQUESTS).collect().await
}

async fn request_report(requests: Requests, node: Name, body: &'static [u8]) -> Result<Report, RequestError> {
    let response = requests.request(&node, REPORT, Bytes::from_static(body)).await?;
    Report::decode(&response).ok_or_else(|| RequestError::Failed("invalid report".to_owned()))
}

/// Encodes a table with its epoch.
fn encode_table(table: &Table) -> Bytes {
    let mut bytes = BytesMut::with_capacity(size_of::<u64>() + table.encoded().len());
    bytes.put_u64(table.version().epoch);
    bytes.extend_from_slice(table.encoded());
    bytes.freeze()
}

fn decode_table(response: Bytes) -> Option<Table> {
    let epoch = u64::from_be_bytes(*response.first_chunk()?);
    Table::decode(epoch, response.slice(size_of::<u64>()..))
        .inspect_err(|error| tracing::debug!(%error, "failed to decode a placement table"))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::Version;

    #[test]
    fn table_round_trips_with_epoch() {
        let table = Table::next_after(
            Version { epoch: 4, digest: 0 },
            "a",
            vec![Name::from("a")],
            std::collections::BTreeMap::new(),
        );
        assert_eq!(decode_table(encode_table(&table)), Some(table));
        assert_eq!(decode_table(Bytes::from_static(b"short")), None);
    }
}
