//! Parses user-written YAML for functions and target lists. Like Go's decoders, it reads only the first
//! document. Errors refer to positions in the text.

mod nulls;
mod untyped;

use serde::de::{Deserialize as _, DeserializeOwned};
use serde_saphyr::{
    Error, NonFiniteFloatPolicy, Options, UserMessageFormatter, read_with_options,
    with_deserializer_from_str_with_options,
};

use self::nulls::Lookahead;
pub use self::untyped::Untyped;

/// Parses the first document. Returns `None` if it is empty.
///
/// # Errors
/// Returns the line and column, the cause and the remedy.
pub fn from_yaml<T: DeserializeOwned>(text: &str) -> Result<Option<T>, String> {
    with_options(text, serde_saphyr::options! { with_snippet: false, coerce_quoted_scalars: true })
}

/// Like [`from_yaml`], for a configuration that a Go program defines. Go's decoders accept a key without a
/// value for any type. Here such a key is omitted, so that it has its default. In the mappings named by
/// `kept_in`, its value is an empty string or mapping instead.
///
/// # Errors
/// As for [`from_yaml`].
pub fn from_yaml_config<T: DeserializeOwned>(text: &str, kept_in: &[&str]) -> Result<Option<T>, String> {
    let untyped_options = serde_saphyr::options! { with_snippet: false, non_finite_float_policy: NonFiniteFloatPolicy::AsString };
    let Some(Untyped(untyped)) = with_options(text, untyped_options)? else { return Ok(None) };
    let lookahead = Lookahead::new(&untyped, kept_in);

    // The library goes on to reject further documents, which matters only if the first one has no result.
    let mut first = None;
    let options =
        without_size_limits(serde_saphyr::options! { with_snippet: false, coerce_quoted_scalars: true });
    let outcome = with_deserializer_from_str_with_options(text, options, |document| {
        Option::deserialize(lookahead.adapt(document)).map(|config| first = config)
    });
    match outcome {
        Err(error) if first.is_none() => Err(describe_error(&error)),
        _ => Ok(first),
    }
}

pub(crate) fn with_options<T: DeserializeOwned>(text: &str, options: Options) -> Result<Option<T>, String> {
    let mut rest = text.as_bytes();
    let first = read_with_options::<_, T>(&mut rest, without_size_limits(options)).next();
    first.transpose().map_err(|error| describe_error(&error))
}

fn without_size_limits(mut options: Options) -> Options {
    // The library's default limits suit small files: they reject about 20,000 target groups, or 100 groups
    // that share their labels through an anchor. Callers limit the size of the text, and `alias_limits`
    // limits alias expansion.
    options.budget = serde_saphyr::budget! {
        max_events: usize::MAX,
        max_nodes: usize::MAX,
        max_aliases: usize::MAX,
        max_merge_keys: usize::MAX,
        enforce_alias_anchor_ratio: false,
    };
    options
}

fn describe_error(error: &Error) -> String {
    let reason = match error.without_snippet() {
        Error::DuplicateMappingKey { key: Some(key), .. } => {
            format!("duplicate key {key}; remove one of them")
        }
        Error::DuplicateMappingKey { key: None, .. } => "duplicate key; remove one of them".to_owned(),
        Error::NullIntoString { .. } => "missing string value; use \"\" for an empty string".to_owned(),
        Error::Unexpected { expected, .. } => format!("expected {expected}"),
        other => return one_line(&other.render_with_formatter(&UserMessageFormatter)),
    };
    match error.location() {
        Some(location) => format!("line {}, column {}: {reason}", location.line(), location.column()),
        None => reason,
    }
}

