//! The operators that add, move, remove and rewrite fields.

use ottl::parsing::Pattern;

use crate::compile::Transform;
use crate::entry::{Entry, Value, expect_text, type_name};
use crate::expression::Expression;
use crate::field::Field;
use crate::parsers::with_keys;
use crate::settings::{Settings, missing};

/// The control sequences of ECMA-48, section 5.4.
const ANSI_CONTROL_SEQUENCES: &str = r"\x1B\[[0-?]*[ -/]*[@-~]";

pub(crate) fn noop(_: &mut Settings) -> Result<Transform, String> {
    Ok(Box::new(|_: &mut Entry<'_>| Ok(())))
}

pub(crate) fn add(settings: &mut Settings) -> Result<Transform, String> {
    let field = settings.required_field("field")?;
    let value = settings.take("value").ok_or_else(|| missing("value"))?;
    let source = value.as_text().and_then(|text| text.strip_prefix("EXPR(")?.strip_suffix(')'));
    let expression =
        source.map(Expression::parse).transpose().map_err(|error| format!("`value`: {error}"))?;
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let value = match &expression {
            Some(expression) => expression.evaluate(entry)?.into_owned().into_owned(),
            None => value.clone(),
        };
        field.set(entry, value)
    }))
}

pub(crate) fn copy(settings: &mut Settings) -> Result<Transform, String> {
    let (from, to) = (settings.required_field("from")?, settings.required_field("to")?);
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let value = from.require(entry)?.clone();
        to.set(entry, value)
    }))
}

pub(crate) fn move_field(settings: &mut Settings) -> Result<Transform, String> {
    let (from, to) = (settings.required_field("from")?, settings.required_field("to")?);
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let value = from.remove(entry).ok_or_else(|| from.missing())?;
        to.set(entry, value)
    }))
}

pub(crate) fn remove(settings: &mut Settings) -> Result<Transform, String> {
    let field = settings.rootable_field("field")?.ok_or_else(|| missing("field"))?;
    Ok(Box::new(move |entry: &mut Entry<'_>| field.remove(entry).map(drop).ok_or_else(|| field.missing())))
}

pub(crate) fn retain(settings: &mut Settings) -> Result<Transform, String> {
    let fields = settings.texts("fields")?;
    let fields: Vec<Field> = fields
        .iter()
        .map(|text| Field::parse(text).and_then(Field::require_key))
        .collect::<Result<_, _>>()?;
    if fields.is_empty() {
        return Err(missing("fields"));
    }
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let values: Vec<Option<Value<'_>>> = fields.iter().map(|field| field.get(entry).cloned()).collect();
        // A root that no field refers to is kept whole.
        for field in &fields {
            Field::new(field.root, &[]).remove(entry);
        }
        for (field, value) in fields.iter().zip(values) {
            if let Some(value) = value {
                field.set(entry, value)?;
            }
        }
        Ok(())
    }))
}

pub(crate) fn flatten(settings: &mut Settings) -> Result<Transform, String> {
    let field = settings.required_field("field")?;
    let mut parent = field.clone();
    parent.keys.pop();
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let value = field.require(entry)?;
        if !matches!(value, Value::Map(_)) {
            return Err(format!("expected a map, but found {}", type_name(value)));
        }
        let value = field.remove(entry).unwrap_or_default();
        parent.set(entry, value)
    }))
}

pub(crate) fn assign_keys(settings: &mut Settings) -> Result<Transform, String> {
    let (field, keys) = (settings.required_field("field")?, settings.texts("keys")?);
    if keys.is_empty() {
        return Err(missing("keys"));
    }
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let map = match field.require(entry)? {
            Value::List(values) => with_keys(keys.iter().map(String::as_str), values.clone())?,
            other => return Err(format!("expected a list, but found {}", type_name(other))),
        };
        field.set(entry, map)
    }))
}

/// Builds an operator that rewrites a string field. It skips entries without the field.
fn rewrite(field: Field, edit: impl Fn(&str) -> Result<String, String> + Send + Sync + 'static) -> Transform {
    Box::new(move |entry: &mut Entry<'_>| {
        let Some(value) = field.get(entry) else { return Ok(()) };
        let text = edit(expect_text(value)?)?;
        field.set(entry, text.into())
    })
}

pub(crate) fn unquote(settings: &mut Settings) -> Result<Transform, String> {
    Ok(rewrite(settings.required_field("field")?, |text| {
        let unquoted = go_compat::string::unquote(text).map_err(|error| error.to_string())?;
        // As in Go, single quotes enclose one character.
        if text.starts_with('\'') && unquoted.chars().count() != 1 {
            return Err("single quotes must enclose one character".to_owned());
        }
        Ok(unquoted)
    }))
}

pub(crate) fn regex_replace(settings: &mut Settings) -> Result<Transform, String> {
    let (regex, name) = (settings.text("regex", "")?, settings.text("regex_name", "")?);
    let pattern = match (regex.is_empty(), name.as_str()) {
        (false, "") => Pattern::new(&regex)?,
        (true, "ansi_control_sequences") => Pattern::new(ANSI_CONTROL_SEQUENCES)?,
        _ => return Err("set either `regex`, or `regex_name = \"ansi_control_sequences\"`".to_owned()),
    };
    let template = settings.text("replace_with", "")?;
    Ok(rewrite(settings.required_field("field")?, move |text| {
        let (mut out, mut end) = (String::with_capacity(text.len()), 0);
        for captures in pattern.regex.captures_iter(text) {
            let Some(found) = captures.get(0) else { continue };
            out.push_str(&text[end..found.start()]);
            pattern.expand(&template, &captures, &mut out);
            end = found.end();
        }
        out.push_str(&text[end..]);
        Ok(out)
    }))
}

/// Strings are always valid, because the receivers replace invalid bytes when they decode their input.
pub(crate) fn sanitize_utf8(settings: &mut Settings) -> Result<Transform, String> {
    settings.field("field")?;
    noop(settings)
}
