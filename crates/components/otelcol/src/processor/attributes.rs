//! `otelcol.processor.attributes`: modifies the attributes of spans, log records and data points, following
//! `internal/coreinternal/attraction` in the OpenTelemetry Collector.

use component::{BuildError, Fanout, Footprint, Setup, Transform};
use model::flow::Consume as _;
use otlp::{Entry, Level, Origin, Otlp, Telemetry, Value};
use regex::Regex;
use syntax::Block;

use super::select::{ExtractPattern, Properties, Selector};
use crate::output::DebugMetrics;
use crate::{Consumer, Exports, Output};

/// Inserts, updates, deletes, hashes, extracts or converts attributes of spans, log records and data points.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// An operation on an attribute. Repeat the block for more operations; they run in order.
    #[syntax(block)]
    pub action: Vec<Action>,
    /// Applies the actions only to matching items. Without this block, all items match. All configured
    /// properties must match; within a list, one match is enough.
    #[syntax(block)]
    pub include: Option<Properties>,
    /// Exempts matching items from the actions, even if they match `include`.
    #[syntax(block)]
    pub exclude: Option<Properties>,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// An operation on an attribute. Repeat the block for more operations; they run in order.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Action::validate")]
pub struct Action {
    /// Key of the attribute. Required, except for `delete` and `hash` with a `pattern`.
    pub key: String,
    /// Value to set. `insert`, `update` and `upsert` require exactly one of `value`, `from_attribute` and
    /// `from_context`.
    pub value: syntax::Value,
    /// Regular expression. For `extract`, it is matched against the value, and each named group becomes an
    /// attribute. For `delete` and `hash`, it selects additional attributes by key.
    pub pattern: String,
    /// Key of another attribute to copy the value from.
    pub from_attribute: String,
    /// Request property to copy the value from: `client.address`, `metadata.HEADER` for a request header, or
    /// `auth.NAME` for an authentication attribute.
    pub from_context: String,
    /// Target type of `convert`: `string`, `int` or `double`.
    pub converted_type: String,
    /// `insert` sets a missing attribute, `update` changes an existing one, and `upsert` does both. `delete`
    /// removes the attribute, `hash` replaces its value with the SHA-256 hash, `extract` creates attributes
    /// from `pattern`, and `convert` changes its type.
    #[syntax(required)]
    pub action: String,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        Selector::new(self.include.as_ref(), self.exclude.as_ref()).map(drop)
    }
}

impl Action {
    fn validate(&self) -> Result<(), String> {
        CompiledAction::new(self).map(drop)
    }
}

/// The source of an attribute value.
#[derive(Debug)]
enum Source {
    Fixed(Value<'static>),
    Attribute(String),
    Origin(String),
}

#[derive(Clone, Copy, Debug)]
enum TargetType {
    Text,
    Int,
    Double,
}

/// A compiled action.
#[derive(Debug)]
enum CompiledAction {
    /// Sets an attribute. `overwrite` allows overwriting an existing one, and `insert` allows inserting a new
    /// one.
    Set {
        overwrite: bool,
        insert: bool,
        key: String,
        source: Source,
    },
    Delete(String, Option<Regex>),
    Hash(String, Option<Regex>),
    Extract(String, ExtractPattern),
    Convert(String, TargetType),
}

impl CompiledAction {
    fn new(action: &Action) -> Result<Self, String> {
        let Action { key, action: name, value, pattern, from_attribute, from_context, converted_type } =
            action;
        let name = name.to_ascii_lowercase();
        let sources = [!value.is_null(), !from_attribute.is_empty(), !from_context.is_empty()];
        let sources = sources.into_iter().filter(|is_set| *is_set).count();
        let has_pattern = !pattern.is_empty();
        let compile_pattern = || super::select::pattern(pattern);
        let optional_pattern = || has_pattern.then(compile_pattern).transpose();
        let is_set_action = ["insert", "update", "upsert"].contains(&&*name);
        let problem = match &*name {
            "delete" | "hash" if key.is_empty() && !has_pattern => "key or pattern is required",
            "delete" | "hash" if sources > 0 => "a value is not allowed",
            "delete" | "hash" => "",
            _ if key.is_empty() => "key is required",
            _ if is_set_action && sources != 1 => {
                "exactly one of value, from_attribute and from_context is required"
            }
            _ if is_set_action && has_pattern => "pattern is not allowed",
            "extract" | "convert" if sources > 0 => "a value is not allowed",
            "extract" if !has_pattern => "pattern is required",
            _ => "",
        };
        if !problem.is_empty() {
            return Err(format!("action {name:?}: {problem}"));
        }
        Ok(match &*name {
            "delete" => Self::Delete(key.clone(), optional_pattern()?),
            "hash" => Self::Hash(key.clone(), optional_pattern()?),
            "extract" => Self::Extract(
                key.clone(),
                ExtractPattern::new(pattern).map_err(|error| format!("pattern {error}"))?,
            ),
            "convert" => Self::Convert(
                key.clone(),
                match &**converted_type {
                    "string" => TargetType::Text,
                    "int" => TargetType::Int,
                    "double" => TargetType::Double,
                    other => {
                        return Err(format!(
                            "converted_type {other:?} must be \"string\", \"int\" or \"double\""
                        ));
                    }
                },
            ),
            _ if is_set_action => {
                let source = if !from_attribute.is_empty() {
                    Source::Attribute(from_attribute.clone())
                } else if !from_context.is_empty() {
                    Source::Origin(from_context.clone())
                } else {
                    Source::Fixed(super::value(value)?)
                };
                Self::Set { overwrite: name != "insert", insert: name != "update", key: key.clone(), source }
            }
            _ => {
                return Err(format!(
                    "action {name:?} must be insert, update, upsert, delete, hash, extract or convert"
                ));
            }
        })
    }

