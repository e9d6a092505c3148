//! Tests every form of `${…}` in OpenTelemetry Collector files by evaluating the result.

use syntax::{Scope, Stability, StdlibOptions, stdlib};

use super::*;

/// Cargo sets this variable for tests.
const SET: &str = "CARGO_PKG_NAME";

fn file(processor: &str, settings: &str) -> String {
    format!(
        "receivers: {{otlp: {{protocols: {{grpc: }}}}}}\nprocessors: {{{processor}: {{{settings}}}}}\n\
         service: {{pipelines: {{logs: {{receivers: [otlp], processors: [{processor}]}}}}}}"
    )
}

fn evaluate(expression: &str) -> syntax::Value {
    let options = StdlibOptions { version: String::new(), stability: Stability::GenerallyAvailable };
    let scope: Scope = stdlib::root(&options);
    let (parsed, _) = syntax::parse("", &format!("value = {expression}"));
    let attribute = parsed.body.attributes().next().unwrap();

    syntax::eval(&attribute.value, &scope).unwrap_or_else(|error| panic!("{expression}: {error}"))
}

/// Requires that the converted argument `name` has the value of the expression `expected`.
fn assert_value(processor: &str, settings: &str, name: &str, expected: &str) {
    let (text, report) = converted(Format::Otelcol, &file(processor, &settings.replace("SET", SET)));
    assert!(report.is_empty(), "{settings}: {report:?}");

    let line = text.lines().find(|line| line.split_whitespace().next() == Some(name));
    let (_, actual) = line.and_then(|line| line.split_once("= ")).unwrap_or_else(|| panic!("{text}"));
    assert_eq!(evaluate(actual), evaluate(expected), "{settings}: {actual}");
}

#[test]
fn strings_have_the_value_of_the_source() {
    for (source, expected) in [
        ("${SET}", "convert"),
        ("${env:SET}", "convert"),
        ("a-${env:SET}-${SET}", "a-convert-convert"),
        ("${env:ABSENT}.", "."),
        ("${env:SET:-x}", "convert"),
        ("${env:ABSENT:-a:-b=c}", "a:-b=c"),
        ("${env:ABSENT:-007}", "007"),
        ("${env:ABSENT:-${env:SET}}", "convert"),
        ("${env:${env:ABSENT:-SET}}", "convert"),
        ("a${yaml:b}", "ab"),
        ("${yaml:b}", "b"),
        ("$${A} $$$${A} $$${SET}", "${A} $${A} $convert"),
        ("$A $1 ${1} a$ ${open", "$A $1 ${1} a$ ${open"),
    ] {
        let settings = format!("filter: {{namespace: '{source}'}}");

        assert_value("k8sattributes", &settings, "namespace", &syntax::quoted(expected));
    }
}

