//! Tests of whole pipelines. The expected records of `CASES` match the OpenTelemetry Collector's output.

use model::Receipt;
use otlp::{Kind, Telemetry};
use syntax::{Block, Scope};
use tail::Ledger;

use crate::expression::Expression;
use crate::{Entry, InputEnd, Multiline, Operators, Pipeline, Records, Splitter, Value};

#[derive(Block, Clone, Debug, PartialEq)]
struct Arguments {
    /// The operators.
    operators: Operators,
}

fn compile(operators: &str) -> Result<Operators, String> {
    let decoded = syntax::decode_str::<Arguments>(&format!("operators = [{operators}]"), &Scope::new());
    decoded.map(|arguments| arguments.operators).map_err(|errors| format!("{errors:?}"))
}

fn entry(line: &str) -> Entry<'_> {
    let mut entry = Entry::new(line.into(), 1);
    entry.set_attribute("log.file.path", "/var/log/pods/shop_web-1_0a-1b/app/3.log".into());
    entry
}

/// Formats the fields of an entry that are set.
fn describe(mut entry: Entry<'_>) -> String {
    entry.remove_attribute("log.file.path");
    let parts = [
        entry.body.to_text().into_owned(),
        entry.attributes.to_text().into_owned(),
        entry.resource.to_text().into_owned(),
        entry.time.to_string(),
        entry.severity.to_string(),
        entry.severity_text,
        entry.scope_name,
        entry.span_id.map(|id| format!("{id:?}")).unwrap_or_default(),
        entry.trace_flags.to_string(),
    ];
    parts.into_iter().filter(|part| !matches!(part.as_str(), "" | "0" | "{}")).collect::<Vec<_>>().join(" ")
}

fn run(operators: &str, lines: &[&str]) -> Vec<String> {
    run_entries(operators, lines.iter().map(|line| entry(line)))
}

fn run_entries<'a>(operators: &str, entries: impl Iterator<Item = Entry<'a>>) -> Vec<String> {
    let (mut pipeline, mut out) = (Pipeline::new(&compile(operators).unwrap()), Records::unencoded());
    for entry in entries {
        pipeline.process(entry, &Receipt::default(), &mut out);
    }
    pipeline.flush(&mut out);
    out.into_entries().into_iter().map(describe).collect()
}