    fn run(&self, entry: &mut Entry<'_>) {
        let origin = entry.origin;
        let mut attributes = entry.attributes_mut();
        match self {
            Self::Set { overwrite, insert, key, source } => {
                let found = match source {
                    Source::Fixed(value) => Some(value.to_borrowed()),
                    Source::Attribute(source_key) => attributes.get(source_key),
                    Source::Origin(name) => origin.and_then(|origin| origin_value(origin, name)),
                };
                let Some(value) = found else { return };
                if (*overwrite && *insert) || attributes.get(key).is_some() == *overwrite {
                    attributes.set(key, &value);
                }
            }
            Self::Delete(key, None) => {
                attributes.remove(key);
            }
            Self::Delete(key, Some(pattern)) => {
                attributes.retain(|name| name != key && !pattern.is_match(name))
            }
            Self::Hash(key, pattern) => {
                if let Some(value) = attributes.get(key) {
                    attributes.set(key, &hash_value(&value));
                }
                // If the pattern also matches `key`, the value is hashed twice, so that it equals Alloy's.
                let Some(pattern) = pattern else { return };
                let mut pairs = attributes.to_vec();
                let mut is_changed = false;
                for (_, value) in pairs.iter_mut().filter(|(name, _)| pattern.is_match(name)) {
                    *value = hash_value(value);
                    is_changed = true;
                }
                // Setting each attribute separately would search all attributes each time.
                if is_changed {
                    attributes.set_all(&pairs);
                }
            }
            Self::Extract(key, ExtractPattern { pattern, names }) => {
                let Some(Value::Text(text)) = attributes.get(key) else { return };
                let Some(found) = pattern.captures(&text) else { return };
                for (group, name) in names.iter().enumerate() {
                    let part = found.get(group + 1).map_or("", |part| part.as_str());
                    attributes.set(name, &part.into());
                }
            }
            Self::Convert(key, target_type) => {
                let Some(value) = attributes.get(key) else { return };
                if let Some(value) = convert_value(&value, *target_type) {
                    attributes.set(key, &value);
                }
            }
        }
    }
}

fn origin_value(origin: &Origin, name: &str) -> Option<Value<'static>> {
    if name == "client.address" {
        return origin.peer.map(|peer| peer.to_string().into());
    }
    if let Some(name) = name.strip_prefix("auth.") {
        let found = origin.attributes.iter().find(|(other, _)| **other == *name)?;
        return Some(found.1.to_string().into());
    }
    let values: Vec<&str> = origin.header(name.strip_prefix("metadata.").unwrap_or(name)).collect();
    if values.is_empty() { None } else { Some(values.join(";").into()) }
}

fn hash_value(value: &Value<'_>) -> Value<'static> {
    let bytes = match value {
        Value::Text(text) => text.as_bytes().to_vec(),
        Value::Bool(flag) => vec![u8::from(*flag)],
        Value::Int(number) => number.to_le_bytes().to_vec(),
        Value::Double(number) => number.to_bits().to_le_bytes().to_vec(),
        _ => return String::new().into(),
    };
    otlp::hex(ring::digest::digest(&ring::digest::SHA256, &bytes).as_ref()).into()
}

/// Converts a value. Returns `None` if that is impossible, in which case the attribute is left unchanged.
fn convert_value(value: &Value<'_>, target_type: TargetType) -> Option<Value<'static>> {
    Some(match (target_type, value) {
        (TargetType::Text, value) => value.to_text().into_owned().into(),
        (TargetType::Int, Value::Double(number)) => Value::Int(*number as i64),
        (TargetType::Int, Value::Bool(flag)) => Value::Int((*flag).into()),
        (TargetType::Int, Value::Text(text)) => Value::Int(text.parse().ok()?),
        (TargetType::Double, Value::Int(number)) => Value::Double(*number as f64),
        (TargetType::Double, Value::Bool(flag)) => Value::Double(f64::from(u8::from(*flag))),
        (TargetType::Double, Value::Text(text)) => Value::Double(go_compat::float::parse(text)?),
        _ => return None,
    })
}

/// The `otelcol.processor.attributes` component.
pub struct Attributes {
    selector: Selector,
    actions: Vec<CompiledAction>,
}

impl Transform for Attributes {
    const NAME: &'static str = "otelcol.processor.attributes";
    const ACTIVITY: &'static str = "editing attributes";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let selector =
            Selector::new(arguments.include.as_ref(), arguments.exclude.as_ref()).map_err(BuildError::new)?;
        let actions = arguments
            .action
            .iter()
            .map(CompiledAction::new)
            .collect::<Result<_, _>>()
            .map_err(BuildError::new)?;
        Ok(Self { selector, actions })
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        if arguments.include.is_some() || arguments.exclude.is_some() {
            return;
        }
        for action in arguments.action.iter().flat_map(CompiledAction::new) {
            if let CompiledAction::Set { insert: true, key, source: Source::Fixed(value), .. } = action {
                footprint.add(&key, &*value.to_text());
            }
        }
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        next.consume(telemetry.rewrite(Level::Item, &mut |entry| {
            if self.selector.selects(entry) {
                self.actions.iter().for_each(|action| action.run(entry));
            }
            true
        }));
    }
}
