//! `stage.json` and `stage.split_json`.

use std::collections::BTreeMap;
use std::fmt;

use ::regex::Regex;
use component::BuildError;
use go_compat::json::Encoder;
use prometheus::IntCounter;
use serde::Deserializer as _;
use serde::de::{self, IgnoredAny, MapAccess, Visitor};
use serde_json::Value as Json_;
use serde_json::value::RawValue;
use syntax::Block;

use super::go_format::encode;
use super::jmespath::Expression;
use super::regex::compile;
use super::row::{Row, Text, Value, is_same_name};
use super::stage::{BuildContext, Edit, Stage};
use super::warning::Warning;

/// Returns whether the expression consists of identifiers joined by hyphens and dots.
fn is_subtraction(expression: &str) -> bool {
    expression.contains('-') && expression.split(['-', '.']).all(is_field_name)
}

/// The limit up to which an `f64` represents every integer. Larger integers, such as IDs, are kept as strings
/// so that they lose no digits.
const MAX_EXACT_INTEGER: u64 = 1 << 53;

/// Parses the line as JSON and extracts values from it.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Json::check")]
pub struct Json {
    /// Values to extract. Maps each name to a JMESPath expression; an empty expression uses the name itself.
    /// Required unless `regex` is set.
    pub expressions: BTreeMap<String, Option<String>>,
    /// Also extracts all top-level fields whose names match this RE2 expression.
    pub regex: String,
    /// Name of the extracted value to parse. By default, the stage parses the line.
    pub source: Option<String>,
    /// Whether to drop lines that are not valid JSON objects.
    pub drop_malformed: bool,
}

impl Json {
    fn check(&self) -> Result<(), String> {
        self.compile().map(drop)
    }

    /// Returns a warning if an expression has an invalid function call, or looks like an unquoted field name
    /// with a hyphen.
    pub(super) fn lint(&self) -> Option<String> {
        self.expressions.iter().find_map(|(name, expression)| {
            let text = expression.as_deref().filter(|text| !text.is_empty()).unwrap_or(name);
            if !is_subtraction(text) {
                let warning = Expression::compile(text).ok()?.into_warning()?;
                return Some(format!("stage.json: {warning}"));
            }
            let quoted = format!("\"{}\"", text.replace('.', "\".\""));
            Some(format!(
                "stage.json: {text} is parsed as a subtraction; write {quoted:?} to select the field"
            ))
        })
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<JsonStage, BuildError> {
        let malformed = self.drop_malformed.then(|| context.dropped_counter("malformed_json")).transpose()?;
        Ok(JsonStage { malformed, ..self.compile().map_err(BuildError::new)? })
    }

    fn compile(&self) -> Result<JsonStage, String> {
        if self.expressions.is_empty() && self.regex.is_empty() {
            return Err("expressions or regex is required".to_owned());
        }
        if self.source.as_deref() == Some("") {
            return Err("source must not be empty".to_owned());
        }
        let (mut fields, mut searches) = (Vec::new(), Vec::new());
        for (name, expression) in &self.expressions {
            let expression = expression.as_deref().filter(|text| !text.is_empty()).unwrap_or(name);
            if is_field_name(expression) {
                fields.push((name.clone(), expression.to_owned()));
            } else {
                searches.push((name.clone(), Expression::compile(expression)?));
            }
        }
        Ok(JsonStage {
            fields,
            searches,
            regex: (!self.regex.is_empty()).then(|| compile(&self.regex)).transpose()?,
            source: self.source.clone(),
            malformed: None,
        })
    }
}

/// Returns whether the expression is a plain field name, which is the common case.
fn is_field_name(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        && !text.starts_with(|first: char| first.is_ascii_digit())
}

pub(super) struct JsonStage {
    /// Pairs of an extracted value's name and the top-level field that it is read from.
    fields: Vec<(String, String)>,
    searches: Vec<(String, Expression)>,
    regex: Option<Regex>,
    source: Option<String>,
    /// Counts dropped lines; `None` if malformed lines are kept.
    malformed: Option<IntCounter>,
}

impl Edit for JsonStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let Some(input) = row.input(self.source.as_deref()) else { return true };
        let extracted = match &input {
            Text::Borrowed(text) => self.extract_values(text),
            Text::Owned(text) => self.extract_values(text).map(owned),
        };
        let extracted = extracted.or_else(|error| {
            if !input.contains("\\ud") && !input.contains("\\uD") {
                return Err(error);
            }
            let repaired = model::repair_json(input.as_bytes());
            let repaired = String::from_utf8_lossy(&repaired);
            self.extract_values(&repaired).map(owned)
        });
        let Ok(extracted) = extracted else {
            let Some(dropped) = &self.malformed else { return true };
            dropped.inc();
            return false;
        };
        for (name, value) in extracted {
            row.extract(name, value);
        }
        true
    }
}

/// Extracted names and values. Strings borrow from the input where possible.
type Extracted<'s, 'd> = Vec<(Text<'s>, Value<'d>)>;

