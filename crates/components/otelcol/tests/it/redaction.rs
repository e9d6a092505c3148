//! Tests of `otelcol.processor.redaction`.

use otelcol_components::processor::redaction::{Arguments, Redaction};
use otlp::Kind;
use syntax::Scope;

use crate::edits::process;

fn pair(key: &str, value: &str) -> String {
    format!(r#"{{"key":"{key}","value":{{"stringValue":"{value}"}}}}"#)
}

fn log(body: &str) -> String {
    format!(r#"{{"resourceLogs":[{{"scopeLogs":[{{"logRecords":[{{"body":{body}}}]}}]}}]}}"#)
}

const RULES: &str = r#"
    allowed_keys         = ["card", "token", "test", "user"]
    ignored_keys         = ["safe"]
    blocked_key_patterns = ["^tok"]
    blocked_values       = ["4[0-9]{3}"]
    allowed_values       = ["^4000$"]
    summary              = "debug"
"#;

fn sensitive_pairs() -> String {
    [("card", "no 4111."), ("token", "t"), ("test", "4000"), ("safe", "4222"), ("ssn", "1")]
        .map(|(key, value)| pair(key, value))
        .join(",")
}

fn redacted_pairs() -> String {
    [("card", "no ****."), ("token", "****"), ("test", "4000"), ("safe", "4222")]
        .map(|(key, value)| pair(key, value))
        .join(",")
}

#[test]
fn redacts_resources_scopes_spans_and_events() {
    let request =
        r#"{"resourceSpans":[{"resource":{@},"scopeSpans":[{"scope":{@},"spans":[{@,"events":[{@}]}]}]}]}"#
            .replace('@', &format!(r#""attributes":[{}]"#, sensitive_pairs()));
    let output = process::<Redaction>(RULES, Kind::Traces, &request);
    for expected in [
        redacted_pairs(),
        pair("redaction.redacted.keys", "ssn"),
        pair("redaction.masked.keys", "card,token"),
        pair("redaction.allowed.keys", "test"),
    ] {
        assert_eq!(output.matches(expected.as_str()).count(), 4, "{expected}: {output}");
    }
    assert!(!output.contains(r#""key":"ssn""#), "{output}");
}

#[test]
fn redacts_nested_log_bodies() {
    let map = |pairs: &str| format!(r#"{{"kvlistValue":{{"values":[{pairs}]}}}}"#);
    let body = map(&format!(r#"{{"key":"user","value":{}}}"#, map(&sensitive_pairs())));
    let output = process::<Redaction>(RULES, Kind::Logs, &log(&body));
    assert!(output.contains(&map(&redacted_pairs())), "{output}");
    assert!(output.contains(&pair("redaction.body.masked.keys", "user.card,user.token")), "{output}");
}

#[test]
fn replaces_blocked_values_with_hashes() {
    for (function, prefix) in [("md5", "90015098"), ("sha1", "a9993e36"), ("sha3", "3a985da7")] {
        let settings = format!("blocked_values = [\"abc\"]\nhash_function = {function:?}");
        let output = process::<Redaction>(&settings, Kind::Logs, &log(r#"{"stringValue":"x abc"}"#));
        assert!(output.contains(&format!("\"x {prefix}")), "{function}: {output}");
    }
}

#[test]
fn rejects_settings_that_would_leak_data() {
    let is_valid =
        |text: &str| syntax::decode_str::<Arguments>(&format!("{text}\noutput {{ }}"), &Scope::new()).is_ok();
    assert!(is_valid("url_sanitizer { enabled = false }"));
    for settings in [
        "url_sanitizer { enabled = true }",
        "db_sanitizer {\nsql { enabled = true }\n}",
        "hash_function = \"hmac-sha256\"\nhmac_key = \"short\"",
        "blocked_values = [\"(\"]",
    ] {
        assert!(!is_valid(settings), "{settings}");
    }
}
