//! Validation of label names.

/// Returns whether `text` is a valid Loki label name. Loki rejects a whole request that contains an invalid
/// one (<https://grafana.com/docs/loki/latest/get-started/labels/#label-format>).
#[must_use]
pub fn is_name(text: &str) -> bool {
    let is_valid_byte = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    text.bytes().all(is_valid_byte) && text.bytes().next().is_some_and(|first| !first.is_ascii_digit())
}

/// Validates label names.
///
/// # Errors
/// Returns an error for the first invalid name.
pub fn check_names<'a>(mut names: impl Iterator<Item = &'a str>) -> Result<(), String> {
    match names.find(|name| !is_name(name)) {
        Some(name) => Err(format!(
            "invalid label name {name:.100?}: Loki allows only letters, digits and _",
            name = model::Truncated(&name)
        )),
        None => Ok(()),
    }
}
