//! Removes the data that an error quotes, for places that need no password, such as the labels of metrics.

use serde_json::Value;

/// The longest result. Receivers state the cause first.
const MAX_BYTES: usize = 200;
/// The fields in which JSON responses have their text.
pub(super) const MESSAGE_FIELDS: [&str; 3] = ["message", "error_message", "error"];
/// Replaces what is left out.
const OMISSION: char = '…';

/// Returns the first line of an error, without label sets, quoted values and the credentials in URLs.
pub(crate) fn without_data(message: &str) -> String {
    let message = with_json_unwrapped(message);
    let message = syntax::redact_urls(&message);
    let mut rest = message.lines().next().unwrap_or_default().chars();

    let mut text = String::new();
    while text.len() < MAX_BYTES
        && let Some(next) = rest.next()
    {
        // Within a word, a single quote is an apostrophe.
        let is_apostrophe = next == '\'' && text.ends_with(char::is_alphabetic);
        if is_apostrophe || !matches!(next, '"' | '\'' | '{') {
            text.push(next);
        } else {
            skip_enclosed(next, &mut rest);
            text.push(OMISSION);
        }
    }
    text
}

/// Skips the rest of a quoted value or a label set, given its `opening` character.
pub(super) fn skip_enclosed(opening: char, rest: &mut impl Iterator<Item = char>) {
    let closing = if opening == '{' { '}' } else { opening };

    let mut depth = 1;
    let mut is_in_value = false;
    while depth > 0
        && let Some(next) = rest.next()
    {
        match next {
            '\\' => drop(rest.next()),
            // Between single quotes, only a label set has values in double quotes.
            '{' if opening == '\'' => skip_enclosed('{', rest),
            '"' if opening == '{' => is_in_value = !is_in_value,
            _ if is_in_value => {}
            _ if next == closing => depth -= 1,
            _ if next == opening => depth += 1,
            _ => {}
        }
    }
}

/// Replaces a JSON response at the end of a message with its text.
fn with_json_unwrapped(message: &str) -> String {
    let unwrapped = message.find('{').and_then(|start| {
        let json = serde_json::Deserializer::from_str(&message[start..]).into_iter::<Value>().next()?.ok()?;

        Some(format!("{}{}", &message[..start], text_of(&json)?))
    });
    unwrapped.unwrap_or_else(|| message.to_owned())
}

/// Searches a JSON response for its text. The parser has limited its depth.
fn text_of(json: &Value) -> Option<&str> {
    match json {
        Value::Object(fields) => {
            let own = MESSAGE_FIELDS.iter().find_map(|name| fields.get(*name)?.as_str());
            own.or_else(|| fields.values().find_map(text_of))
        }
        Value::Array(elements) => elements.iter().find_map(text_of),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn cause_remains_without_the_quoted_data() {
        for (message, expected) in [
            (
                "status 400: A maximum of 200 points can't be exceeded.\nmore",
                "status 400: A maximum of 200 points can't be exceeded.",
            ),
            (
                r#"label value too long metric: "up{a=\"b\"}" label name: "a""#,
                "label value too long metric: … label name: …",
            ),
            (
                r#"entry for stream '{a="it's }"}' has timestamp too old"#,
                "entry for stream … has timestamp too old",
            ),
            (r#"out of order (series up{a="}"})"#, "out of order (series up…)"),
            (r#"status 400: {"errors":[{"error_message":"no \"a\" set"}]} (remark)"#, "status 400: no … set"),
            (r#"cut off: "secr"#, "cut off: …"),
        ] {
            assert_eq!(without_data(message), expected);
        }
    }

    proptest! {
        #[test]
        fn result_is_bounded_and_has_no_quotes(message in r#"[a "'{}\\é]{0,600}"#) {
            let text = without_data(&message);

            prop_assert!(text.len() < MAX_BYTES + 4);
            prop_assert_eq!(text.find(['"', '{']), None);
        }
    }
}
