//! `/api/v1/cluster/flows`: the items received, sent, queued and lost in the last half hour, by kind, and the
//! growth of disk queues. It is recorded continuously, so that the start of a problem is visible afterwards.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use cluster::PeerCall;
use parking_lot::Mutex;
use runtime::Controller;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::api::backlog::Backlog;
use crate::api::delivery::{self, EndpointStatus};
use crate::api::peer_query::{self, MissingNode, NodeQuery};
use crate::topology::{ItemKind, Topology};
use crate::{Api, respond_on_data_runtime, success};

/// The length of a step in seconds. Steps are aligned on all nodes, so that they can be summed.
pub(crate) const STEP_SECONDS: u64 = 30;
const MAX_STEPS: u64 = 60;
/// How long the latest step is hidden, so that it includes nodes whose clock is slightly behind.
const CLOCK_SKEW_GRACE: Duration = Duration::from_secs(2);
/// The kinds of items of OpenTelemetry components.
pub(crate) const OTLP_ITEM_KINDS: [&str; 3] = ["spans", "data points", "log records"];
/// A disk queue is reported if it will be full within this many seconds: one week.
const FULL_WARNING_SECONDS: u64 = 7 * 24 * 3600;
/// The number of steps used to estimate disk growth.
const TREND_STEPS: usize = 10;

/// The counts of one kind of item in one step.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Flow {
    /// Emitted by source components, or converted from another kind.
    pub came: u64,
    /// Accepted by destinations.
    pub sent: u64,
    /// Dropped, merged or buffered by intermediate components. Negative if they released buffered items.
    pub left_out: i64,
    pub lost: u64,
    /// The part of `lost` that receivers may have stored.
    pub unconfirmed: u64,
    /// Queued at the end of the step.
    pub waiting: u64,
    /// How long the oldest of those has waited.
    pub age_seconds: u64,
}

impl Flow {
    fn add(&mut self, other: Self) {
        self.came += other.came;
        self.sent += other.sent;
        self.left_out += other.left_out;
        self.lost += other.lost;
        self.unconfirmed += other.unconfirmed;
        self.waiting += other.waiting;
        self.age_seconds = self.age_seconds.max(other.age_seconds);
    }
}

/// Flows by kind of item, and by step number since the epoch.
type Steps = BTreeMap<String, BTreeMap<u64, Flow>>;
/// A component or endpoint, and the name of its counter.
type CounterKey = (String, String);

/// A component's position in the pipeline.
struct PipelineLink {
    has_receiver: bool,
    /// Whether it forwards the kinds of items that it receives, and no others.
    is_processor: bool,
    /// Whether it may forward another kind than it receives, as `otelcol.receiver.loki` does.
    is_converter: bool,
    /// The components that it forwards each kind of item to.
    receivers: Vec<(ItemKind, String)>,
    /// The items that it has recorded as dropped since it was built.
    dropped: Vec<(ItemKind, u64)>,
}

/// A cloneable handle to the flow history.
#[derive(Clone, Default)]
pub struct Flows(Arc<Mutex<FlowHistory>>);

#[derive(Default)]
struct FlowHistory {
    steps: Steps,
    /// The counter values at the end of the last step.
    last_totals: HashMap<CounterKey, u64>,
    /// Bytes on disk at the end of each of the last steps, the newest last.
    disk_usage: VecDeque<HashMap<CounterKey, u64>>,
    /// The pending items of each endpoint.
    backlogs: HashMap<CounterKey, Backlog>,
}

impl Flows {
    /// Records a step periodically until the controller stops.
    pub async fn run(self, controller: Controller) {
        loop {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let step_number = now.as_secs() / STEP_SECONDS + 1;
            let until_next_step = Duration::from_secs(step_number * STEP_SECONDS).saturating_sub(now);
            tokio::select! {
                () = tokio::time::sleep(until_next_step) => {}
                () = controller.stopped() => return,
            }
            let (flows, controller) = (self.clone(), controller.clone());
            // Reading all metrics may take some milliseconds.
            let _ = tokio::task::spawn_blocking(move || flows.record(step_number, &controller)).await;
        }
    }

