//! Tests error messages: the column, the expectation and the suggested name. Each message must be able to
//! follow the prefix `statement 3: `.

use otlp::Kind;
use ottl::{Condition, Context, Statement, infer};

/// Invalid statements for the span context, with their error messages.
const STATEMENTS: &[(&str, &str)] = &[
    ("", "column 1: expected a function name, found end of input"),
    (r#"set(name, "x""#, "column 14: expected `)` or `,`, found end of input"),
    (r#"set(name "x")"#, r#"column 10: expected `)` or `,`, found `"x"`"#),
    (
        r#"set(name, ExtractGrokPatterns(name, "%{MY_ACCESS_LOG}"))"#,
        r#"column 11: `ExtractGrokPatterns`: unknown pattern `MY_ACCESS_LOG`; define it in the fourth argument, such as `["MY_ACCESS_LOG=…"]`"#,
    ),
    (
        r#"set(name, ExtractGrokPatterns(name, "%{A}", false, ["A=%{A}%{A}"]))"#,
        "column 11: `ExtractGrokPatterns`: the pattern expands too far: definitions must not be cyclic",
    ),
    ("set(name)", "column 1: `set` requires `value`: it takes (target, value)"),
    ("set(name, 1, 2)", "column 14: too many arguments: `set` takes (target, value)"),
    (r#"set(nme, "x")"#, "column 5: `span` has no field `nme`; did you mean `name`?"),
    (r#"set(attribute["a"], 1)"#, "column 5: `span` has no field `attribute`; did you mean `attributes`?"),
    (
        "set(attributes.a, 1)",
        r#"column 5: keys require brackets: write `attributes["a"]`, not `attributes.a`"#,
    ),
    (
        r#"set(resorce.attributes["a"], 1)"#,
        "column 5: `span` has no field `resorce.attributes`; did you mean `resource`?",
    ),
    (
        "set(log.body, 1)",
        "column 5: `log` is not available in the context `span`; expected one of `span`, `scope`, \
         `instrumentation_scope`, `resource`",
    ),
    (r#"set(name["a"], 1)"#, "column 10: `name` cannot be indexed"),
    (
        r#"set(resource.cache["a"], 1)"#,
        "column 5: only the cache of the current context is available: write `cache`, not `resource.cache`",
    ),
    (r#"sett(name, "x")"#, "column 1: unknown function `sett`; did you mean `set`?"),
    (r#"Concat([name], "")"#, "column 1: `Concat` is a converter; a statement must start with an editor"),
    (
        r#"set(name, concat([name], ""))"#,
        "column 11: `concat` returns no value: converter names start with an uppercase letter",
    ),
    (r#"set(name, Contact([name], ""))"#, "column 11: unknown function `Contact`; did you mean `Concat`?"),
    (r#"set(name, Concat(name, ""))"#, "column 18: `vals` of `Concat` must be a list literal"),
    (
        r#"set(name, Concat([name], delimitr=""))"#,
        "column 35: `Concat` has no parameter `delimitr`; did you mean `delimiter`?",
    ),
    (
        r#"set(name, Concat(vals=[name], ""))"#,
        "column 31: positional arguments must come before named arguments",
    ),
    (r#"set("name", 1)"#, "column 5: `target` of `set` must be a path"),
    (
        "set(kind, SPAN_KIND_SERVR)",
        "column 11: unknown name `SPAN_KIND_SERVR` in the `span` context; did you mean `SPAN_KIND_SERVER`?",
    ),
    (r#"set(name, "\d")"#, r#"column 11: invalid escape `\d`: write a backslash as `\\`"#),
    (r#"set(name, "x)"#, "column 11: unterminated string literal"),
    ("set(name, 'x')", "column 11: strings must use double quotes"),
    ("set(name, 0x123)", "column 11: `0x123` has an odd number of digits: write two digits per byte"),
    ("set(name, 99999999999999999999)", "column 11: `99999999999999999999` is not a 64-bit integer"),
    (r#"set(name, "x") if name == "y""#, "column 16: expected `where` or end of input, found `if`"),
    (
        r#"set(name, "x") where name"#,
        "column 26: expected a comparison such as `… == true`, found end of input",
    ),
    (r#"set(name, "x") where name = "y""#, "column 27: expected `==`, found `=`"),
    (r#"set(name, "x") where (name == "y""#, "column 34: expected `and`, `or` or `)`, found end of input"),
    (r#"set(name, "x") where name == "y" and"#, "column 37: expected a value, found end of input"),
    (
        r#"set(attributes["ä"], "x") where IsMatch(name, "[")"#,
        "column 47: error parsing regexp: missing closing ]: `[`",
    ),
    (
        r#"set(name, "x") where IsMatch(name, 5)"#,
        "column 36: `pattern` of `IsMatch` must be a string, found an integer",
    ),
    (
        r#"replace_pattern(name, "(?=x)", "")"#,
        "column 23: error parsing regexp: invalid or unsupported Perl syntax: `(?=`",
    ),
    (r#"replace_match(name, "a[", "")"#, r#"column 21: "a[" has an unclosed bracket or brace"#),
    (r#"replace_pattern(name, "x", "y", SHA)"#, "column 33: unknown function `SHA`; did you mean `SHA1`?"),
    (
        r#"limit(attributes, 1, ["a", "b"])"#,
        "column 1: `limit`: the limit 1 is less than the number of priority keys",
    ),
    (
        r#"merge_maps(attributes, cache, "upset")"#,
        r#"column 1: `merge_maps`: `strategy` must be "insert", "update" or "upsert""#,
    ),
    (
        "convert_sum_to_gauge()",
        "column 1: `convert_sum_to_gauge` is available only in the context `metric`, not in `span`",
    ),
    (
        r#"set_semconv_span_name("1.10.0")"#,
        r#"column 1: `set_semconv_span_name`: expected a version from 1.37.0 to 1.40.0, found "1.10.0""#,
    ),
    (r#"set(name, GetXML(name, "/a[1"))"#, r#"column 24: invalid XPath "/a[1": missing `]`"#),
    ("set(name, Filter([1], (i, v) => v == 1))", "column 25: lambda functions (`=>`) are not supported"),
    (r#"set(start_time, Time("2024", "%Q"))"#, "column 30: unknown time format directive `%Q`"),
    (r#"set(start_time, Time("2024", "%Y", "Berlin"))"#, r#"column 36: unknown time zone "Berlin""#),
    (r#"set(attributes["a"][1.5], 1)"#, "column 21: a key must be a string or an integer"),
    (r#"set(attributes["a"].b, 1)"#, "column 16: keys are allowed only at the end of a path"),
    (
        r#"set(attributes["a"], TraceID("12"))"#,
        "column 22: `TraceID`: an ID must have 16 bytes or 32 hexadecimal digits",
    ),
];

#[test]
fn statement_errors_report_column_and_cause() {
    let actual: Vec<(&str, String)> = STATEMENTS
        .iter()
        .map(|(text, _)| (*text, Statement::parse(text, Context::Span).unwrap_err().to_string()))
        .collect();
    let expected: Vec<(&str, String)> =
        STATEMENTS.iter().map(|(text, message)| (*text, (*message).to_owned())).collect();
    assert_eq!(actual, expected);
}

#[test]
fn bare_path_is_not_a_condition() {
    let error = Condition::parse("attributes[\"a\"]", Context::Log).unwrap_err();
    assert_eq!(
        (error.column, error.to_string().as_str()),
        (16, "column 16: expected a comparison such as `… == true`, found end of input")
    );
}

#[test]
fn infers_lowest_referenced_context() {
    let inferred = |statements: &[&str], conditions: &[&str], kind| {
        infer(statements.iter().copied(), conditions.iter().copied(), kind)
            .map(Context::name)
            .map_err(|error| error.to_string())
    };
    let set = "set(resource.attributes[\"a\"], 1)";
    assert_eq!(inferred(&[set], &[], Kind::Metrics), Ok("resource"));
    assert_eq!(inferred(&[set, "set(datapoint.attributes[\"a\"], 1)"], &[], Kind::Metrics), Ok("datapoint"));
    assert_eq!(inferred(&[set], &["log.severity_number > 5"], Kind::Logs), Ok("log"));
    assert_eq!(inferred(&[], &["instrumentation_scope.name == \"a\""], Kind::Logs), Ok("scope"));
    // A function or an enum symbol may require a lower context.
    assert_eq!(inferred(&[], &["resource.attributes[\"a\"] == SEVERITY_NUMBER_INFO"], Kind::Logs), Ok("log"));
    assert_eq!(inferred(&["set(span.name, \"a\")"], &["IsRootSpan()"], Kind::Traces), Ok("span"));
    for (statements, conditions, kind, message) in [
        (
            &[set, "set(attributes[\"a\"], 1)"][..],
            &[][..],
            Kind::Traces,
            "statement 2, column 5: `attributes` must start with a context name, such as `span.attributes`",
        ),
        (
            &[],
            &["span.name == \"a\""],
            Kind::Logs,
            "condition 1, column 1: logs have no context `span`; expected one of log, scope, resource",
        ),
        (
            &[set, "set(resource.attributes[\"a\"], )"],
            &[],
            Kind::Logs,
            "statement 2, column 31: expected a value, found `)`",
        ),
        (
            &[set],
            &["IsRootSpan()"],
            Kind::Logs,
            "condition 1, column 1: `IsRootSpan` is not defined in `resource` or any context below it",
        ),
        (
            &[],
            &["true"],
            Kind::Logs,
            "column 1: cannot infer the context: no path has a context prefix, such as `log.attributes`",
        ),
    ] {
        assert_eq!(inferred(statements, conditions, kind), Err(message.to_owned()));
    }
}

/// The context that the reference implementation infers for each list of statements, or nothing if it rejects
/// the list.
///
/// Two cases that it rejects and this crate accepts are omitted: lists that refer only to
/// `instrumentation_scope`, and lists that pass a function whose name looks like an enum symbol (`SHA256`).
const CONTEXTS: &str = include_str!("reference/contexts.jsonl");

#[test]
fn inferred_contexts_match_reference_implementation() {
    let mut mismatches = Vec::new();
    for line in CONTEXTS.lines() {
        let recorded: Vec<String> = serde_json::from_str(line).unwrap();
        let kind = Kind::ALL.into_iter().find(|kind| kind.name() == recorded[1]).unwrap();
        let statements = || recorded[2..].iter().map(String::as_str);
        let inferred = infer(statements(), [], kind).and_then(|context| {
            statements()
                .try_for_each(|text| Statement::parse(text, context).map(drop))
                .map(|()| context.name())
        });
        if inferred.as_ref().map_or("", |name| name) != recorded[0] {
            mismatches.push(format!("{line}\n  actual: {inferred:?}"));
        }
    }
    assert!(mismatches.is_empty(), "{} differ:\n{}", mismatches.len(), mismatches.join("\n"));
}
