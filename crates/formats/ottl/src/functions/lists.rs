//! Functions on lists and maps.

use std::cmp::Ordering;

use model::key_index::KeyIndex;
use otlp::Value;

use super::ParameterType::{Any, AnyList, BoolLiteral, List, Map, TextLiteral, TextLiteralList};
use super::{Arguments, FunctionDef, converter, optional, required};
use crate::compare::Comparison;
use crate::datum::{Datum, NIL, stringify, type_name};
use crate::error::RunError;
use crate::path::EvalContext;

pub(super) const FUNCTIONS: &[FunctionDef] = &[
    converter("Len", &[required("target", Any)], len),
    converter(
        "ContainsValue",
        &[required("target", List), required("item", Any)],
        |arguments, eval_context| {
            let (values, item) =
                (arguments.value(0, eval_context)?.into_list()?, arguments.value(1, eval_context)?);
            Ok(Datum::from_bool(position(values, &item).is_some()))
        },
    ),
    converter("Coalesce", &[required("values", AnyList)], |arguments, eval_context| {
        let mut values = arguments.values(0, eval_context);
        values.find(|value| !matches!(value, Ok(value) if value.is_nil())).unwrap_or(Ok(NIL))
    })
    .with_check(|arguments| {
        if arguments.is_empty(0) { Err("at least one value is required".to_owned()) } else { Ok(()) }
    }),
    converter("Keys", &[required("target", Map)], |arguments, eval_context| {
        let pairs = arguments.value(0, eval_context)?.into_map()?;
        Ok(Datum::Plain(Value::List(pairs.into_iter().map(|(key, _)| Value::Text(key)).collect())))
    }),
    converter("Values", &[required("target", Map)], |arguments, eval_context| {
        let pairs = arguments.value(0, eval_context)?.into_map()?;
        Ok(Datum::Plain(Value::List(pairs.into_iter().map(|(_, value)| value).collect())))
    }),
    converter("Sort", &[required("target", Any), optional("order", TextLiteral)], sort).with_check(
        |arguments| match arguments.text_literal(1) {
            None | Some("asc" | "desc") => Ok(()),
            _ => Err("`order` must be \"asc\" or \"desc\"".to_owned()),
        },
    ),
    converter(
        "SliceToMap",
        &[
            required("target", List),
            optional("key_path", TextLiteralList),
            optional("value_path", TextLiteralList),
        ],
        slice_to_map,
    ),
    converter(
        "ToKeyValueString",
        &[
            required("target", Map),
            optional("delimiter", TextLiteral),
            optional("pair_delimiter", TextLiteral),
            optional("sort_output", BoolLiteral),
        ],
        to_key_value_string,
    )
    .with_check(check_delimiters),
];

fn len<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let len = match &arguments.value(0, eval_context)? {
        Datum::Plain(Value::Text(text)) => text.len(),
        Datum::Plain(Value::Bytes(bytes)) => bytes.len(),
        Datum::Plain(Value::List(values)) => values.len(),
        Datum::Plain(Value::Map(pairs)) => pairs.len(),
        // In the `datapoint` context, the metric is stored without its points.
        Datum::Messages(messages)
            if messages.encoded.is_empty()
                && messages.type_name == crate::points::point_type_name(eval_context.entry.data.kind()) =>
        {
            eval_context.entry.point_count
        }
        Datum::Messages(messages) if !matches!(messages.type_name, "status" | "buckets") => {
            messages.encoded.len()
        }
        other => return other.type_mismatch("a string, a list or a map"),
    };
    Ok((len as i64).into())
}

fn position(values: Vec<Value<'_>>, item: &Datum<'_>) -> Option<usize> {
    values.into_iter().position(|value| Comparison::Equal.evaluate(&Datum::Plain(value), item))
}

/// Returns the byte offset of a substring or the index of a list element, or −1 if it is not found.
pub(super) fn index<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let (target, value) = (arguments.value(0, eval_context)?, arguments.value(1, eval_context)?);
    let found = match target {
        Datum::Plain(Value::Text(text)) => text.find(value.into_text()?.as_ref()),
        other => position(other.into_list()?, &value),
    };
    Ok(found.map_or(-1, |at| at as i64).into())
}

