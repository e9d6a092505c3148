//! Rewrites real configurations for a load test, and validates the results without running them.

#![allow(clippy::unwrap_used)] // a panic is how a test fails

mod imports;

use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use component::Registration;
use loadtest::engine::{Endpoints, Isolated, Sandbox as _};
use loadtest::fleet::recording::Recording;
use loadtest::fleet::{ADDRESS_PLACEHOLDER, FleetSource, KubernetesSize};
use loadtest::scenario::Scenario;
use sandbox::LoadTestSandbox;
use syntax::Stability;

static FAMILIES: LazyLock<Vec<&[Registration]>> = LazyLock::new(|| {
    vec![
        discovery_components::COMPONENTS,
        local_components::COMPONENTS,
        loki_components::COMPONENTS,
        otelcol_components::COMPONENTS,
        prometheus_components::COMPONENTS,
        remote_components::COMPONENTS,
    ]
});

const JOB: &str =
    "\nprometheus.scrape \"job\" {\ntargets = [{__address__ = \"production\"}]\nforward_to = []\n}\n";

/// Rewrites the first of the files. The result must be valid, and must not mention `production`.
fn isolate(files: &[(&str, &str)]) -> Result<Isolated, String> {
    isolate_scenario(files, Scenario::default())
}

/// Like [`isolate`], with the steps of a scenario.
fn isolate_scenario(files: &[(&str, &str)], mut scenario: Scenario) -> Result<Isolated, String> {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("lib")).unwrap();
    for (name, text) in files {
        std::fs::write(dir.path().join(name), text).unwrap();
    }

    scenario.cluster.config = Some(dir.path().join(files[0].0));
    scenario.cluster.environment.push(("LIBRARY".to_owned(), "lib".to_owned()));
    let endpoints = Endpoints {
        sd_url: "http://127.0.0.1:1/sd".to_owned(),
        refresh: Duration::from_secs(1),
        targets: ([127, 0, 0, 1], 1).into(),
        write_url: "http://127.0.0.1:2/write".to_owned(),
        discard: ([127, 0, 0, 1], 3).into(),
        scratch: dir.path(),
    };
    let isolated =
        LoadTestSandbox(&FAMILIES).isolate(&scenario, &endpoints).map_err(|error| error.to_string())?;

    let text = isolated.config.as_deref().unwrap();
    let findings =
        runtime::validate(&runtime::Source::text("result", text), &FAMILIES, Stability::Experimental, "");
    assert!(!findings.diagnostics.has_errors(), "{}\n{text}", findings.diagnostics);
    assert!(!text.contains("production"), "{text}");
    Ok(isolated)
}

fn entries(directory: PathBuf) -> impl Iterator<Item = PathBuf> {
    std::fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path())
}

fn examples() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let directories =
        entries(root.join("crates/components")).filter(|family| !family.ends_with("import")).chain([root]);
    let files = directories.flat_map(|directory| entries(directory.join("examples")));
    let examples: Vec<_> = files.filter(|file| file.extension() == Some("alloy".as_ref())).collect();
    assert!(examples.len() > 150, "{examples:?}");
    examples
}

#[test]
fn every_example_stays_valid_and_keeps_no_url() {
    for example in examples() {
        let text = std::fs::read_to_string(&example).unwrap().replace("production", "prod") + JOB;
        let config = isolate(&[("config.alloy", &text)]).unwrap().config.unwrap();

        let mut code = config.lines().filter(|line| !line.trim_start().starts_with("//"));
        let url = code.find(|line| line.contains("://") && !line.contains("\"http://127.0.0.1:"));
        assert_eq!(url, None, "{}", example.display());
    }
}

#[test]
fn unknown_component_is_left_out_and_listed() {
    let config =
        format!("future.writer \"w\" {{ url = \"production\" }}\nremotecfg {{ url = \"production\" }}{JOB}");
    let notes = isolate(&[("config.alloy", &config)]).unwrap().notes;
    assert_eq!(notes[..2], ["future.writer.w: left out", "remotecfg: left out"]);
}

#[test]
fn modules_are_rewritten_and_only_their_instances_get_targets() {
    let module = format!("declare \"used\" {{{JOB}}}\ndeclare \"unused\" {{{JOB}}}");

    for import in [
        r#"import.file "m" { filename = "lib/m.alloy" }"#,
        r#"import.file "m" { filename = module_path + "/lib" }"#,
        r#"import.file "m" { filename = sys.env("LIBRARY") }"#,
        r#"local.file "m" { filename = module_path + "/lib/m.alloy" }
           import.string "m" { content = local.file.m.content }"#,
    ] {
        let config = format!("{import}\nm.used \"a\" {{}}");
        assert_eq!(isolate(&[("config.alloy", &config), ("lib/m.alloy", &module)]).unwrap().jobs, 1);
    }
}

