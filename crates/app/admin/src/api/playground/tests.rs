//! Tests the playground through its routes. `tests/scenarios/ui/browser_playground.rs` runs its test cases.

use std::time::{Duration, Instant};

use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use model::Labels;
use model::relabel::NameScheme;
use serde_json::{Value, json};

use super::{label_text, rule_text};
use crate::testing::TestNode;

const CONFIG: &str = r#"
discovery.relabel "pods" {
	targets = [
		{ __address__ = "a:1", env = "prod", __param_token = "hunter2", password = "hunter3" },
		{ __address__ = "b:1", env = "prod", note = "</textarea><script>alert(1)</script>" },
		{ __address__ = "c:1", env = "dev" },
	]

	rule {
		source_labels = ["env"]
		regex         = "prod"
		action        = "keep"
	}
}
"#;
const COPY_ADDRESS: &str = "rule {\nsource_labels = [\"__address__\"]\ntarget_label = \"host\"\n}\n";

async fn post(node: &TestNode, path: &str, fields: &[(&str, &str)]) -> String {
    let form = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
    let request = Request::post(path)
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
        .header(header::ACCEPT, "text/html");

    let (status, body) = node.request(request.body(Body::from(form)).unwrap()).await;
    assert_eq!(status, StatusCode::OK, "{body}");
    body
}

async fn evaluate(node: &TestNode, fields: &[(&str, &str)]) -> Value {
    let body = post(node, "/api/v1/relabel/discovery.relabel.pods", fields).await;
    serde_json::from_str::<Value>(&body).unwrap()["data"].take()
}

fn counts(report: &Value) -> [u64; 6] {
    ["kept", "dropped", "newlyKept", "newlyDropped", "changed", "skipped"]
        .map(|name| report["counts"][name].as_u64().unwrap())
}

fn parse(text: &str) -> rule_text::ParsedRules {
    rule_text::parse(text, NameScheme::Utf8, Instant::now() + Duration::from_secs(600))
}

#[tokio::test]
async fn playground_starts_from_the_running_rules() {
    let node = TestNode::start(CONFIG).await;

    let report = evaluate(&node, &[("q", "c:1")]).await;

    assert_eq!(counts(&report), [2, 1, 0, 0, 0, 0]);
    assert_eq!(
        report["rules"].as_str().unwrap().trim_end(),
        "rule {\n\tsource_labels = [\"env\"]\n\tregex         = \"prod\"\n\taction        = \"keep\"\n}"
    );
    assert_eq!(report["example"]["outcome"], "dropped");
    assert_eq!(report["example"]["steps"], json!([{ "source": "dev", "changes": [] }]));
}

#[tokio::test]
async fn edit_is_compared_with_the_running_rules_and_changes_nothing() {
    let node = TestNode::start(CONFIG).await;
    let exports = node.api.controller.exports("discovery.relabel.pods");
    let rules =
        format!("{COPY_ADDRESS}rule {{\nsource_labels = [\"host\"]\nregex = \"b.*\"\naction = \"drop\"\n}}");

    let report = evaluate(&node, &[("rules", &rules)]).await;

    assert_eq!(counts(&report), [2, 1, 1, 1, 1, 0]);
    assert_eq!(report["counts"]["rules"][1]["dropped"], 1);
    assert_eq!(
        report["example"]["steps"][0]["changes"],
        json!([{ "label": "host", "before": null, "after": "a:1" }])
    );
    assert_eq!(node.api.controller.exports("discovery.relabel.pods"), exports);

    let example = report["counts"]["differences"][2]["example"].as_str().unwrap();
    assert_eq!(evaluate(&node, &[("example", example)]).await["example"]["input"]["__address__"], "c:1");
    assert_eq!(counts(&evaluate(&node, &[("rules", "")]).await), [3, 0, 1, 0, 0, 0]);
}

#[tokio::test]
async fn rules_and_searches_cannot_read_secrets() {
    let node = TestNode::start(CONFIG).await;
    let copy = "rule {\nsource_labels = [\"__param_token\", \"password\"]\ntarget_label = \"copy\"\n}";
    let probe = "rule {\nsource_labels = [\"__param_token\", \"password\"]\nregex = \".*hun.*\"\naction = \"keep\"\n}";

    assert!(!evaluate(&node, &[("rules", copy)]).await.to_string().contains("hunter"));
    assert_eq!(evaluate(&node, &[("rules", probe)]).await["counts"]["kept"], 0);
    assert_eq!(evaluate(&node, &[("q", "hunter")]).await["example"], Value::Null);
}

#[tokio::test]
async fn replacement_for_a_secret_label_is_hidden() {
    let rule = "rule {\ntarget_label = \"__param_api_key\"\nreplacement = \"hunter4\"\n}\n\trule {";
    let node = TestNode::start(&CONFIG.replace("rule {", rule)).await;

    let report = evaluate(&node, &[]).await.to_string();
    assert!(report.contains("__param_api_key") && !report.contains("hunter4"), "{report}");

    let page = post(&node, "/relabel/discovery.relabel.pods", &[]).await;
    assert!(!page.contains("hunter4"), "{page}");

    let component = node.get("/api/v0/web/components/discovery.relabel.pods").await;
    assert!(!component.contains("hunter4"), "{component}");
}

#[tokio::test]
async fn search_for_the_example_uses_the_deadline_of_the_request() {
    let node = TestNode::start(CONFIG).await;
    let components = node.api.controller.components();
    let kind = super::InputKind::of_component("discovery.relabel").unwrap();
    let inputs = super::Inputs::collect(&node.api, &components, "discovery.relabel.pods", kind);
    let select = |deadline| super::select_example(&inputs, &super::Experiment::default(), deadline);

    assert!(select(Instant::now() + Duration::from_secs(600)).is_some());
    assert!(select(Instant::now()).is_none());
}

