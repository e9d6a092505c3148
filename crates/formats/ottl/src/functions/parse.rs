//! Functions that parse structured text.

use std::borrow::Cow;

use model::key_index::KeyIndex;
use otlp::{JsonNumbers, Value};

use super::ParameterType::{Any, Map, Text, TextLiteral};
use super::lists::{check_delimiters, delimiters};
use super::{Arguments, FunctionDef, converter, optional, required};
use crate::datum::{Datum, Pairs};
use crate::error::RunError;
use crate::path::EvalContext;

pub(super) const FUNCTIONS: &[FunctionDef] = &[
    converter("ParseJSON", &[required("target", Text)], parse_json),
    converter(
        "ParseKeyValue",
        &[
            required("target", Text),
            optional("delimiter", TextLiteral),
            optional("pair_delimiter", TextLiteral),
        ],
        parse_key_value,
    )
    .with_check(check_delimiters),
    converter(
        "ParseCSV",
        &[
            required("target", Text),
            required("header", Text),
            optional("delimiter", TextLiteral),
            optional("header_delimiter", TextLiteral),
            optional("mode", TextLiteral),
        ],
        parse_csv,
    )
    .with_check(check_csv),
    converter("ParseSeverity", &[required("target", Any), required("mapping", Map)], parse_severity),
];

/// Inserts an entry into a map, replacing an existing value. The search is linear, so use [`KeyIndex`] if
/// the input determines the number of keys.
pub(super) fn insert<'v>(pairs: &mut Pairs<'v>, key: &str, value: Value<'v>) {
    match pairs.iter_mut().find(|(other, _)| other == key) {
        Some((_, old)) => *old = value,
        None => pairs.push((key.to_owned().into(), value)),
    }
}

fn parse_json<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let value = match arguments.text(0, eval_context)? {
        Cow::Borrowed(text) => json(text, JsonNumbers::Doubles, normalize_json),
        Cow::Owned(text) => json(&text, JsonNumbers::Doubles, normalize_json).map(Value::into_owned),
    };
    Ok(Datum::Plain(value?))
}

/// Parses a JSON array or object. If it is invalid, the result of `repair` is parsed instead.
pub(super) fn json(
    text: &str,
    numbers: JsonNumbers,
    repair: fn(&str) -> String,
) -> Result<Value<'_>, String> {
    let text = text.trim_ascii();
    if !text.starts_with(['[', '{']) {
        return Err("expected a JSON array or object".to_owned());
    }
    Value::parse_json(text, numbers)
        .or_else(|_| Value::parse_json(&repair(text), numbers).map(Value::into_owned))
        .map_err(|error| format!("invalid JSON: {error}"))
}

/// Rewrites the invalid JSON that the reference implementation accepts: unpaired surrogates, control
/// characters in strings, and numbers such as `01` or `1.`.
fn normalize_json(json: &str) -> String {
    let repaired = model::repair_json(json.as_bytes());
    let repaired = String::from_utf8_lossy(&repaired);
    let mut rest: &str = &repaired;
    let mut out = String::with_capacity(rest.len());
    let (mut is_in_string, mut is_escaped) = (false, false);
    while let Some(character) = rest.chars().next() {
        let mut len = character.len_utf8();
        if !is_in_string && matches!(character, '-' | '0'..='9') {
            len = rest.bytes().take_while(|byte| b"0123456789.eE+-".contains(byte)).count();
            match rest[..len].parse::<f64>() {
                Ok(number) => out.push_str(&format!("{number:?}")),
                Err(_) => out.push_str(&rest[..len]),
            }
        } else if is_in_string && !is_escaped && matches!(character, '\u{1}'..='\u{1f}') {
            out.push_str(&format!("\\u{:04x}", u32::from(character)));
        } else {
            out.push(character);
        }
        is_in_string ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        rest = &rest[len..];
    }
    out
}

fn parse_key_value<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let (key_delimiter, pair_delimiter) = delimiters(arguments);
    let text = arguments.text(0, eval_context)?;
    Ok(Datum::Plain(key_value(&text, key_delimiter, pair_delimiter)?))
}

pub(super) fn key_value(
    text: &str,
    key_delimiter: &str,
    pair_delimiter: &str,
) -> Result<Value<'static>, RunError> {
    if text.is_empty() {
        return Err("cannot parse key-value pairs from an empty string".into());
    }
    let mut pairs: Pairs<'static> = Vec::new();
    let mut index = KeyIndex::default();
    for part in parts(text, pair_delimiter)? {
        let (key, value) = part.split_once(key_delimiter).ok_or_else(|| {
            format!(
                "{part:.40?} does not contain the delimiter {key_delimiter:?}",
                part = model::Truncated(&part)
            )
        })?;
        index.upsert(&mut pairs, key.trim().to_owned().into(), value.trim().to_owned().into());
    }
    Ok(Value::Map(pairs))
}

