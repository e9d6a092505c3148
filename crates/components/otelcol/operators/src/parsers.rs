//! The operators that parse text into structured values, and the settings that they share.

use std::borrow::Cow;

use otlp::JsonNumbers;
use ottl::parsing::{self, Pattern};

use crate::compile::Transform;
use crate::entry::{Entry, Map, Value, expect_text, text_value, type_name};
use crate::field::{Field, Root};
use crate::record_fields;
use crate::settings::Settings;

/// The settings of every parser: its source, its destination, and the record fields to set from the result.
pub(crate) struct ParserSettings {
    from: Field,
    to: Field,
    body: Option<Field>,
    record_fields: Vec<Transform>,
}

impl ParserSettings {
    pub fn new(settings: &mut Settings) -> Result<Self, String> {
        let from = settings.field("parse_from")?.unwrap_or_else(|| Field::new(Root::Body, &[]));
        let to = settings.rootable_field("parse_to")?.unwrap_or_else(|| Field::new(Root::Attributes, &[]));
        let body = settings.field("body")?;
        if body.is_some() && to == Field::new(Root::Body, &[]) {
            return Err("`body` cannot be combined with `parse_to = \"body\"`".to_owned());
        }
        let record_fields = [
            settings.nested("timestamp", record_fields::time)?,
            settings.nested("severity", record_fields::severity)?,
            settings.nested("trace", record_fields::trace)?,
            settings.nested("scope_name", record_fields::scope_name)?,
        ];
        Ok(Self { from, to, body, record_fields: record_fields.into_iter().flatten().collect() })
    }

    /// Returns the text to parse.
    pub fn input<'e>(&self, entry: &'e Entry<'_>) -> Result<&'e str, String> {
        expect_text(self.from.require(entry)?)
    }

    /// Applies `parse` to the text. The value borrows from the receiver's input if the text does.
    pub fn parse<'a, T>(
        &self,
        entry: &Entry<'a>,
        parse: impl for<'t> FnOnce(&'t str) -> Result<(Value<'t>, T), String>,
    ) -> Result<(Value<'a>, T), String> {
        match self.from.require(entry)? {
            &Value::Text(Cow::Borrowed(text)) => parse(text),
            other => parse(expect_text(other)?).map(|(value, details)| (value.into_owned(), details)),
        }
    }

    /// Stores the parsed value and sets the record fields. An error in one field does not skip the others.
    pub fn store<'a>(&self, entry: &mut Entry<'a>, parsed: Value<'a>) -> Result<(), String> {
        self.to.set(entry, parsed)?;
        if let Some(body) = self.body.as_ref().and_then(|field| field.get(entry)).cloned() {
            entry.body = body;
        }
        let mut result = Ok(());
        for set_field in &self.record_fields {
            result = result.and(set_field(entry));
        }
        result
    }
}

/// Builds a parser. `parse` receives the text and the entry.
fn parser(
    settings: &mut Settings,
    parse: impl for<'t> Fn(&'t str, &Entry<'_>) -> Result<Value<'t>, String> + Send + Sync + 'static,
) -> Result<Transform, String> {
    let common = ParserSettings::new(settings)?;
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let (parsed, ()) = common.parse(entry, |text| Ok((parse(text, entry)?, ())))?;
        common.store(entry, parsed)
    }))
}

pub(crate) fn regex(settings: &mut Settings) -> Result<Transform, String> {
    let pattern = Pattern::new(&settings.required_text("regex")?)?;
    if pattern.names.iter().all(Option::is_none) {
        return Err("`regex` needs a named capture group, such as (?P<name>.*)".to_owned());
    }
    // A cache does not change the result.
    settings.take("cache");
    parser(settings, move |text, _| {
        let captures = pattern.regex.captures(text).ok_or("the regular expression does not match")?;
        let mut pairs = Map::with_capacity(pattern.names.len());
        for (name, group) in pattern.names.iter().zip(captures.iter()) {
            if let Some(name) = name {
                pairs.push((name.to_string().into(), group.map_or("", |group| group.as_str()).into()));
            }
        }
        Ok(Value::Map(pairs))
    })
}

