//! Defaults, reflection, the environment and the formatting of values.

use gotmpl::Value;

use super::Parameter::{Any, Typed};
use super::{Function, exec_error, patterns, text, versions};

pub(super) const FUNCTIONS: &[Function] = &[
    (&["default"], &[Any], |a| Ok(a.value(usize::from(a.value(1).is_truthy())))),
    (&["empty"], &[Any], |a| Ok(Value::Bool(!a.value(0).is_truthy()))),
    (&["coalesce"], &[Any], |a| {
        Ok(a.values.iter().find(|value| value.is_truthy()).cloned().unwrap_or(Value::Nil))
    }),
    (&["all"], &[Any], |a| Ok(Value::Bool(a.values.iter().all(Value::is_truthy)))),
    (&["any"], &[Any], |a| Ok(Value::Bool(a.values.iter().any(Value::is_truthy)))),
    (&["ternary"], &[Any, Any, Typed], |a| Ok(a.value(usize::from(!a.value(2).is_truthy())))),
    (&["fail"], &[Typed], |a| Err(exec_error(a.text(0)))),
    (&["deepCopy", "mustDeepCopy"], &[Typed], |a| Ok(a.value(0))),
    (&["deepEqual"], &[Any], |a| Ok(Value::Bool(a.value(0) == a.value(1)))),
    (&["typeOf"], &[Any], |a| text(type_and_kind(&a.value(0)).0)),
    (&["kindOf"], &[Any], |a| text(type_and_kind(&a.value(0)).1)),
    (&["typeIs", "typeIsLike"], &[Typed, Any], |a| {
        Ok(Value::Bool(a.text(0) == type_and_kind(&a.value(1)).0))
    }),
    (&["kindIs"], &[Typed, Any], |a| Ok(Value::Bool(a.text(0) == type_and_kind(&a.value(1)).1))),
    (&["env"], &[Typed], |a| text(variable(&a.text(0)))),
    (&["expandenv"], &[Typed], |a| text(patterns::expand(&a.text(0), "$", variable))),
];

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}

pub(super) fn type_and_kind(value: &Value) -> (&'static str, &'static str) {
    match value {
        Value::Nil => ("<nil>", "invalid"),
        Value::List(_) => ("[]interface {}", "slice"),
        Value::Map(_) => ("map[string]interface {}", "map"),
        other => (other.type_name(), other.type_name()),
    }
}

/// Formats a value like Go's `%v`.
pub(super) fn display(value: &Value) -> String {
    match value {
        Value::Float(number) => go_compat::float::general(*number),
        Value::List(items) => format!("[{}]", items.iter().map(display).collect::<Vec<_>>().join(" ")),
        Value::Map(fields) => versions::version_text(fields).unwrap_or_else(|| {
            let pairs: Vec<_> =
                fields.iter().map(|(name, value)| format!("{name}:{}", display(value))).collect();
            format!("map[{}]", pairs.join(" "))
        }),
        other => other.to_string(),
    }
}

/// Formats the values that are not missing.
pub(super) fn display_all(values: &[Value]) -> Vec<String> {
    values.iter().filter(|value| !matches!(value, Value::Nil)).map(display).collect()
}

/// Formats the items of a list, or any other value as a single item.
pub(super) fn to_strings(value: &Value) -> Vec<String> {
    match value {
        Value::List(items) => display_all(items),
        other => display_all(std::slice::from_ref(other)),
    }
}
