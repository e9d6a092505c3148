//! Requires that every setting of the source programs is mapped, omitted with a warning, or rejected with a
//! reason of its own.

use serde_json::{Value as Json, json};

use super::*;
use crate::report::NO_EQUIVALENT;

/// A value that shows in the result if its setting is mapped, whatever the setting's type.
const PROBE: &str = "${env:PROBE}";

fn load(yaml: &str) -> Vec<Json> {
    syntax::from_yaml(yaml).unwrap().unwrap()
}

/// Returns `base` with a value at a dotted path.
fn with_setting(base: &Json, path: &str, value: &Json) -> Json {
    let mut config = base.clone();
    let slot = path.split('.').fold(&mut config, |parent, key| match key.parse::<usize>() {
        Ok(index) => &mut parent[index],
        Err(_) => &mut parent[key],
    });

    *slot = value.clone();
    config
}

/// The result of a conversion.
struct Outcome {
    text: String,
    /// The report.
    messages: Vec<String>,
}

impl Outcome {
    /// Whether a component rejects a value that the converter has passed on.
    fn is_rejected_by_component(&self) -> bool {
        self.messages.iter().any(|line| line.starts_with("(Error)") && !line.contains("converted; "))
    }
}

/// Returns each value of a map from settings to lists.
fn enumerations(lists: &Json) -> Vec<(&str, &Json)> {
    let lists = lists.as_object().into_iter().flatten();

    lists
        .flat_map(|(path, list)| list.as_array().unwrap().iter().map(move |value| (&**path, value)))
        .collect()
}

/// Converts a configuration, and adds to `problems` the errors that lack a line or a reason.
fn check(format: Format, config: &Json, setting: &str, problems: &mut Vec<String>) -> Outcome {
    let mut report = Report::new(catalog::test_families());
    let text = convert(&config.to_string(), Some(format), "", Clustering::Unspecified, &mut report).unwrap();

    for line in report.lines.iter().filter(|line| line.starts_with("(Error)")) {
        if line.contains(NO_EQUIVALENT) || !line.starts_with("(Error) line 1: ") {
            problems.push(format!("{setting}: {line}"));
        }
    }
    Outcome { text, messages: report.lines }
}

/// Returns a file that uses a component with these settings.
fn otelcol_file(component: &Json, settings: Json) -> Json {
    let section = component["section"].as_str().unwrap();
    let id = component["type"].as_str().unwrap();
    let mut file = json!({
        "receivers": {"nop": {}},
        "exporters": {"nop": {}},
        "service": {"pipelines": {"traces": {"receivers": ["nop"], "exporters": ["nop"]}}},
    });

    file[section][id] = settings;
    match section {
        "extensions" => file["service"]["extensions"] = json!([id]),
        "connectors" => {
            file["service"]["pipelines"]["traces"]["exporters"] = json!([id]);
            file["service"]["pipelines"]["traces/next"] = json!({"receivers": [id], "exporters": ["nop"]});
        }
        _ => file["service"]["pipelines"]["traces"][section] = json!([id]),
    }
    file
}

fn check_otelcol_section(section: &str) {
    let mut problems = Vec::new();

    for component in load(include_str!("otelcol_settings.yaml")).iter().filter(|it| it["section"] == section)
    {
        let base = component.get("base").cloned().unwrap_or(json!({}));
        let id = &component["type"];
        let baseline = check(Format::Otelcol, &otelcol_file(component, base.clone()), "base", &mut problems);
        problems.extend(baseline.messages.iter().filter(|line| line.starts_with("(Error)")).cloned());

        for path in component["settings"].as_str().unwrap().split_whitespace() {
            let file = otelcol_file(component, with_setting(&base, path, &json!(PROBE)));
            let outcome = check(Format::Otelcol, &file, &format!("{id} {path}"), &mut problems);

            if !outcome.text.contains("PROBE") && outcome.messages == baseline.messages {
                problems.push(format!("{id} {path} is silently dropped"));
            }
        }

        for (list, is_supported) in [("values", true), ("rejected_values", false)] {
            for (path, value) in enumerations(&component[list]) {
                let setting = format!("{id} {path} = {value}");
                let file = otelcol_file(component, with_setting(&base, path, value));
                let outcome = check(Format::Otelcol, &file, &setting, &mut problems);

                if outcome.is_rejected_by_component() == is_supported {
                    problems.push(format!("{setting}: {:?}", outcome.messages));
                }
            }
        }
    }

    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn every_receiver_setting_is_handled() {
    check_otelcol_section("receivers");
}

#[test]
fn every_processor_setting_is_handled() {
    check_otelcol_section("processors");
}

#[test]
fn every_exporter_setting_is_handled() {
    check_otelcol_section("exporters");
}

#[test]
fn every_connector_and_extension_setting_is_handled() {
    check_otelcol_section("connectors");
    check_otelcol_section("extensions");
}

/// Whether the migration reference lists a setting as one without its effect.
fn is_exception(path: &str) -> bool {
    let guide = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/migration.md");
    let guide = std::fs::read_to_string(guide).unwrap();
    let table = guide.split("\n## ").find(|section| section.starts_with("Unsupported Prometheus")).unwrap();
    let key = path.rsplit('.').next().unwrap();

    // The test's pattern of included files has no match, which causes a warning.
    table.contains(&format!("`{key}`")) || key == "scrape_config_files"
}

#[test]
fn every_prometheus_setting_is_mapped_or_a_documented_exception() {
    let base = json!({"scrape_configs": [{"job_name": "a"}], "remote_write": [{"url": "http://m"}]});
    let mut problems = Vec::new();
    let baseline = check(Format::Prometheus, &base, "base", &mut problems);

    for group in load(include_str!("prometheus_settings.yaml")) {
        for parent in group["parents"].as_array().unwrap() {
            for (key, value) in group["settings"].as_object().unwrap() {
                let path = format!("{}{key}", parent.as_str().unwrap());
                let outcome =
                    check(Format::Prometheus, &with_setting(&base, &path, value), &path, &mut problems);

                if outcome.text == baseline.text && outcome.messages.is_empty() {
                    problems.push(format!("{path} is silently dropped"));
                }
                if outcome.is_rejected_by_component() || !(outcome.messages.is_empty() || is_exception(key)) {
                    problems.push(format!("{path}: {:?}", outcome.messages));
                }
            }
        }
    }

    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
