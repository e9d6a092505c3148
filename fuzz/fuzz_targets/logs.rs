//! Fuzzes the log sources, the parsing stages of `loki.process` and the operators of the `otelcol` receivers.

#![no_main]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;

use collector_fuzz::{
    Parser, field, has_counted_repetition, join, queue_record_seeds, temporary_file, texts, varint, words,
};
use component::{Fanout, Flush, Receiver, Services, Setup, Transform, Buffering as _};
use loki_components::source::{api, awsfirehose, azure_event_hubs, gcplog, gelf, journal};
use model::flow::{Consume, Visitor};
use model::logs::{Entry, Lines, Logs};
use model::{Labels, Receipt};
use operators::{Operators, Pipeline, Records, Templates, Value};
use otlp::Telemetry;
use push_source::Push;
use stages::Process;

libfuzzer_sys::fuzz_target!(
    init: collector_fuzz::write_seeds("logs", PARSERS),
    |input: &[u8]| collector_fuzz::run(PARSERS, input)
);

const PARSERS: &[Parser] = &[
    Parser { name: "syslog", run: syslog::fuzz, seeds: syslog_seeds },
    Parser { name: "gelf", run: gelf::fuzz, seeds: gelf_seeds },
    Parser { name: "push", run: api::fuzz, seeds: push_seeds },
    Parser {
        name: "journal",
        run: |data| journal::fuzz_file(&temporary_file("journal", data)),
        seeds: journal_seeds,
    },
    Parser {
        name: "cursor",
        run: |data| journal::fuzz_position(&String::from_utf8_lossy(data)),
        seeds: || texts(&["1 2 3 a files:4,b=5", "1 2 3 a s=00;i=1;t=2"]),
    },
    Parser { name: "queue", run: loki_components::write::fuzz, seeds: queue_seeds },
    Parser { name: "stages", run: process_lines, seeds: stage_seeds },
    Parser { name: "text-stages", run: text_stages, seeds: text_stage_seeds },
    Parser { name: "template-functions", run: template_functions, seeds: template_function_seeds },
    Parser { name: "stage-expressions", run: stage_expressions, seeds: stage_expression_seeds },
    Parser { name: "gcplog", run: gcplog::fuzz, seeds: gcplog_seeds },
    Parser {
        name: "event-hubs",
        run: |data| azure_event_hubs::fuzz(&String::from_utf8_lossy(data)),
        seeds: event_hubs_seeds,
    },
    Parser { name: "firehose", run: firehose, seeds: firehose_seeds },
    Parser { name: "operators", run: run_operators, seeds: operator_seeds },
    Parser { name: "expr", run: expression, seeds: expression_seeds },
];

fn syslog_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "<165>1 2026-01-02T03:04:05.6+01:00 host app 1 id [a@1 b=\"c\\]\"][d] text\n",
        "<13>Apr  1 2026 12:00:00.5 host app[1]: text\n<13>1: 2: *Apr  1 12:00:00 UTC: %A-1-B: c\n",
        "8 <13>text5 <13>a",
        "36 <40>1 2026-01-02T03:04:05Z h a p - x",
    ])
}

fn gelf_seeds() -> Vec<Vec<u8>> {
    let message =
        r#"{"version":"1.1","host":"h","short_message":"<m>","level":3,"_a":[1e30,{"b":"\ud800"}]}"#;
    let (first, second) = message.split_at(20);
    vec![join![message], join![b"\x1e\x0fmessage1\0\x02", first, b"\xff\x1e\x0fmessage1\x01\x02", second]]
}

