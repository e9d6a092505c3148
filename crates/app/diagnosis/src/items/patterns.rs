//! Finds the files of a subject that `local.file_match` does not pass to a log source.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use component::{HealthState, Target};
use model::LabelsBuilder;
use node_state::log_sources::LogSourceState;
use node_state::target_labels::{POD, first_of};
use node_state::{NodeState, advice, topology};
use runtime::ComponentInfo;
use syntax::FromValue as _;
use tail::FileSearch;

use super::observation::Observation;
use super::selection::Selection;
use super::sources::Source;
use crate::discovery;
use crate::report::{Stage, Step};
use crate::subject::MAX_PODS;

/// The name of the component that expands patterns.
pub(super) const FILE_MATCH: &str = "local.file_match";
const PATH: &str = "__path__";
/// The number of patterns that are searched again to find a directory that cannot be listed.
const MAX_SEARCHES: usize = 20;
/// The number of patterns in a message. A pod has one for each container.
const MAX_PATTERNS: usize = 3;

/// Adds the subject's directories that cannot be listed, and whether each of its pods has a file.
pub(super) fn add_unread(
    this_node: &NodeState,
    components: &[ComponentInfo],
    selection: &Selection,
    observation: &mut Observation,
) {
    // A file that is open does not depend on the listing of its directory.
    if selection.literal_path().is_some() && !observation.sources.is_empty() {
        return;
    }

    for component in components.iter().filter(|component| component.name == FILE_MATCH) {
        if component.referenced_by.is_empty() {
            continue;
        }

        let patterns = patterns_of(this_node, &component.id, selection);
        observation.sources.extend(unreadable_directory(this_node, component, selection, &patterns));

        for pod in patterns.iter().filter_map(|pattern| first_of(pattern, &POD)) {
            if observation.pod_has_file.len() < MAX_PODS {
                observation.pod_has_file.entry(pod.to_owned()).or_insert(false);
            }
        }

        let Some(files) = discovery::exported_targets(this_node, &component.id) else { continue };
        for file in files.members() {
            let labels = file.to_builder();
            if let Some(pod) = first_of(&labels, &POD)
                && let Some(has_file) = observation.pod_has_file.get_mut(pod)
            {
                *has_file = true;
            }
        }
    }
}

/// Reports a `local.file_match` that has patterns for the subject, but finds no file for any of them.
pub(super) fn unmatched(this_node: &NodeState, id: &str, selection: &Selection) -> Option<Step> {
    let files = discovery::exported_targets(this_node, id)?;
    if files.members().any(|file| selection.has_path_target(&file.to_builder())) {
        return None;
    }

    let targets = patterns_of(this_node, id, selection);
    let patterns: BTreeSet<&str> = targets.iter().filter_map(|target| target.get(PATH)).collect();
    if patterns.is_empty() {
        return None;
    }

    let patterns = Vec::from_iter(patterns.into_iter().take(MAX_PATTERNS)).join(" or ");
    let text = format!("{id} on {} finds no file that matches {patterns}", this_node.name);
    Some(Step::failed(Stage::Source, text).with_remedy(
        "Check that the directory is mounted and readable, and that no argument excludes the file.",
    ))
}

/// Returns the `path_targets` of a component that belong to the subject.
fn patterns_of(this_node: &NodeState, id: &str, selection: &Selection) -> Vec<LabelsBuilder> {
    let Some(arguments) = this_node.controller.arguments(id) else { return Vec::new() };
    let body = arguments.to_body();
    let Some(value) = topology::attribute(&body, "path_targets") else { return Vec::new() };

    let targets = Vec::<Target>::from_value(value).unwrap_or_default();
    let labels = targets.iter().map(|target| target.0.to_builder());
    let covers_file = |target: &LabelsBuilder| {
        let search = || FileSearch::new(target.get(PATH)?, "", Duration::ZERO).ok();
        selection
            .literal_path()
            .is_some_and(|path| search().is_some_and(|search| search.matches(Path::new(path))))
    };
    labels.filter(|target| selection.has_path_target(target) || covers_file(target)).collect()
}

/// Reports a directory that the component cannot list as a failed source, if the subject may have files in it.
fn unreadable_directory(
    this_node: &NodeState,
    component: &ComponentInfo,
    selection: &Selection,
    patterns: &[LabelsBuilder],
) -> Option<Source> {
    let ComponentInfo { id, health, location, .. } = component;
    if health.state < HealthState::Unhealthy {
        return None;
    }

    // For one file, only its own directory matters.
    let own_directory = selection
        .literal_path()
        .and_then(|path| Path::new(path).with_file_name("*").to_str().map(str::to_owned));
    let mut searches =
        patterns.iter().filter_map(|target| own_directory.as_deref().or(target.get(PATH))).take(MAX_SEARCHES);
    let error = searches
        .find_map(|pattern| FileSearch::new(pattern, "", Duration::ZERO).ok()?.for_each(&mut |_| ()).pop())?;

    let step = Step::failed(Stage::Source, format!("{id} on {} cannot read {error}", this_node.name));
    let step = step.at(location).with_remedy(advice::for_kind(error.kind).unwrap_or_default());
    Some(Source { component: id.clone(), state: LogSourceState::Failed, step })
}