/// Sorts numerically if all elements are numbers, otherwise as strings. A list that contains lists, maps or
/// bytes is returned unchanged.
fn sort<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let mut values = arguments.value(0, eval_context)?.into_list()?;
    let is_scalar = |value: &Value<'_>| !matches!(value, Value::List(_) | Value::Map(_) | Value::Bytes(_));
    if values.iter().all(is_scalar) {
        let are_numbers = values.iter().all(|value| matches!(value, Value::Int(_) | Value::Double(_)));
        let order = |a: &Value<'_>, b: &Value<'_>| {
            if are_numbers { compare_numbers(a, b) } else { stringify(a).cmp(&stringify(b)) }
        };
        match arguments.text_literal(1) {
            Some("desc") => values.sort_by(|a, b| order(b, a)),
            _ => values.sort_by(order),
        }
    }
    Ok(Datum::Plain(Value::List(values)))
}

fn compare_numbers(left: &Value<'_>, right: &Value<'_>) -> Ordering {
    let double = |value: &Value<'_>| match value {
        Value::Int(number) => *number as f64,
        Value::Double(number) => *number,
        _ => 0.0,
    };
    match (left, right) {
        (Value::Int(left), Value::Int(right)) => left.cmp(right),
        _ => double(left).total_cmp(&double(right)),
    }
}

fn slice_to_map<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let mut pairs: crate::datum::Pairs<'v> = Vec::new();
    let mut index = KeyIndex::default();
    for (at, element) in arguments.value(0, eval_context)?.into_list()?.into_iter().enumerate() {
        let key = match arguments.is_given(1) {
            true => Datum::Plain(value_at_path(&element, arguments.text_literals(1))?).into_text()?,
            false => at.to_string().into(),
        };
        let value = if arguments.is_given(2) {
            value_at_path(&element, arguments.text_literals(2))?
        } else {
            element
        };
        index.upsert(&mut pairs, key, value);
    }
    Ok(Datum::Plain(Value::Map(pairs)))
}

fn value_at_path<'v>(element: &Value<'v>, path: &[Box<str>]) -> Result<Value<'v>, RunError> {
    if path.is_empty() {
        return Err("a path must have at least one key".into());
    }
    let mut value = element;
    for key in path {
        let Value::Map(pairs) = value else {
            return Err(format!("expected a map, found {}", type_name(value)).into());
        };
        let found = pairs.iter().find(|(other, _)| *other == key.as_ref());
        value = &found.ok_or_else(|| format!("an element has no key {key:?}"))?.1;
    }
    Ok(value.clone())
}

/// Returns the key-value delimiter and the pair delimiter.
pub(super) fn delimiters(arguments: &Arguments) -> (&str, &str) {
    (arguments.text_literal(1).unwrap_or("="), arguments.text_literal(2).unwrap_or(" "))
}

pub(super) fn check_delimiters(arguments: &Arguments) -> Result<(), String> {
    match delimiters(arguments) {
        ("", _) | (_, "") => Err("a delimiter must not be empty".to_owned()),
        (key_delimiter, pair_delimiter) if key_delimiter == pair_delimiter => {
            Err("the two delimiters must be different".to_owned())
        }
        _ => Ok(()),
    }
}

fn to_key_value_string<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let (key_delimiter, pair_delimiter) = delimiters(arguments);
    let mut pairs = arguments.value(0, eval_context)?.into_map()?;
    if arguments.bool_literal(3) == Some(true) {
        pairs.sort_by(|a, b| a.0.cmp(&b.0));
    }
    let quoted = |text: &str| {
        let text = text.replace('"', "\\\"");
        if text.contains(key_delimiter) || text.contains(pair_delimiter) {
            format!("\"{text}\"")
        } else {
            text
        }
    };
    let pairs: Vec<String> = pairs
        .iter()
        .map(|(key, value)| format!("{}{key_delimiter}{}", quoted(key), quoted(&stringify(value))))
        .collect();
    Ok(pairs.join(pair_delimiter).into())
}