    fn record(&self, step_number: u64, controller: &Controller) {
        let components = controller.components();
        let topology = Topology::read(controller, &components);
        let sent = controller.sent();

        let mut links = HashMap::new();
        for component in components {
            let is_processor = component.name.starts_with("otelcol.processor.");
            let link = PipelineLink {
                has_receiver: component.has_receiver,
                is_processor,
                is_converter: !is_processor && component.name.starts_with("otelcol."),
                receivers: Vec::new(),
                dropped: controller.tap(&component.id).map(|tap| tap.dropped()).unwrap_or_default(),
            };
            links.insert(component.id, link);
        }
        for (id, totals) in &sent {
            let Some(link) = links.get_mut(id) else { continue };
            for &(kind, _) in totals {
                link.receivers.extend(topology.receivers(id, kind).map(|to| (kind, to.to_owned())));
            }
        }

        let endpoints = delivery::local_endpoints(controller, self);
        self.0.lock().record(step_number, &links, &sent, &endpoints);
    }

    /// Estimates the seconds until an endpoint's disk queue is full at its current growth rate.
    pub(crate) fn seconds_until_full(&self, component: &str, endpoint: &str, max_bytes: u64) -> Option<u64> {
        let history = self.0.lock();
        let key = (component.to_owned(), endpoint.to_owned());
        let mut usage = history
            .disk_usage
            .iter()
            .enumerate()
            .filter_map(|(index, disk_usage)| Some((index, *disk_usage.get(&key)?)));
        let (first_step, first) = usage.next()?;
        let (last_step, last) = usage.next_back()?;
        let growth = last.checked_sub(first).filter(|growth| *growth > 0)?;
        let elapsed_seconds = (last_step - first_step) as u64 * STEP_SECONDS;
        let free_bytes = max_bytes.checked_sub(last)?;
        let estimate = (free_bytes as f64 / growth as f64 * elapsed_seconds as f64) as u64;
        (estimate < FULL_WARNING_SECONDS).then_some(estimate)
    }

    fn local_steps(&self) -> Steps {
        self.0.lock().steps.clone()
    }
}

