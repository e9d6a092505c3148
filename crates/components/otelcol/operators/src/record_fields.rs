//! Sets the time, severity, trace context and scope of an entry. Each function builds an operator, or the
//! equivalent nested setting of a parser.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use data_encoding::HEXLOWER_PERMISSIVE;
use ottl::parsing::TimeParser;

use crate::compile::Transform;
use crate::entry::{Entry, Value, child, expect_text, severity_name, type_name};
use crate::field::{Field, Root};
use crate::settings::{Settings, mismatch};

const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// Converts to the range of an OTLP timestamp.
pub(crate) fn unix_nanos(nanos: i128) -> Result<u64, String> {
    u64::try_from(nanos).map_err(|_| "the time is out of range".to_owned())
}

pub(crate) fn time(settings: &mut Settings) -> Result<Transform, String> {
    let from = settings.required_field("parse_from")?;
    let (layout, location) = (settings.required_text("layout")?, settings.text("location", "")?);
    let mut parser = match settings.text("layout_type", "strptime")?.as_str() {
        "strptime" => TimeParser::new(&layout, &location)?,
        "gotime" => TimeParser::new(&layout.replace('%', "%%"), &location)?,
        "epoch" => return epoch_time(from, &layout),
        _ => return Err("`layout_type` must be strptime, gotime or epoch".to_owned()),
    };
    add_abbreviations(settings, &mut parser)?;

    Ok(Box::new(move |entry: &mut Entry<'_>| {
        entry.time = unix_nanos(parser.parse(expect_text(from.require(entry)?)?)?)?;
        Ok(())
    }))
}

/// Applies `time_zone_locations`, which maps the abbreviations that `%Z` reads to IANA time zones.
fn add_abbreviations(settings: &mut Settings, parser: &mut TimeParser) -> Result<(), String> {
    const KEY: &str = "time_zone_locations";

    let locations = match settings.take(KEY) {
        None => return Ok(()),
        Some(Value::Map(locations)) => locations,
        Some(other) => return Err(mismatch(KEY, "an object", &other)),
    };

    for (abbreviation, location) in &locations {
        let location = location.as_text().ok_or_else(|| mismatch(KEY, "an object of strings", location))?;
        parser.add_abbreviation(abbreviation, location).map_err(|error| format!("`{KEY}`: {error}"))?;
    }
    Ok(())
}

fn epoch_time(from: Field, layout: &str) -> Result<Transform, String> {
    // The number of decimal places of the unit, and whether seconds precede it.
    let (places, has_seconds): (u8, bool) = match layout {
        "s" => (0, false),
        "ms" => (3, false),
        "us" => (6, false),
        "ns" => (9, false),
        "s.ms" => (3, true),
        "s.us" => (6, true),
        "s.ns" => (9, true),
        _ => return Err("the `layout` of an epoch time must be s, ms, us, ns, s.ms, s.us or s.ns".to_owned()),
    };
    let unit = NANOS_PER_SECOND / 10_i128.pow(u32::from(places));
    let integer =
        |text: &str| text.parse::<i64>().map(i128::from).map_err(|_| "the time is not an epoch time");
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let text = match from.require(entry)? {
            Value::Text(text) => text.to_string(),
            Value::Int(number) if has_seconds => format!("{number}.0"),
            Value::Int(number) => number.to_string(),
            Value::Double(number) if has_seconds => {
                format!("{number:.digits$}", digits = usize::from(places))
            }
            Value::Double(number) => (*number as i64).to_string(),
            other => return Err(format!("expected an epoch time, but found {}", type_name(other))),
        };
        let (seconds, units) = if has_seconds {
            text.split_once('.').ok_or("the time has no decimal point")?
        } else {
            ("0", text.as_str())
        };
        entry.time = unix_nanos(integer(seconds)? * NANOS_PER_SECOND + integer(units)? * unit)?;
        Ok(())
    }))
}

/// Maps lowercase texts and numbers to severity numbers.
#[derive(Default)]
struct Severities {
    texts: HashMap<String, u8>,
    ranges: Vec<(RangeInclusive<i64>, u8)>,
}

