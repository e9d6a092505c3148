//! Separates a receiver's own words from the data that it quotes, so that no label decides what an error means.

use super::quotes::{MESSAGE_FIELDS, skip_enclosed};

/// A gateway may wrap the JSON error of a receiver in its own.
const MAX_NESTING: usize = 3;

/// Returns an error with empty label sets and quotes, and without the metric name before a label set. Of a
/// JSON response, it returns only the messages.
#[must_use]
pub fn wording(text: &str) -> String {
    let unwrapped = std::iter::successors(Some(text.to_owned()), |outer| unwrap_json(outer));
    let text = unwrapped.take(1 + MAX_NESTING).last().unwrap_or_default();

    let mut rest = text.chars();
    let mut wording = String::new();
    while let Some(next) = rest.next() {
        // Within a word, a single quote is an apostrophe.
        let is_apostrophe = next == '\'' && wording.ends_with(char::is_alphabetic);
        match next {
            '{' => {
                let is_in_name = |c: char| c.is_alphanumeric() || matches!(c, '_' | ':' | '.');
                wording.truncate(wording.trim_end_matches(is_in_name).len());
                wording.push_str("{}");
            }
            '"' | '\'' if !is_apostrophe => wording.extend([next, next]),
            _ => {
                wording.push(next);
                continue;
            }
        }
        skip_enclosed(next, &mut rest);
    }
    wording
}

/// Returns the outermost messages of a JSON object, which may be cut off. Deeper fields may be labels.
pub(super) fn unwrap_json(text: &str) -> Option<String> {
    let mut rest = text.trim_start().strip_prefix('{')?.chars();
    let mut depth = 0_isize;
    let (mut key, mut is_value) = (String::new(), false);
    let mut messages = Vec::new();

    while let Some(next) = rest.next() {
        match next {
            '"' => {
                let start = rest.as_str();
                skip_enclosed('"', &mut rest);
                let string = unescape(&start[..start.len() - rest.as_str().len()]);

                if !is_value {
                    key = string;
                } else if MESSAGE_FIELDS.contains(&&*key) {
                    messages.push((depth, string));
                }
            }
            ':' => is_value = true,
            '{' => (depth, is_value) = (depth + 1, false),
            '}' => depth -= 1,
            ',' => is_value = false,
            _ => {}
        }
    }

    let outermost = messages.iter().map(|(depth, _)| *depth).min()?;
    messages.retain(|(depth, _)| *depth == outermost);
    Some(Vec::from_iter(messages.into_iter().map(|(_, message)| message)).join("\n"))
}

/// Decodes what follows the opening quote of a JSON string, even if its end is missing.
fn unescape(rest: &str) -> String {
    let decode = |end: &str| serde_json::from_str(&format!("\"{}{end}", rest.trim_end_matches('\\'))).ok();
    decode("").or_else(|| decode("\"")).unwrap_or_default()
}
