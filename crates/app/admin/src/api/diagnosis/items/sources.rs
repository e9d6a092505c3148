//! Describes the files and containers of a subject that this node reads, or why it reads none.

use std::collections::BTreeSet;

use component::{HealthState, Target};
use runtime::ComponentInfo;
use serde::{Deserialize, Serialize};
use syntax::FromValue as _;

use super::ItemSignal;
use super::observation::Observation;
use super::selection::{Selection, is_path};
use crate::api::diagnosis::discovery;
use crate::api::diagnosis::query::TargetQuery;
use crate::api::diagnosis::report::{Outcome, Stage, Step};
use crate::api::diagnosis::subject::Subject;
use crate::api::diagnosis::unscraped::MAX_OTHER_CAUSES;
use crate::api::log_sources::{self, LogSource, LogSourceFilter, LogSourceState};
use crate::ui::number;
use crate::{Api, advice, topology};

/// The number of sources in a response, for each state and component. The worst ones come first.
const MAX_SOURCES: usize = 5;
/// A file has a backlog if more than this is unread. A busy file always has a little.
const MAX_UNREAD_BYTES: u64 = 1 << 20;
/// The number of patterns in a message. A pod has one for each container.
const MAX_PATTERNS: usize = 3;

/// A log source of the subject.
#[derive(Deserialize, Serialize)]
pub(super) struct Source {
    pub component: String,
    pub state: LogSourceState,
    pub step: Step,
}

/// Adds the sources of the subject, and a gap for those that could not be listed.
pub(super) async fn add_matching(api: &Api, selection: &Selection, observation: &mut Observation) {
    let q = if let Selection::File(path) = selection { path.clone() } else { String::new() };
    let filter = LogSourceFilter { q, rows: log_sources::MAX_LISTED, ..LogSourceFilter::default() };
    let mut listing = log_sources::local(api, &filter).await;

    if listing.total > listing.sources.len() {
        listing.warnings.push(format!("{} has too many log sources to search", api.name));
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
        let step = describe(source, hop.is_some_and(|hop| hop.has_passed))
            .at(&api.controller.block_location(&source.component, &[]).unwrap_or_default());
        observation.sources.push(Source { component: source.component.clone(), state: source.state, step });
    }
}

/// `is_active` specifies whether the source's component has just forwarded a line of the subject.
fn describe(source: &LogSource, is_active: bool) -> Step {
    let LogSource { node, component, name, error, .. } = source;
    let reader = format!("{component} on {node}");
    let step = |outcome: Outcome, text: String| Step::new(Stage::Source, outcome, text);
    let unread = source.unread_bytes.unwrap_or_default();

    match source.state {
        LogSourceState::Failed => {
            // The list has no kind of error, and this text comes from the operating system.
            let is_denied = error.to_lowercase().contains("permission denied");
            let remedy = advice::for_kind(component::ErrorKind::PermissionDenied).filter(|_| is_denied);
            step(Outcome::NotSent, format!("{reader} cannot read {name}: {error}"))
                .with_remedy(remedy.unwrap_or_default())
        }
        LogSourceState::Missing => step(Outcome::NotSent, format!("{name} does not exist for {reader}"))
            .with_remedy("Check the path, and that its volume is mounted."),
        LogSourceState::Inactive => {
            step(Outcome::Unconfirmed, format!("{reader} has finished or skipped {name}"))
        }
        LogSourceState::Reading if unread > MAX_UNREAD_BYTES => {
            step(Outcome::Pending, format!("{reader} has not yet read {} bytes of {name}", number(unread)))
                .with_remedy("If that number grows, check the queue with collector cluster delivery.")
        }
        LogSourceState::Reading if is_active || source.last_read_ms.is_some() => {
            step(Outcome::Sent, format!("{reader} reads {name}"))
        }
        LogSourceState::Reading => {
            step(Outcome::Unconfirmed, format!("{reader} has opened {name}, but has read no line since"))
                .with_remedy("Repeat the command after a complete line is written.")
        }
    }
}

/// Returns the patterns that match no file, the rules that drop the subject's log targets, and the sources that fail.
pub(super) fn causes(
    api: &Api,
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
        causes = discovery::rules_dropping_logs(api, components, &Subject::for_series(&query, target));
    }

    for ComponentInfo { id, name, health, location, has_receiver, .. } in components {
        let finds_files = signal == ItemSignal::Logs && name == "local.file_match";
        let is_source = finds_files || (!has_receiver && observation.hops.contains_key(id));

        if finds_files && let Some(step) = unmatched_patterns(api, id, selection) {
            causes.insert(0, step.at(location));
        }
        if is_source && (health.state >= HealthState::Unhealthy || health.is_degraded) {
            let text = format!("{id} on {} reports: {}", api.name, health.message);
            let remedy = advice::for_error(health.error_kind, &health.message).unwrap_or_default();
            causes
                .push(Step::new(Stage::Source, Outcome::Unconfirmed, text).at(location).with_remedy(remedy));
        }
    }

    causes.truncate(MAX_OTHER_CAUSES);
    causes
}

/// Reports a `local.file_match` that has patterns for the subject, but finds no file for any of them.
fn unmatched_patterns(api: &Api, id: &str, selection: &Selection) -> Option<Step> {
    let files = discovery::exported_targets(api, id)?;
    if files.members().any(|file| selection.has_path_target(&file.to_builder())) {
        return None;
    }

    let arguments = api.controller.arguments(id)?.to_body();
    let mut targets = Vec::<Target>::from_value(topology::attribute(&arguments, "path_targets")?).ok()?;
    targets.retain(|target| selection.has_path_target(&target.0.to_builder()));

    let patterns: BTreeSet<&str> = targets.iter().filter_map(|target| target.0.get("__path__")).collect();
    if patterns.is_empty() {
        return None;
    }

    let patterns = Vec::from_iter(patterns.into_iter().take(MAX_PATTERNS)).join(" or ");
    let text = format!("{id} on {} finds no file that matches {patterns}", api.name);
    Some(Step::failed(Stage::Source, text).with_remedy(
        "Check that the directory is mounted and readable, and that no argument excludes the file.",
    ))
}