impl Severities {
    fn preset(name: &str) -> Self {
        let mut severities = Self::default();
        if name == "none" {
            return severities;
        }
        for severity in 1..=24 {
            let text = severity_name(severity).to_ascii_lowercase();
            if !matches!(name, "otel" | "aliases") {
                severities.texts.insert(text.replace("warn", "warning").replace("error", "err"), severity);
            }
            severities.texts.insert(text, severity);
            severities.texts.insert(severity.to_string(), severity);
        }
        severities
    }

    fn add(&mut self, value: &Value<'_>, severity: u8) -> Result<(), String> {
        let range = match (value, child(value, "min"), child(value, "max")) {
            (Value::List(values), ..) => {
                return values.iter().try_for_each(|value| self.add(value, severity));
            }
            (Value::Int(number), ..) => *number..=*number,
            (Value::Text(text), ..) => match &**text {
                "2xx" => 200..=299,
                "3xx" => 300..=399,
                "4xx" => 400..=499,
                "5xx" => 500..=599,
                text => {
                    self.texts.insert(text.to_lowercase(), severity);
                    return Ok(());
                }
            },
            (_, Some(&Value::Int(min)), Some(&Value::Int(max))) => min.min(max)..=min.max(max),
            _ => return Err(mismatch("mapping", "strings, integers or { min = 1, max = 2 }", value)),
        };
        self.ranges.push((range, severity));
        Ok(())
    }

    /// Returns 0 for an unknown text.
    fn find(&self, text: &str) -> u8 {
        let number = text.parse::<i64>().ok();
        let range = number.and_then(|number| self.ranges.iter().find(|(range, _)| range.contains(&number)));
        range
            .map(|(_, severity)| severity)
            .or_else(|| self.texts.get(&text.to_lowercase()))
            .copied()
            .unwrap_or(0)
    }
}

pub(crate) fn severity(settings: &mut Settings) -> Result<Transform, String> {
    let from = settings.required_field("parse_from")?;
    let overwrites_text = settings.flag("overwrite_text", false)?;
    let mut severities = Severities::preset(&settings.text("preset", "default")?);
    match settings.take("mapping") {
        None => {}
        Some(Value::Map(levels)) => {
            let names = Severities::preset("otel");
            for (level, values) in &levels {
                severities.add(values, names.find(level))?;
            }
        }
        Some(other) => return Err(mismatch("mapping", "an object", &other)),
    }
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let text = match from.require(entry)? {
            Value::Text(text) => text.to_string(),
            Value::Int(number) => number.to_string(),
            Value::Double(number) if number.fract() == 0.0 => (*number as i64).to_string(),
            other => return Err(format!("expected a severity, but found {}", type_name(other))),
        };
        entry.severity = severities.find(&text);
        entry.severity_text =
            if overwrites_text && entry.severity != 0 { severity_name(entry.severity) } else { text };
        Ok(())
    }))
}

pub(crate) fn trace(settings: &mut Settings) -> Result<Transform, String> {
    let mut source = |key: &str| -> Result<Field, String> {
        let field = settings.nested(key, |nested| nested.field("parse_from"))?.flatten();
        Ok(field.unwrap_or_else(|| Field::new(Root::Body, &[key])))
    };
    let (trace_id, span_id, flags) = (source("trace_id")?, source("span_id")?, source("trace_flags")?);
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let mut result = Ok(());
        entry.trace_id = hex_field(&trace_id, entry, &mut result);
        entry.span_id = hex_field(&span_id, entry, &mut result);
        entry.trace_flags = hex_field::<1>(&flags, entry, &mut result).map_or(0, |[flags]| flags);
        result
    }))
}

/// Decodes a hexadecimal field, which is padded or truncated to `N` bytes. An error is stored in `result`.
fn hex_field<const N: usize>(
    field: &Field,
    entry: &Entry<'_>,
    result: &mut Result<(), String>,
) -> Option<[u8; N]> {
    let text = field.get(entry)?.to_text();
    let Ok(decoded) = HEXLOWER_PERMISSIVE.decode(text.as_bytes()) else {
        *result = Err(format!("{field} is not hexadecimal"));
        return None;
    };
    let bytes: [u8; N] = std::array::from_fn(|at| decoded.get(at).copied().unwrap_or(0));
    (bytes != [0; N]).then_some(bytes)
}

pub(crate) fn scope_name(settings: &mut Settings) -> Result<Transform, String> {
    let from = settings.required_field("parse_from")?;
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let name = expect_text(from.require(entry)?)?.to_owned();
        entry.scope_name = name;
        Ok(())
    }))
}
