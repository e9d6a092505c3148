//! Fuzzes the configuration language and OTTL.

#![no_main]

use collector_fuzz::{OTLP_JSON, Parser, texts};
use otlp::{Kind, Telemetry};
use ottl::{Condition, Context, Scratch, Statement};

libfuzzer_sys::fuzz_target!(
    init: collector_fuzz::write_seeds("languages", PARSERS),
    |input: &[u8]| collector_fuzz::run(PARSERS, input)
);

const PARSERS: &[Parser] = &[
    Parser { name: "configuration", run: configuration, seeds: configuration_seeds },
    Parser { name: "ottl", run: statement, seeds: statement_seeds },
];

/// Parses and evaluates a file, and asserts that formatting is idempotent. The scope has no standard
/// library, because that can read files and the environment.
fn configuration(data: &[u8]) {
    let Ok(source) = syntax::source_from_bytes("f", data) else { return };
    let (file, diagnostics) = syntax::parse("f", &source);
    let sources: syntax::Sources = [("f", &*source)].into_iter().collect();
    drop(diagnostics.render(&sources, false));
    let _ = syntax::references_in_body(&file.body);
    for attribute in file.body.attributes() {
        if let Ok(value) = syntax::eval(&attribute.value, &syntax::Scope::new()) {
            drop(value.to_string());
        }
    }
    if let Ok(formatted) = syntax::format("f", &source) {
        assert_eq!(syntax::format("f", &formatted).ok(), Some(formatted));
    }
}

fn configuration_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "// Comment\na.b \"label\" {\n  x = f(y.z[0], `raw`) /* inline */\n  inner { }\n}\n",
        "a = -1.5e3 + 2 ^ 3 % 4 * (5 / 6)\nb = !true || 1 <= 2 && null != \"\\u00e9\\x41\\n\"\n",
        "c = [{k = 1, \"l m\" = [2, 3]},\n][0].k\n",
    ])
}

/// Compiles the text in each context and runs it. Asserts that the edited telemetry is valid.
fn statement(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    for context in Context::ALL {
        let (statement, condition) =
            (Statement::parse(text, context).ok(), Condition::parse(text, context).ok());
        if statement.is_none() && condition.is_none() {
            continue;
        }
        let (kind, json) =
            Kind::ALL.into_iter().zip(OTLP_JSON).find(|(kind, _)| context.applies_to(*kind)).unwrap();
        let request = otlp::from_json(kind, json.as_bytes()).unwrap();
        let mut scratch = Scratch::default();
        let edited =
            Telemetry::validate(kind, request.into()).unwrap().rewrite(context.level(), &mut |entry| {
                scratch.next();
                if let Some(statement) = &statement {
                    let _ = statement.run(entry, &mut scratch);
                }
                if let Some(condition) = &condition {
                    let _ = condition.evaluate(entry, &scratch);
                }
                true
            });
        for part in edited.parts() {
            assert!(Telemetry::validate(kind, part.bytes.clone()).is_ok());
        }
    }
}

/// The converters with literal arguments reach the parsers that OTTL applies to telemetry.
fn statement_seeds() -> Vec<Vec<u8>> {
    texts(&[
        r#"set(attributes["a"], [1, 2.5, 0x0a, {"k": nil}]) where not (name == "x" or 1 + 2 * 3 > 4)"#,
        r#"IsMatch(body, "^a.*") and Len(attributes["m"]["l"]) != 0"#,
        r#"replace_pattern(body, "(a)=", "$1")"#,
        r#"flatten(attributes)"#,
        r#"set(body, ParseJSON("{\"a\":[1,null]}"))"#,
        r#"set(body, ParseKeyValue("a=1 b='2 3'"))"#,
        r#"set(body, ParseCSV("1,\"2\"", "a,b"))"#,
        r#"set(body, ParseXML("<a b='c'><d>e&amp;</d><!-- f --></a>"))"#,
        r#"set(body, GetXML("<a><b c='d'>e</b></a>", "//b[@c='d']/text()"))"#,
        r#"set(body, URL("https://u:p@example.com:1/a.b?c=d#e"))"#,
        r#"set(time, Time("2026-01-02 03:04:05.6 +0100", "%Y-%m-%d %H:%M:%S.%L %z") + Duration("1h2m"))"#,
        r#"set(body, Format("%5d %s", [1, Substring("abc", 1, 1)]))"#,
        r#"extract_sum_metric(true)"#,
        r#"convert_exponential_histogram_to_histogram("upper", [1.0, 2.0])"#,
    ])
}
