//! The configurations in `examples`, with the targets that each must find among its objects.

use std::collections::BTreeSet;
use std::path::PathBuf;

use harness::{Collector, repository_path};
use serde_json::Value;
use testkit::kubernetes::ApiServer;

/// Adapts an example to an external API server. Nothing is scraped, because first scrapes are spread over an
/// hour.
fn adapt_example(text: &str, api: &str) -> String {
    let line = |line: &str| {
        let extra = match line.split(' ').next() {
            Some("discovery.kubernetes") => format!("api_server = \"{api}\"\n"),
            Some("remote.kubernetes.secret") => format!("client {{\napi_server = \"{api}\"\n}}\n"),
            Some("prometheus.scrape") => "scrape_interval = \"1h\"\n".to_owned(),
            _ => String::new(),
        };
        format!("{line}\n{extra}")
    };
    text.lines().map(line).collect()
}

/// Targets as `(URL, labels)`.
fn targets<'a>(list: &'a Value, url: &str) -> BTreeSet<(&'a str, String)> {
    let entry = |target: &'a Value| (target[url].as_str().unwrap(), target["labels"].to_string());
    list.as_array().unwrap().iter().map(entry).collect()
}

async fn check(example: PathBuf) {
    let name = example.file_stem().unwrap().to_str().unwrap().to_owned();
    let expected = example.parent().unwrap().join("expected").join(format!("{name}.json"));
    let expected: Value = serde_json::from_slice(&std::fs::read(&expected).unwrap()).unwrap();
    let server = ApiServer::start().await;
    for object in expected["objects"].as_array().unwrap() {
        server.apply(object.clone());
    }
    let text = adapt_example(&std::fs::read_to_string(&example).unwrap(), &server.url());
    let variables = [("HOSTNAME", "node-1"), ("REMOTE_WRITE_URL", "http://127.0.0.1:9/write")];
    let collector = Collector::with(&text).envs(variables).start().await;
    let mut response = Value::Null;
    for _ in 0..600 {
        let (_, text) = collector.get("/api/v1/targets").await;
        response = serde_json::from_str(&text).unwrap();
        if targets(&response["data"]["activeTargets"], "scrapeUrl") == targets(&expected["targets"], "url") {
            return;
        }
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    panic!("{name} discovered unexpected targets: {:#}", response["data"]["activeTargets"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_example_finds_its_targets() {
    let examples = std::fs::read_dir(repository_path("examples")).unwrap();
    let examples = examples.map(|file| file.unwrap().path());
    let mut checks = tokio::task::JoinSet::new();
    for example in examples.filter(|path| path.extension().is_some_and(|extension| extension == "alloy")) {
        checks.spawn(check(example));
    }
    assert!(checks.len() >= 7, "{} examples", checks.len());
    while let Some(check) = checks.join_next().await {
        check.unwrap();
    }
}
