//! The label syntax of `/ingest`: `app{env=prod,zone=a}`, without quotes or escapes (`api/model/labelset` in
//! Pyroscope).

use model::{Labels, LabelsBuilder};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The label for the profile type or, in [`text`] and [`parse`], the application name.
pub(crate) const NAME: &str = "__name__";
/// The label for the profiled service.
pub(crate) const SERVICE: &str = "service_name";

/// The characters to percent-encode in a query value: all but the unreserved ones.
const QUERY_ENCODE_SET: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Percent-encodes a query value.
pub(crate) fn percent_encode(text: &str) -> String {
    utf8_percent_encode(text, QUERY_ENCODE_SET).to_string()
}

/// Decodes a query value, in which `+` means a space.
pub(crate) fn percent_decode(value: &str) -> String {
    percent_decode_str(&value.replace('+', " ")).decode_utf8_lossy().into_owned()
}

/// Parses a label set. The text before the brace becomes `__name__`. An unterminated pair is ignored, as in
/// Pyroscope.
///
/// # Errors
///
/// Fails if the application name is missing or a label name is invalid.
pub(crate) fn parse(text: &str) -> Result<LabelsBuilder, String> {
    let (name, mut rest) = text.split_once('{').unwrap_or((text, ""));
    let name = name.trim();
    if name.is_empty() {
        return Err(format!("{text:.200?} has no application name", text = model::Truncated(&text)));
    }
    let mut labels = LabelsBuilder::default();
    labels.set(NAME, name);
    while let Some((label, after)) = rest.split_once('=') {
        let Some(end) = after.find([',', '}']) else { break };
        let label = label.trim();
        if !is_name(label) {
            return Err(format!(
                "{label:.200?} in {text:.200?} is not a valid label name",
                label = model::Truncated(&label),
                text = model::Truncated(&text)
            ));
        }
        labels.set(label, after[..end].trim());
        rest = &after[end + 1..];
    }
    Ok(labels)
}

fn is_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'.';
    !name.is_empty() && name.bytes().all(is_allowed)
}

/// Formats labels in this syntax.
pub(crate) fn text(labels: &Labels) -> String {
    let mut text = format!("{}{{", labels.get(NAME).unwrap_or_default());
    for (number, (name, value)) in labels.iter().filter(|(name, _)| *name != NAME).enumerate() {
        text.extend([if number == 0 { "" } else { "," }, name, "=", value]);
    }
    text.push('}');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_sets_are_parsed_and_formatted_like_pyroscope() {
        let round_trip = |name: &str| parse(name).map(|labels| text(&labels.build()));
        assert_eq!(round_trip("app.cpu").unwrap(), "app.cpu{}");
        assert_eq!(round_trip(" app { zone = a , env=x=y}").unwrap(), "app{env=x=y,zone=a}");
        assert_eq!(round_trip("app{}").unwrap(), "app{}");
        assert_eq!(round_trip("app{a=1,b=2").unwrap(), "app{a=1}", "an unterminated pair must be ignored");
        assert!(round_trip("{a=b}").unwrap_err().contains("application name"));
        assert!(round_trip("app{a b=c}").unwrap_err().contains("a b"));
    }

    proptest::proptest! {
        #[test]
        fn parse_never_panics(name in "\\PC{0,40}") {
            let _ = parse(&name);
        }
    }
}