fn one_line(message: &str) -> String {
    message.lines().next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{from_yaml, from_yaml_config};

    type Map = BTreeMap<String, String>;

    #[test]
    fn reads_only_the_first_document() {
        let first = |text| from_yaml::<Map>(text).unwrap().map(|map| map["a"].clone());
        assert_eq!(first("a: b\n---\na: [").as_deref(), Some("b"));
        assert_eq!(first("---\n# Note.\na: b\n...\n").as_deref(), Some("b"));
        assert_eq!((first(""), first("# Nothing.\n")), (None, None));
    }

    #[test]
    fn byte_order_mark_of_an_inline_text_is_skipped() {
        let expected = Ok(Some(Map::from([("a".to_owned(), "b".to_owned())])));

        assert_eq!(from_yaml("\u{feff}a: b\r\n"), expected);
        assert_eq!(from_yaml_config("\u{feff}a: b\r\nc:\r\n", &[]), expected);
    }

    #[test]
    fn errors_report_line_and_column() {
        let error = |text| from_yaml::<Map>(text).unwrap_err();
        assert_eq!(error("a: 1\na: 2"), "line 2, column 1: duplicate key a; remove one of them");
        assert_eq!(error("a:"), "line 1, column 2: missing string value; use \"\" for an empty string");
        for broken in ["a: [", "- a", "a: \"", "a: {b: c}", "a: *x"] {
            let error = error(broken);
            assert!(
                error.contains("line ") && !error.contains("Option") && !error.contains('\n'),
                "{broken:?}: {error}"
            );
        }
    }

    #[test]
    fn long_lists_and_many_uses_of_an_anchor_are_read() {
        let shared = format!("- &first {{a: b}}\n{}", "- *first\n".repeat(200));
        assert_eq!(from_yaml::<Vec<Map>>(&shared).unwrap().unwrap().len(), 201);
        let long = "- a\n".repeat(260_000);
        assert_eq!(from_yaml::<Vec<String>>(&long).unwrap().unwrap().len(), 260_000);
    }

    #[test]
    fn configuration_keys_without_a_value_are_omitted() {
        let read = |text| from_yaml_config::<Map>(text, &[]).unwrap().unwrap_or_default();
        let expected = Map::from([("é".to_owned(), "null".to_owned())]);
        for text in [
            "a:\né: 'null'\nc:",
            "é: 'null'\r\na:\r\nc: # note\r\n",
            "\"a\" : ~\né: 'null'\nc:\n  null\n",
            "{a: , é: 'null', c: }",
            "{é: 'null', a: null,\n c: ~}",
        ] {
            assert_eq!(read(text), expected, "{text:?}");
        }
        assert_eq!(read("a:"), Map::new());
    }

    #[test]
    fn string_maps_keep_keys_without_a_value() {
        let text = "- headers:\n    a:\n    b: ~\n  other:\n    a:\n    b: c\n- headers: {a: , b: null}";
        let read = from_yaml_config::<Vec<BTreeMap<String, Map>>>(text, &["headers"]).unwrap().unwrap();
        let empty = Map::from([("a".to_owned(), String::new()), ("b".to_owned(), String::new())]);
        assert_eq!([&read[0]["headers"], &read[1]["headers"]], [&empty, &empty]);
        assert_eq!(read[0]["other"].keys().collect::<Vec<_>>(), ["b"]);
    }

    #[derive(Debug, PartialEq, serde::Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct Module {
        retries: u8,
        token: String,
        limit: Option<f64>,
    }

    impl Default for Module {
        fn default() -> Self {
            Self { retries: 3, token: String::new(), limit: None }
        }
    }

    #[test]
    fn key_without_a_value_resets_a_merged_value() {
        let text =
            "- &base {retries: 1, token: 1.10, limit: .inf}\n- <<: *base\n  retries:\n  token:\n---\n[";
        let read = from_yaml_config::<Vec<Module>>(text, &[]).unwrap().unwrap();

        let limit = Some(f64::INFINITY);
        assert_eq!(read[0], Module { retries: 1, token: "1.10".to_owned(), limit });
        assert_eq!(read[1], Module { limit, ..Module::default() });
    }

    #[test]
    fn long_digit_string_and_quoted_number_are_accepted() {
        let read = from_yaml_config::<Module>("token: 123456789012345678901234\nretries: '1'", &[]);

        let token = "123456789012345678901234".to_owned();
        assert_eq!(read, Ok(Some(Module { retries: 1, token, limit: None })));
    }

    #[test]
    fn named_mapping_keeps_an_empty_struct_beside_other_keys_without_a_value() {
        let text = "modules:\n  a:\n  b:\n    retries:\n";
        let read = from_yaml_config::<BTreeMap<String, BTreeMap<String, Module>>>(text, &["modules"]);

        let expected = ["a", "b"].map(|name| (name.to_owned(), Module::default()));
        assert_eq!(read.unwrap().unwrap()["modules"], BTreeMap::from(expected));
    }

    #[test]
    fn invalid_fields_are_reported_with_their_line() {
        for field in ["retry: 1", "retries: x", "retries: [1]", "token: {a: b}", "limit: {}"] {
            let text = format!("- {{}}\n- # Second.\n  {field}\n- token:\n");
            let error = from_yaml_config::<Vec<Module>>(&text, &[]).unwrap_err();
            assert!(error.contains("line 3"), "{field}: {error}");
        }
    }

    #[test]
    fn other_errors_in_a_configuration_keep_their_line() {
        let error = |text| from_yaml_config::<Map>(text, &[]).unwrap_err();
        assert!(error("a:\nb: 1\nb: 2").starts_with("line 3, column 1"));
        // A missing space makes `b:c` a key, which must not be dropped silently.
        assert!(error("{a: , b:c}").contains("line 1"));
    }
}
