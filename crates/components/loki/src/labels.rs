//! Label sets in the text format of Loki's push API: `{app="web", env="prod"}`. Values are Go string
//! literals.

use std::collections::BTreeMap;

use component::RelabelRules;
use model::LabelsBuilder;
pub(crate) use stages::names::{check_names, is_name};

/// The prefix of internal labels, which are not sent.
const INTERNAL_PREFIX: &str = "__";
/// The most labels that [`parse`] accepts. Inserting unsorted labels takes quadratic time.
const MAX_LABELS: usize = 1000;

/// Validates the label names in a map argument. The error starts with the name of the argument.
pub(crate) fn check_argument(argument: &str, labels: &BTreeMap<String, String>) -> Result<(), String> {
    check_names(labels.keys().map(String::as_str)).map_err(|error| format!("{argument}: {error}"))
}

/// Applies a source's relabeling rules, then removes labels that start with `__`. Returns `None` if the rules
/// drop the line or leave no labels.
pub(crate) fn apply_relabel_rules(
    mut labels: LabelsBuilder,
    rules: Option<&RelabelRules>,
) -> Option<LabelsBuilder> {
    if rules.is_some_and(|rules| !rules.apply(&mut labels)) || labels.is_empty() {
        return None;
    }
    labels.retain(|name, _| !name.starts_with(INTERNAL_PREFIX));
    Some(labels)
}

/// Formats the labels to send. Characters that Loki rejects in names become underscores, as in Loki's OTLP
/// ingestion. If the sanitized name already exists, the existing label wins.
pub(crate) fn text<'a>(labels: impl Iterator<Item = (&'a str, &'a str)> + Clone) -> String {
    let mut text = String::with_capacity(512);
    let mut append = |name: &str, value: &str| {
        text.push_str(if text.is_empty() { "{" } else { ", " });
        text.push_str(name);
        // Most values have nothing to escape. Without early exits, the check is vectorized.
        let is_literal = |byte: u8| (b' '..=b'~').contains(&byte) & (byte != b'"') & (byte != b'\\');
        if value.bytes().fold(true, |all, byte| all & is_literal(byte)) {
            text.push_str("=\"");
            text.push_str(value);
            text.push('"');
        } else {
            text.push('=');
            text.push_str(&syntax::quoted(value));
        }
    };

    let labels = labels.filter(|(name, _)| !name.starts_with(INTERNAL_PREFIX) && !name.is_empty());
    let mut invalid = Vec::new();
    for (name, value) in labels.clone() {
        if is_name(name) {
            append(name, value);
        } else {
            invalid.push((model::labels::sanitized(name), value));
        }
    }

    if !invalid.is_empty() {
        let valid = labels.map(|(name, _)| name).filter(|name| is_name(name));
        let mut used: Vec<&str> = valid.collect();
        for (name, value) in &invalid {
            if !used.contains(&name.as_str()) {
                append(name, value);
                used.push(name);
            }
        }
    }
    text.push_str(if text.is_empty() { "{}" } else { "}" });
    text
}

/// Parses a label set. Also accepts PromQL's quoted names, trailing comma and leading metric name.
///
/// # Errors
/// The text is invalid. The message includes the position.
pub(crate) fn parse(text: &str) -> Result<LabelsBuilder, String> {
    let syntax_error = |rest: &str, expected: &str| {
        let at = text.len() - rest.len();
        format!(
            "labels {text:.200?}: expected {expected} at position {}",
            at + 1,
            text = model::Truncated(&text)
        )
    };
    let mut labels = LabelsBuilder::default();
    let (metric, mut rest) = split_name(text.trim());
    if !metric.is_empty() {
        labels.set("__name__", metric);
    }
    rest = rest.trim_start().strip_prefix('{').ok_or_else(|| syntax_error(rest, "{"))?.trim_start();
    for _ in 0..=MAX_LABELS {
        if let Some(after) = rest.strip_prefix('}') {
            check_names(labels.iter().map(|(name, _)| name))?;
            return if after.trim().is_empty() { Ok(labels) } else { Err(syntax_error(after, "the end")) };
        }
        let (name, after) = match split_quoted(rest) {
            Some(quoted) => quoted,
            None => {
                let (name, after) = split_name(rest);
                (name.to_owned(), after)
            }
        };
        if name.is_empty() {
            return Err(syntax_error(rest, "a name"));
        }
        let value =
            after.trim_start().strip_prefix('=').ok_or_else(|| syntax_error(after, "="))?.trim_start();
        let (value, after) = split_quoted(value).ok_or_else(|| syntax_error(value, "a quoted value"))?;
        labels.set(&name, &value);
        rest = after.trim_start();
        match rest.strip_prefix(',') {
            Some(after) => rest = after.trim_start(),
            None if rest.starts_with('}') => {}
            None => return Err(syntax_error(rest, ", or }")),
        }
    }
    Err(syntax_error(rest, &format!("at most {MAX_LABELS} labels")))
}

