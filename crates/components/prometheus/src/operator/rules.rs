//! Relabeling rules: those written in monitors, and those that the operator generates from other fields.

pub(super) use kubernetes::operator::relabel_configs;
pub(super) use model::labels::sanitized;
use model::relabel::{Action, Config};

/// Builds a rule that copies label values. An empty result removes the target label.
pub(super) fn copy(from: &[&str], to: &str, regex: &str) -> Config {
    Config {
        source_labels: from.iter().map(|name| (*name).to_owned()).collect(),
        regex: regex.to_owned(),
        target_label: to.to_owned(),
        ..Config::default()
    }
}

/// Matches any value, including an empty one.
pub(super) const ANY: &str = "(.*)";
/// Matches a non-empty value.
pub(super) const NON_EMPTY: &str = "(.+)";

/// Builds a rule that sets a label. `$1` in `text` expands to an empty string.
pub(super) fn set(to: &str, text: &str) -> Config {
    Config { replacement: text.to_owned(), target_label: to.to_owned(), ..Config::default() }
}

/// Builds a rule that sets a label without expanding `$`.
pub(super) fn set_literal(to: &str, text: &str) -> Config {
    set(to, &text.replace('$', "$$"))
}

/// Keeps or drops targets by a label.
pub(super) fn filter(action: Action, label: &str, regex: &str) -> Config {
    Config { source_labels: vec![label.to_owned()], regex: regex.to_owned(), action, ..Config::default() }
}