#[tokio::test]
async fn growing_values_are_skipped() {
    let node = TestNode::start(CONFIG).await;
    let multiply = format!(
        "rule {{\nsource_labels = [\"env\"]\ntarget_label = \"env\"\nreplacement = \"{}\"\n}}\n",
        "${1}".repeat(1_000)
    );

    let report = evaluate(&node, &[("rules", &multiply.repeat(10))]).await;

    assert_eq!(counts(&report), [0, 0, 0, 0, 0, 3]);
    assert_eq!((&report["example"]["outcome"], &report["example"]["rule"]), (&json!("skipped"), &json!(2)));
    assert_eq!(report["test"], Value::Null);
}

#[tokio::test]
async fn entered_text_stays_text() {
    let node = TestNode::start(CONFIG).await;
    let markup = "</textarea></pre><script>alert(1)</script>";
    let valid = format!("rule {{\ntarget_label = \"{markup}\"\nreplacement = \"{markup}\"\n}}");
    let labels = format!("{markup}={markup}");

    for fields in [
        [("rules", &*valid), ("q", "b:1")],
        [("rules", &valid), ("labels", &labels)],
        [("rules", markup), ("q", markup)],
        [("example", markup), ("labels", markup)],
    ] {
        let page = post(&node, "/relabel/discovery.relabel.pods", &fields).await;
        assert!(page.contains("&lt;script&gt;alert") && !page.contains("<script>alert"), "{page}");
    }
}

#[tokio::test]
async fn other_components_have_no_playground() {
    let node = TestNode::start(CONFIG).await;

    for path in ["/relabel/no.such", "/api/v1/relabel/no.such"] {
        let (status, _) = node.request(Request::get(path).body(Body::empty()).unwrap()).await;
        assert_eq!(status, StatusCode::NOT_FOUND);
    }
}

#[test]
fn every_prefix_of_a_text_keeps_its_complete_rules() {
    let text = format!("{COPY_ADDRESS}rule {{\nregex = \"ä(.*)\"\naction = \"labeldrop\"\n}}");

    for end in (COPY_ADDRESS.len() + 1..text.len()).filter(|end| text.is_char_boundary(*end)) {
        let parsed = parse(&text[..end]);
        assert_eq!((parsed.rules.len(), parsed.formatted), (1, None), "{}", &text[..end]);
        assert!(parsed.findings[0].line >= 5, "{:?}", parsed.findings);
    }
    assert_eq!(parse(&format!("\u{feff}{}", text.replace('\n', "\r\n"))).formatted, parse(&text).formatted);
}

#[test]
fn functions_and_references_are_not_evaluated() {
    for expression in ["sys.env(\"PATH\")", "env(\"PATH\")", "local.file.key.content", "constants.hostname"] {
        let parsed = parse(&format!("rule {{\ntarget_label = \"a\"\nreplacement = {expression}\n}}"));

        assert!(parsed.rules.is_empty());
        assert!(parsed.findings[0].message.starts_with("the playground does not evaluate"), "{expression}");
        assert_eq!(parsed.findings[0].line, 3);
    }
}

#[test]
fn oversized_text_is_rejected() {
    let large_regex = "rule {\nregex = \"\\\\pL{1000}\"\naction = \"labeldrop\"\n}";

    for (text, message) in [
        (&*" ".repeat(100_000), "at most 64 KiB"),
        (&COPY_ADDRESS.repeat(200), "at most 128 rules"),
        (large_regex, "too large"),
        (&format!("rule {{ regex = {}", "[(".repeat(20_000)), ""),
    ] {
        let parsed = parse(text);
        assert!(
            parsed.formatted.is_none() && parsed.findings[0].message.contains(message),
            "{:?}",
            parsed.findings
        );
    }
}

#[tokio::test]
async fn text_with_a_masked_secret_has_a_warning() {
    let rule = "rule {\ntarget_label = \"__param_token\"\nreplacement = \"hunter2\"\n}";
    let node = TestNode::start(&format!("discovery.relabel \"pods\" {{\ntargets = []\n{rule}\n}}")).await;
    let path = "/relabel/discovery.relabel.pods";

    assert!(node.get(path).await.contains("Restore it after you paste"));
    assert!(!post(&node, path, &[("rules", COPY_ADDRESS)]).await.contains("Restore it"));
}

#[test]
fn pasted_series_is_read_as_its_labels() {
    for text in [r#"{a="b", c="d"}"#, r#"a="b", c="d""#, r#"{a="b",c="d"} 1"#] {
        assert_eq!(label_text::parse(text).to_string(), r#"{a="b", c="d"}"#);
    }
    assert_eq!(label_text::parse(r#"up{a="b"}"#).get("__name__"), Some("up"));
}

proptest::proptest! {
    #[test]
    fn any_formatted_label_is_read_back(name in "[a-c.{}]{1,4}", value in "[a-c{}\",= \\\\]{1,12}") {
        let labels: Labels = [(&*name, &*value)].into_iter().collect();
        proptest::prop_assert_eq!(label_text::parse(&label_text::format(&labels)), labels);
    }
}

#[test]
fn formatted_labels_are_read_back() {
    let labels: Labels = [("a", "x=\"y\",\n"), ("b.c=d", "\\"), ("e", "1,")].into_iter().collect();

    assert_eq!(label_text::parse(&label_text::format(&labels)), labels);
    assert_eq!(
        label_text::parse("job = web\r\nincomplete\n\"a\" = \"b\",").to_string(),
        r#"{a="b", job="web"}"#
    );
}
