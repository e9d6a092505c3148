//! Tests error messages: the column, the expectation and the suggested name. Each message must be able to
//! follow the prefix `statement 3: `.

use otlp::Kind;
use ottl::{Condition, Context, Statement, infer};

/// Invalid statements for the span context, with their error messages.
const STATEMENTS: &[(&str, &str)] = &[
    ("", "column 1: expected the name of a function, found the end"),
    (r#"set(name, "x""#, "column 14: expected `)` or `,`, found the end"),
    (r#"set(name "x")"#, r#"column 10: expected `)` or `,`, found `"x"`"#),
    (
        r#"set(name, ExtractGrokPatterns(name, "%{S3_ACCESS_LOG}"))"#,
        r#"column 11: `ExtractGrokPatterns`: there is no pattern `S3_ACCESS_LOG`; define it in the fourth argument, as in `["S3_ACCESS_LOG=…"]`"#,
    ),
    (
        r#"set(name, ExtractGrokPatterns(name, "%{A}", false, ["A=%{A}%{A}"]))"#,
        "column 11: `ExtractGrokPatterns`: the pattern has no end: definitions must not name each other in a circle",
    ),
    ("set(name)", "column 1: `set` needs `value`: it takes (target, value)"),
    ("set(name, 1, 2)", "column 14: too many arguments: `set` takes (target, value)"),
    (r#"set(nme, "x")"#, "column 5: `span` has no `nme`; did you mean `name`?"),
    (r#"set(attribute["a"], 1)"#, "column 5: `span` has no `attribute`; did you mean `attributes`?"),
    (
        "set(attributes.a, 1)",
        r#"column 5: keys stand in brackets: write `attributes["a"]`, not `attributes.a`"#,
    ),
    (
        r#"set(resorce.attributes["a"], 1)"#,
        "column 5: `span` has no `resorce.attributes`; did you mean `resource`?",
    ),
    (
        "set(log.body, 1)",
        "column 5: `log` is not known in the context `span`, only `span`, `scope`, `instrumentation_scope`, `resource`",
    ),
    (r#"set(name["a"], 1)"#, "column 10: `name` has no keys"),
    (
        r#"set(resource.cache["a"], 1)"#,
        "column 5: there is one cache here: write `cache`, not `resource.cache`",
    ),
    (
        r#"set(resource.schema_url, "x")"#,
        "column 5: `resource.schema_url`: the address of the schema can't be read or changed",
    ),
    (r#"sett(name, "x")"#, "column 1: there is no function `sett`; did you mean `set`?"),
    (
        r#"Concat([name], "")"#,
        "column 1: `Concat` only yields a value; a statement begins with a function that edits",
    ),
    (
        r#"set(name, concat([name], ""))"#,
        "column 11: `concat` yields no value: functions that do begin with a capital",
    ),
    (
        r#"set(name, Contact([name], ""))"#,
        "column 11: there is no function `Contact`; did you mean `Concat`?",
    ),
    (r#"set(name, Concat(name, ""))"#, "column 18: `vals` of `Concat` has to be a list in brackets"),
    (
        r#"set(name, Concat([name], delimitr=""))"#,
        "column 35: `Concat` has no parameter `delimitr`; did you mean `delimiter`?",
    ),
    (r#"set(name, Concat(vals=[name], ""))"#, "column 31: arguments without a name must come first"),
    (r#"set("name", 1)"#, "column 5: `target` of `set` has to be a path"),
    (
        "set(kind, SPAN_KIND_SERVR)",
        "column 11: the context `span` knows no `SPAN_KIND_SERVR`; did you mean `SPAN_KIND_SERVER`?",
    ),
    (r#"set(name, "\d")"#, r#"column 11: `\d` is no escape: a backslash is written `\\`"#),
    (r#"set(name, "x)"#, "column 11: a text without its closing quote"),
    ("set(name, 'x')", "column 11: texts stand in double quotes"),
    ("set(name, 0x123)", "column 11: `0x123` has half a byte: write two digits for each"),
    ("set(name, 99999999999999999999)", "column 11: `99999999999999999999` is no number of 64 bits"),
    (r#"set(name, "x") if name == "y""#, "column 16: expected `where` or the end, found `if`"),
    (r#"set(name, "x") where name"#, "column 26: expected a comparison, as in `… == true`, found the end"),
    (r#"set(name, "x") where name = "y""#, "column 27: expected `==`, found `=`"),
    (r#"set(name, "x") where (name == "y""#, "column 34: expected `and`, `or` or `)`, found the end"),
    (r#"set(name, "x") where name == "y" and"#, "column 37: expected a value, found the end"),
    (
        r#"set(attributes["ä"], "x") where IsMatch(name, "[")"#,
        "column 47: error parsing regexp: missing closing ]: `[`",
    ),
    (
        r#"set(name, "x") where IsMatch(name, 5)"#,
        "column 36: `pattern` of `IsMatch` has to be a text, found a whole number",
    ),
    (
        r#"replace_pattern(name, "(?=x)", "")"#,
        "column 23: error parsing regexp: invalid or unsupported Perl syntax: `(?=`",
    ),
    (r#"replace_match(name, "a[", "")"#, r#"column 21: "a[" has a bracket or brace that isn't closed"#),
    (
        r#"replace_pattern(name, "x", "y", SHA)"#,
        "column 33: there is no function `SHA`; did you mean `SHA1`?",
    ),
    (
        r#"limit(attributes, 1, ["a", "b"])"#,
        "column 1: `limit`: the limit 1 is less than the keys that always stay",
    ),
    (
        r#"merge_maps(attributes, cache, "upset")"#,
        r#"column 1: `merge_maps`: `strategy` is "insert", "update" or "upsert""#,
    ),
    (
        "convert_sum_to_gauge()",
        "column 1: `convert_sum_to_gauge` is only known in the context `metric`, not in `span`",
    ),
    (
        r#"set_semconv_span_name("1.10.0")"#,
        r#"column 1: `set_semconv_span_name`: expected a version from 1.37.0 to 1.40.0, found "1.10.0""#,
    ),
    (
        r#"set(name, GetXML(name, "/a"))"#,
        "column 11: `GetXML` is not supported: XML can only be read as a whole, with `ParseXML` or `ParseSimplifiedXML`",
    ),
    (
        "set(name, Filter([1], (i, v) => v == 1))",
        "column 25: functions of one's own (`=>`) are not supported",
    ),
    (r#"set(start_time, Time("2024", "%Q"))"#, "column 30: times have no `%Q`"),
    (r#"set(start_time, Time("2024", "%Y", "Berlin"))"#, r#"column 36: there is no time zone "Berlin""#),
    (r#"set(attributes["a"][1.5], 1)"#, "column 21: a key is a text or a whole number"),
    (r#"set(attributes["a"].b, 1)"#, "column 16: keys can only stand at the end of a path"),
    (
        r#"set(attributes["a"], TraceID("12"))"#,
        "column 22: `TraceID`: an ID has 16 bytes or 32 hexadecimal digits",
    ),
];

#[test]
fn a_mistake_in_a_statement_is_told_with_its_place() {
    let told: Vec<(&str, String)> = STATEMENTS
        .iter()
        .map(|(text, _)| (*text, Statement::parse(text, Context::Span).unwrap_err().to_string()))
        .collect();
    let expected: Vec<(&str, String)> =
        STATEMENTS.iter().map(|(text, message)| (*text, (*message).to_owned())).collect();
    assert_eq!(told, expected);
}

#[test]
fn a_condition_is_no_value() {
    let error = Condition::parse("attributes[\"a\"]", Context::Log).unwrap_err();
    assert_eq!(
        (error.column, error.to_string().as_str()),
        (16, "column 16: expected a comparison, as in `… == true`, found the end")
    );
}

#[test]
fn the_lowest_context_that_is_named_is_found() {
    let found = |statements: &[&str], conditions: &[&str], kind| {
        infer(statements.iter().copied(), conditions.iter().copied(), kind)
            .map(Context::name)
            .map_err(|error| error.to_string())
    };
    let set = "set(resource.attributes[\"a\"], 1)";
    assert_eq!(found(&[set], &[], Kind::Metrics), Ok("resource"));
    assert_eq!(found(&[set, "set(datapoint.attributes[\"a\"], 1)"], &[], Kind::Metrics), Ok("datapoint"));
    assert_eq!(found(&[set], &["log.severity_number > 5"], Kind::Logs), Ok("log"));
    assert_eq!(found(&[], &["instrumentation_scope.name == \"a\""], Kind::Logs), Ok("scope"));
    // A function or an enum symbol may require a lower context.
    assert_eq!(found(&[], &["resource.attributes[\"a\"] == SEVERITY_NUMBER_INFO"], Kind::Logs), Ok("log"));
    assert_eq!(found(&["set(span.name, \"a\")"], &["IsRootSpan()"], Kind::Traces), Ok("span"));
    for (statements, conditions, kind, message) in [
        (
            &[set, "set(attributes[\"a\"], 1)"][..],
            &[][..],
            Kind::Traces,
            "statement 2, column 5: `attributes` has to begin with what it belongs to, as in `span.attributes`",
        ),
        (
            &[],
            &["span.name == \"a\""],
            Kind::Logs,
            "condition 1, column 1: logs have no `span`, only log, scope, resource",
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
            "condition 1, column 1: neither `resource` nor a context below it knows `IsRootSpan`",
        ),
        (&[], &["true"], Kind::Logs, "column 1: no path says what it works on, as in `log.attributes`"),
    ] {
        assert_eq!(found(statements, conditions, kind), Err(message.to_owned()));
    }
}

/// The context that the reference implementation infers for each list of statements, or nothing if it rejects
/// the list.
///
/// Two cases that it rejects and this crate accepts are omitted: lists that refer only to
/// `instrumentation_scope`, and lists that pass a function whose name looks like an enum symbol (`SHA256`).
const CONTEXTS: &str = include_str!("reference/contexts.jsonl");

#[test]
fn contexts_are_those_of_the_reference() {
    let mut wrong = Vec::new();
    for line in CONTEXTS.lines() {
        let answer: Vec<String> = serde_json::from_str(line).unwrap();
        let kind = Kind::ALL.into_iter().find(|kind| kind.name() == answer[1]).unwrap();
        let statements = || answer[2..].iter().map(String::as_str);
        let found = infer(statements(), [], kind).and_then(|context| {
            statements()
                .try_for_each(|text| Statement::parse(text, context).map(drop))
                .map(|()| context.name())
        });
        if found.as_ref().map_or("", |name| name) != answer[0] {
            wrong.push(format!("{line}\n  ours: {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
}
