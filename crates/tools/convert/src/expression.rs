//! Converts YAML values to expressions of the type that their argument expects.

use std::collections::HashSet;

use syntax::{format_duration, is_identifier, parse_duration, quoted};

use super::deferred;
use super::yaml::{Node, Quoting, Value};

/// Converts a value for an argument of the given type.
pub fn expression(node: &Node, type_name: &str) -> String {
    match (&node.value, element_type(type_name, "list"), element_type(type_name, "map")) {
        (Value::Expression(text), ..) => text.clone(),
        // The source accepts both a YAML list and comma-separated items.
        (Value::Substitution(text), Some(item), _) => deferred::list(text, item),
        (Value::Substitution(text), None, None) if type_name == "any" => deferred::scalar(text),
        (Value::Substitution(text), None, item) => {
            let is_typed = item.is_some() || ["bool", "number"].contains(&type_name);
            if is_typed { format!("encoding.from_yaml({text})") } else { text.clone() }
        }
        (Value::List(items), item, _) => {
            list(items.iter().map(|node| expression(node, item.unwrap_or("any"))))
        }
        (Value::Scalar(..), Some(_), _) if node.is_null() => "[]".to_owned(),
        (Value::Scalar(..), Some(item), _) => list([expression(node, item)]),
        // A key without a value, as in `labels: { level: }`.
        (Value::Scalar(..), None, _) if node.is_null() => "\"\"".to_owned(),
        (Value::Scalar(..), None, _) if type_name == "bool" && node.as_bool().is_some() => {
            node.as_bool().unwrap_or_default().to_string()
        }
        (Value::Scalar(text, quoting), None, _) => scalar(text, *quoting, type_name),
        // Prometheus' form of header values: `{ values: [a], secrets: [b] }`.
        (Value::Map(section), Some(item), _) => {
            let lists = section.0.iter().map(|(_, node)| node.clone().items());
            list(lists.flatten().map(|node| expression(&node, item)))
        }
        (Value::Map(section), None, item) => {
            let item = item.unwrap_or("any");
            object(section.0.iter().map(|(name, node)| (name.clone(), expression(node, item))))
        }
    }
}

/// Returns the element type, such as `string` for `list(string)`.
fn element_type<'a>(type_name: &'a str, outer: &str) -> Option<&'a str> {
    type_name.strip_prefix(outer)?.strip_prefix('(')?.strip_suffix(')')
}

fn scalar(text: &str, quoting: Quoting, type_name: &str) -> String {
    match type_name {
        "duration" => quoted(&duration(text)),
        "number" | "any" if quoting == Quoting::Plain && is_plain_literal(text) => text.to_owned(),
        "number" => yaml_integer(text).map_or_else(|| quoted(text), |number| number.to_string()),
        _ => quoted(text),
    }
}

/// Parses the notations of YAML that the configuration language lacks: `10_000` and `0x10`.
fn yaml_integer(text: &str) -> Option<u64> {
    let digits = text.replace('_', "");

    match digits.strip_prefix("0x") {
        Some(hex) => u64::from_str_radix(hex, 16).ok(),
        None => digits.parse().ok().filter(|_| text.contains('_')),
    }
}

/// Whether the text is also a valid boolean or number literal in the configuration language.
fn is_plain_literal(text: &str) -> bool {
    ["true", "false"].contains(&text)
        || text.starts_with(|first: char| first.is_ascii_digit() || first == '-')
            && text.parse::<f64>().is_ok_and(f64::is_finite)
}

/// Prometheus' `1d12h` and Go's `90s` as Go writes them: `36h0m0s`, `1m30s`.
fn duration(text: &str) -> String {
    let parsed = model::duration::parse(text).or_else(|| parse_duration(text).ok());
    parsed.map_or_else(|| text.to_owned(), format_duration)
}

/// Converts a Promtail size, which is case-insensitive and always in powers of 1024: `1kB` is `"1KiB"`.
pub fn size(text: &str) -> String {
    parse_size(text).unwrap_or_else(|| quoted(text))
}

/// The same, but returns `None` for an invalid size.
pub fn parse_size(text: &str) -> Option<String> {
    let unit = text.trim_start_matches(|character: char| character.is_ascii_digit() || character == '.');
    let prefix = unit.trim().to_lowercase();
    let prefix = prefix.trim_end_matches('b').trim_end_matches('i');
    let power = ["", "k", "m", "g", "t"].iter().position(|candidate| *candidate == prefix);
    let number = text[..text.len() - unit.len()].parse::<f64>().ok().filter(|size| *size >= 0.0);
    let (power, number) = (power?, number?);
    let mut bytes = (number * 1024_f64.powi(power as i32)) as u64; // truncated, as in Promtail
    let mut formatted = String::new();
    for (shift, unit) in [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB"), (0, "B")] {
        if bytes >> shift > 0 {
            formatted += &format!("{}{unit}", bytes >> shift);
            bytes &= (1 << shift) - 1;
        }
    }
    Some(quoted(if formatted.is_empty() { "0B" } else { &formatted }))
}