impl FlowHistory {
    fn record(
        &mut self,
        step_number: u64,
        links: &HashMap<String, PipelineLink>,
        sent: &[(String, Vec<(&'static str, u64)>)],
        endpoints: &[EndpointStatus],
    ) {
        let before = std::mem::take(&mut self.last_totals);
        // A total below `reset_threshold(before)` means that the counter was reset.
        let mut delta = |owner: &str, counter: &str, total: u64, reset_threshold: fn(u64) -> u64| {
            let key = (owner.to_owned(), counter.to_owned());
            let previous_total =
                before.get(&key).copied().filter(|before| reset_threshold(*before) <= total).unwrap_or(0);
            self.last_totals.insert(key, total.max(previous_total));
            total.saturating_sub(previous_total)
        };
        // Record zeros for kinds that have stopped flowing.
        let idle_flows = self.steps.keys().map(|kind| (kind.clone(), Flow::default()));
        let mut flows: BTreeMap<String, Flow> = idle_flows.collect();
        let forwarded: Vec<(&str, &str, u64)> = sent
            .iter()
            .flat_map(|(id, kinds)| kinds.iter().map(move |(kind, total)| (&**id, *kind, *total)))
            .map(|(id, kind, total)| (id, kind, delta(id, kind, total, |before| before)))
            .collect();
        let mut received = HashMap::<(&str, &str), u64>::new();
        for (id, kind, count) in &forwarded {
            let routes = links.get(*id).into_iter().flat_map(|link| &link.receivers);
            for (_, to) in routes.filter(|(routed, _)| routed == kind) {
                *received.entry((to, kind)).or_default() += count;
            }
        }
        for (id, kind, count) in forwarded {
            let flow = flows.entry(kind.to_owned()).or_default();
            if links.get(id).is_none_or(|link| !link.has_receiver) {
                flow.came += count;
            } else if let Some(received) = received.remove(&(id, kind)) {
                flow.left_out += received as i64 - count as i64;
            } else if links.get(id).is_some_and(|link| link.is_converter) {
                flow.came += count;
            }
        }

        // A processor that has dropped all items of a kind has no count for it.
        for ((id, kind), count) in received {
            if links.get(id).is_some_and(|link| link.is_processor) {
                flows.entry(kind.to_owned()).or_default().left_out += count as i64;
            }
        }

        // A converter forwards another kind than it receives, so only its own count reveals its drops.
        for (id, link) in links.iter().filter(|(_, link)| !link.is_processor) {
            for &(kind, total) in &link.dropped {
                let count = delta(id, &format!("dropped {kind}"), total, |before| before);
                flows.entry(kind.to_owned()).or_default().left_out += count as i64;
            }
        }

        let mut disk_usage = HashMap::new();
        let mut previous_backlogs = std::mem::take(&mut self.backlogs);
        for endpoint in endpoints {
            let owner = format!("{} {}", endpoint.component, endpoint.name);
            let flow = flows.entry(endpoint.items.to_owned()).or_default();
            // In-flight items count as sent until they fail, so this total can decrease.
            let sent = delta(&owner, "sent", endpoint.sent_samples, |before| before / 2);
            let lost = delta(&owner, "lost", endpoint.lost_samples, |before| before);
            flow.sent += sent;
            flow.lost += lost;
            flow.unconfirmed += delta(&owner, "unconfirmed", endpoint.unconfirmed_samples, |before| before);
            flow.waiting += endpoint.waiting_samples;

            let key = (endpoint.component.clone(), endpoint.name.clone());
            let mut backlog = previous_backlogs.remove(&key).unwrap_or_default();
            let age = backlog.advance(step_number, sent + lost, endpoint.waiting_samples) * STEP_SECONDS;
            // The lag covers a backlog from before a restart. Without a backlog, it is a scrape interval.
            let lag = endpoint.behind_seconds.filter(|_| age > 0).unwrap_or_default();
            flow.age_seconds = flow.age_seconds.max(age).max(lag);

            self.backlogs.insert(key.clone(), backlog);
            disk_usage.insert(key, endpoint.disk_bytes);
        }
        self.disk_usage.push_back(disk_usage);
        self.disk_usage.drain(..self.disk_usage.len().saturating_sub(TREND_STEPS));
        for (kind, flow) in flows {
            self.steps.entry(kind).or_default().insert(step_number, flow);
        }
        self.steps.retain(|_, steps| {
            *steps = steps.split_off(&(step_number + 1).saturating_sub(MAX_STEPS));
            steps.values().any(|flow| *flow != Flow::default())
        });
    }
}

/// Returns a node's flows.
#[derive(Clone)]
pub(crate) struct NodeFlows;

impl PeerCall for NodeFlows {
    const KIND: &str = "flows";
    type Request = ();
    type Response = cluster::Json<Steps>;
}

impl NodeQuery for NodeFlows {
    async fn respond(&self, api: &Api, (): &()) -> Result<Steps, String> {
        Ok(api.flows.local_steps())
    }
}

/// Handles `/api/v1/cluster/flows`.
pub(crate) async fn list(State(api): State<Api>) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        let (steps, warnings) = cluster_wide(&api).await;
        let step = |(step_number, flow): (u64, Flow)| {
            let mut entry = json!(flow);
            entry["time"] = (step_number * STEP_SECONDS).into();
            entry
        };
        let flows: BTreeMap<String, Vec<Value>> =
            steps.into_iter().map(|(kind, steps)| (kind, steps.into_iter().map(step).collect())).collect();
        Json(success(json!({ "stepSeconds": STEP_SECONDS, "flows": flows }), warnings)).into_response()
    };
    respond_on_data_runtime(&data, response).await
}

/// Returns the summed flows of all nodes, and warnings for those that did not respond.
pub(crate) async fn cluster_wide(api: &Api) -> (Steps, Vec<MissingNode>) {
    let mut merged_flows = Steps::new();
    let (responses, warnings) = peer_query::ask_all(api, &NodeFlows, &(), "its throughput").await;
    responses.into_iter().for_each(|(_, steps)| merge(&mut merged_flows, steps));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let last = now.saturating_sub(CLOCK_SKEW_GRACE).as_secs() / STEP_SECONDS;
    merged_flows.values_mut().for_each(|steps| steps.retain(|step_number, _| *step_number <= last));
    merged_flows.retain(|_, steps| !steps.is_empty());
    (merged_flows, warnings)
}

fn merge(merged_flows: &mut Steps, other: Steps) {
    for (kind, steps) in other {
        let merged_steps = merged_flows.entry(kind).or_default();
        steps
            .into_iter()
            .for_each(|(step_number, flow)| merged_steps.entry(step_number).or_default().add(flow));
    }
}

/// The summary of one kind of item for the UI.
#[derive(Debug, PartialEq)]
pub(crate) struct FlowSummary {
    /// The rate per second over the last two steps, which cover most scrape intervals.
    pub received: f64,
    pub sent: f64,
    /// Sent in each step.
    pub history: Vec<u64>,
    /// Queued at the end of the last step.
    pub pending: u64,
    /// How long the oldest of those had waited.
    pub age_seconds: u64,
    /// The total over all steps.
    pub dropped: u64,
    pub lost: u64,
    /// The part of `lost` that receivers may have stored.
    pub unconfirmed: u64,
}

impl FlowSummary {
    /// Returns `None` if there are no steps.
    pub fn from_steps(steps: &BTreeMap<u64, Flow>) -> Option<Self> {
        let last = steps.values().next_back()?;
        let latest: Vec<&Flow> = steps.values().rev().take(2).collect();
        let per_second = |count: fn(&Flow) -> u64| {
            let sum: u64 = latest.iter().map(|flow| count(flow)).sum();
            sum as f64 / (latest.len() as u64 * STEP_SECONDS) as f64
        };
        Some(Self {
            received: per_second(|flow| flow.came),
            sent: per_second(|flow| flow.sent),
            history: steps.values().map(|flow| flow.sent).collect(),
            pending: last.waiting,
            age_seconds: last.age_seconds,
            dropped: steps.values().map(|flow| flow.left_out).sum::<i64>().max(0) as u64,
            lost: steps.values().map(|flow| flow.lost).sum(),
            unconfirmed: steps.values().map(|flow| flow.unconfirmed).sum(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn links() -> HashMap<String, PipelineLink> {
        let link = |(from, to, has_receiver): (&str, &str, bool)| {
            let receivers = vec![("samples", to.to_owned())];
            (
                from.to_owned(),
                PipelineLink {
                    has_receiver,
                    is_processor: has_receiver,
                    is_converter: false,
                    receivers,
                    dropped: Vec::new(),
                },
            )
        };
        [("scrape", "relabel", false), ("relabel", "write", true)].map(link).into()
    }

    fn sent(scrape: u64, relabel: u64) -> Vec<(String, Vec<(&'static str, u64)>)> {
        vec![
            ("scrape".to_owned(), vec![("samples", scrape)]),
            ("relabel".to_owned(), vec![("samples", relabel)]),
        ]
    }

    fn endpoint(sent: u64, waiting: u64, disk: u64) -> EndpointStatus {
        EndpointStatus {
            component: "write".to_owned(),
            name: "a".to_owned(),
            items: "samples",
            sent_samples: sent,
            waiting_samples: waiting,
            lost_samples: 3,
            unconfirmed_samples: 2,
            disk_bytes: disk,
            ..EndpointStatus::default()
        }
    }

    #[test]
    fn step_counts_received_dropped_and_sent_since_the_last() {
        let mut history = FlowHistory::default();
        history.record(100, &links(), &sent(1000, 800), &[endpoint(700, 100, 0)]);
        history.record(101, &links(), &sent(1600, 1300), &[endpoint(1300, 0, 0)]);
        let steps = &history.steps["samples"];
        assert_eq!(
            steps[&100],
            Flow {
                came: 1000,
                sent: 700,
                left_out: 200,
                lost: 3,
                unconfirmed: 2,
                waiting: 100,
                age_seconds: 0
            }
        );
        assert_eq!(
            steps[&101],
            Flow { came: 600, sent: 600, left_out: 100, lost: 0, unconfirmed: 0, waiting: 0, age_seconds: 0 }
        );
        let summary = FlowSummary::from_steps(steps).unwrap();
        assert_eq!((summary.received, summary.dropped, summary.lost), (1600.0 / 60.0, 300, 3));
        // The source was rebuilt, and some items that counted as sent have failed.
        history.record(102, &links(), &sent(50, 50), &[endpoint(1250, 0, 0)]);
        history.record(103, &links(), &sent(50, 50), &[endpoint(1310, 0, 0)]);
        let steps = &history.steps["samples"];
        assert_eq!((steps[&102].came, steps[&102].sent, steps[&103].sent), (50, 0, 10));
        history.record(100 + MAX_STEPS, &links(), &sent(50, 50), &[]);
        assert!(!history.steps["samples"].contains_key(&100) && history.steps["samples"].contains_key(&101));
    }

    #[test]
    fn processor_that_never_forwards_drops_its_input() {
        let mut history = FlowHistory::default();

        history.record(1, &links(), &sent(1000, 0)[..1], &[]);

        assert_eq!(history.steps["samples"][&1].left_out, 1000);
    }

    #[test]
    fn recorded_drops_count_for_a_converter_but_not_again_for_a_processor() {
        let mut history = FlowHistory::default();

        for (step_number, total) in [(1, 10), (2, 25)] {
            let link = |is_processor: bool| PipelineLink {
                has_receiver: true,
                is_processor,
                is_converter: !is_processor,
                receivers: Vec::new(),
                dropped: vec![("data points", total)],
            };
            let links: HashMap<String, PipelineLink> =
                [("convert".to_owned(), link(false)), ("filter".to_owned(), link(true))].into();
            let sent = [("convert".to_owned(), vec![("samples", total * 2)])];
            history.record(step_number, &links, &sent, &[]);
        }

        assert_eq!(history.steps["samples"][&2].came, 30, "converted items are input of their new kind");
        assert_eq!(history.steps["data points"][&2].left_out, 15);
    }

    #[test]
    fn estimates_time_until_the_disk_queue_is_full() {
        let flows = Flows::default();
        let record =
            |step_number, disk| flows.0.lock().record(step_number, &links(), &[], &[endpoint(0, 0, disk)]);
        record(1, 0);
        assert_eq!(flows.seconds_until_full("write", "a", 1000), None);
        record(2, 100);
        record(3, 200);
        assert_eq!(flows.seconds_until_full("write", "a", 1000), Some(240));
        assert_eq!(
            (flows.seconds_until_full("write", "b", 1000), flows.seconds_until_full("write", "a", 100)),
            (None, None)
        );
    }

    #[test]
    fn node_flows_are_summed_per_step() {
        let owner = |step_number, sent| -> Steps {
            [("samples".to_owned(), [(step_number, Flow { sent, ..Flow::default() })].into())].into()
        };
        let mut merged_flows = owner(7, 10);
        merge(&mut merged_flows, owner(7, 5));
        merge(&mut merged_flows, owner(8, 1));
        assert_eq!(merged_flows["samples"].values().map(|flow| flow.sent).collect::<Vec<_>>(), [15, 1]);
    }
}
