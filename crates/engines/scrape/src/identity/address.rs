//! Builds target URLs with the same path and query escaping as Prometheus (Go's `net/url`). Also redacts URLs
//! and labels for display, because probing exporters receive URLs with passwords.

use std::borrow::Cow;
use std::collections::BTreeMap;

use model::Labels;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use syntax::is_secret_parameter;

/// The characters that Go escapes in the name or value of a parameter.
const QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// The characters that Go escapes in a path.
const PATH: &AsciiSet = &QUERY
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b'/')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');

/// Returns `scheme://address/path?params`, with the parameters in name order.
#[must_use]
pub fn url(scheme: &str, address: &str, path: &str, params: &BTreeMap<&str, Vec<&str>>) -> String {
    let mut url = format!("{scheme}://{address}");
    if !path.is_empty() && !path.starts_with('/') {
        url.push('/');
    }
    url.extend(utf8_percent_encode(path, PATH));

    let pairs = params.iter().flat_map(|(name, values)| values.iter().map(move |value| (name, value)));
    for (index, (name, value)) in pairs.enumerate() {
        url.push(if index == 0 { '?' } else { '&' });
        escape_query(name, &mut url);
        url.push('=');
        escape_query(value, &mut url);
    }
    url
}

/// Builds the URL with its secrets redacted. Returns `None` if the URL cannot contain any.
#[must_use]
pub fn redacted_url(
    scheme: &str,
    address: &str,
    path: &str,
    params: &BTreeMap<&str, Vec<&str>>,
) -> Option<String> {
    let has_secret_parameter = params.iter().any(|(name, values)| {
        is_secret_parameter(name) || values.iter().any(|value| redact_parameter(name, value) != *value)
    });
    if !has_secret_parameter && redact_value(address) == address && redact_value(path) == path {
        return None;
    }

    let mut masked: BTreeMap<&str, Vec<Cow<'_, str>>> = BTreeMap::new();
    for (name, values) in params {
        masked.insert(*name, values.iter().map(|value| redact_parameter(name, value)).collect());
    }

    let params = masked.iter().map(|(name, values)| (*name, values.iter().map(|value| &**value).collect()));
    Some(url(scheme, &redact_value(address), &redact_value(path), &params.collect()))
}

fn may_have_secret(value: &str) -> bool {
    // `nginx:1.27@sha256:…` resembles credentials.
    value.contains(['@', '?']) && !value.contains("@sha256:")
}

/// Redacts the password and the secret query parameters of an address, and the registered secrets.
#[must_use]
pub fn redact_value(value: &str) -> Cow<'_, str> {
    if may_have_secret(value) { syntax::mask_passwords(value) } else { syntax::mask_known_secrets(value) }
}

fn redact_parameter<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    let is_secret = is_secret_parameter(name) || syntax::is_known_parameter(name, value);
    if is_secret { "x".repeat(value.chars().count()).into() } else { redact_value(value) }
}

/// Redacts the secrets in a label value.
#[must_use]
pub fn redact_label<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    // This also matches the annotations from which `__param_` labels are derived.
    match name.rsplit_once("_param_") {
        Some((_, parameter)) => redact_parameter(parameter, value),
        None => redact_value(value),
    }
}

/// Redacts the secrets in all label values.
#[must_use]
pub fn redact_labels(labels: &Labels) -> Labels {
    if labels.iter().all(|(name, value)| redact_label(name, value) == value) {
        return labels.clone();
    }
    labels.iter().map(|(name, value)| (name, redact_label(name, value).into_owned())).collect()
}

fn escape_query(text: &str, into: &mut String) {
    for (index, part) in text.split(' ').enumerate() {
        if index > 0 {
            into.push('+');
        }
        into.extend(utf8_percent_encode(part, QUERY));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_in_labels_are_redacted() {
        for (value, expected) in [
            ("http://me:hunter2@db/x", "http://me:xxxxxxx@db/x"),
            ("me:hunter2@db:5432", "me:xxxxxxx@db:5432"),
            ("me@example.org", "me@example.org"),
            ("nginx:1.27@sha256:ab", "nginx:1.27@sha256:ab"),
        ] {
            let labels: Labels = [("a", value)].into_iter().collect();
            assert_eq!(redact_labels(&labels).get("a"), Some(expected));
        }
    }

    #[test]
    fn only_characters_that_go_allows_stay_unescaped() {
        for byte in 0..=127 {
            let text = char::from(byte).to_string();
            let escaped_unless = |allowed: &[u8]| {
                let is_allowed = byte.is_ascii_alphanumeric() || allowed.contains(&byte);
                if is_allowed { text.clone() } else { format!("%{byte:02X}") }
            };
            let path = escaped_unless(b"-_.~$&+,/:;=@");
            let query = if byte == b' ' { "+".to_owned() } else { escaped_unless(b"-_.~") };

            let params = BTreeMap::from([(&*text, vec![&*text])]);
            assert_eq!(
                url("http", "h", &format!("/{text}"), &params),
                format!("http://h/{path}?{query}={query}")
            );
        }
    }

    #[test]
    fn urls_are_escaped_like_go() {
        let none = BTreeMap::new();
        assert_eq!(url("http", "h:80", "/metrics", &none), "http://h:80/metrics");
        assert_eq!(
            url("https", "[::1]:9", "a b?c%/$&+,:;=@~", &none),
            "https://[::1]:9/a%20b%3Fc%25/$&+,:;=@~"
        );
        assert_eq!(url("http", "h", "", &none), "http://h");
        let params = BTreeMap::from([("match[]", vec!["{a=\"b c\"}", "x"]), ("b", vec!["ü&"])]);
        assert_eq!(
            url("http", "h", "/", &params),
            "http://h/?b=%C3%BC%26&match%5B%5D=%7Ba%3D%22b+c%22%7D&match%5B%5D=x"
        );
    }
}
