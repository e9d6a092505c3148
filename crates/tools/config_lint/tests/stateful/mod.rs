//! Tests of the warnings about stateful components and node-specific labels in a cluster.

use std::fs;
use std::path::Path;

use config_lint::{Deployment, Environment};
use runtime::Source;
use syntax::{Diagnostic, Diagnostics, Stability};

use super::{FAMILIES, SURROUNDINGS, collect_configurations};

const EXAMPLE: &str = include_str!("../../../../../examples/traces/cluster.alloy");
const CLUSTERED: &str = "clustering { enabled = true }";
const ALLOWED: &str = "// collector:allow-duplicates";
const TO_BACKEND: &str = "otelcol.exporter.otlp.main.input";
const TO_PROMETHEUS: &str = "otelcol.exporter.prometheus.p.input";

const SAMPLER: &str = "otelcol.processor.tail_sampling";
const GRAPH: &str = "otelcol.connector.servicegraph";
const SPAN_METRICS: &str = "otelcol.connector.spanmetrics";
const ACCUMULATOR: &str = "otelcol.processor.deltatocumulative";

fn is_about_cluster(diagnostic: &Diagnostic) -> bool {
    diagnostic.message.contains("of a cluster")
}

fn warnings_in(deployment: Deployment, text: &str) -> Vec<String> {
    let findings = runtime::validate(&Source::text("f", text), &FAMILIES, Stability::Experimental, "");
    assert!(!findings.diagnostics.has_errors(), "{:#?} in\n{text}", findings.diagnostics);

    let environment = Environment { families: &FAMILIES, deployment };
    let reviewed = config_lint::review(findings.diagnostics, &findings.sources, environment);
    reviewed.into_iter().filter(is_about_cluster).map(|warning| warning.message).collect()
}

fn warnings(parts: &[&str]) -> Vec<String> {
    warnings_in(Deployment::Cluster, &format!("{}\n{SURROUNDINGS}", parts.join("\n")))
}

#[track_caller]
fn assert_one(found: &[String], expected: &[&str]) {
    let [message] = found else { panic!("expected one warning: {found:#?}") };
    assert!(expected.iter().all(|text| message.contains(text)), "{message}");
}

/// Returns the signals that a component accepts and emits.
fn signals(name: &str) -> (&'static str, &'static str) {
    match name {
        GRAPH | SPAN_METRICS => ("traces", "metrics"),
        ACCUMULATOR => ("metrics", "metrics"),
        _ => ("traces", "traces"),
    }
}

/// Returns a component with the label `c`.
fn component(name: &str, settings: &str, to: &str) -> String {
    let required = match name {
        SAMPLER => "policy {\nname = \"all\"\ntype = \"always_sample\"\n}",
        SPAN_METRICS => "histogram {\nexplicit { }\n}",
        _ => "",
    };
    format!("{name} \"c\" {{\n{settings}\n{required}\noutput {{ {} = [{to}] }}\n}}", signals(name).1)
}

fn receiver_at(endpoint: &str, name: &str) -> String {
    let output = format!("output {{ {} = [{name}.c.input] }}", signals(name).0);
    format!("otelcol.receiver.otlp \"r\" {{\nhttp {{ endpoint = \"{endpoint}\" }}\n{output}\n}}")
}

fn receiver(name: &str) -> String {
    receiver_at("0.0.0.0:4318", name)
}

fn converter(settings: &str, writer: &str) -> String {
    format!(
        "otelcol.exporter.prometheus \"p\" {{\n{settings}\nforward_to = [prometheus.remote_write.{writer}.receiver]\n}}"
    )
}

fn labeled_writer(comment: &str, value: &str) -> String {
    format!(
        "prometheus.remote_write \"own\" {{\n{comment}\nexternal_labels = {{ collector = {value} }}\n\
         endpoint {{ url = \"http://mimir/api/v1/push\" }}\n}}"
    )
}

#[test]
fn component_that_needs_related_data_is_named_unless_it_has_the_block_or_the_comment() {
    let (converter, writer) = (converter("", "own"), labeled_writer("", "constants.hostname"));

    for (name, to) in [(SAMPLER, TO_BACKEND), (GRAPH, TO_PROMETHEUS), (ACCUMULATOR, TO_BACKEND)] {
        let with =
            |settings| warnings(&[&receiver(name), &component(name, settings, to), &converter, &writer]);

        assert_one(&with(""), &[&format!("{name}.c has no `clustering` block")]);
        for settings in [CLUSTERED, "clustering { enabled = false }", ALLOWED] {
            assert_eq!(with(settings), [""; 0], "{name} with {settings}");
        }
    }
}

#[test]
fn collector_outside_a_cluster_causes_no_warning() {
    for name in [SAMPLER, GRAPH, SPAN_METRICS, ACCUMULATOR] {
        let component = component(name, "", TO_BACKEND);
        let standalone = format!("{}\n{component}\n{SURROUNDINGS}", receiver(name));

        assert_eq!(warnings_in(Deployment::Unknown, &standalone), [""; 0], "{name}");
    }
}

#[test]
fn receiver_on_loopback_splits_only_traces() {
    for (name, expected) in [(SAMPLER, 1), (GRAPH, 1), (SPAN_METRICS, 0), (ACCUMULATOR, 0)] {
        let found = warnings(&[&receiver_at("127.0.0.1:4318", name), &component(name, "", TO_BACKEND)]);
        assert_eq!(found.len(), expected, "{found:#?}");
    }
}