#[test]
fn lone_substitution_has_the_type_of_its_setting() {
    for (processor, setting, source, expected) in [
        ("batch", "send_batch_size", "${env:ABSENT:-7}", "7"),
        ("batch", "timeout", "${env:ABSENT:-7s}", "\"7s\""),
        ("batch", "timeout", "${env:ABSENT}", "\"200ms\""),
        ("batch", "send_batch_size", "${yaml:7}", "7"),
        ("k8sattributes", "passthrough", "${env:ABSENT:-true}", "true"),
        ("groupbyattrs", "keys", "${env:ABSENT:-[a, b]}", "[\"a\", \"b\"]"),
        ("groupbyattrs", "keys", "${env:ABSENT:-a:1,b:2}", "[\"a:1\", \"b:2\"]"),
        ("groupbyattrs", "keys", "${env:ABSENT:-*a, @b}", "[\"*a\", \"@b\"]"),
        ("groupbyattrs", "keys", "${env:ABSENT}", "[]"),
        ("groupbyattrs", "keys", "${yaml:[a, b]}", "[\"a\", \"b\"]"),
    ] {
        assert_value(processor, &format!("{setting}: '{source}'"), setting, expected);
    }

    for (source, expected) in [
        ("7", "7"),
        ("-1.5", "-1.5"),
        ("true", "true"),
        ("a b", r#""a b""#),
        ("", r#""""#),
        ("@team", r#""@team""#),
        ("*prod", r#""*prod""#),
        ("a: b: c #d", r#""a: b: c #d""#),
        ("2024-01-01", r#""2024-01-01""#),
        ("[a, 2, [true]]", r#"["a",2,[true]]"#),
        ("[]", "[]"),
        ("- a", r#"["a"]"#),
        ("a [b]", r#""a [b]""#),
    ] {
        let actions = format!("[{{key: k, action: upsert, value: '${{env:ABSENT:-{source}}}'}}]");
        let statement = syntax::quoted(&format!("set(resource.attributes[\"k\"], {expected})"));

        assert_value("attributes", &format!("actions: {actions}"), "value", expected);
        assert_value("resource", &format!("attributes: {actions}"), "statements", &format!("[{statement}]"));
    }
}

/// The expected values are those of the `attributes` processor of otelcol 0.165.
#[test]
fn untyped_value_is_parsed_without_knowing_its_text() {
    for (text, expected) in [
        ("{a: [1], b: c}\n", r#"{a = [1], b = "c"}"#),
        ("error: boom", r#"{error = "boom"}"#),
        ("a:\n  b: [1]\n", "{a = {b = [1]}}"),
        ("- a\n- b\n", r#"["a", "b"]"#),
        ("# c\n- a", r#"["a"]"#),
        ("[a] b", r#"["a"]"#),
        ("7\n", "7"),
        ("007", "7"),
        ("1e-3", "0.001"),
        ("True", "true"),
    ] {
        assert_eq!(evaluate(&deferred::any_value(&syntax::quoted(text))), evaluate(expected), "{text}");
    }

    for text in ["", "text\n", "'a: b'", "a #b: c", "http://x:1/a", "12:30", "1.2.3", "yes", "@a", "*a"] {
        let text = syntax::quoted(text);

        assert_eq!(evaluate(&deferred::any_value(&text)), evaluate(&text), "{text}");
    }
}

#[test]
fn nested_substitution_can_be_a_collection() {
    let actions = "actions: [{key: k, action: upsert, value: [a, '${env:ABSENT:-b: c}']}]";

    assert_value("attributes", actions, "value", r#"["a", {b = "c"}]"#);
}

#[test]
fn only_untyped_keys_of_an_operator_are_parsed() {
    let substitution = || Value::Substitution(syntax::quoted("(a): (b)"));
    let operator = Section::from_pairs([("regex", substitution()), ("value", substitution())]);
    let operators = Value::List(vec![Value::Map(operator).node()]).node();
    let mut report = Report::new(catalog::test_families());

    let resolved = untyped::resolve(operators, "list(map(any))", "operators", &mut report);

    let actual = expression::expression(&resolved, "list(map(any))");
    assert_eq!(evaluate(&actual), evaluate(r#"[{regex = "(a): (b)", value = {"(a)" = "(b)"}}]"#));
}

#[test]
fn list_can_be_in_block_style() {
    for text in ["- a\n- b\n", "  - a\n  - b", "# Note.\n  - a\n  - 'b'\n", "- a\r\n- b\r\n"] {
        let list = deferred::list(&syntax::quoted(text), "string");

        assert_eq!(evaluate(&list), evaluate(r#"["a", "b"]"#), "{text}");
    }

    assert_eq!(evaluate(&deferred::list(r#""- a: 1""#, "map(any)")), evaluate("[{a = 1}]"));
    assert_eq!(evaluate(&deferred::list(r#""a - b""#, "string")), evaluate(r#"["a - b"]"#));
}

#[test]
fn file_is_read_by_one_component() {
    let settings = "endpoint: 'http://m', headers: {a: 'Bearer ${file:/run/token}', b: '${file:/run/token}'}";

    let (text, report) = converted(Format::Otelcol, &with_exporter("otlphttp", settings));

    let expected = [
        "local.file \"substitution\" { filename = \"/run/token\" is_secret = true }",
        "a = \"Bearer \" + convert.nonsensitive(local.file.substitution.content)",
    ];
    assert_contains_all(&text, &expected);
    assert!(report.is_empty() && text.matches("local.file \"").count() == 1, "{text}{report:?}");
}

#[test]
fn other_forms_are_errors_without_their_content() {
    for settings in [
        "timeout: '${http://a/hunter2}'",
        "timeout: '${https://a/hunter2}'",
        "timeout: '${aes:hunter2}'",
        "timeout: '${env:A-hunter2}'",
        "timeout: '${env:A:=hunter2}'",
        "timeout: '${}'",
    ] {
        let (_, report) = attempted(&file("batch", settings));

        assert!(report[0].starts_with("(Error) line 2: this substitution cannot"), "{settings}: {report:?}");
        assert!(!report[0].contains("hunter2"), "{report:?}");
    }
}

#[test]
fn substitution_of_structure_is_an_error() {
    let valid = file("batch", "");
    for (literal, substitution) in [
        ("{batch: {}}", "{batch: '${file:batch.yaml}'}"),
        ("{batch: {}}", "'${file:processors.yaml}'"),
        ("{grpc: }", "'${env:PROTOCOLS}'"),
        ("[batch]", "'${env:PROCESSORS}'"),
        ("[batch]", "['${env:PROCESSOR}']"),
    ] {
        let (_, report) = attempted(&valid.replace(literal, substitution));

        let is_reported = |line: &String| line.starts_with("(Error) line ") && line.contains("substitution");
        assert!(report.iter().any(is_reported), "{substitution}: {report:?}");
    }
}

#[test]
fn file_of_an_unused_component_is_not_read() {
    let source = file("batch", "timeout: '${file:/absent}'").replace("[batch]", "[]");

    let (text, _) = converted(Format::Otelcol, &source);

    assert!(!text.contains("local.file"), "{text}");
}

#[test]
fn endpoint_is_split_at_its_last_colon() {
    for (endpoint, expected_host) in [("[::1]:8889", "::1"), ("10.0.0.1:8889", "10.0.0.1"), (":8889", "")] {
        let (host, port) = deferred::host_and_port(&syntax::quoted(endpoint));

        assert_eq!(evaluate(&host), evaluate(&syntax::quoted(expected_host)));
        assert_eq!(evaluate(&format!("{port} == 8889")), evaluate("true"));
    }
}

#[test]
fn namespace_is_a_prefix_only_if_it_is_set() {
    for (default, expected) in [("", "${1}"), ("my-app", "my_app_${1}")] {
        let settings = format!("endpoint: 'http://m', namespace: '${{env:ABSENT:-{default}}}'");
        let (text, _) = converted(Format::Otelcol, &with_exporter("prometheusremotewrite", &settings));

        let line = text.lines().find(|line| line.trim_start().starts_with("replacement")).unwrap();
        assert_eq!(evaluate(line.split_once("= ").unwrap().1), evaluate(&syntax::quoted(expected)));
    }
}

#[test]
fn substitution_of_a_target_list_is_an_error() {
    let (_, report) = attempted(
        "receivers: {prometheus: {config: {scrape_configs: [{job_name: a,\n  \
         static_configs: [{targets: '${env:T}'}]}]}}}\n\
         service: {pipelines: {metrics: {receivers: [prometheus]}}}",
    );

    assert_contains_all(&report.concat(), &["(Error) line 2: static_configs targets cannot"]);
}
