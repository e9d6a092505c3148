//! Tests functions and paths that the recorded reference results do not cover.

use std::sync::Arc;

use model::Receipt;
use otlp::{Kind, Origin, Telemetry, from_json, to_json};
use ottl::{Condition, Context, Scratch, Statement};

fn logs() -> Telemetry {
    let json =
        br#"{"resourceLogs":[{"schemaUrl":"old","scopeLogs":[{"logRecords":[{"severityText":"a"}]}]}]}"#;
    let origin = Origin {
        peer: Some([127, 0, 0, 1].into()),
        grpc_port: Some(50000),
        headers: vec![("x-tenant".into(), "blue".into())],
        attributes: vec![("user".into(), "ann".into())],
        ..Origin::default()
    };
    let logs = Telemetry::validate(Kind::Logs, from_json(Kind::Logs, json).unwrap().into()).unwrap();
    logs.with_origin_and_receipt(Some(Arc::new(origin)), &Receipt::default())
}

fn assert_true(conditions: &[&str]) {
    for text in conditions {
        let condition = Condition::parse(text, Context::Log).unwrap();
        let mut result = None;
        drop(logs().rewrite(Context::Log.level(), &mut |entry| {
            result = Some(condition.evaluate(entry, &Scratch::default()));
            true
        }));
        assert_eq!(result, Some(Ok(true)), "{text}");
    }
}

#[test]
fn request_metadata_is_readable() {
    assert_true(&[
        r#"otelcol.client.metadata["X-Tenant"][0] == "blue""#,
        r#"otelcol.client.metadata["other"] == nil"#,
        r#"Len(otelcol.client.metadata) == 1"#,
        r#"otelcol.client.auth.attributes["user"] == "ann""#,
        r#"otelcol.client.addr == "127.0.0.1:50000""#,
        r#"otelcol.grpc.metadata["x-tenant"] == nil"#,
    ]);
    let statement = r#"set(log.body, otelcol.client.addr)"#;
    assert_eq!(ottl::infer([statement], [], Kind::Logs), Ok(Context::Log));
}

#[test]
fn schema_url_is_readable_and_writable() {
    let text = r#"set(resource.schema_url, "new") where resource.schema_url == "old""#;
    let statement = Statement::parse(text, Context::Log).unwrap();
    let logs = logs()
        .rewrite(Context::Log.level(), &mut |entry| statement.run(entry, &mut Scratch::default()).unwrap());
    assert!(to_json(Kind::Logs, &logs.parts()[0].bytes).contains(r#""schemaUrl":"new""#));
}

#[test]
fn xml_is_selected_and_edited() {
    assert_true(&[
        r#"GetXML("<a><b>1</b><b>2</b><c/></a>", "/a/b[last()]|//c") == "<b>2</b><c></c>""#,
        r#"GetXML("<a><b k='x'>1</b><b k='y'>2</b></a>", "//b[. > 1]/@k") == "y""#,
        r#"GetXML("<a><![CDATA[<]]></a>", "/a/text()") == "&lt;""#,
        r#"RemoveXML("<a k='v'><b>xy</b><!--c--></a>", "//*[contains(text(), 'y')]|//@k") == "<a><!--c--></a>""#,
        r#"InsertXML("<a/><a/>", "/a", "<b>1</b>") == "<a><b>1</b></a><a><b>1</b></a>""#,
        r#"InsertXML("", "/", "<b/>") == "<b></b>""#,
        r#"ConvertAttributesToElementsXML("<a k='v'><b/></a>") == "<a><b></b><k>v</k></a>""#,
        r#"ConvertTextToElementsXML("<a>x<b>y</b></a>") == "<a><value>x</value><b>y</b></a>""#,
        r#"ParseSimplifiedXML("<a>1</a><b>2</b>")["b"] == "2""#,
    ]);
}

#[test]
fn user_agent_is_parsed() {
    assert_true(&[
        r#"UserAgent("curl/7.81.0")["user_agent.version"] == "7.81.0""#,
        r#"UserAgent("Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/126.0")["os.name"] == "Linux""#,
    ]);
}

#[test]
fn product_grok_patterns_are_defined() {
    let line = r#""I, [2025-06-01T12:00:00 #42]  INFO -- app: ready""#;
    assert_true(&[&format!(r#"ExtractGrokPatterns({line}, "%{{RUBY_LOGGER}}", true)["process.pid"] == 42"#)]);
}

#[test]
fn url_is_normalized() {
    assert_true(&[
        r#"URL("HTTP://host/a b?c d#e f")["url.original"] == "http://host/a%20b?c d#e%20f""#,
        r#"URL("http://ann:@host")["url.password"] == """#,
    ]);
}

#[test]
fn flatten_does_not_duplicate_keys() {
    let mut scratch = Scratch::default();
    let texts = [
        r#"set(attributes["a.0"], 1)"#,
        r#"set(attributes["a"], [2, 3])"#,
        r#"flatten(attributes, resolveConflicts = true)"#,
    ];
    let logs = logs().rewrite(Context::Log.level(), &mut |entry| {
        texts
            .iter()
            .all(|text| Statement::parse(text, Context::Log).unwrap().run(entry, &mut scratch).unwrap())
    });
    assert_eq!(to_json(Kind::Logs, &logs.parts()[0].bytes).matches(r#""key":"a.0""#).count(), 1);
}

#[test]
fn repeated_keys_are_merged_in_large_maps() {
    let join = |item: fn(usize) -> String| (0..200).map(item).collect::<String>();
    let (header, row) = (join(|n| format!("k{n},")), join(|n| format!("{n},")));
    let (attributes, elements) = (join(|n| format!(" k{n}='{n}'")), join(|n| format!("<k{n}>{n}</k{n}>")));
    assert_true(&[
        &format!(r#"ParseCSV("{row}last", "{header}k100")["k100"] == "last""#),
        &format!(r#"ParseXML("<a{attributes} k100='last'/>")["attributes"]["k100"] == "last""#),
        &format!(r#"ParseSimplifiedXML("{elements}<k100>last</k100>")["k100"][1] == "last""#),
    ]);
}

#[test]
fn merged_summaries_keep_their_totals_and_lose_their_quantiles() {
    let point = |host: &str| {
        let attribute = format!(r#"{{"key":"host","value":{{"stringValue":"{host}"}}}}"#);
        let quantile = r#"{"quantile":0.5,"value":3}"#;
        format!(r#"{{"count":"2","sum":1.5,"quantileValues":[{quantile}],"attributes":[{attribute}]}}"#)
    };
    let metric = format!(r#"{{"summary":{{"dataPoints":[{},{}]}}}}"#, point("a"), point("b"));
    let json = format!(r#"{{"resourceMetrics":[{{"scopeMetrics":[{{"metrics":[{metric}]}}]}}]}}"#);
    let request = from_json(Kind::Metrics, json.as_bytes()).unwrap();

    let text = r#"aggregate_on_attribute_value("sum", "host", ["a", "b"], "all")"#;
    let statement = Statement::parse(text, Context::Metric).unwrap();
    let merged = Telemetry::validate(Kind::Metrics, request.into())
        .unwrap()
        .rewrite(Context::Metric.level(), &mut |entry| {
            statement.run(entry, &mut Scratch::default()).unwrap()
        });

    let merged = Telemetry::validate(Kind::Metrics, merged.parts()[0].bytes.clone()).unwrap();
    let json = to_json(Kind::Metrics, &merged.parts()[0].bytes);
    assert_eq!(merged.items(), 1);
    assert!(json.contains(r#""count":"4","sum":3"#) && !json.contains("quantile"), "{json}");
}