pub(crate) fn json_object(text: &str, numbers: JsonNumbers) -> Result<Value<'_>, String> {
    match parsing::json(text, numbers)? {
        object @ Value::Map(_) => Ok(object),
        other => Err(format!("expected a JSON object, but found {}", type_name(&other))),
    }
}

pub(crate) fn json(settings: &mut Settings) -> Result<Transform, String> {
    let keeps_integers = settings.flag("parse_ints", false)?;
    let numbers = if keeps_integers { JsonNumbers::KeepIntegers } else { JsonNumbers::Doubles };
    parser(settings, move |text, _| json_object(text, numbers))
}

pub(crate) fn json_array(settings: &mut Settings) -> Result<Transform, String> {
    let header = settings.text("header", "")?;
    parser(settings, move |text, _| {
        let Value::List(mut values) = parsing::json(text, JsonNumbers::KeepIntegers)? else {
            return Err("expected a JSON array".to_owned());
        };
        for value in &mut values {
            if matches!(value, Value::Map(_)) {
                *value = text_value(&value.to_text());
            }
        }
        if header.is_empty() { Ok(Value::List(values)) } else { with_keys(header.split(','), values) }
    })
}

/// Pairs each value with a key.
pub(crate) fn with_keys<'k, 'a>(
    keys: impl Iterator<Item = &'k str>,
    values: Vec<Value<'a>>,
) -> Result<Value<'a>, String> {
    let keys: Vec<&str> = keys.collect();
    if keys.len() != values.len() {
        return Err(format!("expected {} values, but found {}", keys.len(), values.len()));
    }
    Ok(Value::Map(keys.into_iter().map(|key| key.to_owned().into()).zip(values).collect()))
}

pub(crate) fn csv(settings: &mut Settings) -> Result<Transform, String> {
    let delimiter = settings.text("delimiter", ",")?;
    let header_delimiter = settings.text("header_delimiter", &delimiter)?;
    if delimiter.chars().count() != 1 || header_delimiter.chars().count() != 1 {
        return Err("`delimiter` and `header_delimiter` must each be one character".to_owned());
    }
    let (header, attribute) = (settings.text("header", "")?, settings.text("header_attribute", "")?);
    if header.is_empty() == attribute.is_empty() {
        return Err("set exactly one of `header` and `header_attribute`".to_owned());
    }
    if !header.is_empty() && !header.contains(&header_delimiter) {
        return Err(format!("`header` does not contain the delimiter {header_delimiter:?}"));
    }
    let (is_lazy, ignores_quotes) =
        (settings.flag("lazy_quotes", false)?, settings.flag("ignore_quotes", false)?);
    if is_lazy && ignores_quotes {
        return Err("set only one of `lazy_quotes` and `ignore_quotes`".to_owned());
    }
    let attribute = Field::new(Root::Attributes, &[attribute.as_str()]);
    parser(settings, move |text, entry| {
        let header =
            if header.is_empty() { expect_text(attribute.require(entry)?)? } else { header.as_str() };
        let values: Vec<Value<'_>> = if ignores_quotes {
            text.split(delimiter.as_str()).map(Value::from).collect()
        } else {
            parsing::csv_row(text, &delimiter, is_lazy)?.into_iter().map(Value::from).collect()
        };
        with_keys(header.split(header_delimiter.as_str()), values)
    })
}

pub(crate) fn key_value(settings: &mut Settings) -> Result<Transform, String> {
    let (delimiter, pair_delimiter) =
        (settings.text("delimiter", "=")?, settings.text("pair_delimiter", " ")?);
    if delimiter == pair_delimiter {
        return Err("`delimiter` and `pair_delimiter` must differ".to_owned());
    }
    parser(settings, move |text, _| parsing::key_value(text, &delimiter, &pair_delimiter))
}

pub(crate) fn uri(settings: &mut Settings) -> Result<Transform, String> {
    parser(settings, |text, _| parsing::uri(text))
}
