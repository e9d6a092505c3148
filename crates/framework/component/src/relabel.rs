//! Relabelling rules as configuration blocks and as an export, shared by all components that relabel.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use error_kind::{ClassifiedError, Mistake};
use model::relabel::{
    Action, Config, DEFAULT_REGEX, DEFAULT_REPLACEMENT, DEFAULT_SEPARATOR, NameScheme, Rules,
};
use model::{Labels, LabelsBuilder};
use parking_lot::Mutex;
use syntax::{Block, Capsule, FromValue, ToValue, Value, ValueError};

use crate::footprint::Footprint;

/// The name of the capsule in messages.
const CAPSULE_NAME: &str = "RelabelRules";
/// The number of inputs that a [`RuleUsage`] samples. Finding the last dropping rule needs several.
const MAX_SAMPLED_INPUTS: usize = 16;

/// A relabeling rule, equivalent to Prometheus' `relabel_config`.
#[derive(Block, Clone, Debug, PartialEq, Hash)]
#[syntax(validate = "RuleBlock::validate")]
pub struct RuleBlock {
    /// Labels whose values are joined with `separator` to form the rule's input.
    pub source_labels: Vec<String>,
    /// Separator between the values of `source_labels`.
    #[syntax(default = DEFAULT_SEPARATOR.to_owned())]
    pub separator: String,
    /// RE2 regular expression that must match the entire input. The `labelmap`, `labeldrop` and `labelkeep`
    /// actions match it against label names.
    #[syntax(default = DEFAULT_REGEX.to_owned())]
    pub regex: String,
    /// Modulus that the `hashmod` action applies to the hash of the input.
    pub modulus: u64,
    /// Label that the result is written to. The `keepequal` and `dropequal` actions compare the input with
    /// it.
    pub target_label: String,
    /// Value that `replace` writes, or label name that `labelmap` writes. May reference capture groups of
    /// `regex`, such as `$1`.
    #[syntax(default = DEFAULT_REPLACEMENT.to_owned())]
    pub replacement: String,
    /// Action to perform: `replace`, `keep`, `drop`, `keepequal`, `dropequal`, `hashmod`, `labelmap`,
    /// `labeldrop`, `labelkeep`, `lowercase` or `uppercase`.
    #[syntax(default = "replace".to_owned())]
    pub action: String,
}

impl RuleBlock {
    /// Converts the block to the `model` crate's rule configuration.
    ///
    /// # Errors
    /// Fails if the action is unknown.
    pub fn config(&self) -> Result<Config, String> {
        Ok(Config {
            source_labels: self.source_labels.clone(),
            separator: self.separator.clone(),
            regex: self.regex.clone(),
            modulus: self.modulus,
            target_label: self.target_label.clone(),
            replacement: self.replacement.clone(),
            action: self.action.parse::<Action>().map_err(|error| self.unknown_action(&error))?,
        })
    }

    /// Adds the labels that rules set regardless of their input.
    pub fn declare_footprint(blocks: &[Self], footprint: &mut Footprint) {
        for rule in blocks {
            if rule.source_labels.is_empty() && matches!(rule.action.parse(), Ok(Action::Replace)) {
                footprint.add(&rule.target_label, &rule.replacement);
            }
        }
    }

    fn unknown_action(&self, error: &model::relabel::Error) -> String {
        let candidates = || Action::names().map(|name| (self.action.as_str(), name));
        let list_actions = || format!("valid actions are {}", Action::names().collect::<Vec<_>>().join(", "));
        format!("{error}; {}", syntax::nearest(candidates()).unwrap_or_else(list_actions))
    }

    /// Validates a single rule during decoding, so that the error points to its block.
    fn validate(&self) -> Result<(), ClassifiedError> {
        model::re2::translate_anchored(&self.regex)
            .map_err(|error| Mistake::InvalidRegex.error(error.to_string()))?;

        let config = self.config().map_err(|message| Mistake::UnknownAction.error(message))?;
        config.check().map_err(|error| match error {
            model::relabel::Error::NoTarget(_) => Mistake::MissingTargetLabel.error(error.to_string()),
            _ => error.to_string().into(),
        })
    }

    /// Compiles a list of rules.
    ///
    /// # Errors
    /// Returns the error and number of the first invalid rule.
    pub fn compile(blocks: &[Self]) -> Result<Rules, String> {
        Self::compile_for(blocks, NameScheme::default())
    }

