//! Tests of pipelines that resemble those in `mistakes/pipelines.txt`, but work or cannot be checked.

use super::{SURROUNDINGS, diagnostics};

const READS_TEAM: &str = r#"stage.tenant { source = "team" }"#;
const FILE: &str = r#"[{ __path__ = "/var/log/app" }]"#;

/// Returns the messages about a configuration, except those about unused components.
fn messages(text: &str) -> Vec<String> {
    let found = diagnostics(&format!("{text}\n{SURROUNDINGS}"));
    found.into_iter().map(|found| found.message).filter(|text| !text.starts_with("no component")).collect()
}

#[track_caller]
fn assert_silent(text: &str) {
    assert_eq!(messages(text), [""; 0], "{text}");
}

fn process(stages: &str) -> String {
    format!("loki.process \"p\" {{\nforward_to = [loki.write.main.receiver]\n{stages}\n}}\n")
}

fn file_source(targets: &str, receiver: &str) -> String {
    format!("loki.source.file \"f\" {{\ntargets = {targets}\nforward_to = [{receiver}.receiver]\n}}\n")
}

/// Returns a pipeline that reads `targets` and runs `stages`.
fn pipeline(targets: &str, stages: &str) -> String {
    format!("{}{}", file_source(targets, "loki.process.p"), process(stages))
}

/// Returns a pipeline for discovered targets, which pass through one rule.
fn relabeled_pipeline(rule: &str) -> String {
    let relabel = format!(
        "discovery.relabel \"r\" {{\ntargets = discovery.kubernetes.pods.targets\nrule {{\n{rule}\n}}\n}}"
    );
    format!("{relabel}\n{}", pipeline("discovery.relabel.r.output", READS_TEAM))
}

