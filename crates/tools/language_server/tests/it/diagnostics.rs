//! Tests diagnostics, quick fixes and formatting.

use std::fs;
use std::time::Instant;

use serde_json::{Value, json};

use crate::client::{COMPONENTS, Client, range};

#[test]
fn ranges_count_utf16_units_with_a_byte_order_mark_and_crlf() {
    let text = "\u{feff}loki.echo \"a\" { }\r\nlogging { /* 😀é */ levle = \"info\" }\r\n";
    let diagnostics = Client::start().edit(text);

    assert_eq!(diagnostics.len(), 1);
    assert_eq!(diagnostics[0]["range"], range(1, 20, 25));
    assert_eq!(
        diagnostics[0]["message"],
        "unrecognized attribute name \"levle\"\nhelp: did you mean `level`?"
    );
}

#[test]
fn lints_and_validation_hooks_are_reported_and_cleared() {
    let mut client = Client::start();
    let scrape = |arguments: &str| format!("prometheus.scrape \"a\" {{\nforward_to = []\n{arguments}\n}}");

    let lint = client.edit(&scrape("targets = [{ __address__ = \"http://a\" }]"));
    assert_eq!((lint.len(), &lint[0]["severity"]), (1, &json!(2)));

    let hook = client.edit(&scrape("targets = []\nscrape_timeout = \"2m\""));
    assert_eq!((hook.len(), &hook[0]["severity"]), (1, &json!(1)));

    assert!(client.edit(&scrape("targets = []")).is_empty());
}

#[test]
fn quick_fix_has_the_edit() {
    let actions =
        Client::start().request_at("codeAction", "local.file \"é\" {\r\n\tpoll_frequency = 1‸5s\r\n}");
    let edits = &actions[0]["edit"]["changes"]["untitled:config"];
    assert_eq!(edits, &json!([{ "range": range(1, 18, 21), "newText": "\"15s\"" }]));
}

#[test]
fn formatting_keeps_the_line_endings_and_skips_invalid_text() {
    let mut client = Client::start();

    let edits = client.request_at("formatting", "\u{feff}logging {\r\nlevel=\"info\"\r\n}‸");
    assert_eq!(edits[0]["newText"], "logging {\r\n\tlevel = \"info\"\r\n}\r\n");
    assert_eq!(edits[0]["range"]["start"], json!({ "line": 0, "character": 1 }));

    assert_eq!(client.request_at("formatting", "logging {‸"), json!(null));
}

#[test]
fn environment_and_named_files_are_not_read() {
    let directory = tempfile::tempdir().unwrap();
    let secret = directory.path().join("secret");
    fs::write(&secret, "hunter2 { }").unwrap();

    let text = format!(
        "import.file \"m\" {{ filename = {secret:?} }}\n\
         loki.secretfilter \"s\" {{\nforward_to = []\ngitleaks_config = {secret:?}\n}}\n\
         local.file \"f\" {{\nfilename = {secret:?}\npoll_frequency = sys.env(\"PATH\")\n}}\n"
    );
    assert_eq!(Client::start().edit(&text), Vec::<Value>::new());
}

#[test]
fn files_of_one_directory_can_refer_to_each_other() {
    let directory = tempfile::tempdir().unwrap();
    let writers = directory.path().join("writers.alloy");
    let module = "declare \"m\" {\nargument \"to\" { }\nexport \"wait\" { value = \"hunter2\" }\n}\n";
    fs::write(&writers, format!("{COMPONENTS}{module}invalid = hunter2!")).unwrap();

    let mut client = Client::start();
    client.uri = url::Url::from_file_path(directory.path().join("logs.alloy")).unwrap().into();
    let text = "m \"a\" { to = loki.write.main.receiver }\nlocal.file \"f\" {\nfilename = \"f\"\n\
                poll_frequency = m.a.wait\n}\n";
    assert_eq!(client.edit(text), Vec::<Value>::new());

    let wrong_type =
        client.edit("loki.process \"p\" { forward_to = [prometheus.remote_write.main.receiver] }");
    assert!(wrong_type[0]["message"].as_str().unwrap().contains("accepts Prometheus metrics"));

    let text = "loki.process \"p\" { forward_to = [loki.write.‸main.receiver] }";
    let location = client.request_at("definition", text);
    assert!(location["uri"].as_str().unwrap().ends_with("/writers.alloy"));
    assert_eq!(location["range"], range(2, 0, 17));

    fs::remove_file(&writers).unwrap();
    client.notify("textDocument/didSave", json!({ "textDocument": { "uri": client.uri } }));
    assert_eq!(client.diagnostics().len(), 1);
}

#[test]
fn file_with_the_same_blocks_is_another_configuration() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("staging.alloy"), format!("logging {{ }}{COMPONENTS}")).unwrap();

    let mut client = Client::start();
    client.uri = url::Url::from_file_path(directory.path().join("production.alloy")).unwrap().into();
    assert_eq!(client.edit("logging { write_to = [loki.write.main.receiver] }").len(), 1);
}

/// Prints the time from a change to its diagnostics with `--nocapture`.
#[test]
fn only_mistake_in_5000_lines_is_found() {
    let job = |number: usize| {
        format!(
            r#"discovery.relabel "job_{number}" {{
	targets = discovery.kubernetes.pods.targets

	rule {{
		source_labels = ["__meta_kubernetes_pod_label_app"]
		regex         = "app-{number}-(.+)"
		target_label  = "variant"
		replacement   = "v_$1"
	}}
}}

prometheus.scrape "job_{number}" {{
	targets         = discovery.relabel.job_{number}.output
	forward_to      = [prometheus.remote_write.main.receiver]
	scrape_interval = "30s"

	clustering {{ enabled = true }}
}}


"#
        )
    };
    let text = (0..250).map(job).collect::<String>() + COMPONENTS;
    assert!(text.lines().count() >= 5000);

    let mut client = Client::start();
    for (name, text, count) in [
        ("valid", text.clone(), 0),
        ("unknown reference", text.replace("job_7.output", "jbo_7.output"), 1),
        ("syntax error", text.replacen("\"30s\"", "30s", 1), 1),
    ] {
        let start = Instant::now();
        assert_eq!(client.edit(&text).len(), count, "{name}");
        println!("{name}: {:?}", start.elapsed());
    }
}
