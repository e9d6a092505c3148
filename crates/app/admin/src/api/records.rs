//! Keeps the flows, the losses and the history of a node that stops. It passes them to a peer, or else stores
//! them for its next start.

use std::path::Path;
use std::time::Duration;

use cluster::PeerCall;
use node_state::flows::FlowRecords;
use node_state::peer_query::NodeQuery;
use platform::atomic_file::{self, Durability};
use serde::{Deserialize, Serialize};

use crate::Api;
use crate::api::history::{Excerpt, History};

/// The name of the file in the storage directory.
const FILE: &str = "records.json";
/// How long a node looks for a peer. It is a part of the time that a shutdown reserves for the departure.
const TIMEOUT: Duration = Duration::from_millis(1500);

/// The peer request, and the content of the file.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Records {
    flows: FlowRecords,
    history: Excerpt,
}

impl Records {
    fn add_to(&self, api: &Api) {
        api.flows.adopt(self.flows.clone());
        api.history.adopt(self.history.clone());
    }
}

/// Passes the records to a node that stays.
#[derive(Clone)]
pub(crate) struct AdoptRecords;

impl PeerCall for AdoptRecords {
    const KIND: &str = "records";
    type Request = cluster::Json<Records>;
    type Response = ();
}

impl NodeQuery<Api> for AdoptRecords {
    async fn respond(&self, api: &Api, records: &Records) -> Result<(), String> {
        if api.phase.is_leaving() {
            return Err("the node is leaving".to_owned());
        }
        records.add_to(api);
        Ok(())
    }
}

/// Passes this node's records on. Its components must have stopped, and it must still be a member.
pub async fn hand_over_records(api: &Api, storage: &Path) {
    // The history reads the losses from the flows, so it is taken first.
    let mut records = Records { history: History::take(api), flows: api.flows.take_records(&api.controller) };

    let offer = async {
        let Some(cluster) = &api.cluster else { return false };
        for peer in cluster.peers().iter().filter(|peer| !peer.is_self) {
            if cluster.calls().ask(&AdoptRecords, &peer.name, &records).await.is_ok() {
                return true;
            }
        }
        false
    };
    // After a timeout, the peer may have the records, and a second copy would count the losses twice.
    if tokio::time::timeout(TIMEOUT, offer).await.unwrap_or(true) || !storage.exists() {
        return;
    }

    records.flows.forget_left_behind(&api.name);
    let path = storage.join(FILE);
    let written = serde_json::to_vec(&records)
        .map_err(Into::into)
        .and_then(|json| atomic_file::replace(&path, &json, Durability::ProcessCrash));
    if let Err(error) = written {
        tracing::warn!(%error, path = %path.display(), "failed to store the history");
    }
}

/// Adds the records that this node has stored when it stopped, and deletes them.
pub fn restore_records(api: &Api, storage: &Path) {
    let path = storage.join(FILE);
    let Ok(json) = std::fs::read(&path) else { return };

    let records = std::fs::remove_file(&path).and_then(|()| Ok(serde_json::from_slice::<Records>(&json)?));
    match records {
        Ok(records) => records.add_to(api),
        Err(error) => tracing::warn!(%error, path = %path.display(), "failed to restore the history"),
    }
}
