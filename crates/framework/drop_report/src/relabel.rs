//! Finds and describes the relabeling rule that drops a set of inputs.

use std::sync::{Arc, OnceLock};

use model::relabel::{Action, Config, NameScheme, Rule, Rules};
use model::{LabelsBuilder, Truncated};

/// The number of characters of a regular expression that a description quotes.
const MAX_REGEX_CHARS: usize = 80;

/// Searches one set of rules for the rule at which the inputs end.
pub struct RuleFinder {
    rules: Arc<Rules>,
    names: NameScheme,
    /// The same rules for applying one at a time. Most components never need them.
    separate_rules: OnceLock<Vec<Rule>>,
}

impl RuleFinder {
    /// Creates a finder for rules that were compiled with `names`.
    #[must_use]
    pub const fn new(rules: Arc<Rules>, names: NameScheme) -> Self {
        Self { rules, names, separate_rules: OnceLock::new() }
    }

    /// Describes the last rule that drops any of the inputs, such as `rule 2 (keep where job matches "a")`.
    /// Earlier rules let something pass, so the data ends at this one.
    pub fn last_dropping_rule(
        &self,
        inputs: impl Iterator<Item = impl Into<LabelsBuilder>>,
    ) -> Option<String> {
        let rules = self.separate_rules.get_or_init(|| {
            self.rules.configs().filter_map(|config| Rule::new(config.clone(), self.names).ok()).collect()
        });

        let index = inputs.filter_map(|input| dropping_index(rules, input.into())).max()?;
        Some(format!("rule {} ({})", index + 1, describe_rule(rules[index].config())))
    }
}

/// Returns the index of the rule that drops the input or removes its last label.
fn dropping_index(rules: &[Rule], mut labels: LabelsBuilder) -> Option<usize> {
    rules.iter().position(|rule| !rule.apply(&mut labels) || labels.is_empty())
}

/// Summarizes a rule, such as `keep where job matches "a"`.
#[must_use]
pub fn describe_rule(config: &Config) -> String {
    let Config { action, target_label, .. } = config;
    let regex = format!("{:.MAX_REGEX_CHARS$?}", Truncated(syntax::mask_passwords(&config.regex)));
    let source = match config.source_labels.join(", ") {
        names if names.is_empty() => "an empty source".to_owned(),
        names => names,
    };

    match action {
        Action::Keep | Action::Drop => format!("{action} where {source} matches {regex}"),
        Action::KeepEqual | Action::DropEqual => format!("{action} where {source} equals {target_label}"),
        Action::LabelMap | Action::LabelDrop | Action::LabelKeep => format!("{action} {regex}"),
        Action::Replace if config.source_labels.is_empty() => format!("{action} {target_label}"),
        Action::Replace | Action::HashMod | Action::Lowercase | Action::Uppercase => {
            format!("{action} {target_label} from {source}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(configs: Vec<Config>, jobs: &[&str]) -> Option<String> {
        let finder = RuleFinder::new(Arc::new(Rules::new(configs).unwrap()), NameScheme::Utf8);
        finder
            .last_dropping_rule(jobs.iter().map(|job| [("job", *job)].into_iter().collect::<LabelsBuilder>()))
    }

    fn rule(action: Action, regex: &str) -> Config {
        Config { action, regex: regex.into(), source_labels: vec!["job".into()], ..Config::default() }
    }

    #[test]
    fn data_ends_at_the_last_rule_that_drops_anything() {
        let rules = vec![rule(Action::Drop, "a"), rule(Action::Keep, "typo"), rule(Action::Drop, ".*")];

        assert_eq!(find(rules, &["a", "b", "a"]).unwrap(), "rule 2 (keep where job matches \"typo\")");
    }

    #[test]
    fn removing_the_last_label_counts_as_dropping() {
        let rule = Config { action: Action::LabelKeep, regex: "other".into(), ..Config::default() };

        assert_eq!(find(vec![rule], &["a"]).unwrap(), "rule 1 (labelkeep \"other\")");
    }

    #[test]
    fn kept_inputs_have_no_dropping_rule() {
        assert_eq!(find(vec![rule(Action::Keep, "a")], &["a"]), None);
    }
}