    /// Compiles a list of rules in which `replace` does nothing if the target label name is invalid under
    /// `names`.
    ///
    /// # Errors
    /// Returns the error and number of the first invalid rule.
    pub fn compile_for(blocks: &[Self], names: NameScheme) -> Result<Rules, String> {
        let configs: Vec<Config> = blocks.iter().map(Self::config).collect::<Result<_, _>>()?;
        Rules::with_names(configs, names).map_err(|error| error.to_string())
    }
}

/// Compiled rules that are exported for other components to apply.
///
/// Each argument that is decoded from the export records its own usage, which its clones share.
#[derive(Clone, Debug)]
pub struct RelabelRules(pub Arc<Rules>, Arc<UsageRecorder>);

/// What one component's [`RelabelRules`] did with their inputs during a period.
#[derive(Debug)]
pub struct RuleUsage {
    /// Whether the rules kept any input.
    pub has_kept: bool,
    /// The first inputs of the period, as far as the rules dropped them or removed all their labels.
    pub dropped: Vec<Labels>,
}

/// Accumulates a [`RuleUsage`].
#[derive(Debug, Default)]
struct UsageRecorder {
    has_kept: AtomicBool,
    sampled: AtomicUsize,
    dropped: Mutex<Vec<Labels>>,
}

impl RelabelRules {
    /// Wraps compiled rules.
    #[must_use]
    pub fn new(rules: Arc<Rules>) -> Self {
        Self(rules, Arc::default())
    }

    /// Applies the rules and records the result. Returns `false` if they drop the labels.
    pub fn apply(&self, labels: &mut LabelsBuilder) -> bool {
        let Self(rules, usage) = self;

        // The rules edit in place, so only a copy can show later which rule dropped the input.
        let is_sampled = usage.sampled.load(Ordering::Relaxed) < MAX_SAMPLED_INPUTS
            && usage.sampled.fetch_add(1, Ordering::Relaxed) < MAX_SAMPLED_INPUTS;
        let input = is_sampled.then(|| labels.clone());

        let is_kept = rules.apply(labels);
        if is_kept && !labels.is_empty() {
            usage.has_kept.store(true, Ordering::Relaxed);
        } else if let Some(input) = input {
            usage.dropped.lock().push(input.build());
        }
        is_kept
    }

    /// Returns the usage since the previous call.
    #[must_use]
    pub fn take_usage(&self) -> RuleUsage {
        let usage = &self.1;
        let dropped = std::mem::take(&mut *usage.dropped.lock());
        usage.sampled.store(0, Ordering::Relaxed);

        RuleUsage { has_kept: usage.has_kept.swap(false, Ordering::Relaxed), dropped }
    }
}

impl PartialEq for RelabelRules {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl Capsule for RelabelRules {
    fn type_name(&self) -> &str {
        CAPSULE_NAME
    }

    fn equals(&self, other: &dyn Capsule) -> bool {
        other.as_any().downcast_ref::<Self>() == Some(self)
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

impl FromValue for RelabelRules {
    fn from_value(value: &Value) -> Result<Self, ValueError> {
        syntax::capsule_from_value::<Self>(value, CAPSULE_NAME).map(|rules| Self::new(rules.0.clone()))
    }

    fn type_name() -> String {
        CAPSULE_NAME.to_owned()
    }

    fn placeholder() -> Option<Self> {
        Some(Self::new(Arc::default()))
    }
}

impl ToValue for RelabelRules {
    fn to_value(&self) -> Value {
        Value::capsule(self.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(source: &str) -> Result<Rules, String> {
        let rule: RuleBlock =
            syntax::decode_str(source, &syntax::Scope::new()).map_err(|error| error.to_string())?;
        RuleBlock::compile(&[rule])
    }

    #[test]
    fn a_block_becomes_a_rule() {
        let rules = rules("source_labels = [\"a\", \"b\"]\ntarget_label = \"c\"").unwrap();
        let mut labels = [("a", "1"), ("b", "2")].into_iter().collect();
        assert!(rules.apply(&mut labels));
        assert_eq!(labels.get("c"), Some("1;2"));
    }

    #[test]
    fn invalid_rules_are_rejected() {
        assert!(rules("action = \"keepp\"").is_err());
        assert!(rules("action = \"hashmod\"\ntarget_label = \"x\"").is_err(), "no modulus");
        assert!(rules("regex = \"(\"\ntarget_label = \"x\"").is_err());
    }
}
