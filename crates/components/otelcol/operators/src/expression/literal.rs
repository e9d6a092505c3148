//! Number literals.

use crate::entry::Value;

/// The prefixes of integers that are not decimal, and their bases.
const RADIXES: [(&str, u32); 3] = [("0x", 16), ("0o", 8), ("0b", 2)];

/// Parses a token that starts with a digit. Underscores are ignored.
pub(super) fn parse_number(token: &str) -> Option<Value<'static>> {
    let digits = token.replace('_', "").to_ascii_lowercase();

    for (prefix, radix) in RADIXES {
        if let Some(digits) = digits.strip_prefix(prefix) {
            return i64::from_str_radix(digits, radix).ok().map(Value::Int);
        }
    }

    digits.parse().map(Value::Int).or_else(|_| digits.parse().map(Value::Double)).ok()
}
