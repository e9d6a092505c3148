//! Reads and edits a W3C trace state (<https://www.w3.org/TR/trace-context/#tracestate-header>).

const MAX_MEMBERS: usize = 32;

/// Returns the keys and values, or `None` if the state is invalid.
pub(crate) fn members(state: &str) -> Option<Vec<(&str, &str)>> {
    let mut members: Vec<(&str, &str)> = Vec::new();
    for member in state.split(',').filter(|member| !member.is_empty()) {
        let (key, value) = member.trim_matches([' ', '\t']).split_once('=')?;
        let is_duplicate = members.iter().any(|(other, _)| *other == key);
        if is_duplicate || members.len() == MAX_MEMBERS || !is_key(key) || !is_value(value) {
            return None;
        }
        members.push((key, value));
    }
    Some(members)
}

/// Returns the number of spans that a span represents, according to its sampling threshold
/// (<https://opentelemetry.io/docs/specs/otel/trace/tracestate-probability-sampling/>), or `None` if the
/// state is invalid.
pub(crate) fn adjusted_count(state: &str) -> Option<f64> {
    const DIGITS: usize = 14;
    const RANGE: u64 = 1 << (4 * DIGITS);
    let fields = members(state)?.into_iter().find(|(key, _)| *key == "ot").map_or("", |(_, value)| value);
    let Some(digits) = fields.split(';').find_map(|field| field.strip_prefix("th:")) else {
        return Some(1.0);
    };
    // Trailing zeros are omitted.
    let omitted = DIGITS.checked_sub(digits.len())?;
    let threshold = u64::from_str_radix(digits, 16).ok()? << (4 * omitted);
    Some(RANGE as f64 / (RANGE - threshold) as f64)
}

/// Returns the state with the member at its front, or `None` if the state or the member is invalid.
pub(crate) fn insert(state: &str, key: &str, value: &str) -> Option<String> {
    if !is_key(key) || !is_value(value) {
        return None;
    }
    let mut result = format!("{key}={value}");
    for (name, text) in members(state)?.into_iter().filter(|(name, _)| *name != key).take(MAX_MEMBERS - 1) {
        result.push_str(&format!(",{name}={text}"));
    }
    Some(result)
}

fn is_key(key: &str) -> bool {
    match key.split_once('@') {
        Some((tenant, system)) => is_tenant(tenant) && is_name(system, 14),
        None => is_name(key, 256),
    }
}

/// Unlike a name, a tenant may start with a digit.
fn is_tenant(part: &str) -> bool {
    part.len() <= 241
        && part.starts_with(|first: char| first.is_ascii_lowercase() || first.is_ascii_digit())
        && part.bytes().all(is_key_byte)
}

fn is_name(part: &str, max_len: usize) -> bool {
    part.len() <= max_len
        && part.starts_with(|first: char| first.is_ascii_lowercase())
        && part.bytes().all(is_key_byte)
}

fn is_key_byte(byte: u8) -> bool {
    matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-' | b'*' | b'/')
}

fn is_value(value: &str) -> bool {
    (1..=256).contains(&value.len())
        && !value.ends_with(' ')
        && value.bytes().all(|byte| matches!(byte, b' '..=b'~') && !matches!(byte, b',' | b'='))
}
