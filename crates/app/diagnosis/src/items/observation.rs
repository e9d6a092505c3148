//! Observes the items of a subject in this node's components. The result has no content of any item, so it
//! does not require live debugging to be enabled.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use component::{EndpointReport, HealthState, ItemSelector, OutcomeFilter, TapEvent};
use node_state::live_debugging::VIEWERS;
use node_state::numbers::number;
use node_state::topology::{self, ItemKind, Topology};
use node_state::{NodeState, log_sources};
use runtime::ComponentInfo;
use self_metrics::{Fate, LossCause};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::selection::Selection;
use super::sources::{self, Source};
use super::{ItemSignal, Request, patterns};
use crate::gap::Gaps;
use crate::pipeline::endpoint;
use crate::report::{Outcome, Stage, Step};

/// The length of an observation. OpenTelemetry SDKs export every 5 s, and a peer request may take 10 s.
pub(super) const WINDOW: Duration = Duration::from_secs(6);
/// The label by which a log line names its tenant.
const TENANT_LABEL: &str = "__tenant_id__";

/// The components that drop lines without counting them in their tap.
const LOKI_FILTERS: [&str; 3] = ["loki.process", "loki.relabel", "loki.secretfilter"];
/// The components that only print their input.
const PRINTERS: [&str; 2] = ["loki.echo", "otelcol.exporter.debug"];
const LOKI_CONVERTER: &str = "otelcol.exporter.loki";
const METRICS_CONVERTER: &str = "otelcol.exporter.prometheus";
const TAIL_SAMPLER: &str = "otelcol.processor.tail_sampling";

/// What a component has done with all items since it was built. It applies if none of the subject was seen.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Losses {
    None,
    #[default]
    Possible,
    All,
}

/// A component that carries the signal.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Hop {
    pub location: String,
    /// The components that it forwards the signal to.
    pub next: Vec<String>,
    /// If there are none, what happens to its input. A writer has a step for each endpoint.
    pub ends: Vec<Step>,
    /// Whether it may hold items for longer than an observation.
    pub is_buffer: bool,
    /// Whether it may pass items to its counterpart on another node.
    pub is_clustered: bool,
    pub losses: Losses,
    /// Whether an item of the subject was seen that it did not drop.
    pub has_passed: bool,
    /// What has dropped an item of the subject. It completes the phrase "dropped by".
    pub dropped_by: Option<String>,
    /// The cause, if that is no rule of the user.
    pub loss: Option<LossCause>,
    /// The block that has dropped it.
    #[serde(skip)]
    pub dropped_at: Vec<(&'static str, usize)>,
    /// The tenants that the items name.
    #[serde(skip)]
    pub tenants: BTreeSet<String>,
}

impl Hop {
    pub const fn is_seen(&self) -> bool {
        self.has_passed || self.dropped_by.is_some()
    }

    fn record(&mut self, event: TapEvent) {
        if !event.is_dropped() {
            self.has_passed = true;
            self.tenants
                .extend(event.input.and_then(|item| item.labels.get(TENANT_LABEL).map(str::to_owned)));
        } else if self.dropped_by.is_none() || (self.loss.is_none() && event.loss.is_some()) {
            (self.loss, self.dropped_at) = (event.loss, event.dropped_at);
            self.dropped_by = Some(event.dropped_by.unwrap_or_else(|| "its rules".to_owned()));
        }
    }
}

/// The findings of one node, which are also the peer response.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Observation {
    /// By the ID of the component.
    pub hops: BTreeMap<String, Hop>,
    /// The log sources of the subject, failing ones first.
    pub sources: Vec<Source>,
    /// A component whose senders cannot be listed, such as an OTLP receiver.
    pub receiver: Option<String>,
    /// The OTLP receivers whose `output` block lacks the signal.
    pub rejecting_receivers: Vec<String>,
    /// Whether a file matches, for each pod of the subject that has a pattern.
    pub pod_has_file: BTreeMap<String, bool>,
    /// Why the subject may have no source.
    pub causes: Vec<Step>,
    pub gaps: Gaps,
}