fn owned<'s>(extracted: Extracted<'s, '_>) -> Extracted<'s, 's> {
    let into_owned = |value| match value {
        Value::Text(text) => Value::Text(Text::Owned(Text::into_owned(text))),
        Value::Number(number) => Value::Number(number),
        Value::Bool(is_true) => Value::Bool(is_true),
        Value::Null => Value::Null,
    };
    extracted.into_iter().map(|(name, value)| (name, into_owned(value))).collect()
}

impl JsonStage {
    fn extract_values<'s, 'd>(&'s self, text: &'d str) -> Result<Extracted<'s, 'd>, serde_json::Error> {
        // Go decodes `null` into an empty map.
        let text = if text.trim_ascii() == "null" { "{}" } else { text };
        let mut extracted = Vec::with_capacity(self.fields.len());
        // A missing field is extracted as null, which shadows a label of the same name.
        extracted.extend(self.fields.iter().map(|(name, _)| (Text::from(name), Value::Null)));
        let mut json = serde_json::Deserializer::from_str(text);
        json.deserialize_map(FieldsVisitor { stage: self, extracted: &mut extracted })?;
        json.end()?;
        if !self.searches.is_empty() {
            let document = parse_document(text)?;
            // The fields that `regex` selects stay last, so that they take precedence.
            let mut matched = extracted.split_off(self.fields.len());
            for (name, search) in &self.searches {
                if let Some(result) = search.search(&document) {
                    extracted.push((name.into(), to_value(result)));
                }
            }
            extracted.append(&mut matched);
        }
        Ok(extracted)
    }
}

/// A visitor that collects the configured fields of an object.
struct FieldsVisitor<'s, 'f, 'd> {
    stage: &'s JsonStage,
    extracted: &'f mut Extracted<'s, 'd>,
}

impl<'d> Visitor<'d> for FieldsVisitor<'_, '_, 'd> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'d>>(self, mut map: M) -> Result<(), M::Error> {
        while let Some(JsonString(name)) = map.next_key()? {
            let is_matched = self.stage.regex.as_ref().is_some_and(|regex| regex.is_match(&name));
            let fields = self.stage.fields.iter().enumerate();
            let mut positions = fields.filter(|(_, (_, field))| is_same_name(field, &name)).peekable();
            if positions.peek().is_none() && !is_matched {
                map.next_value::<IgnoredAny>()?;
                continue;
            }
            let raw: &'d RawValue = map.next_value()?;
            let value = parse_value(raw.get()).map_err(<M::Error as de::Error>::custom)?;
            positions.for_each(|(index, _)| self.extracted[index].1 = value.clone());
            if is_matched {
                self.extracted.push((Text::Owned(name.into_owned()), value));
            }
        }
        Ok(())
    }
}

/// A string, borrowed if it has no escapes.
#[derive(serde::Deserialize)]
pub(super) struct JsonString<'d>(#[serde(borrow)] pub Text<'d>);

/// Converts the text of a valid JSON value.
fn parse_value(text: &str) -> Result<Value<'_>, serde_json::Error> {
    match text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(inner) if memchr::memchr(b'\\', inner.as_bytes()).is_none() => Ok(inner.into()),
        _ => parse_document(text).map(to_value),
    }
}

fn parse_document(text: &str) -> Result<Json_, serde_json::Error> {
    let mut document: Json_ = serde_json::from_str(text)?;
    correct_floats(&mut document, text)?;
    Ok(document)
}

/// Parses the floats in `value` again from its `text`, because `serde_json` can be wrong in the last digit.
/// The recursion is bounded by the nesting limit of `serde_json`.
fn correct_floats(value: &mut Json_, text: &str) -> Result<(), serde_json::Error> {
    if !contains_float(value) {
        return Ok(());
    }
    match value {
        Json_::Array(items) => {
            let texts: Vec<&RawValue> = serde_json::from_str(text)?;
            for (item, raw) in items.iter_mut().zip(texts) {
                correct_floats(item, raw.get())?;
            }
        }
        Json_::Object(fields) => {
            let texts: BTreeMap<String, &RawValue> = serde_json::from_str(text)?;
            for (name, raw) in texts {
                if let Some(field) = fields.get_mut(&name) {
                    correct_floats(field, raw.get())?;
                }
            }
        }
        number => {
            if let Ok(exact) = text.parse::<f64>() {
                *number = Json_::from(exact);
            }
        }
    }
    Ok(())
}

fn contains_float(value: &Json_) -> bool {
    match value {
        Json_::Array(items) => items.iter().any(contains_float),
        Json_::Object(fields) => fields.values().any(contains_float),
        other => other.is_f64(),
    }
}

/// Scalars keep their type; arrays and objects become JSON strings.
fn to_value(value: Json_) -> Value<'static> {
    match value {
        Json_::Null => Value::Null,
        Json_::Bool(is_true) => Value::Bool(is_true),
        Json_::Number(number) => {
            let magnitude = number.as_u64().or_else(|| number.as_i64().map(i64::unsigned_abs));
            if magnitude.is_some_and(|magnitude| magnitude > MAX_EXACT_INTEGER) {
                number.to_string().into()
            } else {
                Value::Number(number.as_f64().unwrap_or_default())
            }
        }
        Json_::String(text) => text.into(),
        other => encode(&other, Encoder::Iterator).into(),
    }
}

