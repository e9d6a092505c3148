//! Describes the files and containers of a subject that this node reads, or why it reads none.

use component::HealthState;
use node_state::log_sources::{self, LogSource, LogSourceFilter, LogSourceState};
use node_state::numbers::number;
use node_state::{NodeState, advice};
use runtime::ComponentInfo;
use serde::{Deserialize, Serialize};

use super::observation::Observation;
use super::selection::{Selection, is_path};
use super::{ItemSignal, patterns};
use crate::discovery;
use crate::query::TargetQuery;
use crate::report::{Outcome, Stage, Step};
use crate::subject::Subject;
use crate::unscraped::MAX_OTHER_CAUSES;

/// The number of sources in a response, for each state and component. The worst ones come first.
const MAX_SOURCES: usize = 5;
/// A file has a backlog if more than this is unread. A busy file always has a little.
const MAX_UNREAD_BYTES: u64 = 1 << 20;

/// A log source of the subject.
#[derive(Deserialize, Serialize)]
pub(super) struct Source {
    pub component: String,
    pub state: LogSourceState,
    pub step: Step,
}

/// Adds the sources of the subject, and a gap for those that could not be listed.
pub(super) async fn add_matching(
    this_node: &NodeState,
    selection: &Selection,
    observation: &mut Observation,
) {
    let q = selection.literal_path().unwrap_or_default().to_owned();
    let filter = LogSourceFilter { q, rows: log_sources::MAX_LISTED, ..LogSourceFilter::default() };
    let mut listing = log_sources::local(this_node, &filter).await;

    // A component may be busy with concurrent requests for its sources.
    if !listing.warnings.is_empty() {
        listing = log_sources::local(this_node, &filter).await;
    }

    if listing.total > listing.sources.len() {
        listing.warnings.push(format!("{} has too many log sources to search", this_node.name));
    }
    for warning in &listing.warnings {
        observation.gaps.add(Step::new(Stage::Source, Outcome::Unconfirmed, warning));
    }

    for source in listing.sources.iter().filter(|source| selection.has_source(source)) {
        let is_alike = |other: &&Source| other.state == source.state && other.component == source.component;
        if observation.sources.iter().filter(is_alike).count() >= MAX_SOURCES {
            continue;
        }

        let hop = observation.hops.get(&source.component);
        let is_active = hop.is_some_and(|hop| hop.has_passed);
        let has_line =
            is_active || (source.last_read_ms.is_some() && has_forwarded(this_node, &source.component));
        let step = describe(source, has_line)
            .at(&this_node.controller.block_location(&source.component, &[]).unwrap_or_default());
        observation.sources.push(Source { component: source.component.clone(), state: source.state, step });
    }
}

/// Whether a component has forwarded anything. Reading an incomplete line does not count.
fn has_forwarded(this_node: &NodeState, id: &str) -> bool {
    this_node.controller.tap(id).is_none_or(|tap| tap.sent().iter().any(|(_, count)| *count > 0))
}

/// `has_line` specifies whether a line of the source is known to have been read.
fn describe(source: &LogSource, has_line: bool) -> Step {
    let LogSource { node, component, name, error, .. } = source;
    let reader = format!("{component} on {node}");
    let step = |outcome: Outcome, text: String| Step::new(Stage::Source, outcome, text);
    let unread = source.unread_bytes.unwrap_or_default();

    match source.state {
        LogSourceState::Failed => step(Outcome::NotSent, format!("{reader} cannot read {name}: {error}"))
            .with_remedy(advice::for_kind(source.error_kind).unwrap_or_default()),
        LogSourceState::Missing => step(Outcome::NotSent, format!("{name} does not exist for {reader}"))
            .with_remedy("Check the path, and that its volume is mounted."),
        LogSourceState::Inactive => {
            step(Outcome::Unconfirmed, format!("{reader} has finished or skipped {name}"))
        }
        LogSourceState::Reading if unread > MAX_UNREAD_BYTES => {
            step(Outcome::Pending, format!("{reader} has not yet read {} bytes of {name}", number(unread)))
                .with_remedy("If that number grows, check the queue with collector cluster delivery.")
        }
        LogSourceState::Reading if has_line => step(Outcome::Sent, format!("{reader} reads {name}")),
        LogSourceState::Reading => {
            step(Outcome::Unconfirmed, format!("{reader} has opened {name}, but has read no line since"))
                .with_remedy("Repeat the command after a complete line is written.")
        }
    }
}

/// Returns the patterns that match no file, the rules that drop the subject's log targets, and the sources that fail.
pub(super) fn causes(
    this_node: &NodeState,
    components: &[ComponentInfo],
    observation: &Observation,
    selection: &Selection,
    target: &str,
    signal: ItemSignal,
) -> Vec<Step> {
    let mut causes = Vec::new();
    if signal == ItemSignal::Logs
        && !is_path(target)
        && let Ok(query) = TargetQuery::parse(target)
    {
        causes = discovery::rules_dropping_logs(this_node, components, &Subject::for_series(&query, target));
    }

    for ComponentInfo { id, name, health, location, has_receiver, .. } in components {
        let finds_files = signal == ItemSignal::Logs && name == patterns::FILE_MATCH;
        let is_source = finds_files || (!has_receiver && observation.hops.contains_key(id));

        if finds_files && let Some(step) = patterns::unmatched(this_node, id, selection) {
            causes.insert(0, step.at(location));
        }
        if is_source && (health.state >= HealthState::Unhealthy || health.is_degraded) {
            let text = format!("{id} on {} reports: {}", this_node.name, health.message);
            let remedy = advice::for_error(health.error_kind, &health.message).unwrap_or_default();
            causes
                .push(Step::new(Stage::Source, Outcome::Unconfirmed, text).at(location).with_remedy(remedy));
        }
    }

    causes.truncate(MAX_OTHER_CAUSES);
    causes
}
