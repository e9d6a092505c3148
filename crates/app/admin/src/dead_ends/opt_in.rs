//! Recognizes jobs that scrape only the targets that opt in. Such a job has no targets until one does.

use discovery_components::relabel::Arguments as Relabel;
use model::LazyLabels;
use model::relabel::{Action, Config, NameScheme, Rule};

/// The values that make a label a switch.
const ENABLING_VALUES: [&str; 3] = ["true", "yes", "enabled"];
/// The words in the name of a label that make it a switch, whatever its value.
const SWITCH_WORDS: [&str; 2] = ["scrape", "monitor"];

/// Whether the last remaining targets are dropped by a rule that they could opt in to. If a target has opted
/// in and a later rule drops it, that is a mistake.
pub(super) fn awaits_opt_in(arguments: &Relabel) -> bool {
    let configs = arguments.rule.iter().filter_map(|block| block.config().ok());
    let rules: Vec<Rule> =
        configs.filter_map(|config| Rule::new(config, NameScheme::default()).ok()).collect();

    let dropping_index = |target: &LazyLabels| {
        let mut labels = target.to_builder();
        rules.iter().position(|rule| !rule.apply(&mut labels))
    };
    let last = arguments.targets.0.members().filter_map(dropping_index).max();

    last.is_some_and(|index| is_opt_in(rules[index].config()))
}

/// Annotations exist to configure tools. Most labels identify a workload, which is expected to exist.
fn is_opt_in(rule: &Config) -> bool {
    let mut words = rule.regex.split(|char: char| !char.is_alphanumeric());
    let has_enabling_value = words.any(|word| ENABLING_VALUES.contains(&word));

    let is_switch = |source: &String| {
        let Some(name) = source.strip_prefix("__meta_") else { return false };
        match name.split_once("_label") {
            _ if name.contains("_annotation") => true,
            Some((_, label)) => has_enabling_value || SWITCH_WORDS.iter().any(|word| label.contains(word)),
            None => false,
        }
    };

    rule.action == Action::Keep && !rule.source_labels.is_empty() && rule.source_labels.iter().all(is_switch)
}