/// Each element of an array gets a copy of the line's structured metadata and extracted values, so the cost
/// is quadratic in the size of the line. These are the limits for all copies of one line together. The one
/// for values is higher because they are freed when an element leaves the pipeline.
const MAX_COPIED_METADATA: usize = 64 << 20;
const MAX_COPIED_VALUES: u64 = 16 << 30;

/// Splits a JSON array into one line per element. Other lines pass through unchanged.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "SplitJson::check")]
pub struct SplitJson {
    /// Name of the extracted value to parse. By default, the stage parses the line.
    pub source: Option<String>,
}

impl SplitJson {
    fn check(&self) -> Result<(), String> {
        if self.source.as_deref() == Some("") { Err("source must not be empty".to_owned()) } else { Ok(()) }
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<Splitter, BuildError> {
        let message = "stage.split_json forwarded an array unsplit because its elements would be too large";
        Ok(Splitter {
            source: self.source.clone(),
            empty: context.dropped_counter("empty_json_array")?,
            too_large: context.limit_warning("split_json_size", message)?,
        })
    }
}

pub(super) struct Splitter {
    source: Option<String>,
    empty: IntCounter,
    too_large: Warning,
}

fn is_too_large(row: &Row<'_>, copies: usize) -> bool {
    row.metadata_bytes().saturating_mul(copies) > MAX_COPIED_METADATA
        || (row.value_bytes() as u64).saturating_mul(copies as u64) > MAX_COPIED_VALUES
}

impl Stage for Splitter {
    fn run<'a>(&'a self, row: &mut Row<'a>, next: &mut dyn FnMut(&mut Row<'a>)) {
        let input = row.input(self.source.as_deref());
        let array = input.as_deref().filter(|text| text.trim_start().starts_with('['));
        match array.map(serde_json::from_str::<Vec<&RawValue>>) {
            Some(Ok(elements)) if elements.is_empty() => self.empty.inc(),
            Some(Ok(elements)) if is_too_large(row, elements.len()) => {
                self.too_large.add(1);
                next(row);
            }
            Some(Ok(elements)) => {
                for element in elements {
                    next(&mut row.with_line(element.get().to_owned().into()));
                }
            }
            _ => next(row),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{config_error, run};

    #[test]
    fn json_values_are_extracted() {
        let lines = [
            r#"{"level":"in\"fo","n":5,"f":1.5e3,"b":true,"o":{"z":[1,null]},"app.kubernetes":{"name":"x"}, "empty":null}"#,
            "no json",
            "[1]",
        ];
        let stages = r#"
            stage.json { expressions = {level = "", n = "", f = null, b = "b", o = "o", z = "o.z[0]", q = "\"app.kubernetes\".name", empty = "", app = ""} }
            stage.labels { values = {level = "", n = "", f = "", b = "", o = "", z = "", q = "", empty = "", app = ""} }
        "#;
        let out = run(stages, &lines);
        assert_eq!(
            out.labels(0),
            r#"{app="a", b="true", f="1500", level="in\"fo", n="5", o="{\"z\":[1,null]}", q="x", z="1"}"#
        );
        assert_eq!((out.labels(1), out.lines().len()), (r#"{app="a"}"#.into(), 3));
        let out = run(
            "stage.json {\nregex = \"^l\"\ndrop_malformed = true\n}\nstage.labels { values = {level = \"\"} }",
            &lines,
        );
        assert_eq!((out.lines().len(), out.labels(0)), (1, r#"{app="a", level="in\"fo"}"#.into()));
        assert!(out.is_acknowledged());
    }

    #[test]
    fn each_element_of_an_array_becomes_a_line() {
        let out = run("stage.split_json {}", &[r#" [{"a": 1}, "b"]"#, "[x", "c", "[]"]);
        assert_eq!(out.lines(), [r#"{"a": 1}"#, "\"b\"", "[x", "c"]);
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        assert_eq!(run("stage.json { expressions = {a = \"b-c\"} }", &["{\"b-c\": 1}"]).lines().len(), 1);
        assert!(config_error("stage.json {}").contains("expressions or regex is required"));
        assert!(
            config_error("stage.json { expressions = {a = \"b[\"} }").contains("invalid JMESPath expression")
        );
        assert!(config_error("stage.json { regex = \"(\" }").contains("missing closing )"));
    }

    #[test]
    fn lone_surrogate_does_not_prevent_extraction() {
        let stages = "stage.json { expressions = {a = \"\"} }\nstage.output { source = \"a\" }";
        assert_eq!(run(stages, &[r#"{"a":"cut \ud83d"}"#]).lines(), ["cut \u{fffd}"]);
        assert_eq!(run(stages, &[r#"{"a":"cut \uD83D"}"#]).lines(), ["cut \u{fffd}"]);
    }
}
