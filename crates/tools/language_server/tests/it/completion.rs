//! Tests completion, mostly in text that does not parse.

use serde_json::Value;

use crate::client::{COMPONENTS, Client, range};

fn items(marked: &str) -> Vec<Value> {
    let list = Client::start().request_at("completion", &format!("{marked}\n{COMPONENTS}"));
    list["items"].as_array().unwrap().clone()
}

fn labels(marked: &str) -> Vec<String> {
    items(marked).iter().map(|item| item["label"].as_str().unwrap().to_owned()).collect()
}

fn offers(marked: &str, label: &str) -> bool {
    labels(marked).iter().any(|offered| offered == label)
}

/// Returns the references among the candidates, which unlike functions have at least two dots.
fn references(marked: &str) -> Vec<String> {
    labels(marked).into_iter().filter(|label| label.matches('.').count() >= 2).collect()
}

fn edit(marked: &str, label: &str) -> Value {
    items(marked).iter().find(|item| item["label"] == label).unwrap()["textEdit"].clone()
}

#[test]
fn component_replaces_the_dotted_word_and_brings_its_required_arguments() {
    let edit = edit("prometheus.‸", "prometheus.scrape");
    assert_eq!(edit["range"], range(0, 0, 11));
    assert_eq!(
        edit["newText"],
        "prometheus.scrape \"${1:default}\" {\n\ttargets = $2\n\tforward_to = [$3]\n}"
    );
}

#[test]
fn existing_statement_gets_only_its_name_replaced() {
    let edit = edit("prometheus.scrape \"a\" {\n\tscrape_‸x = \"1m\"\n}", "scrape_interval");
    assert_eq!((&edit["range"], &edit["newText"]), (&range(1, 1, 9), &Value::from("scrape_interval")));
}

#[test]
fn arguments_are_those_of_the_enclosing_block_that_are_not_set() {
    let offered = labels("prometheus.scrape \"a\" {\n\ttargets = []\n‸\n\tscheme = \"http\"\n}");
    assert_eq!(offered[0], "forward_to", "required arguments come first");
    assert!(offered.contains(&"basic_auth".to_owned()));
    assert!(!offered.iter().any(|label| ["targets", "scheme", "loki.write"].contains(&label.as_str())));

    assert!(offers(
        "prometheus.remote_write \"a\" {\n\tendpoint {\n\t\tqueue_config { ‸ }\n\t}\n}",
        "capacity"
    ));
    assert!(offers("loki.process \"a\" {\n\tstage.json { }\n\tstage.‸\n}", "stage.json"));
}

#[test]
fn unclosed_block_still_completes() {
    assert!(offers("prometheus.scrape \"a\" {\n\tscr‸", "scrape_interval"));
    assert_eq!(
        references("prometheus.scrape \"a\" {\n\tforward_to = [prom‸"),
        ["prometheus.remote_write.main.receiver"]
    );
}

#[test]
fn references_have_the_expected_type() {
    for (marked, expected) in [
        ("prometheus.scrape \"a\" { forward_to = [‸] }", "prometheus.remote_write.main.receiver"),
        ("loki.process \"a\" {\n\tforward_to = [\n\t\tloki.‸\n\t]\n}", "loki.write.main.receiver"),
        (
            "prometheus.scrape \"a\" {\n\ttargets = ‸\n\tscheme = \"http\"\n}",
            "discovery.kubernetes.pods.targets",
        ),
        ("discovery.relabel \"a\" { targets = array.concat([], ‸) }", "discovery.kubernetes.pods.targets"),
        ("prometheus.scrape \"a\" { bearer_token = ‸ }", "local.file.token.content"),
    ] {
        assert_eq!(references(marked), [expected], "{marked}");
    }
}

#[test]
fn single_receiver_is_put_in_a_list() {
    let edit = edit("loki.process \"a\" { forward_to = ‸ }", "loki.write.main.receiver");
    assert_eq!(edit["newText"], "[loki.write.main.receiver]");
}

#[test]
fn keywords_complete_inside_and_outside_quotes() {
    assert_eq!(labels("logging { format = \"j‸\" }"), ["logfmt", "json"]);
    assert_eq!(edit("logging { format = ‸ }", "json")["newText"], "\"json\"");
    assert_eq!(labels("prometheus.scrape \"a\" { honor_labels = ‸ }"), ["true", "false"]);
}

#[test]
fn module_sees_its_arguments_but_no_outer_components() {
    let declare = "declare \"m\" {\n\targument \"to\" { }\n\tloki.process \"p\" { forward_to = HERE }\n}\n";
    assert_eq!(references(&declare.replace("HERE", "‸")), ["argument.to.value"]);

    let declare = declare.replace("HERE", "[]");
    assert!(offers(&format!("{declare}‸"), "m"));
    assert_eq!(labels(&format!("{declare}m \"a\" {{ ‸ }}")), ["to"]);
}

#[test]
fn comments_labels_and_free_text_have_no_candidates() {
    for marked in ["// prom‸", "loki.write \"a‸\" { }", "prometheus.scrape \"a\" { job_name = \"‸\" }"]
    {
        assert_eq!(labels(marked), [""; 0], "{marked}");
    }
}
