//! Tests with complete test files, including invalid ones.

use super::*;

const CONFIG: &str = r#"
discovery.kubernetes "pods" { role = "pod" }

discovery.relabel "pods" {
	targets = discovery.kubernetes.pods.targets
	rule {
		source_labels = ["__meta_kubernetes_pod_name"]
		target_label  = "pod"
	}
	rule {
		action = "labeldrop"
		regex  = "__meta_.*"
	}
}

prometheus.scrape "pods" {
	targets    = discovery.relabel.pods.output
	forward_to = [prometheus.relabel.http.receiver]
}

prometheus.relabel "http" {
	forward_to = [prometheus.remote_write.default.receiver]
	rule {
		source_labels = ["__name__"]
		regex         = "http_.*"
		action        = "keep"
	}
	rule {
		target_label = "cluster"
		replacement  = coalesce(sys.env("COLLECTOR_TEST_CLUSTER"), "eu")
	}
}

prometheus.remote_write "default" {
	endpoint { url = "http://127.0.0.1:1/api/v1/write" }
}

loki.process "web" {
	forward_to = [loki.write.default.receiver]
	stage.regex { expression = "^(?P<level>\\w+)" }
	stage.labels { values = { level = "" } }
}

loki.write "default" {
	endpoint { url = "http://127.0.0.1:1/loki/api/v1/push" }
}
"#;

const TESTS: &str = r#"
test "metrics" {
	given {
		discovery.kubernetes "pods" {
			targets = [{__address__ = "10.0.0.1:80", __meta_kubernetes_pod_name = "web-0"}]
		}
	}
	send {
		at      = prometheus.relabel.http.receiver
		metrics = `http_requests_total{pod="web-0"} 7
			go_goroutines{pod="web-0"} 9`
	}
	expect {
		at      = prometheus.remote_write.default.receiver
		metrics = `http_requests_total{pod="web-0", cluster="eu"} 7`
	}
	expect {
		value  = discovery.relabel.pods.output
		equals = [{__address__ = "10.0.0.1:80", pod = "web-0"}]
	}
}

test "logs" {
	send {
		at   = loki.process.web.receiver
		logs = `{job="web"} error: no`
	}
	expect {
		at   = loki.write.default.receiver
		logs = `{job="web", level="info"} error: no`
	}
}
"#;

fn outcomes(config: &str, tests: &str, update: bool) -> (Vec<Option<String>>, String) {
    let dir = tempfile::tempdir().unwrap();
    let (config_path, tests_path) = (dir.path().join("c.alloy"), dir.path().join("c.test"));
    std::fs::write(&config_path, config).unwrap();
    std::fs::write(&tests_path, tests).unwrap();
    let stability = Stability::Experimental;
    let test = Test {
        config: config_path,
        tests: vec![],
        run: Vec::new(),
        number: None,
        update,
        junit: None,
        stability,
    };
    let mut outcomes = Vec::new();
    for file in test.files().unwrap() {
        test.run_file(&file, &mut outcomes).unwrap();
    }
    (
        outcomes.into_iter().map(|outcome| outcome.failure).collect(),
        std::fs::read_to_string(tests_path).unwrap(),
    )
}

#[test]
fn passes_or_prints_the_difference() {
    let (failures, _) = outcomes(CONFIG, TESTS, false);
    assert_eq!(failures[0], None);
    let failure = failures[1].as_deref().unwrap();
    assert!(
        failure
            .contains("-{job=\"web\", level=\"info\"} error: no\n+{job=\"web\", level=\"error\"} error: no"),
        "{failure}"
    );
}

#[test]
fn accepts_lines_pasted_from_a_metrics_page() {
    let tests = r#"test "pasted" {
	send {
		at      = prometheus.remote_write.default.receiver
		metrics = `# UNIT a_seconds seconds
			a_seconds 7 1700000000000
			{"b.total"} 1
			# EOF`
	}
	expect {
		at      = prometheus.remote_write.default.receiver
		metrics = `a_seconds 7
			{"b.total"} 1`
	}
}"#;
    assert_eq!(outcomes(CONFIG, tests, false).0, [None]);
}

#[test]
fn update_writes_actual_results() {
    let (failures, updated) = outcomes(CONFIG, TESTS, true);
    assert_eq!(failures, [None, None]);
    assert!(updated.contains("`{job=\"web\", level=\"error\"} error: no`"), "{updated}");
    assert_eq!(outcomes(CONFIG, &updated, false).0, [None, None]);
}

#[test]
fn several_expectations_can_share_a_receiver() {
    let expect = |logs: &str| {
        format!("expect {{\nat = loki.write.default.receiver\nlogs = {logs}\npartial = true\n}}\n")
    };
    let tests = format!(
        "test \"a\" {{\nsend {{\nat = loki.process.web.receiver\nlogs = `{{}} \"one\\ntwo\"\n{{}} three`\n}}\n{}{}}}",
        expect("`{level=\"one\"} \"one\\ntwo\"`"),
        expect("`{level=\"three\"} three`")
    );
    assert_eq!(outcomes(CONFIG, &tests, false).0, [None]);
}

