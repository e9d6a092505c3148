//! Placement jobs and the peer requests that they use. Weighing and planning run off the control runtime's
//! thread, because they are slow with 100,000 keys.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::StreamExt;
use tokio::task::spawn_blocking;

use crate::{
    call::{Body, Malformed, PeerCall, PeerError},
    node::{
        calls::PeerCalls,
        input::{Commands, KeysInput},
        placement_job::{PlacementJob, PlacementResult, PlacementSnapshot},
    },
    ownership::Name,
    placement::{Forecast, MAX_REPORTED_KEYS, Report, Table, forecast, plan},
};

/// The maximum number of concurrent report requests.
const MAX_CONCURRENT_REQUESTS: usize = 16;

/// Fetches a node's placement table.
struct FetchTable;

impl PeerCall for FetchTable {
    const KIND: &str = "placement.table";
    type Request = ();
    type Response = Arc<Table>;
}

/// Fetches a node's keys and their weights.
struct FetchReport;

impl PeerCall for FetchReport {
    const KIND: &str = "placement.report";
    type Request = ReportedKeys;
    type Response = Report;
}

/// The keys that a report lists.
#[derive(Clone, Copy)]
enum ReportedKeys {
    Heaviest,
    All,
}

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
        error: PeerError,
    },
    /// The node has shut down.
    #[error("the cluster node has shut down")]
    Stopped,
}

pub(super) async fn run(calls: PeerCalls, job: PlacementJob) -> PlacementResult {
    match job {
        PlacementJob::Fetch(peer) => PlacementResult::Fetched(fetch(&calls, &peer).await),
        PlacementJob::Weigh(snapshot) => {
            PlacementResult::Weighed(spawn_blocking(move || snapshot.load()).await.ok())
        }
        PlacementJob::RequestReports(nodes) => {
            let responses = request_reports(&calls, &nodes, ReportedKeys::Heaviest).await;
            PlacementResult::Reports(nodes.into_iter().zip(responses).collect())
        }
        PlacementJob::Plan { proposal, table, reports, mut planner_state } => {
            let planning = spawn_blocking(move || {
                let plan = plan(&proposal, &table, &reports, &calls.me, &mut planner_state);
                (plan, planner_state)
            });
            let (plan, planner_state) = planning.await.unwrap_or_default();
            PlacementResult::Planned(plan, planner_state)
        }
    }
}

/// Registers the handlers for placement requests.
pub(super) fn serve(calls: &PeerCalls, commands: &Commands) {
    const STOPPED: &str = "this node has shut down";

    let node = commands.clone();
    calls.serve(&FetchTable, move |()| {
        let node = node.clone();
        async move { Ok(node.request(KeysInput::Table).await.ok_or(STOPPED)?) }
    });

    let node = commands.clone();
    calls.serve(&FetchReport, move |keys| {
        let node = node.clone();
        async move {
            let snapshot = node.request(KeysInput::Snapshot).await.ok_or(STOPPED)?;
            let limit = match keys {
                ReportedKeys::Heaviest => MAX_REPORTED_KEYS,
                ReportedKeys::All => usize::MAX,
            };
            Ok(build_report(snapshot, limit).await.ok_or(STOPPED)?)
        }
    });
}

async fn build_report(snapshot: PlacementSnapshot, limit: usize) -> Option<Report> {
    spawn_blocking(move || snapshot.report(limit)).await.ok()
}

/// Predicts key placement after adding `add` and removing `remove`.
pub(in crate::node) async fn predict(
    calls: &PeerCalls,
    commands: &Commands,
    add: Vec<Name>,
    remove: Vec<Name>,
) -> Result<Forecast, ForecastError> {
    let PlacementSnapshot { table, proposal, channels, .. } =
        commands.request(KeysInput::Snapshot).await.ok_or(ForecastError::Stopped)?;
    let nodes = proposal.ring().nodes();
    check_change(nodes, &add, &remove)?;

    let mut reports = Vec::with_capacity(nodes.len());
    for (node, response) in nodes.iter().zip(request_reports(calls, nodes, ReportedKeys::All).await) {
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

async fn fetch(calls: &PeerCalls, peer: &str) -> Option<Table> {
    let response = calls.ask(&FetchTable, peer, &()).await;
    match &response {
        Ok(_) => {}
        Err(PeerError::Malformed(error)) => {
            tracing::warn!(peer, %error, "discarding an invalid placement table")
        }
        Err(error) => tracing::debug!(peer, %error, "failed to fetch a newer placement table"),
    }
    response.ok().map(Arc::unwrap_or_clone)
}

/// Requests the reports of `nodes` and returns the responses in the same order.
async fn request_reports(
    calls: &PeerCalls,
    nodes: &[Name],
    keys: ReportedKeys,
) -> Vec<Result<Report, PeerError>> {
    // Collected first: a stream over a borrowing closure would not be `Send` to the compiler.
    let pending: Vec<_> = nodes.iter().map(|node| calls.ask(&FetchReport, node, &keys)).collect();
    futures_util::stream::iter(pending).buffered(MAX_CONCURRENT_REQUESTS).collect().await
}

impl Body for ReportedKeys {
    type Value = Self;

    fn encode(keys: &Self) -> Result<Bytes, Malformed> {
        Ok(Bytes::from_static(match keys {
            Self::Heaviest => b"heaviest",
            Self::All => b"all",
        }))
    }

    fn decode(body: Bytes) -> Result<Self, Malformed> {
        Ok(if body == "all" { Self::All } else { Self::Heaviest })
    }
}

impl Body for Report {
    type Value = Self;

    fn encode(report: &Self) -> Result<Bytes, Malformed> {
        Ok(report.encode().into())
    }

    fn decode(body: Bytes) -> Result<Self, Malformed> {
        Self::decode(&body).ok_or_else(|| Malformed::new("invalid report"))
    }
}

/// A table follows its epoch.
impl Body for Arc<Table> {
    type Value = Self;

    fn encode(table: &Self) -> Result<Bytes, Malformed> {
        let mut bytes = BytesMut::with_capacity(size_of::<u64>() + table.encoded().len());
        bytes.put_u64(table.version().epoch);
        bytes.extend_from_slice(table.encoded());
        Ok(bytes.freeze())
    }

    fn decode(mut body: Bytes) -> Result<Self, Malformed> {
        let epoch = body.try_get_u64().map_err(Malformed::new)?;
        Table::decode(epoch, body).map(Arc::new).map_err(Malformed::new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::Version;

    #[test]
    fn table_round_trips_with_epoch() {
        let table = Arc::new(Table::next_after(
            Version { epoch: 4, digest: 0 },
            "a",
            vec![Name::from("a")],
            std::collections::BTreeMap::new(),
        ));
        let encoded = <Arc<Table>>::encode(&table).unwrap();
        assert_eq!(encoded[..8], 5_u64.to_be_bytes());
        assert_eq!(<Arc<Table>>::decode(encoded), Ok(table));
        assert!(<Arc<Table>>::decode(Bytes::from_static(b"short")).is_err());
    }
}
