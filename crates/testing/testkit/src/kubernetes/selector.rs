//! Label and field selectors as the API server applies them.

use serde_json::Value;

/// Whether an object matches `labelSelector` and `fieldSelector`. An invalid selector yields the API server's
/// error message.
pub(super) fn matches_selectors(object: &Value, labels: &str, fields: &str) -> Result<bool, String> {
    for requirement in split(labels) {
        if !matches_label(&object["metadata"]["labels"], requirement)? {
            return Ok(false);
        }
    }
    for requirement in split(fields) {
        let (path, value, expected) = match requirement.split_once("!=") {
            Some((path, value)) => (path, value, false),
            None => {
                let (path, value) = requirement
                    .split_once('=')
                    .ok_or_else(|| format!("invalid field selector: {requirement}"))?;
                (path, value.trim_start_matches('='), true)
            }
        };
        let actual = path.trim().split('.').fold(object, |value, key| &value[key]);
        if (actual.as_str().unwrap_or_default() == value.trim()) != expected {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Splits a selector at the commas outside parentheses.
fn split(selector: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0;
    let parts = selector.split(move |character| {
        match character {
            '(' => depth += 1,
            ')' => depth -= 1,
            _ => {}
        }
        character == ',' && depth == 0
    });
    parts.map(str::trim).filter(|part| !part.is_empty())
}

fn matches_label(labels: &Value, requirement: &str) -> Result<bool, String> {
    let value = |key: &str| labels[key.trim()].as_str();
    if let Some((key, expected)) = requirement.split_once("!=") {
        return Ok(value(key) != Some(expected.trim()));
    }
    if let Some((key, expected)) = requirement.split_once('=') {
        return Ok(value(key) == Some(expected.trim_start_matches('=').trim()));
    }
    let Some((left, list)) = requirement.split_once('(') else {
        return Ok(match requirement.strip_prefix('!') {
            Some(key) => value(key).is_none(),
            None => value(requirement).is_some(),
        });
    };
    let is_in_set = |key: &str| {
        value(key).is_some_and(|value| list.trim_end_matches(')').split(',').any(|item| item.trim() == value))
    };
    match left.trim().rsplit_once(char::is_whitespace) {
        Some((key, "in")) => Ok(is_in_set(key)),
        Some((key, "notin")) => Ok(!is_in_set(key)),
        _ => Err(format!("unable to parse requirement: {requirement}")),
    }
}
