//! Finds the files of a subject that `local.file_match` does not pass to a log source.

use std::collections::BTreeSet;
use std::path::Path;

use component::{HealthState, LabelMatcher as _, Target};
use model::LabelsBuilder;
use runtime::ComponentInfo;
use syntax::FromValue as _;

use super::observation::Observation;
use super::selection::{Selection, is_path};
use super::sources::{Source, remedy_for};
use crate::api::diagnosis::discovery;
use crate::api::diagnosis::query::{POD, first_of};
use crate::api::diagnosis::report::{Stage, Step};
use crate::api::diagnosis::subject::MAX_PODS;
use crate::api::log_sources::LogSourceState;
use crate::{Api, topology};

/// The name of the component that expands patterns.
pub(super) const FILE_MATCH: &str = "local.file_match";
const PATH: &str = "__path__";
const WILDCARDS: [char; 6] = ['*', '?', '[', ']', '{', '}'];
/// The number of patterns in a message. A pod has one for each container.
const MAX_PATTERNS: usize = 3;

/// Adds the subject's directories that cannot be listed, and whether each of its pods has a file.
pub(super) fn add_unread(
    api: &Api,
    components: &[ComponentInfo],
    selection: &Selection,
    observation: &mut Observation,
) {
    // A file that is open does not depend on the listing of its directory.
    if matches!(selection, Selection::File(_)) && !observation.sources.is_empty() {
        return;
    }

    for component in components.iter().filter(|component| component.name == FILE_MATCH) {
        if component.referenced_by.is_empty() {
            continue;
        }

        let patterns = patterns_of(api, &component.id, selection);
        observation.sources.extend(unreadable_directory(api, component, selection, &patterns));

        for pod in patterns.iter().filter_map(|pattern| first_of(pattern, &POD)) {
            if observation.pod_has_file.len() < MAX_PODS {
                observation.pod_has_file.entry(pod.to_owned()).or_insert(false);
            }
        }

        let Some(files) = discovery::exported_targets(api, &component.id) else { continue };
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
pub(super) fn unmatched(api: &Api, id: &str, selection: &Selection) -> Option<Step> {
    let files = discovery::exported_targets(api, id)?;
    if files.members().any(|file| selection.has_path_target(&file.to_builder())) {
        return None;
    }

    let targets = patterns_of(api, id, selection);
    let patterns: BTreeSet<&str> = targets.iter().filter_map(|target| target.get(PATH)).collect();
    if patterns.is_empty() {
        return None;
    }

    let patterns = Vec::from_iter(patterns.into_iter().take(MAX_PATTERNS)).join(" or ");
    let text = format!("{id} on {} finds no file that matches {patterns}", api.name);
    Some(Step::failed(Stage::Source, text).with_remedy(
        "Check that the directory is mounted and readable, and that no argument excludes the file.",
    ))
}

/// Returns the `path_targets` of a component that belong to the subject.
fn patterns_of(api: &Api, id: &str, selection: &Selection) -> Vec<LabelsBuilder> {
    let Some(arguments) = api.controller.arguments(id) else { return Vec::new() };
    let body = arguments.to_body();
    let Some(value) = topology::attribute(&body, "path_targets") else { return Vec::new() };

    let targets = Vec::<Target>::from_value(value).unwrap_or_default();
    let labels = targets.iter().map(|target| target.0.to_builder());
    labels.filter(|target| selection.has_path_target(target)).collect()
}

/// Reports a directory that the component cannot list as a failed source, if the subject may have files in it.
fn unreadable_directory(
    api: &Api,
    component: &ComponentInfo,
    selection: &Selection,
    patterns: &[LabelsBuilder],
) -> Option<Source> {
    let ComponentInfo { id, health, location, .. } = component;
    if health.state < HealthState::Unhealthy {
        return None;
    }

    // Only the message has the directory, which precedes the error of the operating system.
    let mut parts = health.message.split(": ");
    let directory = parts.find(|part| is_path(part))?;
    let error = Vec::from_iter(parts).join(": ");

    let is_affected = match selection {
        Selection::File(path) => Path::new(path).starts_with(directory),
        Selection::Query { .. } => {
            selection.matches(&[("filename", directory)])
                || patterns
                    .iter()
                    .filter_map(|target| target.get(PATH))
                    .any(|path| may_enter(path, directory))
        }
    };
    if !is_affected {
        return None;
    }

    let text = format!("{id} on {} cannot read {directory}: {error}", api.name);
    let step = Step::failed(Stage::Source, text).at(location).with_remedy(remedy_for(&error));
    Some(Source { component: id.clone(), state: LogSourceState::Failed, step })
}

/// Whether a pattern may match files in a directory. Only the text around the wildcards of a name is compared.
fn may_enter(pattern: &str, directory: &str) -> bool {
    let names = pattern.split(['/', '\\']).take_while(|name| *name != "**");

    names.zip(directory.split(['/', '\\'])).all(|(wanted, name)| {
        match wanted.split_once(WILDCARDS).zip(wanted.rsplit_once(WILDCARDS)) {
            Some(((prefix, _), (_, suffix))) => name.starts_with(prefix) && name.ends_with(suffix),
            None => wanted == name,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_directory_concerns_only_the_patterns_that_enter_it() {
        for pattern in ["/pods/*/*.log", "/pods/*_1/app/*.log", "/**/*.log", "/pods/cart_1/0.log"] {
            assert!(may_enter(pattern, "/pods/cart_1"), "{pattern}");
        }
        for pattern in ["/pods/*_2/app/*.log", "/pods/web/*.log", "/var/**/*.log"] {
            assert!(!may_enter(pattern, "/pods/cart_1"), "{pattern}");
        }
    }
}
