//! Golden tests of typical mistakes, with the real components.
//!
//! `mistakes/*.txt` have the cases. Each consists of `=== title`, a configuration, `---`, and the expected
//! diagnostic with the lines that its fix changes. `UPDATE_GOLDEN=1` regenerates the expectations.

#![allow(clippy::unwrap_used)] // a panic fails the test

mod pipelines;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use component::Registration;
use runtime::Source;
use syntax::{Diagnostic, Diagnostics, Stability};

/// The components that a case may refer to without defining them.
const SURROUNDINGS: &str = r#"
prometheus.remote_write "main" { endpoint { url = "http://mimir/api/v1/push" } }
loki.write "main" { endpoint { url = "http://loki/loki/api/v1/push" } }
otelcol.exporter.otlp "main" { client { endpoint = "tempo:4317" } }
discovery.kubernetes "pods" { role = "pod" }
discovery.relabel "pods" { targets = discovery.kubernetes.pods.targets }
local.file "token" { filename = "/run/token" }
"#;

static FAMILIES: LazyLock<Vec<&[Registration]>> = LazyLock::new(|| {
    vec![
        database_components::COMPONENTS,
        discovery_components::COMPONENTS,
        exporter_components::COMPONENTS,
        host_exporters::COMPONENTS,
        local_components::COMPONENTS,
        loki_components::COMPONENTS,
        otelcol_components::COMPONENTS,
        prometheus_components::COMPONENTS,
    ]
});

/// Returns what `collector validate` reports.
fn diagnostics(text: &str) -> Vec<Diagnostic> {
    let source = Source::text("config.alloy", text);
    let findings = runtime::validate(&source, &FAMILIES, Stability::GenerallyAvailable, "");
    let reviewed = config_lint::review(findings.diagnostics, &findings.sources);

    // A case uses only some of its surroundings.
    let end = text.rfind(SURROUNDINGS.trim().lines().next().unwrap()).unwrap_or(text.len());
    let is_unused_surrounding =
        |found: &Diagnostic| found.span.range().start >= end && found.message.starts_with("no component");
    reviewed.into_iter().filter(|found| !is_unused_surrounding(found)).collect()
}

/// Checks that a mistake has one diagnostic with help, and that the fix removes it. Returns its description.
fn check(text: &str) -> Result<String, String> {
    let found = diagnostics(text);
    let [diagnostic] = found.as_slice() else { return Err(format!("expected one diagnostic: {found:#?}")) };
    let help = diagnostic.help.as_ref().ok_or_else(|| format!("no help for {diagnostic}"))?;

    let severity = diagnostic.severity.as_str();
    let mut description =
        format!("{severity} {}: {}\nhelp: {help}\n", diagnostic.start().line, diagnostic.message);
    let Some(fix) = &diagnostic.fix else { return Ok(description) };

    let corrected = fix.apply(text);
    if let Some(remaining) = diagnostics(&corrected).first() {
        return Err(format!("the fix leaves {remaining} in\n{corrected}"));
    }

    let is_new = |line: &&str| !line.trim().is_empty() && !text.lines().any(|original| original == *line);
    let changed: Vec<&str> = corrected.lines().filter(is_new).map(str::trim).collect();
    description += format!("fix: {}", changed.join(" ⏎ ")).trim_end();
    Ok(description + "\n")
}

/// Checks a configuration, also as an editor on Windows saves it.
fn check_case(configuration: &str) -> Result<String, String> {
    let text = format!("{configuration}\n{SURROUNDINGS}");
    let description = check(&text)?;

    let on_windows = check(&format!("\u{feff}{}", text.replace('\n', "\r\n")))?.replace('\u{feff}', "");
    if on_windows != description {
        return Err(format!("a byte order mark and CRLF change the result to\n{on_windows}"));
    }
    Ok(description)
}

fn check_file(name: &str, minimum_cases: usize) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/mistakes").join(name);
    let golden = fs::read_to_string(&path).unwrap();

    let mut sections = golden.split("\n=== ");
    let mut actual = sections.next().unwrap().to_owned();
    let mut failures = Vec::new();
    let mut count = 0;
    for case in sections {
        let (title, rest) = case.split_once('\n').unwrap();
        let configuration = rest.split("\n---\n").next().unwrap().trim_end();

        let outcome =
            check_case(configuration).inspect_err(|error| failures.push(format!("{title}: {error}")));
        actual += &format!("\n=== {title}\n{configuration}\n---\n{}", outcome.unwrap_or_default());
        count += 1;
    }

    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, &actual).unwrap();
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    assert!(count >= minimum_cases, "only {count} cases");
    assert_eq!(actual, fs::read_to_string(&path).unwrap(), "run with UPDATE_GOLDEN=1 to see the difference");
}

#[test]
fn habits_from_yaml() {
    check_file("yaml.txt", 20);
}

#[test]
fn habits_from_terraform() {
    check_file("terraform.txt", 20);
}

#[test]
fn habits_from_prometheus() {
    check_file("prometheus.txt", 20);
}

#[test]
fn wrong_names_and_connections() {
    check_file("wiring.txt", 20);
}

#[test]
fn wrong_forms_of_values() {
    check_file("values.txt", 30);
}

#[test]
fn valid_configurations_without_effect() {
    check_file("effects.txt", 14);
}