/// The operators, the lines and the expected records.
const CASES: &[(&str, &[&str], &[&str])] = &[
    (
        r#"{type = "container"}, {type = "remove", field = "resource"}"#,
        &[
            "2026-01-02T03:04:05.000000006Z stdout P a",
            "2026-01-02T03:04:06Z stdout F b",
            r#"{"log":"c\n","stream":"stderr","time":"2026-01-02T03:04:05Z"}"#,
            "2026-01-02T04:04:05+01:00 stderr F",
            "plain",
        ],
        &[
            r#"ab {"log.iostream":"stdout","logtag":"P"} 1767323045000000006"#,
            "c\n {\"log.iostream\":\"stderr\"} 1767323045000000000",
            r#"{"log.iostream":"stderr","logtag":"F"} 1767323045000000000"#,
            "plain",
        ],
    ),
    (
        r#"{type = "container"}, {type = "remove", field = "attributes"}"#,
        &["2026-01-02T03:04:05Z stdout F a"],
        &[concat!(
            r#"a {"k8s.container.name":"app","k8s.container.restart_count":"3","k8s.namespace.name":"shop","#,
            r#""k8s.pod.name":"web-1","k8s.pod.uid":"0a-1b"} 1767323045000000000"#,
        )],
    ),
    (
        r#"{type = "regex_parser", regex = `^(?P<t>\S+ \S+) (?P<l>\w+) (?P<m>.*)`, body = "attributes.m",
            timestamp = {parse_from = "attributes.t", layout = "%F %T", location = "Europe/Paris"},
            severity = {parse_from = "attributes.l"}},
        {type = "retain", fields = ["attributes.l"]}"#,
        &["2026-01-02 04:04:05 Warning low disk"],
        &[r#"low disk {"l":"Warning"} 1767323045000000000 13 Warning"#],
    ),
    (
        r#"{type = "json_parser", parse_to = "body", parse_ints = true,
            trace = {trace_flags = {parse_from = "body.f"}}, scope_name = {parse_from = "body.s"}},
        {type = "time_parser", parse_from = "body.t", layout_type = "epoch", layout = "s.ms"},
        {type = "severity_parser", parse_from = "body.c", overwrite_text = true, mapping = {error = "5xx"}},
        {type = "retain", fields = ["body.c"]}"#,
        &[r#"{"t":1767323045.5,"c":"503","s":"db","f":"01","span_id":"0102030405060708"}"#],
        &[r#"{"c":"503"} 1767323045500000000 17 ERROR db [1, 2, 3, 4, 5, 6, 7, 8] 1"#],
    ),
    (
        r#"{type = "csv_parser", header = "u,q"},
        {type = "uri_parser", parse_from = "attributes.u", parse_to = "body"},
        {type = "key_value_parser", parse_from = "attributes.q", parse_to = "resource"},
        {type = "remove", field = "attributes"}"#,
        &[r#"https://me@h:81/a%2Fb?x=1&x=2,"a=1 b='c, d'""#],
        &[concat!(
            r#"{"host":"h","path":"/a%2Fb","port":"81","query":{"x":["1","2"]},"scheme":"https","user":"me"} "#,
            r#"{"a":"1","b":"c, d"}"#,
        )],
    ),
    (
        r#"{type = "json_parser", parse_to = "body"}, {type = "flatten", field = "body.a"},
        {type = "move", from = "body.b", to = "attributes['x.y']"},
        {type = "copy", from = "body.c", to = "resource.c"}, {type = "unquote", field = "body.c"},
        {type = "regex_replace", field = "body.c", regex = `(\t)`, replace_with = "<$1>"},
        {type = "add", field = "body.d", value = "EXPR(upper(attributes['x.y']) + '!')"}"#,
        &[r#"{"a":{"b":"v","c":"\"x\\ty\""}}"#],
        &[r#"{"c":"x<\t>y","d":"V!"} {"x.y":"v"} {"c":"\"x\\ty\""}"#],
    ),
    (
        r#"{type = "router", default = "filter", routes = [
            {expr = "body startsWith '{'", output = "json", attributes = {r = "EXPR(string(len(body)))"}}]},
        {type = "json_parser", id = "json", on_error = "drop_quiet", output = "end"},
        {type = "filter", expr = "body matches '^x'"},
        {type = "add", "if" = "attributes.r == nil", field = "attributes.r", value = 0},
        {type = "noop", id = "end"}"#,
        &[r#"{"a":1}"#, "{bad", "x", "y"],
        &[r#"{"a":1} {"a":1,"r":"7"}"#, r#"y {"r":0}"#],
    ),
    (
        r#"{type = "recombine", combine_field = "body", is_first_entry = "body not matches '^at'"}"#,
        &["a", "at 1", "at 2", "b"],
        &["a\nat 1\nat 2", "b"],
    ),
];

#[test]
fn operators_produce_the_expected_records() {
    for (operators, lines, expected) in CASES {
        assert_eq!(run(operators, lines), *expected, "{operators}");
    }
    let arrays = r#"{type = "json_array_parser", parse_to = "body"}, {type = "sanitize_utf8"},
        {type = "assign_keys", field = "body", keys = ["a", "b"], on_error = "drop"}"#;
    assert_eq!(run(arrays, &[r#"[1, {"x": true}]"#, "[1]"]), [r#"{"a":1,"b":"{\"x\":true}"}"#]);
}

#[test]
fn owned_entries_produce_the_same_records_as_borrowed_ones() {
    for (operators, lines, expected) in CASES {
        let entries = lines.iter().map(|line| entry(line).take_owned());

        assert_eq!(run_entries(operators, entries), *expected, "{operators}");
    }
}

#[test]
fn json_strings_may_contain_control_characters() {
    let operators = r#"{type = "json_parser"}, {type = "move", from = "attributes.a", to = "body"}"#;
    assert_eq!(run(operators, &["{\t\"a\":\"\\\"\tb\n\\\\\"\n}"]), ["\"\tb\n\\"]);
}

#[test]
fn recombine_flushes_at_its_limits() {
    for limit in ["max_batch_size = 2", "max_unmatched_batch_size = 2", "max_log_size = \"2b\""] {
        let operators =
            format!(r#"{{type = "recombine", combine_field = "body", is_last_entry = "false", {limit}}}"#);
        assert_eq!(run(&operators, &["a", "b", "c"]), ["a\nb", "c"], "{limit}");
    }
}

#[test]
fn invalid_operators_are_rejected() {
    for (operators, expected) in [
        (r#"{type = "nothing"}"#, "unknown type"),
        (r#"{type = "stdout"}"#, "otelcol.exporter.debug"),
        (r#"{type = "noop", output = "x"}"#, "no operator has the id"),
        (r#"{type = "noop"}, {type = "noop", output = "noop"}"#, "lead back"),
        (r#"{type = "noop", id = "a"}, {type = "noop", id = "a"}"#, "used twice"),
        (r#"{type = "move", from = "message", to = "body"}"#, "is not a field"),
        (r#"{type = "regex_parser", regex = "a"}"#, "named capture group"),
        (r#"{type = "filter", expr = "uniq(body)"}"#, "uniq() is not supported"),
        (r#"{type = "filter", expr = "body[1;2]"}"#, "column 7"),
    ] {
        let error = compile(operators).unwrap_err();
        assert!(error.contains(expected), "{operators}: {error}");
    }
    assert_eq!(compile(r#"{type = "noop", typo = 1}"#).unwrap().warnings("operators").len(), 1);
}

#[test]
fn expressions_follow_the_expr_language() {
    for (text, expected) in [
        ("1 + 2 * 3 - -1", Some("8")),
        ("7 / 2 > 3 and 7 % 2 == 1.0", Some("true")),
        ("attributes.a?.b.c ?? 'none'", Some("none")),
        ("attributes.a matches 'x' || !('log.file.path' in attributes)", Some("false")),
        ("body not in ['a', \"b\"] ? split(body, ' ')[-1] : nil", Some("y")),
        (r#"trimPrefix(body, `x `) + 'it\'s "'"#, Some("yit's \"")),
        ("attributes.a.b", None),
        ("body + 1", None),
        ("1 % 0", None),
    ] {
        let (expression, entry) = (Expression::parse(text).unwrap(), entry("x y"));
        let value = expression.evaluate(&entry).ok().map(|value| value.to_text().into_owned());
        assert_eq!(value.as_deref(), expected, "{text}");
    }
    let (deep, long) = ("(".repeat(1000), format!("1{}", "+1".repeat(1000)));
    for text in
        ["", "'a", "2 ** 3", "1 < 2 < 3", "timestamp", "body matches body", deep.as_str(), long.as_str()]
    {
        assert!(Expression::parse(text).is_err(), "{text}");
    }
}

#[test]
fn position_stays_before_buffered_lines() {
    let operators = r#"{type = "container"},
        {type = "recombine", combine_field = "body", is_last_entry = "body endsWith ';'"}"#;
    let (mut pipeline, ledger) = (Pipeline::new(&compile(operators).unwrap()), Ledger::new(0));
    let mut feed = |end: u64, line: &str| {
        let (receipt, mut out) = (ledger.receipt(end), Records::default());
        pipeline.process(entry(&format!("2026-01-02T03:04:05Z stdout {line}")), &receipt, &mut out);
        out.finish(receipt)
    };
    assert!(feed(1, "P a").is_none() && feed(2, "F b").is_none());
    let telemetry = feed(3, "F c;").unwrap();
    assert!(feed(4, "P d").is_none());
    assert_eq!(ledger.acknowledged(), 0);
    let validated = Telemetry::validate(Kind::Logs, telemetry.parts()[0].bytes.clone()).unwrap();
    let body = validated.log_records().next().unwrap().body().map(Value::into_owned);
    assert_eq!(body, Some(Value::from("ab\nc;")));
    for part in telemetry.into_parts() {
        part.receipt.acknowledge();
    }
    assert_eq!((ledger.acknowledged(), ledger.take_lost()), (3, None));
    drop(pipeline);
    assert_eq!(ledger.take_lost(), Some(3));
}

#[test]
fn records_are_grouped_by_resource_in_their_order() {
    let operators = r#"{type = "json_parser", parse_to = "resource"}"#;
    let lines = [r#"{"a":1,"b":2}"#, r#"{"a":1,"b":2} "#, "{}", r#"{"b":2,"a":1}"#];
    let (mut pipeline, mut out) = (Pipeline::new(&compile(operators).unwrap()), Records::default());

    for line in lines {
        pipeline.process(entry(line), &Receipt::default(), &mut out);
    }

    let telemetry = out.finish(Receipt::default()).unwrap();
    let bodies = |group: otlp::ResourceGroup<'_>| -> Vec<String> {
        let records = group.scopes().flat_map(|scope| scope.log_records());
        records.map(|record| record.body().unwrap().to_text().into_owned()).collect()
    };
    let groups: Vec<_> = telemetry.resources().map(bodies).collect();
    assert_eq!(groups, [vec![lines[2]], vec![lines[0], lines[1], lines[3]]]);
}

#[test]
fn pod_metadata_follows_the_path_of_each_entry() {
    let mut pipeline = Pipeline::new(&compile(r#"{type = "container"}"#).unwrap());

    for (path, expected) in
        [("/n_a_0/c/0.log", Some("a")), ("/other.log", None), ("/ns_bb_0/c/0.log", Some("bb"))]
    {
        for path in [Value::from(path), Value::from(path.to_owned())] {
            let mut entry = entry("2026-01-02T03:04:05Z stdout F a");
            entry.set_attribute("log.file.path", path);

            let entries = pipeline.evaluate(entry);

            let pod = crate::entry::child(&entries[0].resource, "k8s.pod.name");
            assert_eq!(pod.and_then(Value::as_text), expected);
        }
    }
}

#[test]
fn splitter_finds_record_boundaries() {
    for (start, end, omit_pattern, expected) in [
        ("", "", false, &["x", "#a", "b;", "#c"][..]),
        ("^#", "", false, &["x\n", "#a\nb;\n", "#c"][..]),
        ("^#", "", true, &["x\n", "a\nb;\n", "c"][..]),
        ("", ";$", true, &["x\n#a\nb", "\n#c"][..]),
    ] {
        let multiline = Multiline {
            line_start_pattern: start.to_owned(),
            line_end_pattern: end.to_owned(),
            omit_pattern,
        };
        let (splitter, mut rest, mut records) =
            (Splitter::new(Some(&multiline)).unwrap(), "x\n#a\nb;\n#c", Vec::new());
        while let Some((record, length)) = splitter.split(rest, InputEnd::Reached) {
            records.push(record);
            rest = &rest[length..];
        }
        assert_eq!(records, expected);
    }
}

#[test]
fn split_docker_lines_are_joined_by_stream() {
    let operators = r#"{type = "container", add_metadata_from_filepath = false}"#;
    let lines = [
        r#"{"log":"the order ","stream":"stdout","time":"1970-01-01T00:00:01Z"}"#,
        r#"{"log":"disk is slow\n","stream":"stderr","time":"1970-01-01T00:00:02Z"}"#,
        r#"{"log":"was paid\n","stream":"stdout","time":"1970-01-01T00:00:03Z"}"#,
    ];

    let expected = [
        "disk is slow\n {\"log.iostream\":\"stderr\"} 2000000000",
        "the order was paid\n {\"log.iostream\":\"stdout\"} 1000000000",
    ];
    assert_eq!(run(operators, &lines), expected);
}

#[test]
fn times_may_have_short_offsets_and_mapped_abbreviations() {
    let zones = r#"time_zone_locations = {PDT = "America/Los_Angeles", PHT = "Asia/Manila"}"#;
    for (zone_directive, text) in [
        ("%z", "2026-06-01 13:00:00 +01"),
        ("%z", "2026-06-01 13:30:00 +01:30"),
        ("%Z", "2026-06-01 05:00:00 PDT"),
        ("%Z", "2026-06-01 20:00:00 PHT"),
        ("%Z", "2026-06-01 14:00:00 CEST"),
    ] {
        let operators = format!(
            r#"{{type = "time_parser", parse_from = "body", layout = "%F %T {zone_directive}",
                location = "Europe/Paris", {zones}}}"#
        );

        assert_eq!(run(&operators, &[text]), [format!("{text} 1780315200000000000")]);
    }
}

#[test]
fn expressions_support_slices_ranges_and_collections() {
    for (text, expected) in [
        ("body[1:3] + body[:1] + body[-1:] + body[3:1] + body[4:99]", Some("ü xzz")),
        ("join(split(body, ' ')[1:], '')", Some("yz")),
        ("len(body) in 1..5 and 6 not in 1..2 + 3 and 7 in 0..9000000000", Some("true")),
        ("(2..4)[-1] + len(3..1)", Some("4")),
        ("first(split(body, ' ')) + last(split(body, ' ')) + (first([]) ?? '!')", Some("xüyz!")),
        ("body | upper() | split(' ') | last()", Some("YZ")),
        ("toJSON(body)", Some("\"xü yz\"")),
        (
            r#"toJSON(fromJSON('{"b":[1,"x"],"a":{}}'))"#,
            Some("{\n  \"a\": {},\n  \"b\": [\n    1,\n    \"x\"\n  ]\n}"),
        ),
        ("fromJSON('1.5') + abs(-2) + max(1, 3) + min([4, 5]) + round(0.5) + floor(0.5)", Some("11.5")),
        ("first(keys(attributes)) + (get(attributes, 'a') ?? get([1], 5) ?? '!')", Some("log.file.path!")),
        ("lastIndexOf('a.b.c', '.') + len(values(attributes))", Some("4")),
        ("len(0..9000000000)", None),
        ("attributes[1:]", None),
    ] {
        let expression = Expression::parse(text).unwrap();
        let entry = entry("xü yz");

        let value = expression.evaluate(&entry).ok().map(|value| value.to_text().into_owned());

        assert_eq!(value.as_deref(), expected, "{text}");
    }
}