fn push_seeds() -> Vec<Vec<u8>> {
    let metadata = field(3, join![field(1, "k"), field(2, "v")]);
    let entry = join![field(1, join![varint(1, 1), varint(2, 2)]), field(2, "line"), metadata];
    vec![
        field(1, join![field(1, r#"{a="b\n", c="d"}"#), field(2, entry)]),
        join![r#"{"streams":[{"stream":{"a":"b"},"values":[["1","line",{"k":"v"}]]}]}"#],
    ]
}

/// Returns a file with a header, an entry array at offset 208, an entry at 240 and a field at 320.
fn journal_seeds() -> Vec<Vec<u8>> {
    let header = join!["LPKSHHRH", [0_u8; 144], words(&[1, 0, 0, 208, 0, 0, 0])];
    let array = words(&[6, 32, 0, 240]);
    let entry = words(&[3, 80, 1, 2, 3, 0, 0, 0, 320, 0]);
    vec![join![header, array, entry, words(&[1, 73, 0, 0, 0, 0, 0, 0]), "MESSAGE=a"]]
}

fn queue_seeds() -> Vec<Vec<u8>> {
    queue_record_seeds(join![b"\x05", words(&[1, 2, 3]), b"\x01\0\0\0".repeat(4), "tblock"])
}

const STAGES: &str = r#"
stage.cri { }
stage.docker { }
stage.decolorize { }
stage.logfmt { regex = ".*" }
stage.json { expressions = { a = "a.b[0]", time = "" } }
stage.timestamp {
    source = "time"
    format = "RFC3339Nano"
    fallback_formats = ["RFC1123Z", "Jan _2 15:04:05.000 MST", "Unix", "UnixMs"]
}
stage.eventlogmessage { }
stage.luhn { }
"#;

#[derive(Clone)]
struct Discard;

impl Consume<Logs> for Discard {
    fn consume(&self, _: Lines<'_>) {}

    fn walk(&self, (): (), _: &mut dyn Visitor) {}
}

fn setup() -> Setup {
    Setup::detached("loki.process.fuzz", Path::new("/nonexistent"), Services::default())
}

struct Stages(Process, Fanout<Logs>);

impl Stages {
    fn new(blocks: &str) -> Result<Self, String> {
        let text = format!("forward_to = []\n{blocks}");
        let arguments: stages::Arguments =
            syntax::decode_str(&text, &syntax::Scope::new()).map_err(|error| format!("{error:?}"))?;
        let setup = setup();
        let process = Process::new(&arguments, &setup).map_err(|error| format!("{error:?}"))?;
        let receiver = Receiver::new("discard");
        receiver.fill(Discard);
        Ok(Self(process, Fanout::new(vec![receiver], &setup).unwrap()))
    }

    fn process(&self, data: &[u8]) {
        let Self(process, next) = self;
        let text = String::from_utf8_lossy(data);
        let entries: Vec<Entry<'_>> =
            text.split('\n').map(|line| Entry { time: 1, line, stream: 0, metadata: 0 }).collect();
        let streams = [[("app", "a")].into_iter().collect::<Labels>()];
        let receipt = Receipt::default();
        process.apply(Lines { entries: &entries, streams: &streams, metadata: &[], receipt: &receipt }, next);
        process.release(Flush::All, next);
    }
}

fn process_lines(data: &[u8]) {
    static PIPELINE: LazyLock<Stages> = LazyLock::new(|| Stages::new(STAGES).unwrap());
    PIPELINE.process(data);
}

fn stage_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "2026-01-02T03:04:05.6Z stdout P a\n2026-01-02T03:04:05.7Z stdout F \x1b[31m4242424242424242\x1b[0m",
        r#"{"log":"{\"a\":{\"b\":[1]},\"time\":1.5}","stream":"stderr","time":"2026-01-02T03:04:05Z"}"#,
        r#"time="Fri, 02 Jan 2026 03:04:05 +0100" message="Key: value\r\nOther: \'x\'" flag"#,
        r#"time="Jan  2 03:04:05.678 CET""#,
    ])
}

const TEXT_STAGES: &str = r#"
stage.split_json { }
stage.json { expressions = { message = "" } }
stage.windowsevent { }
stage.multiline { firstline = `^\S` }
stage.pattern { pattern = "<ip> <_> [<date>] <rest>" }
stage.regex { expression = `(?P<key>\w+)=(?P<value>\S*)` }
stage.replace {
    expression = `((\d)\d*)-(\S*)`
    replace = "{{ .Value | upper }}"
}
stage.truncate {
    rule {
        limit = "32B"
        suffix = "..."
    }
}
stage.pack { labels = ["ip", "value"] }
"#;

fn text_stages(data: &[u8]) {
    static PIPELINE: LazyLock<Stages> = LazyLock::new(|| Stages::new(TEXT_STAGES).unwrap());
    PIPELINE.process(data);
}

fn text_stage_seeds() -> Vec<Vec<u8>> {
    texts(&[
        r#"[{"message":"Text.\r\n\r\nSubject:\r\n\tID:\t1\r\n\t\tmore"},2]"#,
        "192.0.2.1 - [date] key=12-é\n  continued\nnext",
    ])
}

/// Calls of the template functions that parse their arguments, each with a valid line.
const TEMPLATE_CALLS: &[(&str, &str)] = &[
    ("b32dec .Entry", "ME======"),
    ("b64dec .Entry", "YQ=="),
    ("camelcase .Entry", "a_b c"),
    ("duration .Entry", "95"),
    ("durationRound .Entry", "2h10m5.5s"),
    ("fromJson .Entry", r#"{"a":[1,null]}"#),
    ("semver .Entry", "v1.2.3-a.1+b"),
    ("semverCompare .Entry `1.2.3`", ">=1.2, <2 || ^3.x || 1 - 2"),
    ("snakecase .Entry", "HTTPServer2xx a"),
    ("toDate .Entry .Entry", "Mon Jan _2 15:04:05.000 -07:00 2006"),
    ("toDate `2006-01-02T15:04:05Z07:00` .Entry", "2026-01-02T03:04:05+01:00"),
    ("urlParse .Entry", "https://u:p@example.com:1/a%20b?c=d#e"),
];

fn template_functions(data: &[u8]) {
    static PIPELINE: LazyLock<Stages> = LazyLock::new(|| {
        let stage = |(call, _): &(&str, &str)| {
            format!("stage.template {{\nsource = \"a\"\ntemplate = \"{{{{ {call} }}}}\"\n}}\n")
        };
        Stages::new(&TEMPLATE_CALLS.iter().map(stage).collect::<String>()).unwrap()
    });
    PIPELINE.process(data);
}

fn template_function_seeds() -> Vec<Vec<u8>> {
    TEMPLATE_CALLS.iter().map(|(_, line)| join![line]).collect()
}

/// Compiles the first line as a JMESPath expression, a selector and a pattern, and applies it to the others.
fn stage_expressions(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let Some((source, lines)) = text.split_once('\n') else { return };
    if has_counted_repetition(source) {
        return;
    }
    let source = syntax::quoted(source);
    for block in [
        format!("stage.json {{ expressions = {{ a = {source} }} }}"),
        format!("stage.match {{\nselector = {source}\naction = \"drop\"\n}}"),
        format!("stage.pattern {{ pattern = {source} }}"),
    ] {
        if let Ok(pipeline) = Stages::new(&block) {
            pipeline.process(lines.as_bytes());
        }
    }
}

fn stage_expression_seeds() -> Vec<Vec<u8>> {
    let document = r#"{"a":[{"b":1,"c":"x y"},{"b":2.5,"c":"é"}]}"#;
    [
        "a[?b > `1`].{d: c, e: b * `2`} | [::-1]",
        "let $v = a[0] in [sort_by(a, &b)[*].c, split($v.c, ' '), find_first($v.c, 'y', `1`)]",
        r#"{app=~"a.*", b!="c"} |= "a" !~ `\d`"#,
        "{<a>:<_>,<b>",
    ]
    .map(|source| join![source, "\n", document])
    .into()
}

fn gcplog_seeds() -> Vec<Vec<u8>> {
    texts(&[
        r#"{"message":{"attributes":{"a.B":"c"},"messageId":"1","data":"e30="},"subscription":"s"}"#,
        r#"{"logName":"l","resource":{"type":"t","labels":{"aB":"c"}},"labels":{"d/e":null},
        "timestamp":"2026-01-02T03:04:05.6Z","severity":"INFO","textPayload":"a\ud800"}"#,
    ])
}

fn event_hubs_seeds() -> Vec<Vec<u8>> {
    let message = r#"{"records":[{"time":"2026-01-02T03:04:05.6Z","resourceId":"r","operationName":"o","category":"c"}]}"#;
    texts(&[message, &message.replace('"', "'")])
}

fn firehose(data: &[u8]) {
    static FIREHOSE: LazyLock<awsfirehose::Firehose> = LazyLock::new(|| {
        let text = "forward_to = []\nuse_incoming_timestamp = true";
        let arguments: awsfirehose::Arguments = syntax::decode_str(text, &syntax::Scope::new()).unwrap();
        <awsfirehose::Firehose as Push>::new(&arguments, &setup()).unwrap()
    });
    awsfirehose::fuzz(&FIREHOSE, data);
}

fn firehose_seeds() -> Vec<Vec<u8>> {
    // A compressed CloudWatch Logs record with one event.
    let record = "H4sIAAAAAAACA6tWyslPdy1LzSspVrKKrlYqycxNLS5JzC1QsjLXUQKyixPTU5WslBKVamNrAY5MDTwtAAAA";
    vec![
        join![r#"{"timestamp":2500,"records":[{"data":"YQ=="},{"data":""#, record, r#""}]}"#],
        join![r#"{"commonAttributes":{"lbl_myTeam.name%":"a"}}"#],
    ]
}

/// Lists of operators, each with valid lines.
const OPERATORS: &[(&str, &str)] = &[
    (
        r#"{type = "container", add_metadata_from_filepath = false}"#,
        "2026-01-02T03:04:05.6Z stdout P a\n2026-01-02T03:04:06Z stdout F b\n\
         {\"log\":\"c\",\"stream\":\"stderr\",\"time\":\"2026-01-02T03:04:05Z\"}",
    ),
    (
        r#"{type = "json_parser", parse_to = "body", parse_ints = true}, {type = "flatten", field = "body.a"},
        {type = "time_parser", parse_from = "body.t", layout_type = "epoch", layout = "s.ms"},
        {type = "time_parser", parse_from = "body.u", layout = "%Y-%m-%d %H:%M:%S.%L %z"},
        {type = "severity_parser", parse_from = "body.s", mapping = {error = "5xx"}},
        {type = "trace_parser"}, {type = "unquote", field = "body.q"}"#,
        r#"{"a":{"q":"\"\\t\""},"t":1.5,"u":"2026-01-02 03:04:05.678 +0100","s":503,"span_id":"0a"}"#,
    ),
    (
        r#"{type = "csv_parser", header = "u,q", lazy_quotes = true},
        {type = "uri_parser", parse_from = "attributes.u", parse_to = "body"},
        {type = "key_value_parser", parse_from = "attributes.q", parse_to = "resource"}"#,
        r#"https://u@example.com:1/a?b=c%20d&b=e,"f=1 g='2 3'""#,
    ),
    (
        r#"{type = "json_array_parser", parse_to = "body"}, {type = "sanitize_utf8"},
        {type = "assign_keys", field = "body", keys = ["a", "b"]}"#,
        r#"[1,{"a":null}]"#,
    ),
    (
        r#"{type = "recombine", combine_field = "body", is_first_entry = "body not matches '^at'"}"#,
        "a\nat b\nc",
    ),
];

#[derive(syntax::Block, Clone, Debug, PartialEq)]
struct OperatorArguments {
    /// The operators.
    operators: Operators,
}

/// Runs the operators that the first byte selects on the remaining lines. Asserts that the result is valid.
fn run_operators(data: &[u8]) {
    static COMPILED: LazyLock<Vec<Operators>> = LazyLock::new(|| {
        let compile = |(list, _): &(&str, &str)| {
            let text = format!("operators = [{list}]");
            syntax::decode_str::<OperatorArguments>(&text, &syntax::Scope::new()).unwrap().operators
        };
        OPERATORS.iter().map(compile).collect()
    });
    let Some((selector, data)) = data.split_first() else { return };
    let mut pipeline = Pipeline::new(&COMPILED[usize::from(*selector) % OPERATORS.len()]);
    let (mut records, receipt) = (Records::default(), Receipt::default());
    for line in String::from_utf8_lossy(data).split('\n') {
        pipeline.process(operators::Entry::new(line.to_owned().into(), 1), &receipt, &mut records);
    }
    pipeline.flush(&mut records);
    let Some(logs) = records.finish(receipt) else { return };
    for part in logs.parts() {
        assert!(Telemetry::validate(logs.kind(), part.bytes.clone()).is_ok());
    }
}

fn operator_seeds() -> Vec<Vec<u8>> {
    (0_u8..).zip(OPERATORS).map(|(selector, (_, lines))| join![[selector], lines]).collect()
}

fn expression(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    if has_counted_repetition(&text) {
        return;
    }
    let Ok(templates) = Templates::new(&BTreeMap::from([("a".to_owned(), format!("EXPR({text})"))])) else {
        return;
    };
    let mut entry = operators::Entry::new("a é".to_owned().into(), 1);
    entry.set_attribute("l", Value::List(vec![Value::Int(1), Value::Double(2.5)]));
    drop(templates.set_attributes(&mut entry));
}

fn expression_seeds() -> Vec<Vec<u8>> {
    texts(&[
        r#"body not matches '^a' && 1 in attributes.l || !(resource?.a.b == nil) ? "x\n" : `y`"#,
        r#"string(attributes["l"][-1] * 1_000 / 2 + 7 % 4) + join(split(trim(body, "a"), " "), ",")"#,
        r#"(attributes.m ?? len([1, true])) >= int("2") and upper($) startsWith replace(body, "a", "A")"#,
    ])
}