#[test]
fn pipelines_that_lose_data_or_ignore_a_setting() {
    check_file("pipelines.txt", 20);
}

#[test]
fn similar_connections_that_work_cause_no_warning() {
    let text = r#"
discovery.kubernetes "local" {
	role = "pod"
	attach_metadata { node = true }
	selectors {
		role  = "pod"
		field = "spec.nodeName=" + constants.hostname
	}
}
discovery.relabel "local" {
	targets = discovery.kubernetes.local.targets
	rule {
		source_labels = ["__meta_kubernetes_node_name"]
		target_label  = "__meta_kubernetes_service_name"
	}
	rule {
		source_labels = ["__meta_kubernetes_service_name"]
		target_label  = "service"
	}
}
prometheus.scrape "local" {
	targets    = discovery.relabel.local.output
	forward_to = [prometheus.relabel.copy.receiver, prometheus.remote_write.main.receiver]
}
prometheus.relabel "copy" {
	forward_to = [prometheus.remote_write.main.receiver]
	rule {
		target_label = "copy"
		replacement  = "true"
	}
}
prometheus.operator.podmonitors "shared" {
	forward_to = [prometheus.remote_write.main.receiver]
	clustering { enabled = true }
}
prometheus.exporter.self "scraped_from_outside" {
	// collector:allow-no-output
}
"#;
    assert_eq!(diagnostics(&format!("{text}{SURROUNDINGS}")), []);
}

#[test]
fn a_reference_in_another_file_counts() {
    let own = "prometheus.scrape \"a\" { forward_to = [x.y.receiver] }\nprometheus.relabel \"r\" { }";
    let other = "prometheus.scrape \"b\" { forward_to = [prometheus.relabel.r.receiver] }";
    let [own, other] = [own, other].map(|text| syntax::parse("f", text).0);

    assert_eq!(config_lint::review_file(Diagnostics::new(), &own, &[]).len(), 1);
    assert_eq!(config_lint::review_file(Diagnostics::new(), &own, &[&other]).len(), 0);
}

#[test]
fn similar_literals_that_work_cause_no_warning() {
    let text = r#"
discovery.relabel "probes" {
	targets = [{ "__address__" = "https://example.org/health" }]
	rule {
		source_labels = ["__address__"]
		regex         = "(?P<HOST>[^:]+):(\\d+)"
		target_label  = "instance"
		replacement   = "${HOST}_${2}_$$1x"
	}
	rule { action = "drop" }
}
prometheus.scrape "own" {
	targets    = [{ "__address__" = string.replace("${HOST}:80", "${HOST}", "a") }]
	forward_to = []
	basic_auth {
		username = "a"
		password = "$2y$10$ABCDEF"
	}
}
loki.process "time" {
	forward_to = []
	stage.timestamp {
		source           = "time"
		format           = "Monday, 02-Jan-06 15:04:05 MST"
		fallback_formats = ["RFC3339", "20060102", "UnixMs", "RubyDate", "Jan _2 15:04:05"]
	}
}
"#;
    assert_eq!(diagnostics(text), []);
}

fn collect_configurations(directory: &Path, paths: &mut Vec<PathBuf>) {
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            collect_configurations(&path, paths);
        } else if path.extension().is_some_and(|extension| extension == "alloy") {
            paths.push(path);
        }
    }
}

#[test]
fn examples_of_the_repository_cause_no_warning() {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let mut paths = Vec::new();
    for directory in ["crates/components", "deploy", "examples"] {
        collect_configurations(&repository.join(directory), &mut paths);
    }
    assert!(paths.len() > 150, "only {} examples", paths.len());

    let mut warnings = Vec::new();
    for path in paths {
        let (file, _) = syntax::parse(&path.display().to_string(), &fs::read_to_string(&path).unwrap());

        // The example of a component ends with a variant of it, which is not connected.
        let found = if path.starts_with(repository.join("crates/components")) {
            config_lint::lint(&file).into_iter().collect()
        } else {
            config_lint::review_file(Diagnostics::new(), &file, &[])
        };
        warnings.extend(found.iter().map(ToString::to_string));
    }
    assert_eq!(warnings, [""; 0]);
}

#[test]
fn group_reference_of_sed_is_corrected() {
    let text = "discovery.relabel \"r\" {\ntargets = []\nrule {\nsource_labels = [\"a\"]\n\
                target_label = \"b\"\nreplacement = `\\1:80`\n}\n}";

    let description = check_case(text).unwrap();

    assert!(description.ends_with("fix: replacement = \"${1}:80\"\n"), "{description}");
}

#[test]
fn no_mistake_reveals_the_password_of_a_url() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/mistakes");

    for entry in fs::read_dir(directory).unwrap() {
        let golden = fs::read_to_string(entry.unwrap().path()).unwrap();
        for case in golden.split("\n=== ").skip(1).filter(|case| case.contains("://")) {
            let (_, rest) = case.split_once('\n').unwrap();
            let configuration = rest.split("\n---\n").next().unwrap();
            let text = format!("{configuration}\n{SURROUNDINGS}").replace("://", "://me:hunter2@");

            for Diagnostic { message, help, .. } in diagnostics(&text) {
                assert!(!format!("{message} {help:?}").contains("hunter2"), "{message} {help:?}");
            }
        }
    }
}