/// Splits at delimiters outside quotes, and removes the quotes and empty parts.
fn parts(text: &str, delimiter: &str) -> Result<Vec<String>, RunError> {
    let (mut parts, mut part, mut rest) = (Vec::new(), String::new(), text);
    let (mut quote, mut is_escaped) = (None, false);
    while let Some(character) = rest.chars().next() {
        if let (None, Some(after)) = (quote, rest.strip_prefix(delimiter)) {
            parts.push(std::mem::take(&mut part));
            rest = after;
            continue;
        }
        rest = &rest[character.len_utf8()..];
        match character {
            _ if is_escaped => is_escaped = false,
            '"' | '\'' if quote.is_none() => {
                quote = Some(character);
                continue;
            }
            _ if quote == Some(character) => {
                quote = None;
                continue;
            }
            _ => is_escaped = character == '\\',
        }
        part.push(character);
    }
    if quote.is_some() {
        return Err("unterminated quote".into());
    }
    parts.push(part);
    parts.retain(|part| !part.is_empty());
    Ok(parts)
}

fn check_csv(arguments: &Arguments) -> Result<(), String> {
    for at in [2, 3] {
        if arguments.text_literal(at).is_some_and(|delimiter| delimiter.chars().count() != 1) {
            return Err("a delimiter must be one character".to_owned());
        }
    }
    match arguments.text_literal(4) {
        None | Some("strict" | "lazyQuotes" | "ignoreQuotes") => Ok(()),
        _ => Err("`mode` must be \"strict\", \"lazyQuotes\" or \"ignoreQuotes\"".to_owned()),
    }
}

fn parse_csv<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let (row, header) = (arguments.text(0, eval_context)?, arguments.text(1, eval_context)?);
    let delimiter = arguments.text_literal(2).unwrap_or(",");
    let names: Vec<&str> = header.split(arguments.text_literal(3).unwrap_or(delimiter)).collect();
    if header.is_empty() {
        return Err("the header is empty".into());
    }
    let fields = match arguments.text_literal(4) {
        Some("ignoreQuotes") => row.split(delimiter).map(str::to_owned).collect(),
        mode => super::csv::fields(&row, delimiter, mode == Some("lazyQuotes"))?,
    };
    if fields.len() != names.len() {
        return Err(
            format!("the header has {} names, but the row has {} fields", names.len(), fields.len()).into()
        );
    }
    let mut pairs: Pairs<'v> = Vec::new();
    let mut index = KeyIndex::default();
    for (name, field) in names.into_iter().zip(fields) {
        index.upsert(&mut pairs, name.to_owned().into(), field.into());
    }
    Ok(Datum::Plain(Value::Map(pairs)))
}

/// Returns the first level whose criteria the value meets.
fn parse_severity<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let Some(Datum::Plain(Value::Map(levels))) = arguments.constant(1) else {
        return Err("the mapping must be a literal, such as `{\"error\": [{\"range\": \"4xx\"}]}`".into());
    };
    let value = arguments.value(0, eval_context)?;
    let mut matched_level = None;
    for (level, criteria) in levels {
        let Value::List(criteria) = criteria else {
            return Err("each level must have a list of criteria".into());
        };
        for criterion in criteria {
            if matches_criterion(&value, criterion)? && matched_level.is_none() {
                matched_level = Some(level);
            }
        }
    }
    if !matches!(value, Datum::Plain(Value::Text(_) | Value::Int(_))) {
        return value.type_mismatch("a string or an integer");
    }
    let level = matched_level.ok_or("no severity level matches")?;
    Ok(level.as_ref().into())
}

fn matches_criterion(value: &Datum<'_>, criterion: &Value<'_>) -> Result<bool, RunError> {
    let Value::Map(pairs) = criterion else { return Err("a criterion must be a map".into()) };
    let get = |pairs: &[(Cow<'_, str>, Value<'_>)], key: &str| {
        pairs.iter().find(|(other, _)| other == key).map(|(_, value)| value.clone().into_owned())
    };
    let mut is_met = false;
    if let Some(texts) = get(pairs, "equals") {
        let Value::List(texts) = texts else { return Err("`equals` must be a list of strings".into()) };
        if texts.iter().any(|text| text.as_text().is_none()) {
            return Err("`equals` must be a list of strings".into());
        }
        is_met |= matches!(value, Datum::Plain(text @ Value::Text(_)) if texts.contains(text));
    }
    if let Some(range) = get(pairs, "range") {
        let (min, max) = match &range {
            Value::Map(bounds) => match (get(bounds, "min"), get(bounds, "max")) {
                (Some(Value::Int(min)), Some(Value::Int(max))) => (min, max),
                _ => return Err("`min` and `max` of a range must be integers".into()),
            },
            Value::Text(name) => match name.as_ref() {
                "2xx" => (200, 299),
                "3xx" => (300, 399),
                "4xx" => (400, 499),
                "5xx" => (500, 599),
                _ => return Err(format!("unknown range {name:.20?}", name = model::Truncated(&name)).into()),
            },
            _ => return Err("a range must be a map or a string such as \"4xx\"".into()),
        };
        is_met |= matches!(value, Datum::Plain(Value::Int(number)) if (min..=max).contains(number));
    }
    Ok(is_met)
}
