//! `otelcol.processor.*`: components that modify, filter or batch telemetry.

pub mod attributes;
pub mod batch;
pub(crate) mod consistent;
pub(crate) mod counted;
pub mod cumulativetodelta;
pub mod deltatocumulative;
pub mod discovery;
pub mod filter;
pub mod groupbyattrs;
pub mod interval;
pub mod k8sattributes;
pub mod limit;
pub mod memory_limiter;
pub mod metric_start_time;
mod point_value;
pub mod probabilistic_sampler;
pub mod redaction;
pub mod resourcedetection;
pub(crate) mod select;
pub mod span;
pub(crate) mod statements;
pub(crate) mod streams;
pub mod tail_sampling;
pub mod transform;

use std::sync::Arc;

use otlp::{Entry, Kind};
use ottl::{Condition, Context, Scratch};
use statements::{ErrorMode, StatementFailures};
use syntax::Number;

/// Parses a context name and checks that it is valid for the signal.
fn context(name: &str, kind: Kind) -> Result<Context, String> {
    let lower = name.to_ascii_lowercase();
    Context::from_name(&lower).filter(|context| context.applies_to(kind)).ok_or_else(|| {
        let valid_names: Vec<&str> =
            Context::ALL.iter().filter(|c| c.applies_to(kind)).map(|context| context.name()).collect();
        format!("context {name:?} must be one of {}", valid_names.join(", "))
    })
}

/// Parses conditions and keeps their source text for error messages.
pub(crate) fn conditions(texts: &[String], context: Context) -> Result<Vec<(String, Condition)>, String> {
    let parse = |(at, text): (usize, &String)| {
        let condition =
            Condition::parse(text, context).map_err(|error| format!("condition {}: {error}", at + 1))?;
        Ok((text.clone(), condition))
    };
    texts.iter().enumerate().map(parse).collect()
}

/// Returns whether any condition is true, or `None` if an error requires dropping the record's unit.
pub(crate) fn any_matches(
    conditions: &[(String, Condition)],
    entry: &Entry<'_>,
    scratch: &Scratch,
    mode: ErrorMode,
    failures: &StatementFailures,
) -> Option<bool> {
    for (text, condition) in conditions {
        match condition.evaluate(entry, scratch) {
            Ok(true) => return Some(true),
            Ok(false) => {}
            Err(error) if failures.record(mode, text, &error) => return None,
            Err(_) => {}
        }
    }
    Some(false)
}

/// Converts a configuration value to an OTLP value.
pub(crate) fn value(value: &syntax::Value) -> Result<otlp::Value<'static>, String> {
    use syntax::Value as ConfigValue;
    Ok(match value {
        ConfigValue::Null => otlp::Value::Empty,
        ConfigValue::Bool(flag) => otlp::Value::Bool(*flag),
        ConfigValue::Number(Number::Int(number)) => otlp::Value::Int(*number),
        ConfigValue::Number(Number::Uint(number)) => match i64::try_from(*number) {
            Ok(int) => otlp::Value::Int(int),
            Err(_) => otlp::Value::Double(*number as f64),
        },
        ConfigValue::Number(Number::Float(number)) => otlp::Value::Double(*number),
        ConfigValue::String(text) => text.to_string().into(),
        ConfigValue::Array(items) => {
            otlp::Value::List(items.iter().map(self::value).collect::<Result<_, _>>()?)
        }
        ConfigValue::Object(fields) => {
            let pair =
                |(key, value): (&Arc<str>, &ConfigValue)| Ok((key.to_string().into(), self::value(value)?));
            otlp::Value::Map(fields.iter().map(pair).collect::<Result<_, String>>()?)
        }
        other => return Err(format!("unsupported value type: {}", other.kind())),
    })
}
