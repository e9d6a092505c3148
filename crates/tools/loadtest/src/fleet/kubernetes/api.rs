//! Serves lists and watches of the built-in cluster.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Uri;
use process_kit::http::ChunkedBody;
use serde_json::json;
use tokio::sync::mpsc::{self, Sender, error::SendError};

use super::{KubernetesFleet, Revision, Workload, selector};
use crate::pages::Kind;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const BOOKMARK_INTERVAL: Duration = Duration::from_secs(60);
/// The objects that are rendered ahead of a slow client.
const BUFFERED_CHUNKS: usize = 16;

/// Fails when the client has disconnected.
type Sent = Result<(), SendError<Bytes>>;

impl Revision {
    /// Returns the resource version. Version 0 has a special meaning.
    pub(super) fn version(self) -> String {
        (self.0 + 1).to_string()
    }
}

/// A request for a collection, and the body of its response.
struct Exchange {
    fleet: Arc<KubernetesFleet>,
    resource: String,
    namespace: Option<String>,
    parameters: HashMap<String, String>,
    body: Sender<Bytes>,
}

/// Returns the body of the response. A resource that the fleet lacks is empty.
pub fn respond(fleet: Arc<KubernetesFleet>, url: &Uri) -> ChunkedBody {
    let (parent, resource) = url.path().rsplit_once('/').unwrap_or_default();
    let (body, chunks) = mpsc::channel(BUFFERED_CHUNKS);
    let exchange = Exchange {
        fleet,
        resource: resource.to_owned(),
        namespace: parent.split_once("/namespaces/").map(|(_, namespace)| namespace.to_owned()),
        parameters: url::form_urlencoded::parse(url.query().unwrap_or_default().as_bytes())
            .into_owned()
            .collect(),
        body,
    };

    tokio::spawn(async move {
        if exchange.parameter("watch").is_empty() { exchange.list().await } else { exchange.watch().await }
    });
    ChunkedBody::streaming(chunks)
}

impl Exchange {
    fn parameter(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }

    fn selects(&self, workload: &Workload) -> bool {
        // Charts select the exporter that they have installed by its name, their release and their namespace.
        let is_exporter = matches!(workload.kind, Kind::KubeStateMetrics | Kind::NodeExporter);
        let is_named =
            |requirement: &str| requirement.ends_with(&workload.name) && !requirement.contains('!');
        if is_exporter && self.parameter("labelSelector").split(',').any(is_named) {
            return true;
        }

        if self.namespace.as_ref().is_some_and(|namespace| *namespace != workload.namespace) {
            return false;
        }

        // A DaemonSet selects its own node, but the tested cluster has to cover all nodes.
        let mut fields = self.parameter("fieldSelector").split(',');
        let is_applied = |field: &str| field.starts_with("metadata.") && self.resource != "nodes";
        let field_value =
            |name: &str| Some(if name == "metadata.name" { &*workload.name } else { &*workload.namespace });
        let labels = workload.labels();

        fields.all(|field| !is_applied(field) || selector::matches(field, field_value))
            && selector::matches(self.parameter("labelSelector"), |name| labels[name].as_str())
    }

    fn objects(&self, revision: Revision) -> impl Iterator<Item = String> + Send {
        let workloads = self.fleet.workloads.iter().filter(|workload| self.selects(workload));
        workloads.flat_map(move |workload| self.fleet.objects(workload, &self.resource, revision))
    }

    async fn list(&self) -> Sent {
        let revision = self.fleet.revision();
        let metadata = json!({"resourceVersion": revision.version()});
        self.body.send(format!("{{\"metadata\":{metadata},\"items\":[").into()).await?;

        let mut separator = "";
        for object in self.objects(revision) {
            self.body.send(format!("{separator}{object}").into()).await?;
            separator = ",";
        }
        self.body.send("]}".into()).await
    }

    async fn watch(&self) -> Sent {
        let fleet = &self.fleet;
        let version = self.parameter("resourceVersion").parse::<usize>();
        let mut revision = version.map_or(fleet.revision(), |version| Revision(version.saturating_sub(1)));

        if !self.parameter("sendInitialEvents").is_empty() {
            for object in self.objects(revision) {
                self.event("ADDED", &object).await?;
            }
        }

        let started = Instant::now();
        let timeout = Duration::from_secs(self.parameter("timeoutSeconds").parse().unwrap_or(u64::MAX));
        let mut next_bookmark = Duration::ZERO;
        while started.elapsed() < timeout && !self.body.is_closed() {
            if started.elapsed() >= next_bookmark {
                self.bookmark(revision).await?;
                next_bookmark += BOOKMARK_INTERVAL;
            }

            while revision < fleet.revision() {
                let slot = fleet.replacement_order[revision.0 % fleet.pods()];
                if self.selects(&fleet.workloads[fleet.slots[slot].workload]) {
                    for (change, object) in fleet.replacement(slot, &self.resource, revision) {
                        self.event(change, &object).await?;
                    }
                }
                revision.0 += 1;
            }

            let can_change = ["pods", "endpoints", "endpointslices"].contains(&self.resource.as_str());
            tokio::time::sleep(if can_change { POLL_INTERVAL } else { 20 * POLL_INTERVAL }).await;
        }
        Ok(())
    }

    async fn bookmark(&self, revision: Revision) -> Sent {
        let annotations = json!({"k8s.io/initial-events-end": "true"});
        let object = json!({"metadata": {"resourceVersion": revision.version(), "annotations": annotations}});
        self.event("BOOKMARK", &object.to_string()).await
    }

    async fn event(&self, change: &str, object: &str) -> Sent {
        self.body.send(format!("{{\"type\":\"{change}\",\"object\":{object}}}\n").into()).await
    }
}
