//! Relabeling: rules that rewrite, keep or drop label sets, with the semantics of Prometheus
//! (`relabel_config`) and the validation and messages of Alloy's `rule` block.
//!
//! The rules apply equally to targets, series and log streams. Caching results per chunk is up to the caller
//! ([`crate::transform`]).

mod matcher;
mod rule;
mod validate;

use std::str::FromStr;

use crate::LabelsBuilder;
use crate::labels::LabelMapping;

pub use rule::Rule;
pub use validate::{Error, is_valid_label_name};

/// The action of a rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Action {
    /// Sets `target_label` to `replacement` if `regex` matches the source; both may refer to groups.
    #[default]
    Replace,
    /// Drops the set unless `regex` matches the source.
    Keep,
    /// Drops the set if `regex` matches the source.
    Drop,
    /// Drops the set unless the source equals `target_label`'s value.
    KeepEqual,
    /// Drops the set if the source equals `target_label`'s value.
    DropEqual,
    /// Sets `target_label` to a hash of the source modulo `modulus`.
    HashMod,
    /// Copies each label whose name matches `regex` to the name that `replacement` expands to.
    LabelMap,
    /// Removes the labels whose names match `regex`.
    LabelDrop,
    /// Removes the labels whose names do not match `regex`.
    LabelKeep,
    /// Sets `target_label` to the source in lower case.
    Lowercase,
    /// Sets `target_label` to the source in upper case.
    Uppercase,
}

/// All actions with their configuration names.
const ACTION_NAMES: [(Action, &str); 11] = [
    (Action::Replace, "replace"),
    (Action::Keep, "keep"),
    (Action::Drop, "drop"),
    (Action::KeepEqual, "keepequal"),
    (Action::DropEqual, "dropequal"),
    (Action::HashMod, "hashmod"),
    (Action::LabelMap, "labelmap"),
    (Action::LabelDrop, "labeldrop"),
    (Action::LabelKeep, "labelkeep"),
    (Action::Lowercase, "lowercase"),
    (Action::Uppercase, "uppercase"),
];

impl Action {
    /// Iterates over the configuration names of all actions.
    pub fn names() -> impl Iterator<Item = &'static str> {
        ACTION_NAMES.iter().map(|(_, name)| *name)
    }

    /// Returns the configuration name.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        ACTION_NAMES.iter().find(|(action, _)| *action == self).map_or("", |(_, name)| name)
    }
}

impl std::fmt::Display for Action {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Action {
    type Err = Error;

    /// Parses a name. As in Alloy, it must be lowercase, and an empty name has its own error.
    fn from_str(name: &str) -> Result<Self, Error> {
        let found = ACTION_NAMES.iter().find(|(_, candidate)| *candidate == name).map(|(action, _)| *action);
        found.ok_or_else(
            || if name.is_empty() { Error::EmptyAction } else { Error::UnknownAction(name.into()) },
        )
    }
}

/// The configuration of one rule. The defaults are those of Alloy and Prometheus.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Labels whose values make up the source, in this order; a missing one counts as empty.
    pub source_labels: Vec<String>,
    /// The separator between the source label values.
    pub separator: String,
    /// A pattern in RE2 syntax that has to match the whole text; a dot matches newlines.
    pub regex: String,
    /// The modulus for `hashmod`.
    pub modulus: u64,
    /// The label to write. For `replace`, it may contain `$1`, `${1}` or `${name}`.
    pub target_label: String,
    /// The value to write. It may contain `$1`, `${1}` or `${name}`.
    pub replacement: String,
    /// The action of a rule.
    pub action: Action,
}

/// The default of [`Config::regex`].
pub const DEFAULT_REGEX: &str = "(.*)";
/// The default of [`Config::replacement`].
pub const DEFAULT_REPLACEMENT: &str = "$1";
/// The default of [`Config::separator`].
pub const DEFAULT_SEPARATOR: &str = ";";

impl Config {
    /// Validates the fields against the action. Only [`Rule::new`] checks the pattern, which is slower, and
    /// the restrictions of [`NameScheme::Legacy`].
    ///
    /// # Errors
    /// Returns Alloy's error for an invalid rule.
    pub fn check(&self) -> Result<(), Error> {
        validate::check(self, NameScheme::Utf8)
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            source_labels: Vec::new(),
            separator: DEFAULT_SEPARATOR.into(),
            regex: DEFAULT_REGEX.into(),
            modulus: 0,
            target_label: String::new(),
            replacement: DEFAULT_REPLACEMENT.into(),
            action: Action::default(),
        }
    }
}

/// The validation scheme for label names. Alloy uses [`Utf8`](Self::Utf8) for targets and for validating
/// rules, and [`Legacy`](Self::Legacy) when `prometheus.relabel` applies them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum NameScheme {
    /// Any non-empty name.
    #[default]
    Utf8,
    /// `[a-zA-Z_][a-zA-Z0-9_]*`
    Legacy,
}

/// The error for an invalid rule in a list.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("rule {number}: {cause}")]
pub struct RulesError {
    /// The 1-based number of the rule.
    pub number: usize,
    /// The cause.
    #[source]
    pub cause: Error,
}

/// A sequence of compiled rules. Two sequences are equal if their configurations are equal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    rules: Vec<Rule>,
}

impl Rules {
    /// Compiles rules that may write any non-empty label name.
    ///
    /// # Errors
    /// Returns Alloy's error for the first invalid rule.
    pub fn new(configs: Vec<Config>) -> Result<Self, RulesError> {
        Self::with_names(configs, NameScheme::Utf8)
    }

    /// Compiles rules in which `replace` has no effect if the target name is invalid under `names`.
    ///
    /// # Errors
    /// Returns Alloy's error for the first invalid rule.
    pub fn with_names(configs: Vec<Config>, names: NameScheme) -> Result<Self, RulesError> {
        let compile = |(index, config)| {
            Rule::new(config, names).map_err(|cause| RulesError { number: index + 1, cause })
        };
        let rules = configs.into_iter().enumerate().map(compile).collect::<Result<_, _>>()?;
        Ok(Self { rules })
    }

    /// Applies the rules in order. Returns false if a rule drops the set, in which case `labels` is partially
    /// edited.
    #[must_use]
    pub fn apply(&self, labels: &mut LabelsBuilder) -> bool {
        self.rules.iter().all(|rule| rule.apply(labels))
    }

    /// Returns the 1-based number of the first rule that produced an invalid label name, with that name. The
    /// rule had no effect on those label sets.
    #[must_use]
    pub fn rejected_name(&self) -> Option<(usize, &str)> {
        self.rules.iter().enumerate().find_map(|(index, rule)| Some((index + 1, rule.rejected_name()?)))
    }

    /// The rules as they were configured.
    pub fn configs(&self) -> impl ExactSizeIterator<Item = &Config> {
        self.rules.iter().map(Rule::config)
    }

    /// Returns the number of rules.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rules.len()
    }

    /// Returns whether there are no rules.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }
}

impl LabelMapping for Rules {
    fn map(&self, labels: &mut LabelsBuilder) -> bool {
        self.apply(labels)
    }

    fn keeps(&self, mut labels: LabelsBuilder) -> bool {
        let last_filter = self.rules.iter().rposition(Rule::is_filter);
        last_filter.is_none_or(|last| self.rules[..=last].iter().all(|rule| rule.apply(&mut labels)))
    }
}
