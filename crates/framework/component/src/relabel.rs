//! Relabelling rules as configuration blocks and as an export, shared by all components that relabel.

use std::any::Any;
use std::sync::Arc;

use model::relabel::{
    Action, Config, DEFAULT_REGEX, DEFAULT_REPLACEMENT, DEFAULT_SEPARATOR, NameScheme, Rules,
};
use syntax::{Block, Capsule, FromValue, ToValue, Value, ValueError};

/// The name of the capsule in messages.
const CAPSULE_NAME: &str = "RelabelRules";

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

    fn unknown_action(&self, error: &model::relabel::Error) -> String {
        let candidates = || Action::names().map(|name| (self.action.as_str(), name));
        let list_actions = || format!("valid actions are {}", Action::names().collect::<Vec<_>>().join(", "));
        format!("{error}; {}", syntax::nearest(candidates()).unwrap_or_else(list_actions))
    }

    /// Validates a single rule during decoding, so that the error points to its block.
    fn validate(&self) -> Result<(), String> {
        model::re2::translate_anchored(&self.regex).map_err(|error| error.to_string())?;
        self.config()?.check().map_err(|error| error.to_string())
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
#[derive(Clone, Debug, PartialEq)]
pub struct RelabelRules(pub Arc<Rules>);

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
        syntax::capsule_from_value::<Self>(value, CAPSULE_NAME).map(|rules| (*rules).clone())
    }

    fn type_name() -> String {
        CAPSULE_NAME.to_owned()
    }

    fn placeholder() -> Option<Self> {
        Some(Self(Arc::default()))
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