#[test]
fn prometheus_file_needs_no_secrets() {
    let config = "rule_files: [production]
scrape_configs:
- {job_name: a, static_configs: [{targets: [production]}], basic_auth: {username: a, password_file: production}}
- {job_name: b, consul_sd_configs: [{server: production}], proxy_url: 'http://production'}
";
    for writers in ["", "remote_write: [{url: 'https://production', bearer_token_file: production}]"] {
        let isolated = isolate(&[("prometheus.yml", &format!("{config}{writers}"))]).unwrap();
        assert_eq!(isolated.jobs, 2);
        assert!(isolated.config.unwrap().contains("127.0.0.1:2/write"));
    }
}

#[test]
fn errors_name_the_location_and_the_cause() {
    for (config, expected) in [
        ("logging {}", "config.alloy: nothing scrapes metrics"),
        ("\nlogging {", "config.alloy:2:"),
        ("import.file \"m\" { filename = \"absent\" }", "config.alloy:1:1: import.file.m: failed to read"),
    ] {
        let error = isolate(&[("config.alloy", config)]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn every_example_scrapes_a_fleet_only_through_its_proxy() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config.alloy");
    let fleets = [
        FleetSource::Kubernetes(KubernetesSize { nodes: 1, pods: 1, pod_series: 1 }),
        FleetSource::Recorded(Recording::new(Vec::new()).into()),
    ];

    for example in examples() {
        std::fs::write(&path, std::fs::read_to_string(&example).unwrap() + JOB).unwrap();

        for fleet in &fleets {
            let text =
                LoadTestSandbox(&FAMILIES).isolate_for_fleet(&path, fleet, &[], dir.path()).unwrap().text;
            let findings = runtime::validate(
                &runtime::Source::text("result", &text),
                &FAMILIES,
                Stability::Experimental,
                "",
            );
            assert!(!findings.diagnostics.has_errors(), "{}\n{text}", findings.diagnostics);

            let lines = |start: &str| {
                Vec::from_iter(text.lines().filter(|line| line.trim_start().starts_with(start)))
            };
            let urls = ["url ", "api_server ", "proxy_url "].map(lines).concat();
            assert!(urls.iter().all(|line| line.contains(&ADDRESS_PLACEHOLDER.to_string())), "{text}");
            assert_eq!(lines("proxy_url ").len(), lines("prometheus.scrape \"").len(), "{text}");
        }
    }
}

#[test]
fn sizing_warns_about_pushed_data_and_node_selectors() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config.alloy");
    let text = r#"
        prometheus.receive_http "pushed" { forward_to = [] }
        discovery.kubernetes "local" {
            role = "pod"
            selectors {
                role = "pod"
                field = "spec.nodeName=" + sys.env("HOSTNAME")
            }
        }
    "#;
    std::fs::write(&path, format!("{text}{JOB}")).unwrap();
    let fleet = FleetSource::Kubernetes(KubernetesSize { nodes: 1, pods: 1, pod_series: 1 });

    let config = LoadTestSandbox(&FAMILIES).isolate_for_fleet(&path, &fleet, &[], dir.path()).unwrap();

    let warnings = config.warnings.join("\n");
    assert!(warnings.contains("prometheus.receive_http.pushed is not included"), "{warnings}");
    assert!(warnings.contains("discovery.kubernetes.local selects one node"), "{warnings}");
}

#[test]
fn sizing_warns_about_every_block_that_it_replaces() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config.alloy");
    let text = r#"
        prometheus.operator.servicemonitors "all" { forward_to = [] }
        prometheus.exporter.redis "cache" { redis_addr = "production" }
        otelcol.processor.k8sattributes "pods" {
            output {}
        }
        discovery.dns "hosts" { names = ["production"] }
    "#;
    std::fs::write(&path, format!("{text}{JOB}")).unwrap();

    for (fleet, particular) in [
        (FleetSource::Kubernetes(KubernetesSize { nodes: 1, pods: 1, pod_series: 1 }), "discovery.dns.hosts"),
        (FleetSource::Recorded(Recording::new(Vec::new()).into()), "metricRelabelings"),
    ] {
        let config = LoadTestSandbox(&FAMILIES).isolate_for_fleet(&path, &fleet, &[], dir.path()).unwrap();

        let warnings = config.warnings.join("\n");
        for expected in
            [particular, "prometheus.exporter.redis.cache", "otelcol.processor.k8sattributes.pods"]
        {
            assert!(warnings.contains(expected), "{warnings}");
        }
    }
}