impl Observation {
    /// Adds the items that an earlier round has seen.
    pub fn add_earlier(&mut self, earlier: Self) {
        for (id, before) in earlier.hops {
            if let Some(hop) = self.hops.get_mut(&id) {
                hop.has_passed |= before.has_passed;
                if before.dropped_by.is_some() && (hop.loss.is_none() || before.loss.is_some()) {
                    (hop.dropped_by, hop.loss, hop.location) =
                        (before.dropped_by, before.loss, before.location);
                }
            }
        }
    }
}

/// Observes this node. It returns at once if no component carries the signal.
pub(super) async fn local(this_node: NodeState, request: Request) -> Result<Observation, String> {
    let Request { target, signal } = request;
    let selection = Arc::new(Selection::new(&target)?);

    let components = this_node.controller.components();
    let topology = Topology::read(&this_node.controller, &components);
    let mut observation =
        Observation { hops: hops(&components, &topology, signal), ..Observation::default() };
    if observation.hops.is_empty() {
        return Ok(observation);
    }

    for ComponentInfo { id, name, .. } in &components {
        if name == "otelcol.receiver.otlp" && !observation.hops.contains_key(id) {
            observation.rejecting_receivers.push(id.clone());
        }
    }

    let Ok(_permit) = VIEWERS.try_acquire() else {
        return Err("live debugging has too many viewers".to_owned());
    };
    let selector = ItemSelector { kinds: signal.kinds(), labels: selection.clone() };
    let before = this_node.controller.endpoints();
    let subscriptions = subscribe(&this_node, &observation.hops, &selector);
    tokio::time::sleep(WINDOW).await;

    // A subscription keeps its first events, which suffice because only their outcomes matter.
    for (id, mut events) in subscriptions {
        while let Some((hop, event)) = observation.hops.get_mut(&id).zip(events.try_recv().ok()) {
            hop.record(event);
        }
    }

    if signal == ItemSignal::Logs {
        sources::add_matching(&this_node, &selection, &mut observation).await;
    }

    // Health may have changed during the observation.
    let components = this_node.controller.components();
    let after = this_node.controller.endpoints();
    let state = Measurements { this_node: &this_node, topology: &topology, signal, before, after };
    state.complete(&components, &mut observation);

    if signal == ItemSignal::Logs {
        patterns::add_unread(&this_node, &components, &selection, &mut observation);
    }

    if observation.sources.is_empty() && !observation.hops.values().any(Hop::is_seen) {
        observation.causes =
            sources::causes(&this_node, &components, &observation, &selection, &target, signal);
    }
    Ok(observation)
}

/// Returns the components that carry the signal, with their connections.
fn hops(components: &[ComponentInfo], topology: &Topology, signal: ItemSignal) -> BTreeMap<String, Hop> {
    let names: HashMap<&str, &str> =
        components.iter().map(|component| (component.id.as_str(), component.name.as_str())).collect();
    let accepts = |id: &str| {
        let name = names.get(id).copied().unwrap_or_default();
        name.starts_with("loki.") || (name.starts_with("otelcol.") && name != "otelcol.receiver.prometheus")
    };

    let mut hops: BTreeMap<String, Hop> = BTreeMap::new();
    for ComponentInfo { id, name, .. } in components {
        // Without an `output` block, a component has the same receivers for every kind of item.
        let is_exporter = name.starts_with("otelcol.exporter.");
        let can_forward = match signal {
            ItemSignal::Logs => !is_exporter || name == LOKI_CONVERTER,
            ItemSignal::Traces => {
                !is_exporter && (topology::has_output_block(name) || name.starts_with("beyla."))
            }
        };

        let receivers = topology.receivers(id, signal.kinds()[0]).filter(|to| can_forward && accepts(to));
        let next: Vec<String> = receivers.map(str::to_owned).collect();
        for to in &next {
            hops.entry(to.clone()).or_default();
        }

        let is_log_source = name.starts_with("loki.source.") || log_sources::is_listed(name);
        if !next.is_empty() || (signal == ItemSignal::Logs && is_log_source) {
            hops.entry(id.clone()).or_default().next = next;
        }
    }
    hops
}