#[test]
fn expectation_sees_only_its_own_signal() {
    let config = r#"otelcol.exporter.otlp "a" { client { endpoint = "127.0.0.1:1" } }"#;
    let tests = r#"test "both" {
	send {
		at     = otelcol.exporter.otlp.a.input
		logs   = `{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"body":{"stringValue":"a line"}}]}]}]}`
		traces = `{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"a span"}]}]}]}`
	}
	expect {
		at   = otelcol.exporter.otlp.a.input
		logs = ""
	}
}"#;
    let failure = outcomes(config, tests, false).0.remove(0).unwrap();
    assert!(failure.contains("a line") && !failure.contains("a span"), "{failure}");
}

#[test]
fn invalid_test_is_reported_with_its_location() {
    for (tests, expected) in [
        ("test \"a\" { }", "c.test:1: the test has no expect block"),
        ("tset \"a\" { }", "unknown block tset"),
        (
            "test \"a\" {\nsend {\nat = prometheus.scrape.pods\nmetrics = \"a 1\"\n}\n\
             expect {\nvalue = 1\nequals = 1\n}\n}",
            "prometheus.scrape.pods does not accept metrics",
        ),
        (
            "test \"a\" {\nexpect { at = prometheus.relabel.http.receiver\n metrics = \"a 1\" }\n}",
            "is not mocked",
        ),
        ("test \"a\" {\nexpect { at = loki.write.other.receiver\n logs = \"a\" }\n}", "other"),
        (
            "test \"a\" {\nexpect { value = 1\n equal = 1 }\n}",
            "unknown attribute equal; expected one of value, equals",
        ),
        (
            "test \"a\" {\nexpect { at = 1\n logs = \"\"\n metrics = \"\" }\n}",
            "one of metrics, logs and traces",
        ),
        (
            "test \"a\" {\ngiven {\nprometheus.relabel \"http\" { }\n}\nexpect {\nvalue = 1\nequals = 1\n}\n}",
            "is not mocked",
        ),
        (
            "test \"a\" {\ngiven {\ndiscovery.http \"b\" { }\n}\nexpect {\nvalue = 1\nequals = 1\n}\n}",
            "`given` sets exports of discovery.http.b",
        ),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("c.test");
        let failure = match case::read("c.test", tests) {
            Err(failure) => failure,
            Ok(cases) => {
                std::fs::write(&path, CONFIG).unwrap();
                run::run(&path, Stability::Experimental, &cases[0]).map(drop).unwrap_err()
            }
        };
        assert!(failure.contains(expected), "{failure}");
    }
}

#[test]
fn junit_output_escapes_text() {
    let outcome = |failure: Option<&str>| TestOutcome {
        file: "a.test".to_owned(),
        name: "<b>".to_owned(),
        seconds: 0.5,
        failure: failure.map(ToOwned::to_owned),
    };
    let xml = junit(&[outcome(None), outcome(Some("a < \"b\" & \u{1b}c"))]);
    assert!(
        xml.contains("tests=\"2\" failures=\"1\"") && xml.contains("name=\"&lt;b&gt;\" time=\"0.500\"/>")
    );
    assert!(xml.contains("<failure>a &lt; &quot;b&quot; &amp; c</failure>"), "{xml}");
}

#[test]
fn aggregation_treats_each_send_as_a_window() {
    let config = r#"
prometheus.aggregate "default" {
	forward_to = [prometheus.remote_write.default.receiver]
	rule {
		match    = "requests_total"
		without  = ["pod"]
		interval = "1m"
		outputs  = ["total"]
	}
}

prometheus.remote_write "default" {
	endpoint { url = "http://127.0.0.1:1/api/v1/write" }
}
"#;
    let tests = r#"
test "total" {
	send {
		at      = prometheus.aggregate.default.receiver
		metrics = `requests_total{pod="a"} 3
			requests_total{pod="b"} 4
			other{pod="a"} 1`
	}
	expect {
		at      = prometheus.remote_write.default.receiver
		metrics = `requests_total:1m_without_pod_total 7
			other{pod="a"} 1`
	}
}
"#;
    assert_eq!(outcomes(config, tests, false).0, [None]);
}

#[test]
fn series_budgets_are_enforced() {
    let config = r#"
prometheus.limit "teams" {
	label      = "team"
	max_series = 1
	forward_to = [prometheus.remote_write.default.receiver]
	clustering { enabled = true }
}

prometheus.remote_write "default" {
	endpoint { url = "http://127.0.0.1:1/api/v1/write" }
}
"#;
    let tests = r#"
test "budget" {
	send {
		at      = prometheus.limit.teams.receiver
		metrics = `first{team="a"} 1
			second{team="a"} 2`
	}
	expect {
		at      = prometheus.remote_write.default.receiver
		metrics = `first{team="a"} 1`
	}
}
"#;
    assert_eq!(outcomes(config, tests, false).0, [None]);
}