#[test]
fn sampler_in_a_module_is_named() {
    let export = format!("export \"input\" {{ value = {SAMPLER}.c.input }}");
    let module = format!("declare \"m\" {{\n{export}\n{}\n}}\nm \"a\" {{ }}", component(SAMPLER, "", ""));

    assert_one(&warnings(&[&module]), &[SAMPLER]);
}

#[test]
fn data_that_is_already_on_one_node_causes_no_warning() {
    let sampler = component(SAMPLER, CLUSTERED, &format!("{GRAPH}.c.input"));
    assert_eq!(warnings(&[&receiver(SAMPLER), &sampler, &component(GRAPH, "", "")]), [""; 0]);

    let first_tier = "otelcol.receiver.otlp \"front\" {\ngrpc { }\n\
                      output { traces = [otelcol.exporter.loadbalancing.b.input] }\n}\n\
                      otelcol.exporter.loadbalancing \"b\" {\nresolver {\ndns { hostname = \"pods\" }\n}\n\
                      protocol {\notlp {\nclient { }\n}\n}\n}";
    assert_eq!(warnings(&[first_tier, &receiver(SAMPLER), &component(SAMPLER, "", TO_BACKEND)]), [""; 0]);

    let scraped =
        format!("otelcol.receiver.prometheus \"s\" {{\noutput {{ metrics = [{ACCUMULATOR}.c.input] }}\n}}");
    assert_eq!(warnings(&[&scraped, &component(ACCUMULATOR, "", TO_BACKEND)]), [""; 0]);
}

#[test]
fn connector_with_several_writers_is_named() {
    for (name, settings) in [(SPAN_METRICS, ""), (GRAPH, CLUSTERED)] {
        for to in [TO_BACKEND, TO_PROMETHEUS] {
            let with = |comment: &str| {
                let connector = component(name, &format!("{settings}\n{comment}"), to);
                warnings(&[&receiver(name), &connector, &converter("", "main")])
            };

            assert_one(&with(""), &[&format!("the series of {name}.c")]);
            assert_eq!(with(ALLOWED), [""; 0]);
        }
    }
}

#[test]
fn instance_id_separates_everything_but_target_info() {
    let with = |to, conversion| {
        let connector = component(SPAN_METRICS, "include_collector_instance_id = true", to);
        warnings(&[&receiver(SPAN_METRICS), &connector, &converter(conversion, "main")])
    };

    assert_one(&with(TO_PROMETHEUS, ""), &["`target_info`"]);
    assert_eq!(with(TO_PROMETHEUS, "include_target_info = false"), [""; 0]);
    assert_eq!(with(TO_BACKEND, ""), [""; 0]);
}

#[test]
fn deltas_and_node_specific_dimensions_cause_no_warning() {
    for settings in [
        "aggregation_temporality = \"DELTA\"",
        "dimension {\nname = \"node\"\ndefault = constants.hostname\n}",
    ] {
        let connector = component(SPAN_METRICS, settings, TO_BACKEND);
        assert_eq!(warnings(&[&receiver(SPAN_METRICS), &connector]), [""; 0], "{settings}");
    }
}

#[test]
fn example_needs_both_its_node_label_and_its_clustered_aggregate() {
    let (before, after) = EXAMPLE.rsplit_once("\tclustering {\n\t\tenabled = true\n\t}\n").unwrap();
    let without_label = EXAMPLE.replace("[prometheus.relabel.node.", "[prometheus.aggregate.default.");

    assert_eq!(warnings_in(Deployment::Cluster, EXAMPLE), [""; 0]);
    for mistake in [format!("{before}{after}"), without_label] {
        let found = warnings_in(Deployment::Unknown, &mistake);
        assert!(
            found.len() == 2 && found[0].contains(SPAN_METRICS) && found[1].contains(GRAPH),
            "{found:#?}"
        );
    }
}

#[test]
fn only_a_label_that_can_differ_between_nodes_separates_their_series() {
    let (before, after) = EXAMPLE.rsplit_once("\tendpoint {").unwrap();
    let unlabeled = before.replace("[prometheus.relabel.node.", "[prometheus.remote_write.default.");

    for (label, expected) in [("cluster", 2), ("collector", 0)] {
        let text =
            format!("{unlabeled}external_labels = {{ {label} = sys.env(\"NAME\") }}\nendpoint {{{after}");
        assert_eq!(warnings_in(Deployment::Cluster, &text).len(), expected, "{label}");
    }
}

#[test]
fn shipped_configurations_are_right_in_a_cluster() {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let mut paths = Vec::new();
    for directory in ["deploy", "examples"] {
        collect_configurations(&repository.join(directory), &mut paths);
    }
    assert!(paths.len() >= 10, "only {} configurations", paths.len());

    let environment = Environment { families: &FAMILIES, deployment: Deployment::Cluster };
    for path in paths {
        let (file, _) = syntax::parse(&path.display().to_string(), &fs::read_to_string(&path).unwrap());
        let found = config_lint::review_file(Diagnostics::new(), &file, &[], environment);

        assert_eq!(Vec::from_iter(found.into_iter().filter(is_about_cluster)), []);
    }
}