fn subscribe(
    this_node: &NodeState,
    hops: &BTreeMap<String, Hop>,
    selector: &ItemSelector,
) -> Vec<(String, mpsc::Receiver<TapEvent>)> {
    let mut subscriptions = Vec::new();

    for (id, hop) in hops {
        let Some(tap) = this_node.controller.tap(id) else { continue };

        // Each outcome has its own rate limit, so that a frequent one does not hide the other.
        let outcomes: &[OutcomeFilter] = if hop.next.is_empty() {
            &[OutcomeFilter::All]
        } else {
            &[OutcomeFilter::Forwarded, OutcomeFilter::Dropped]
        };
        for outcome in outcomes {
            subscriptions.push((id.clone(), tap.subscribe_to(selector.clone(), *outcome)));
        }
    }
    subscriptions
}

/// The counters and the queues of this node.
struct Measurements<'a> {
    this_node: &'a NodeState,
    topology: &'a Topology,
    signal: ItemSignal,
    /// The endpoints at the start of the observation.
    before: Vec<(String, EndpointReport)>,
    /// The endpoints at its end.
    after: Vec<(String, EndpointReport)>,
}

impl Measurements<'_> {
    /// Adds the state of each component to its hop.
    fn complete(&self, components: &[ComponentInfo], observation: &mut Observation) {
        for component in components {
            let Some(hop) = observation.hops.get_mut(&component.id) else { continue };
            let name = component.name.as_str();

            let location = self.this_node.controller.block_location(&component.id, &hop.dropped_at);
            hop.location = syntax::redact_urls(location.as_ref().unwrap_or(&component.location)).into_owned();
            hop.is_clustered = name == TAIL_SAMPLER;
            hop.is_buffer = hop.is_clustered || name == "otelcol.processor.batch";
            hop.losses = self.losses(component);
            if hop.next.is_empty() {
                hop.ends = self
                    .ends(component, &hop.tenants)
                    .into_iter()
                    .map(|end| end.at(&component.location))
                    .collect();
            }

            if !component.has_receiver && !log_sources::is_listed(name) && !is_of_other_origin(name) {
                observation.receiver.get_or_insert_with(|| component.id.clone());
            }
        }
    }

    fn endpoints(&self, id: &str) -> Vec<&EndpointReport> {
        let kinds = self.signal.kinds();
        let own = self.after.iter().filter(|(writer, report)| writer == id && kinds.contains(&report.items));
        own.map(|(_, report)| report).collect()
    }

    fn total(&self, counts: Option<Vec<(ItemKind, u64)>>) -> u64 {
        let counts = counts.into_iter().flatten();
        counts.filter(|(kind, _)| self.signal.kinds().contains(kind)).map(|(_, count)| count).sum()
    }

    fn losses(&self, component: &ComponentInfo) -> Losses {
        let controller = &self.this_node.controller;
        let sent = |id: &str| self.total(controller.tap(id).map(|tap| tap.sent()));

        if LOKI_FILTERS.contains(&component.name.as_str()) {
            let forwarded = sent(&component.id);
            let received: u64 = self.topology.senders(&component.id).into_iter().map(sent).sum();

            return match forwarded {
                _ if forwarded == received => Losses::None,
                0 => Losses::All,
                _ => Losses::Possible,
            };
        }

        let is_removed = |entry: &self_metrics::AccountEntry| {
            self.signal.kinds().contains(&entry.items) && matches!(entry.fate, Fate::Filtered | Fate::Lost(_))
        };
        let has_removed =
            controller.account(&component.id).is_some_and(|account| account.sum(is_removed) > 0);
        if has_removed || component.name == TAIL_SAMPLER { Losses::Possible } else { Losses::None }
    }

    /// Describes what a component does with the items that it forwards to no other.
    fn ends(&self, component: &ComponentInfo, tenants: &BTreeSet<String>) -> Vec<Step> {
        let ComponentInfo { id, name, health, .. } = component;
        let items = self.signal.items();

        let endpoints = self.endpoints(id);
        if !endpoints.is_empty() {
            let named = tenants.iter().map(|tenant| Some(tenant.as_str()));
            let tenants = Vec::from_iter(named.chain(tenants.is_empty().then_some(None)));
            let pairs =
                endpoints.into_iter().flat_map(|report| tenants.iter().map(move |tenant| (report, *tenant)));
            return pairs.map(|(report, tenant)| self.delivery(component, report, tenant)).collect();
        }

        let is_exporter =
            name.starts_with("otelcol.exporter.") && name != LOKI_CONVERTER && name != METRICS_CONVERTER;
        let step = if PRINTERS.contains(&name.as_str()) {
            Step::failed(Stage::Forwarding, format!("{id} only prints the {items}"))
                .with_remedy("Forward them to a writer or an exporter too.")
        } else if name.starts_with("otelcol.connector.") {
            let derived = if name == "otelcol.connector.spanlogs" { "logs" } else { "metrics" };
            Step::failed(Stage::Forwarding, format!("{id} only derives {derived} from the {items}"))
                .with_remedy(format!(
                    "To store the {items} too, add an exporter to the output of its sender."
                ))
        } else if !is_exporter && name != "loki.write" {
            Step::failed(Stage::Forwarding, format!("{id} forwards {items} to no component"))
                .with_remedy("Connect it, or its sender, to a writer or an exporter.")
        } else if health.state >= HealthState::Unhealthy {
            Step::failed(Stage::Receiver, format!("{id} fails: {}", health.message))
        } else {
            let text = format!("{id} has no delivery status for {items}, and reports: {}", health.message);
            Step::new(Stage::Queue, Outcome::Unconfirmed, text)
        };
        vec![step]
    }

    fn delivery(&self, writer: &ComponentInfo, status: &EndpointReport, tenant: Option<&str>) -> Step {
        if endpoint::has_own_error(writer) {
            return endpoint::unknown_delivery(writer);
        }

        let EndpointReport { url, items, .. } = status;
        let state = endpoint::EndpointState {
            report: status.clone(),
            location: String::new(),
            interval: Duration::ZERO,
            source: None,
        };
        let mut step = state.delivery(tenant);
        if step.stage == Stage::Queue && step.outcome() == Outcome::Pending {
            if status.delivered == 0 && status.pending == 0 {
                let text = format!("{} has sent no {items} to {url}, and has none queued", writer.id);
                return Step::new(Stage::Queue, Outcome::Unconfirmed, text)
                    .with_remedy("Repeat the command while the application is active.");
            }

            // The remedy names arguments of remote write.
            step.remedy = "Repeat the command, and check collector cluster delivery.".to_owned();
        }

        let is_same = |(id, other): &&(String, EndpointReport)| *id == writer.id && other.name == status.name;
        let Some((_, before)) = self.before.iter().find(is_same).filter(|_| step.outcome() == Outcome::Sent)
        else {
            return step;
        };

        // A receiver that hangs is noticed sooner by the queue's progress than by its lag.
        let lost = status.lost.saturating_sub(before.lost);
        let is_stalled = before.pending > 0 && status.delivered == before.delivered;
        if lost > 0 {
            let text = format!("the queue for {url} has just lost {} {items}", number(lost));
            Step::new(Stage::Queue, Outcome::Unconfirmed, text)
                .with_remedy("Check collector cluster delivery.")
        } else if is_stalled && status.pending > 0 && status.delayed_tenants.is_empty() {
            let text = format!("{} {items} wait in the queue for {url}", number(status.pending));
            Step::new(Stage::Queue, Outcome::Pending, text).with_remedy("Check the backend's latency.")
        } else if writer.name == "otelcol.exporter.loadbalancing" {
            // Its backends are often the nodes of this cluster.
            Step { stage: Stage::Forwarding, ..step }
        } else {
            step
        }
    }
}

/// Whether a source produces items about something other than applications.
fn is_of_other_origin(name: &str) -> bool {
    name == "loki.source.windowsevent" || name.starts_with("database_observability.")
}
