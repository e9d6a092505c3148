//! Benchmarks of the cost of conditions and statements per log record.

#![allow(missing_docs, clippy::unwrap_used)] // a panic fails the benchmark

use divan::{Bencher, counter::ItemsCount};
use otlp::{Kind, Telemetry, from_json};
use ottl::{Condition, Context, Scratch, Statement};

const RECORDS: usize = 512;

fn main() {
    divan::main();
}

/// Builds log records like those of an SDK, with eight attributes each.
fn logs() -> Telemetry {
    let attribute =
        |(key, value): &(&str, &str)| format!(r#"{{"key":"{key}","value":{{"stringValue":"{value}"}}}}"#);
    let attributes = [
        ("http.method", "GET"),
        ("http.route", "/cart/{id}"),
        ("user.id", "b5a1c7d0"),
        ("thread.name", "worker-7"),
        ("code.function", "handle"),
        ("code.filepath", "src/cart/handler.rs"),
        ("tenant", "shop"),
        ("level", "info"),
    ];
    let attributes = attributes.iter().map(attribute).collect::<Vec<_>>().join(",");
    let record = format!(
        r#"{{"timeUnixNano":"1700000000123456789","severityNumber":9,"severityText":"info",
            "body":{{"stringValue":"the cart was opened"}},"attributes":[{attributes}]}}"#
    );
    let records = vec![record; RECORDS].join(",");
    let json = format!(r#"{{"resourceLogs":[{{"scopeLogs":[{{"logRecords":[{records}]}}]}}]}}"#);
    Telemetry::validate(Kind::Logs, from_json(Kind::Logs, json.as_bytes()).unwrap().into()).unwrap()
}

#[divan::bench(args = [
    r#"attributes["http.method"] == "POST""#,
    r#"attributes["tenant"] == "shop""#,
    r#"attributes["missing"] != nil"#,
    r#"severity_number < SEVERITY_NUMBER_INFO"#,
    r#"IsMatch(body, "^the cart")"#,
    r#"resource.attributes["service.name"] == "shop" and attributes["level"] == "debug""#,
])]
fn condition(bencher: Bencher<'_, '_>, text: &str) {
    let (logs, condition) = (logs(), Condition::parse(text, Context::Log).unwrap());
    let scratch = Scratch::default();
    bencher.counter(ItemsCount::new(RECORDS)).with_inputs(|| logs.clone()).bench_local_values(|logs| {
        let mut matched = 0;
        let logs = logs.rewrite(Context::Log.level(), &mut |entry| {
            matched += usize::from(condition.evaluate(entry, &scratch).unwrap());
            true
        });
        (logs, matched)
    });
}

#[divan::bench(args = [
    r#"set(attributes["new"], "x") where attributes["tenant"] == "other""#,
    r#"set(attributes["new"], "x") where attributes["tenant"] == "shop""#,
    r#"delete_key(attributes, "missing")"#,
    r#"delete_key(attributes, "user.id")"#,
    r#"set(severity_text, "error")"#,
    r#"replace_pattern(attributes["http.route"], "\\{.*\\}", "?")"#,
    r#"truncate_all(attributes, 4096)"#,
])]
fn statement(bencher: Bencher<'_, '_>, text: &str) {
    let (logs, statement) = (logs(), Statement::parse(text, Context::Log).unwrap());
    let mut scratch = Scratch::default();
    bencher.counter(ItemsCount::new(RECORDS)).with_inputs(|| logs.clone()).bench_local_values(|logs| {
        logs.rewrite(Context::Log.level(), &mut |entry| {
            scratch.next();
            statement.run(entry, &mut scratch).unwrap();
            true
        })
    });
}

/// The baseline cost of iterating over the records. Subtract it from the other results.
#[divan::bench]
fn baseline(bencher: Bencher<'_, '_>) {
    let logs = logs();
    bencher
        .counter(ItemsCount::new(RECORDS))
        .with_inputs(|| logs.clone())
        .bench_local_values(|logs| logs.rewrite(Context::Log.level(), &mut |_| true));
}