#[test]
fn label_of_a_target_is_an_extracted_value() {
    assert_eq!(messages(&pipeline(FILE, READS_TEAM)).len(), 1);

    assert_silent(&pipeline(r#"[{ __path__ = "/a", team = "a" }]"#, READS_TEAM));
    assert_silent(&pipeline(r#"array.concat([], [{ __path__ = "/a", team = "a" }])"#, READS_TEAM));
    assert_silent(&pipeline(FILE, r#"stage.labels { values = { path = "filename" } }"#));
}

#[test]
fn label_that_a_rule_may_set_is_an_extracted_value() {
    assert_eq!(messages(&relabeled_pipeline("target_label = \"other\"")).len(), 1);

    for rule in [
        "target_label = \"team\"",
        "target_label = \"te\" + \"am\"",
        "source_labels = [\"a\"]\ntarget_label = \"${1}\"",
        "action = \"labelmap\"\nregex = \"__meta_kubernetes_pod_label_(.+)\"",
    ] {
        assert_silent(&relabeled_pipeline(rule));
    }
}

#[test]
fn label_from_the_rules_of_a_source_is_an_extracted_value() {
    let source = r#"
loki.relabel "rules" {
	forward_to = []
	rule {
		source_labels = ["__meta_docker_container_name"]
		target_label  = "team"
	}
}
loki.source.docker "d" {
	host          = "unix:///var/run/docker.sock"
	targets       = []
	relabel_rules = loki.relabel.rules.rules
	forward_to    = [loki.process.p.receiver]
}
"#;
    assert_silent(&format!("{source}{}", process(READS_TEAM)));
}

#[test]
fn label_from_an_earlier_component_is_an_extracted_value() {
    let first = r#"
loki.process "first" {
	forward_to = [loki.process.p.receiver]
	stage.static_labels { values = { team = "a" } }
}
"#;
    assert_silent(&format!("{}{first}{}", file_source(FILE, "loki.process.first"), process(READS_TEAM)));
}

#[test]
fn lines_of_unknown_origin_may_have_any_label() {
    let stages = format!("{READS_TEAM}\nstage.json {{ expressions = {{ team = \"\" }} }}");
    let pushed = "loki.source.api \"a\" { forward_to = [loki.process.p.receiver] }\n";
    let exported = "export \"receiver\" { value = loki.process.p.receiver }\nloki.write \"main\" { }\n";

    assert_silent(&process(&stages));
    assert_silent(&format!("{pushed}{}", pipeline(FILE, &stages)));
    assert_silent(&format!("declare \"d\" {{\n{exported}{}}}", pipeline(FILE, &stages)));
    assert_silent(&pipeline(r#"encoding.from_json("[]")"#, &stages));
}

#[test]
fn every_kind_of_parser_may_provide_a_value() {
    for parser in [
        r#"stage.json { regex = ".*" }"#,
        r#"stage.json { expressions = encoding.from_json(`{"team": ""}`) }"#,
        r#"stage.logfmt { mapping = { team = "owner" } }"#,
        r#"stage.pattern { pattern = "<_> <team>" }"#,
        r#"stage.regex { expression = "(?P<te" + "am>.*)" }"#,
        r#"stage.replace { expression = "(?P<team>.*)" }"#,
        "stage.eventlogmessage { }",
        "stage.template {\nsource = \"team\"\ntemplate = \"a\"\n}",
        "stage.match {\nselector = `{job=\"a\"}`\nstage.regex { expression = \"(?P<team>.*)\" }\n}",
    ] {
        assert_silent(&pipeline(FILE, &format!("{parser}\n{READS_TEAM}")));
    }
}

#[test]
fn labels_from_structured_metadata_need_no_parser() {
    let stage = "stage.labels {\nvalues = { team = \"\" }\nsource_type = \"structured_metadata\"\n}";
    assert_silent(&pipeline(FILE, stage));
}

#[test]
fn output_for_a_signal_that_never_arrives_causes_no_warning() {
    assert_silent(
        r#"
otelcol.receiver.otlp "in" {
	http { }
	output { traces = [otelcol.processor.batch.first.input] }
}
otelcol.processor.batch "first" {
	output {
		logs   = [otelcol.processor.batch.second.input]
		traces = [otelcol.processor.batch.second.input]
	}
}
otelcol.processor.batch "second" {
	output { traces = array.concat([otelcol.exporter.otlp.main.input]) }
}
"#,
    );
}

#[test]
fn comment_allows_a_processor_to_drop_a_signal() {
    let with = |comment: &str| {
        format!(
            "otelcol.receiver.otlp \"in\" {{\nhttp {{ }}\noutput {{ logs = [otelcol.processor.batch.b.input] }}\n}}\n\
             otelcol.processor.batch \"b\" {{\n{comment}\noutput {{ logs = [] }}\n}}"
        )
    };

    assert_eq!(messages(&with("")).len(), 1);
    assert_silent(&with("// collector:allow-no-output"));
}

#[test]
fn commas_and_temporary_labels_that_work_cause_no_warning() {
    assert_silent(
        r#"
discovery.relabel "r" {
	targets = []
	rule {
		source_labels = ["__meta_consul_tags"]
		regex         = ".*,web,.*"
		target_label  = "__path"
	}
	rule {
		source_labels = ["__path"]
		target_label  = "__metrics_port__"
	}
	rule {
		source_labels = ["__meta_kubernetes_namespace"]
		regex         = "team[0-9]{1,2}"
		action        = "keep"
	}
}
"#,
    );
}

#[test]
fn settings_of_a_collector_that_may_run_cause_no_warning() {
    for selection in [
        r#"enable_collectors = ["systemd"]"#,
        r#"enable_collectors = string.split("systemd", ",")"#,
        r#"set_collectors = ["systemd", "cpu"]"#,
        r#"disable_collectors = ["systemd"]"#,
    ] {
        assert_silent(&format!(
            "prometheus.exporter.unix \"u\" {{\n{selection}\nsystemd {{ }}\ncpu {{ }}\n}}"
        ));
    }
}

#[test]
fn urls_that_may_work_cause_no_warning() {
    assert_silent(
        r#"
prometheus.remote_write "vector" {
	endpoint { url = "http://vector:9999" }
}
loki.write "proxy" {
	endpoint { url = "http://proxy/logs" }
}
otelcol.exporter.otlp "other_port" {
	client { endpoint = "tempo:14318" }
}
otelcol.exporter.otlphttp "placeholder" {
	traces_endpoint = "http://tempo:4318/v1/traces"
	client { endpoint = "http://tempo:4318/v1/traces" }
}
"#,
    );
}
