//! `collector plan` against running nodes.

use std::io::Write as _;
use std::process::Output;

use harness::plan::{Installation, PASSWORD, PODS, edits};
use harness::{Collector, TIMEOUT, free_port, wait_until};
use rig::reference::{Destination, Role};
use serde_json::json;
use testkit::server::{Server, build_response};

const CHART: &str = include_str!("../../../deploy/helm/collector/config/cluster.alloy");

/// Returns the exit code, and standard output followed by standard error.
fn printed(output: Output) -> (i32, String) {
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn line_of(text: &str, part: &str) -> usize {
    text[..text.find(part).unwrap()].lines().count()
}

async fn start(config: &str) -> (Installation, String) {
    let mut installation = Installation::prepare().await;
    let config = edits::adapt(config, &installation.api.url());
    installation.start(&config, 1, &[]).await;
    wait_until("series arrive", TIMEOUT, || async { !installation.backends[0].1.series().is_empty() }).await;
    installation.observe().await;
    (installation, config)
}

#[tokio::test(flavor = "multi_thread")]
async fn misspelled_annotation_is_reported_with_its_line_and_changes_nothing() {
    let (installation, config) = start(CHART).await;
    let before = installation.observe().await;
    // The second edit comes first, and has no effect on which targets remain.
    let first_rule =
        "\trule {\n\t\tsource_labels = [\"__meta_kubernetes_pod_annotation_prometheus_io_scrape\"]";
    let other_rule = "\trule {\n\t\ttarget_label = \"team\"\n\t\treplacement = \"a\"\n\t}\n";
    let edited =
        config.replace(first_rule, &(other_rule.to_owned() + &first_rule.replace("io_scrape", "io_scrap")));

    let (code, text) = printed(installation.run_plan(&edited, &[]).await);

    println!("{text}");
    assert_eq!(code, 4);
    assert!(text.contains("5 -> 0 targets, LOSES ALL TARGETS") && text.contains("50 series end"));
    assert!(text.contains(&format!("new.alloy:{}: keep where", line_of(&edited, "io_scrap\"") - 1)));
    assert_eq!(installation.observe().await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn fail_on_selects_the_results_that_fail() {
    let (installation, config) = start(CHART).await;
    let emptied = config.replace("io_scrape", "io_scrap");
    let relabeled = config.replace("= \"pod\"\n\t}", "= \"name\"\n\t}");

    for (config, flags, expected_code, expected_text) in [
        (&emptied, &["--fail-on=lost-job"][..], 4, "allowLostJobs"),
        (&emptied, &["--fail-on=never"], 0, "LOSES ALL TARGETS"),
        (&relabeled, &["--fail-on=lost-job"], 0, "relabeled"),
        (&"invalid {".to_owned(), &["--fail-on=lost-job"], 0, "no plan"),
    ] {
        let (code, text) = printed(installation.run_plan(config, flags).await);
        assert!(code == expected_code && text.contains(expected_text), "{flags:?}: {code}: {text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_and_variables_are_neither_changes_nor_printed() {
    let credentials = r#"
		headers = {"X-Scope-OrgID" = sys.env("PLAN_TENANT")}
		basic_auth {
			username = constants.hostname
			password = sys.env("PLAN_PASSWORD")
		}"#;
    let token =
        "rule {\ntarget_label = \"__param_token\"\nreplacement = sys.env(\"PLAN_PASSWORD\")\n}\n// An init";
    let config =
        CHART.replace("\tendpoint {", &format!("\tendpoint {{{credentials}")).replace("// An init", token);
    let (installation, config) = start(&config).await;
    let with_comments = config.replace(" {\n", " { // edited\n");

    for config in [&config, &with_comments] {
        assert_eq!(printed(installation.run_plan(config, &[]).await), (0, "No changes.\n".to_owned()));
    }

    // The tenant's variable has the name of a namespace, which must still match.
    let rule = "rule {\nsource_labels = [\"__meta_kubernetes_namespace\"]\nregex = \"shop\"\naction = \"drop\"\n}\n// An init";
    let (code, plan) = installation.plan(&with_comments.replace("// An init", rule)).await;
    let job = &plan["jobs"]["prometheus.scrape.pods"];
    assert_eq!(
        (code, &job["targetsAfter"], &job["series"][0]["end"]["count"]),
        (3, &json!(2), &json!(30)),
        "{plan:#}"
    );
    assert_eq!((&plan["unknown"], &plan["destinations"]), (&json!([]), &json!([])));

    let (_, state) = installation.nodes[0].get("/api/v1/plan/state").await;
    assert!(!state.contains(PASSWORD) && !plan.to_string().contains(PASSWORD));
    assert!(state.contains(r#""PLAN_TENANT":"xxxxx""#));
}

#[tokio::test(flavor = "multi_thread")]
async fn writer_with_a_url_from_a_file_is_compared() {
    let mut installation = Installation::prepare().await;
    let file = installation.dir.path().join("url");
    std::fs::write(&file, installation.backends[0].0.url()).unwrap();
    let url = "local.file.url.content\nheaders = {\"X-Scope-OrgID\" = \"one\"}";
    let config = format!(
        "local.file \"url\" {{ filename = {file:?} }}\n{}",
        CHART.replace("sys.env(\"REMOTE_WRITE_URL\")", url)
    );
    let config = edits::adapt(&config, &installation.api.url());
    installation.start(&config, 1, &[]).await;
    installation.observe().await;

    assert_eq!(installation.plan(&config.replace(" {\n", " { // edited\n")).await.0, 0);

    let (code, text) = printed(installation.run_plan(&config.replace("\"one\"", "\"two\""), &[]).await);
    assert!(code == 3 && text.contains("50 begin, 50 end. Unknown: 0.") && !text.contains("two"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn foreach_over_masked_items_is_unknown_and_not_removed() {
    let mut installation = Installation::prepare().await;
    let mut config =
        "prometheus.remote_write \"w\" {\nendpoint { url = sys.env(\"REMOTE_WRITE_URL\") }\n}\n".to_owned();
    let group = |labels| json!([{"targets": ["127.0.0.1:1"], "labels": labels}]);

    // A node masks the whole of a file that has a secret, and single labels of a discovery.
    for (name, items) in [
        ("plain", group(json!({}))),
        ("labels", group(json!({"__param_token": PASSWORD}))),
        ("file", json!([{"__address__": "127.0.0.1:1", "__param_token": PASSWORD}])),
    ] {
        let file = installation.dir.path().join(format!("{name}.json"));
        std::fs::write(&file, items.to_string()).unwrap();
        let collection = if name == "file" {
            config += &format!("local.file \"items\" {{ filename = {file:?} }}\n");
            "encoding.from_json(local.file.items.content)".to_owned()
        } else {
            config += &format!("discovery.file \"{name}\" {{ files = [{file:?}] }}\n");
            format!("discovery.file.{name}.targets")
        };
        config += &format!(
            "foreach \"{name}\" {{\ncollection = {collection}\nvar = \"item\"\ntemplate {{\n\
             prometheus.scrape \"s\" {{\ntargets = [item]\nforward_to = [prometheus.remote_write.w.receiver]\n}}\n}}\n}}\n"
        );
    }
    let flag = "--stability.level=experimental";
    installation.start(&config, 1, &[flag.to_owned()]).await;
    wait_until("each loop has its item", TIMEOUT, || async {
        let (_, state) = installation.nodes[0].get("/api/v1/plan/state").await;
        ["plain", "file", "labels"].iter().all(|name| state.contains(&format!("foreach.{name}/foreach_")))
    })
    .await;

    let (_, text) = printed(installation.run_plan(&config, &[flag]).await);

    assert!(text.contains("0 added, 0 removed") && text.contains("Unknown: 2."), "{text}");
    assert!(!["/foreach_", "foreach.plain", PASSWORD].iter().any(|part| text.contains(part)), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_variable_is_unknown_unless_it_is_passed_and_its_backend_is_not_contacted() {
    let (installation, config) = start(CHART).await;
    let backend = Server::start(|_| build_response(204, "")).await;
    let edited = config
        .replace("REMOTE_WRITE_URL\")", "NEW_URL\")")
        .replace("regex         = \"true\"", "regex = sys.env(\"NEW_REGEX\")");

    let (code, plan) = installation.plan(&edited).await;
    assert_eq!((code, &plan["jobs"], &plan["destinations"]), (3, &json!({}), &json!([])), "{plan:#}");
    assert!(
        ["NEW_URL", "NEW_REGEX"].iter().all(|name| plan["unknown"].to_string().contains(name)),
        "{plan:#}"
    );

    let url = format!("--env=NEW_URL={}", backend.url("/push"));
    let (code, text) = printed(installation.run_plan(&edited, &[&url, "--env=NEW_REGEX=true"]).await);
    assert!(code == 3 && text.contains("50 begin, 50 end. Unknown: 0."), "{text}");
    assert!(text.contains(&format!("+ http://{}/", backend.address())), "{text}");
    assert!(backend.take().is_empty());

    // Without the URL, `validate` does not check the endpoint.
    let conflict =
        "\tendpoint {\nheaders = {\"X-Scope-OrgID\" = \"a\"}\ntenant {\nlabel = \"a\"\ndefault = \"a\"\n}";
    let (code, text) = printed(installation.run_plan(&config.replace("\tendpoint {", conflict), &[]).await);
    assert!(code == 1 && text.contains("is also set in headers"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_log_sources_are_those_whose_lines_no_longer_arrive() {
    let mut installation = Installation::prepare().await;
    let loki = Server::start(|_| build_response(204, "")).await;
    let config = Role::Logs.configuration(&[Destination::prometheus_and_loki(&loki.url(""))]);
    let config = edits::adapt(&config, &installation.api.url());
    let pods = installation.dir.path().join("pods");
    let directory = |pod: usize| pods.join(format!("{}_pod-{pod}_uid-{pod}/app", ["shop", "ads"][pod % 2]));

    let bodies = parking_lot::Mutex::new(String::new());
    // Writes a line for each pod until those of `shop` arrive, and returns the pods whose lines have arrived.
    let write_lines = async |round: &str, expected: usize| {
        for pod in 0..PODS {
            std::fs::create_dir_all(directory(pod)).unwrap();
            let mut file = std::fs::File::options()
                .create(true)
                .append(true)
                .open(directory(pod).join("0.log"))
                .unwrap();
            writeln!(file, "{} stdout F {round}-{pod}", jiff::Timestamp::now()).unwrap();
        }
        let arrived = || {
            let mut bodies = bodies.lock();
            for request in loki.take() {
                *bodies += &String::from_utf8_lossy(
                    &snap::raw::Decoder::new().decompress_vec(request.body()).unwrap(),
                );
            }
            Vec::from_iter((0..PODS).filter(|pod| bodies.contains(&format!("{round}-{pod}"))))
        };
        wait_until("the lines arrive", TIMEOUT, || async { arrived().len() >= expected }).await;
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        arrived()
    };

    write_lines("created", 0).await;
    installation.start(&config, 1, &[]).await;
    write_lines("before", PODS).await;
    assert_eq!(installation.plan(&config).await.0, 0);

    let rule = "rule {\nsource_labels = [\"__meta_kubernetes_namespace\"]\nregex = \"ads\"\naction = \"drop\"\n}\n// The stages";
    let edited = config.replace("// The stages", rule).replace("push\"", "push\"\ntenant_id = \"logs\"");
    let (code, plan) = installation.plan(&edited).await;
    installation.reload(&edited).await;
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    let remaining = write_lines("after", PODS / 2).await;

    let removed =
        plan["jobs"]["pod_logs.feature/local.file_match.containers"]["removed"]["examples"].as_array();
    let mut removed = Vec::from_iter(
        removed.into_iter().flatten().map(|example| example["name"].as_str().unwrap().to_owned()),
    );
    removed.sort();
    let silent = (0..PODS)
        .filter(|pod| !remaining.contains(pod))
        .map(|pod| format!("{}/*.log", directory(pod).display()));
    assert_eq!((code, removed), (3, silent.collect()), "{plan:#}");
    assert_eq!(plan["destinations"][1]["tenant"], json!({"name": "logs"}), "{plan:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn target_with_more_series_than_a_page_is_counted_whole() {
    let page: String = (0..40_000).map(|number| format!("items{{id=\"{number}\"}} 1\n")).collect();
    let target = Server::start(move |_| build_response(200, page.clone())).await;
    let sink = Server::start(|_| build_response(204, "")).await;
    let config = format!(
        "prometheus.scrape \"large\" {{\ntargets = [{{__address__ = \"{}\"}}]\nscrape_interval = \"5s\"\nscrape_timeout = \"5s\"\n\
         forward_to = [prometheus.remote_write.out.receiver]\n}}\n\
         prometheus.remote_write \"out\" {{\nendpoint {{\nurl = \"{}\"\n}}\n}}\n",
        target.address(),
        sink.url("/push"),
    );
    let mut installation = Installation::prepare().await;
    installation.start(&config, 2, &[]).await;
    // The target can move to the second node, which knows its series only after a scrape.
    installation.observe().await;

    let (code, text) = printed(
        installation
            .run_plan(&config.replace("scrape_interval", "sample_limit = 39999\nscrape_interval"), &[])
            .await,
    );

    assert!(
        code == 3 && text.contains("0 begin, 40000 end. Unknown: 0.") && text.lines().count() < 20,
        "{text}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn exit_code_tells_why_there_is_no_plan() {
    let mut installation = Installation::prepare().await;
    let key = installation.dir.path().join("key");
    std::fs::write(&key, "0123456789abcdef0123456789abcdef").unwrap();
    let key_flag = format!("--cluster.key-file={}", key.display());
    let config = "http {\nauth {\nbasic {\nusername = \"admin\"\npassword = sys.env(\"PLAN_PASSWORD\")\n}\n\
                  filter {\npaths = [\"/-/ready\"]\nauthenticate_matching_paths = false\n}\n}\n}\n";
    installation.start(config, 1, std::slice::from_ref(&key_flag)).await;

    let older = Server::start(|_| build_response(404, "Not found.")).await;
    let other = Server::start(|_| build_response(200, "<html>\n")).await;
    let [older, other, closed] = [older.address().port(), other.address().port(), free_port()]
        .map(|port| format!("--server=127.0.0.1:{port}"));

    for (config, flag, expected_code, expected_text) in [
        (config, key_flag.as_str(), 0, "No changes."),
        (config, "--examples=1", 6, "Valid credentials are required"),
        (config, "--cluster.key-file=missing", 1, "missing"),
        (config, &older, 5, "does not support plans"),
        (config, &other, 5, "unexpected response"),
        (config, &closed, 5, "no plan"),
        ("prometheus.scrap \"a\" { }\n", &closed, 1, "prometheus.scrape"),
    ] {
        let (code, text) = printed(installation.run_plan(config, &[flag]).await);
        assert!(code == expected_code && text.contains(expected_text), "{flag}: {code}: {text}");
    }

    let mut validate = Collector::command();
    let validation =
        validate.args(["validate", "new.alloy"]).current_dir(&installation.dir).output().await.unwrap();
    assert_eq!(
        printed(installation.run_plan("prometheus.scrap \"a\" { }\n", &[]).await),
        printed(validation)
    );
}
