//! `string.*`: string functions with Go's semantics.

use std::collections::BTreeSet;

use super::{Arguments, sprintf};
use crate::eval::MAX_TEXT_BYTES;
use crate::value::{CallError, Secret, Value};

fn text(text: impl AsRef<str>) -> Value {
    Value::String(text.as_ref().into())
}

/// Builds a string of a known length, unless it would exceed the size limit.
fn bounded(length: usize, build: impl FnOnce() -> String) -> Result<Value, CallError> {
    if length > MAX_TEXT_BYTES {
        return Err(CallError::Other(format!("result exceeds {MAX_TEXT_BYTES} bytes")));
    }
    Ok(text(build()))
}

/// `format(format, arguments…)`: Go's `Sprintf`, which never fails. If an argument contains a secret, the
/// result is a secret, whereas Alloy would reveal it.
pub(super) fn format(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let Some((_, rest)) = arguments.0.split_first() else {
        return Err(CallError::ArityAtLeast { expected: 1, got: 0 });
    };
    let format: String = arguments.get(0)?;
    let formatted = sprintf::sprintf(&format, rest);
    if formatted.len() > MAX_TEXT_BYTES {
        return Err(CallError::Other(format!("result exceeds {MAX_TEXT_BYTES} bytes")));
    }
    let is_secret = rest.iter().any(sprintf::contains_secret);
    Ok(if is_secret { Value::Secret(Secret::new(formatted)) } else { text(formatted) })
}

/// `join(texts, separator)`
pub(super) fn join(arguments: Arguments<'_>) -> Result<Value, CallError> {
    arguments.values::<2>()?;
    let parts: Vec<String> = arguments.get(0)?;
    let separator: String = arguments.get(1)?;
    let length = parts.iter().map(|part| part.len() + separator.len()).sum();
    bounded(length, || parts.join(&separator))
}

/// `replace(text, old, new)`: replaces all occurrences. An empty `old` matches around every character.
pub(super) fn replace(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [input, old, new] = arguments.strings()?;
    let occurrences = input.matches(&*old).count();
    let length =
        (input.len() - occurrences * old.len()).saturating_add(occurrences.saturating_mul(new.len()));
    bounded(length, || input.replace(&*old, &new))
}

/// `split(text, separator)`: an empty separator splits into characters.
pub(super) fn split(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [input, separator] = arguments.strings()?;
    let parts: Vec<Value> = if separator.is_empty() {
        input.chars().map(|character| text(character.encode_utf8(&mut [0; 4]))).collect()
    } else {
        input.split(&*separator).map(text).collect()
    };
    Ok(Value::array(parts))
}

/// `to_lower(text)`: character by character, as Go does.
pub(super) fn to_lower(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [input] = arguments.strings()?;
    Ok(text(
        input
            .chars()
            .map(|character| character.to_lowercase().next().unwrap_or(character))
            .collect::<String>(),
    ))
}

/// `to_upper(text)`: character by character, as Go does. A character that would expand to several is
/// unchanged.
pub(super) fn to_upper(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [input] = arguments.strings()?;
    let upper = |character: char| {
        let mut mapped = character.to_uppercase();
        // Greek letters with an iota subscript expand, but also have a single-character mapping.
        let offset = match character {
            _ if mapped.len() == 1 => return mapped.next().unwrap_or(character),
            '\u{1f80}'..='\u{1f87}' | '\u{1f90}'..='\u{1f97}' | '\u{1fa0}'..='\u{1fa7}' => 8,
            '\u{1fb3}' | '\u{1fc3}' | '\u{1ff3}' => 9,
            _ => 0,
        };
        char::from_u32(u32::from(character) + offset).unwrap_or(character)
    };
    Ok(text(input.chars().map(upper).collect::<String>()))
}

/// `trim(text, cutset)`: removes all characters in `cutset` from both ends.
pub(super) fn trim(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [input, cutset] = arguments.strings()?;

    // Searching the text of a long cutset for each character would take quadratic time.
    let cutset: BTreeSet<char> = cutset.chars().collect();
    Ok(text(input.trim_matches(|character| cutset.contains(&character))))
}

/// `trim_prefix(text, prefix)`: removes the prefix once.
pub(super) fn trim_prefix(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [input, prefix] = arguments.strings()?;
    Ok(text(input.strip_prefix(&*prefix).unwrap_or(&input)))
}

/// `trim_suffix(text, suffix)`: removes the suffix once.
pub(super) fn trim_suffix(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [input, suffix] = arguments.strings()?;
    Ok(text(input.strip_suffix(&*suffix).unwrap_or(&input)))
}

/// `trim_space(text)`
pub(super) fn trim_space(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [input] = arguments.strings()?;
    Ok(text(input.trim()))
}