/// Splits off a leading unquoted name.
fn split_name(text: &str) -> (&str, &str) {
    let is_name_char = |char: char| char.is_ascii_alphanumeric() || char == '_' || char == ':';
    text.split_at(text.find(|char| !is_name_char(char)).unwrap_or(text.len()))
}

/// Splits off and unescapes a leading string literal in any quote style.
fn split_quoted(text: &str) -> Option<(String, &str)> {
    let (literal, rest) = go_compat::string::split_literal(text)?;
    Some((String::from_utf8_lossy(&syntax::string_value(literal)).into_owned(), rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn read(text: &str) -> Result<Vec<(String, String)>, String> {
        parse(text).map(|labels| labels.iter().map(|(name, value)| (name.into(), value.into())).collect())
    }

    #[test]
    fn labels_are_formatted_for_loki() {
        let labels = [("__tenant_id__", "t"), ("app", "we\"b"), ("path", "C:\\x\n")];
        assert_eq!(text(labels.into_iter()), r#"{app="we\"b", path="C:\\x\n"}"#);
        let labels = [("a.b", "1"), ("a-b", "2"), ("c_d", "3"), ("c.d", "4")];
        assert_eq!(text(labels.into_iter()), r#"{c_d="3", a_b="1"}"#);
        assert_eq!(text([].into_iter()), "{}");
    }

    #[test]
    fn label_sets_from_clients_are_parsed() {
        let pairs = |pairs: &[(&str, &str)]| {
            Ok(pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
        };
        assert_eq!(read("{}"), pairs(&[]));
        assert_eq!(read(r#" { b = "2" ,a='1', } "#), pairs(&[("a", "1"), ("b", "2")]));
        assert_eq!(read(r#"up{"a_b"=`c\d`}"#), pairs(&[("__name__", "up"), ("a_b", "c\\d")]));
        assert_eq!(read(r#"{a="\u00fc\x41\""}"#), pairs(&[("a", "üA\"")]));
    }

    #[test]
    fn invalid_label_sets_are_rejected_with_their_position() {
        for (text, part) in [
            ("", "expected { at position 1"),
            ("{a}", "expected = at position 3"),
            ("{a=b}", "expected a quoted value at position 4"),
            ("{a=\"b", "expected a quoted value"),
            ("{a=\"b\" c=\"d\"}", "expected , or } at position 8"),
            ("{=\"b\"}", "expected a name"),
            ("{} x", "expected the end"),
            (format!("{{{}}}", "a=\"b\",".repeat(1001)).as_str(), "expected at most 1000 labels"),
            ("{a:b=\"c\"}", "invalid label name \"a:b\""),
            ("{\"k8s.pod\"=\"c\"}", "invalid label name \"k8s.pod\""),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.contains(part), "{text}: {error}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_values_round_trip(value in "\\PC*|.*") {
            let formatted = text([("a", value.as_str())].into_iter());
            let read = parse(&formatted).unwrap();
            prop_assert_eq!(read.get("a").unwrap_or_default(), value);
        }

        #[test]
        fn arbitrary_text_does_not_panic(text in ".*") {
            let _ = parse(&text);
        }
    }
}