/// A string that is built from literal text and expressions.
#[derive(Default)]
pub struct Concatenation {
    /// The operands before `text`.
    operands: Vec<String>,
    /// The literal text after the last expression.
    text: String,
}

impl Concatenation {
    /// Appends literal text.
    pub fn push_text(&mut self, text: &str) {
        self.text += text;
    }

    /// Appends a string expression.
    pub fn push_expression(&mut self, expression: String) {
        self.end_text();
        self.operands.push(expression);
    }

    /// Returns a string if all parts are literal, and otherwise an expression.
    pub fn into_value(mut self) -> Value {
        if self.operands.is_empty() {
            return Value::text(self.text);
        }

        self.end_text();
        Value::Expression(self.operands.join(" + "))
    }

    fn end_text(&mut self) {
        if !self.text.is_empty() {
            self.operands.push(quoted(&std::mem::take(&mut self.text)));
        }
    }
}

/// Returns the `replacement` of a relabeling rule that writes a value unchanged, and optionally `suffix`.
pub fn literal_replacement(value: &Node, suffix: &str) -> Value {
    let mut replacement = Concatenation::default();
    match &value.value {
        Value::Scalar(text, _) => replacement.push_text(&text.replace('$', "$$")),
        _ => {
            let text = expression(value, "string");
            replacement.push_expression(format!("string.replace({text}, \"$\", \"$$\")"));
        }
    }

    replacement.push_text(suffix);
    replacement.into_value()
}

/// `[a, b]`
pub fn list(items: impl IntoIterator<Item = String>) -> String {
    format!("[{}]", items.into_iter().collect::<Vec<_>>().join(", "))
}

/// Formats `{ name = value, … }`, sorted by name, with one field per line.
pub fn object(pairs: impl Iterator<Item = (String, String)>) -> String {
    let key = |name: String| if is_identifier(&name) { name } else { quoted(&name) };
    let mut pairs: Vec<_> = pairs.collect();
    pairs.sort();
    let lines: String =
        pairs.into_iter().map(|(name, value)| format!("{} = {value},\n", key(name))).collect();
    if lines.is_empty() { "{}".to_owned() } else { format!("{{\n{lines}}}") }
}

/// Concatenates lists of targets.
pub fn concat_targets(lists: &[String]) -> String {
    match lists {
        [] => "[]".to_owned(),
        [single] => single.clone(),
        many => format!("array.concat(\n{},\n)", many.join(",\n")),
    }
}

/// Converts a name to a component label as Alloy's converters do: `_` replaces invalid characters and
/// precedes a leading digit.
pub fn to_label(name: &str) -> String {
    let mut label: String = name
        .chars()
        .map(|character| if character.is_ascii_alphanumeric() { character } else { '_' })
        .collect();
    if label.starts_with(|first: char| first.is_ascii_digit()) || label.is_empty() {
        label.insert(0, '_');
    }
    label
}

/// Adds a numeric suffix to all labels but the first.
pub fn numbered(label: &str, index: usize) -> String {
    if index == 0 { label.to_owned() } else { format!("{label}_{}", index + 1) }
}

/// Makes a label unique, since two names may convert to the same label.
pub fn unique_label(label: String, used: &mut HashSet<String>) -> String {
    let mut numbered = (2..).map(|number| format!("{label}_{number}"));
    let mut candidate = label.clone();
    while !used.insert(candidate.clone()) {
        candidate = numbered.next().unwrap_or_default();
    }
    candidate
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_formatted_for_their_argument_type() {
        let parsed = |text: &str| super::super::yaml::read(text).unwrap();
        for (written, type_name, expected) in [
            ("1d12h", "duration", "\"36h0m0s\""),
            ("200us", "duration", "\"200\u{b5}s\""),
            ("10", "number", "10"),
            ("10", "string", "\"10\""),
            ("'true'", "any", "\"true\""),
            ("yes", "bool", "true"),
            ("Off", "bool", "false"),
            ("yes", "string", "\"yes\""),
            ("nan", "any", "\"nan\""),
            ("one", "list(string)", "[\"one\"]"),
            ("[a, 2]", "list(string)", "[\"a\", \"2\"]"),
            ("{b: 1, a-b: 2}", "map(string)", "{\n\"a-b\" = \"2\",\nb = \"1\",\n}"),
            ("{h: {values: [a], secrets: [b]}}", "map(list(secret))", "{\nh = [\"a\", \"b\"],\n}"),
        ] {
            assert_eq!(expression(&parsed(written), type_name), expected);
        }
    }

    #[test]
    fn sizes_are_powers_of_1024() {
        for (written, expected) in [
            ("1kB", "1KiB"),
            ("256kb", "256KiB"),
            ("2M", "2MiB"),
            ("2048", "2KiB"),
            ("1500", "1KiB476B"),
            ("0", "0B"),
            ("1.21GigaWatts", "1.21GigaWatts"),
        ] {
            assert_eq!(size(written), quoted(expected));
        }
    }

    #[test]
    fn any_name_becomes_a_label() {
        for (name, label) in [("a-b c", "a_b_c"), ("1st", "_1st"), ("", "_"), ("é", "_")] {
            assert_eq!(to_label(name), label);
        }
    }
}
