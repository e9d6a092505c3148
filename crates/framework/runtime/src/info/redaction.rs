//! Redacts secrets in the arguments, exports and debug information that the HTTP API returns.

use std::any::Any;
use std::borrow::Cow;
use std::sync::Arc;

use syntax::{Array, LazyItems, Object, OptionalSecret, Secret, Statement, Value};

use crate::graph::{Graph, Node};
use crate::plan::{Kind, Secrets, literal_ranges};

/// A part of a component's details.
#[derive(Clone, Copy)]
pub(super) enum Section {
    Arguments,
    Exports,
    DebugInfo,
}

/// Redacts passwords, and the plain-text arguments and exports that are used as secrets.
pub(super) fn redact_body(
    graph: &Graph,
    node: &Node,
    section: Section,
    mut body: Vec<Statement>,
) -> Vec<Statement> {
    for statement in &mut body {
        match statement {
            Statement::Attribute { name, value } if is_used_as_secret(graph, node, section, name) => {
                *value = Value::Secret(Secret::default());
            }
            _ => redact_statement(statement),
        }
    }
    body
}

fn is_used_as_secret(graph: &Graph, node: &Node, section: Section, name: &str) -> bool {
    let is_inner_hidden = |block: &str| {
        let inner = graph.get(&format!("{}/{block}.{name}", node.id));
        inner.is_some_and(|inner| inner.live.secrets().is_hidden(None))
    };

    let is_hidden = match (node.kind, section) {
        (Kind::Custom, Section::Arguments) => is_inner_hidden("argument"),
        (Kind::Custom, Section::Exports) => is_inner_hidden("export"),
        (Kind::Foreach, Section::Arguments) => name == "collection" && node.live.secrets().is_hidden(None),
        (_, Section::Exports) => node.live.secrets().is_hidden(Some(name)),
        _ => false,
    };
    is_hidden || node.secrets.as_ref().is_some_and(|secrets| secrets.contains(name))
}

/// Returns the positions of the secrets in the source texts, including the literals that modules export to
/// secret arguments.
pub(crate) fn source_secrets(graph: &Graph) -> Secrets {
    let mut secrets = graph.secrets.clone();
    let exports = graph.nodes().iter().filter(|node| matches!(node.kind, Kind::Export));

    for export in exports.filter(|export| export.live.secrets().is_hidden(None)) {
        for attribute in export.block.body.attributes() {
            literal_ranges(&attribute.value, secrets.entry(attribute.value.file.clone()).or_default());
        }
    }
    secrets
}

/// Redacts secrets in plain-text values, such as passwords in URLs.
fn redact_statement(statement: &mut Statement) {
    match statement {
        Statement::Block { name, body, .. } => {
            redact_replacement(body);
            body.iter_mut().for_each(redact_statement);
            // Any header value may be a secret, so redact all of them.
            let value = body.iter_mut().filter(|_| name == "header").find_map(|statement| match statement {
                Statement::Attribute { name, value } if name == "value" => Some(value),
                _ => None,
            });
            if let Some(value) = value {
                *value = Value::Secret(Secret::default());
            }
        }
        Statement::Attribute { name, value } => {
            if let Some(masked) = redact_named(name, value) {
                *value = masked;
            }
        }
    }
}

/// Redacts the `replacement` of a relabeling rule that sets a secret label.
fn redact_replacement(rule: &mut [Statement]) {
    let target_label = rule.iter().find_map(|statement| match statement {
        Statement::Attribute { name, value } if name == "target_label" => value.as_str().map(str::to_owned),
        _ => None,
    });
    let Some(target_label) = target_label else { return };

    for statement in rule {
        if let Statement::Attribute { name, value } = statement
            && name == "replacement"
            && value.as_str().is_some_and(|text| syntax::is_secret_replacement(&target_label, text))
        {
            *value = Value::Secret(Secret::default());
        }
    }
}

/// Redacts a named value. Labels, headers and parameters are plain strings even if they hold secrets, so the
/// name decides.
fn redact_named(name: &str, value: &Value) -> Option<Value> {
    let is_text = match value {
        Value::String(text) => !text.is_empty(),
        Value::OptionalSecret(text) => !text.is_empty(),
        Value::Array(items) if syntax::is_secret_name(name) => {
            items.stream(0).any(|item| matches!(item, Value::String(_)))
        }
        _ => false,
    };
    // Discovery labels have arbitrary names, which do not indicate secrets.
    if is_text && !name.starts_with("__meta_") && syntax::is_secret_name(name) {
        return Some(Value::Secret(Secret::default()));
    }
    match value {
        Value::Object(fields) if name.ends_with("params") => redact_fields(fields, |name, field| {
            if syntax::is_secret_parameter(name) {
                Some(Value::Secret(Secret::default()))
            } else {
                redact_named(name, field)
            }
        }),
        _ => redact(value),
    }
}

/// Returns the redacted value, or `None` if it needs no redaction.
fn redact(value: &Value) -> Option<Value> {
    match value {
        Value::String(text) if syntax::is_known_secret(text) => Some(Value::Secret(Secret::default())),
        Value::OptionalSecret(text) if syntax::is_known_secret(text.expose()) => {
            Some(Value::Secret(Secret::default()))
        }
        Value::String(text) => {
            let masked = syntax::mask_passwords(text);
            (*masked != **text).then(|| Value::String(masked.into()))
        }
        // The content of a file or page that is not marked as secret.
        Value::OptionalSecret(text) => match syntax::redact_urls(text.as_plain()?) {
            Cow::Owned(redacted) => Some(Value::OptionalSecret(OptionalSecret::plain(redacted))),
            Cow::Borrowed(_) => None,
        },
        Value::Array(items) if items.segments().is_some() => {
            Some(Value::Array(Arc::new(Array::lazy(RedactedItems(items.clone())))))
        }
        Value::Array(items) => {
            let changed = items.iter().enumerate().filter_map(|(index, item)| Some((index, redact(item)?)));
            let changed: Vec<(usize, Value)> = changed.collect();
            if changed.is_empty() {
                return None;
            }
            let mut items = items.to_vec();
            for (index, item) in changed {
                items[index] = item;
            }
            Some(Value::array(items))
        }
        Value::Object(fields) => redact_fields(fields, redact_named),
        // Capsules such as targets are redacted like objects.
        Value::Capsule(_) => redact(&Value::Object(value.to_object()?)),
        _ => None,
    }
}

/// Redacts the items of a large list as they are read.
struct RedactedItems(Arc<Array>);

impl LazyItems for RedactedItems {
    fn count(&self) -> usize {
        self.0.len()
    }

    fn stream(&self, start: usize) -> Box<dyn Iterator<Item = Value> + '_> {
        Box::new(self.0.stream(start).map(|item| redact(&item).unwrap_or(item)))
    }

    fn equals(&self, other: &dyn LazyItems) -> bool {
        self.stream(0).eq(other.stream(0))
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

/// Applies `redact` to each field. Returns `None` if no field needs redaction.
fn redact_fields(fields: &Object, redact: fn(&str, &Value) -> Option<Value>) -> Option<Value> {
    let changed = fields.iter().filter_map(|(name, field)| Some((name.clone(), redact(name, field)?)));
    let changed: Vec<(Arc<str>, Value)> = changed.collect();
    if changed.is_empty() {
        return None;
    }
    let mut fields = fields.clone();
    for (name, field) in changed {
        fields.insert(name, field);
    }
    Some(Value::Object(Arc::new(fields)))
}
