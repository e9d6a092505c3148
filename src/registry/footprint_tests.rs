//! Checks what the components declare in their footprints.

use component::{Footprint, Registration, SharingGroup};
use syntax::{Scope, Stability};

use super::all;

/// The components that only print what they receive.
const PRINTERS: [&str; 3] = ["loki.echo", "otelcol.exporter.debug", "prometheus.echo"];

const ENDPOINT: &str = r#"external_labels = { site = "LABEL" }
    endpoint {
        url = "http://URL_USER:SECRET@HOST/push?token=SECRET"
        remote_timeout = "TUNINGs"
        headers = { "X-Scope-OrgID" = "TENANT", "X-Api-Key" = "SECRET" }
        http_headers = { "AccountID" = ["ACCOUNT"] }
        basic_auth {
            username = "LOGIN"
            password = "SECRET"
        }
    }"#;

const OTLP_CLIENT: &str = r#"client {
        endpoint = "http://HOST:4317"
        headers = { "X-Scope-OrgID" = "TENANT", "Authorization" = "SECRET" }
    }
    sending_queue { queue_size = TUNING }"#;

const BALANCED_CLIENT: &str = r#"protocol {
        otlp {
            timeout = "TUNINGs"
            client { headers = { "X-Scope-OrgID" = "TENANT", "Authorization" = "SECRET" } }
        }
    }
    resolver {
        dns { hostname = "HOST" }
    }"#;

const BUCKET: &str = r#"s3_uploader {
        endpoint = "HOST"
        s3_bucket = "TENANT"
        s3_prefix = "LABEL"
    }
    timeout = "TUNINGs""#;

const TOPIC: &str = r#"brokers = ["HOST:9092"]
    protocol_version = "2.4.0"
    topic = "TENANT"
    timeout = "TUNINGs""#;

/// The arguments of each remote destination.
const DESTINATIONS: [(&str, &str); 9] = [
    ("loki.write", ENDPOINT),
    ("prometheus.remote_write", ENDPOINT),
    ("pyroscope.write", ENDPOINT),
    ("otelcol.exporter.awss3", BUCKET),
    ("otelcol.exporter.kafka", TOPIC),
    ("otelcol.exporter.loadbalancing", BALANCED_CLIENT),
    ("otelcol.exporter.otlp", OTLP_CLIENT),
    ("otelcol.exporter.otlphttp", OTLP_CLIENT),
    ("otelcol.exporter.syslog", "endpoint = \"HOST\"\ntimeout = \"TUNINGs\""),
];

/// The destinations that are the own host, and whether the nodes of one host have the same.
const LOCAL_DESTINATIONS: [(&str, &str, bool); 2] =
    [("otelcol.exporter.file", "path = \"/a\"", true), ("prometheus.expose", "", false)];

const RULES: &str = r#"forward_to = []
    rule {
        target_label = "site"
        replacement = "LABEL"
    }
    rule {
        source_labels = ["job"]
        target_label = "team"
        replacement = "TUNING"
    }"#;

const STAGES: &str = r#"forward_to = []
    stage.static_labels { values = { site = "LABEL" } }
    stage.tenant { value = "TENANT" }
    stage.drop { expression = "TUNING" }"#;

const ACTIONS: &str = r#"output { }
    action {
        action = "insert"
        key = "site"
        value = "LABEL"
    }
    action {
        action = "delete"
        key = "TUNING"
    }"#;

const STATEMENTS: &str = r#"output { }
    log_statements {
        context = "resource"
        statements = [
            `set(attributes["site"], "LABEL")`,
            `set(attributes["team"], "TUNING") where attributes["a"] == "b"`,
        ]
    }"#;

const METRIC_RULES: &str = r#"targets = []
    forward_to = []
    metric_relabel_config {
        target_label = "site"
        replacement = "LABEL"
    }"#;

const WRITE_RULES: &str = r#"endpoint {
        url = "http://a"
        write_relabel_config {
            target_label = "site"
            replacement = "LABEL"
        }
    }"#;

/// The arguments of components that give all data a constant label or tenant.
const LABELERS: [(&str, &str); 9] = [
    ("prometheus.scrape", METRIC_RULES),
    ("loki.relabel", RULES),
    ("prometheus.relabel", RULES),
    ("pyroscope.relabel", RULES),
    ("loki.process", STAGES),
    ("loki.write", "endpoint {\nurl = \"http://a\"\ntenant_id = \"TENANT\"\n}"),
    ("otelcol.processor.attributes", ACTIONS),
    ("otelcol.processor.transform", STATEMENTS),
    ("prometheus.remote_write", WRITE_RULES),
];

fn group(name: &str, body: &str, is_on_one_host: bool) -> Option<SharingGroup> {
    let registration = all().into_iter().find(|registration| registration.name == name).unwrap();
    let (file, errors) =
        syntax::parse("test", &format!("{name} \"a\" {{\n{}\n}}", body.replace("TUNING", "7")));
    assert!(!errors.has_errors(), "{name}: {errors:?}");

    let arguments =
        registration.decode(file.body.blocks().next().unwrap(), &Scope::new(), Stability::Experimental);
    let arguments = arguments.unwrap_or_else(|errors| panic!("{name}: {errors:?}"));

    let mut footprint = Footprint::default();
    registration.declare_footprint(&*arguments, &mut footprint);
    footprint.group(is_on_one_host)
}

/// Whether a component accepts data, and forwards it to no other component.
fn is_destination(registration: &Registration) -> bool {
    let accepts = ["input", "receiver"].iter().any(|name| (registration.exports)().field(name).is_some());
    let forwards =
        ["forward_to", "output"].iter().any(|name| (registration.arguments)().field(name).is_some());
    accepts && !forwards
}

#[test]
fn every_destination_has_a_case() {
    let mut known = Vec::from(PRINTERS);
    known.extend(DESTINATIONS.map(|(name, _)| name));
    known.extend(LOCAL_DESTINATIONS.map(|(name, _, _)| name));
    known.sort_unstable();

    let destinations = all().into_iter().filter(|registration| is_destination(registration));
    let names: Vec<_> = destinations.map(|registration| registration.name).collect();
    assert_eq!(names, known, "implement `declare_footprint` for a new destination, and add a case here");
}

#[test]
fn destinations_and_constant_labels_count_but_credentials_and_tuning_do_not() {
    for (name, body) in DESTINATIONS.into_iter().chain(LABELERS) {
        let original = group(name, body, false);
        assert!(original.is_some(), "{name}");

        for word in ["HOST", "TENANT", "ACCOUNT", "LOGIN", "URL_USER", "LABEL", "SECRET", "TUNING"] {
            let counts = body.contains(word) && !["SECRET", "TUNING"].contains(&word);
            let changed =
                group(name, &body.replace(word, if word == "TUNING" { "8" } else { "other" }), false);
            assert_eq!(changed != original, counts, "{word} of {name}");
        }
    }
}

#[test]
fn loopback_destinations_are_shared_only_on_one_host() {
    let loopback = DESTINATIONS.map(|(name, body)| (name, body.replace("HOST", "localhost"), true));
    let local = LOCAL_DESTINATIONS.map(|(name, body, is_shared)| (name, body.to_owned(), is_shared));

    for (name, body, is_shared_on_one_host) in loopback.into_iter().chain(local) {
        assert_eq!(group(name, &body, false), None, "{name}");
        assert_eq!(group(name, &body, true).is_some(), is_shared_on_one_host, "{name}");
    }
}

#[test]
fn only_enrichment_from_the_own_host_keeps_work_on_it() {
    const DETECTION: &str = "otelcol.processor.resourcedetection";
    const KUBERNETES: &str = "otelcol.processor.k8sattributes";
    let eks_host = "detectors = [\"eks\"]\neks {\nresource_attributes {\nhost.id { enabled = true }\n}\n}";

    for (name, body, is_shared) in [
        (DETECTION, "detectors = [\"env\", \"eks\", \"aks\"]", true),
        (DETECTION, "detectors = [\"env\", \"system\"]", false),
        (DETECTION, eks_host, false),
        (KUBERNETES, "filter { namespace = \"shop\" }", true),
        (KUBERNETES, "filter { node = \"a\" }", false),
        (KUBERNETES, "filter {\nfield {\nkey = \"spec.nodeName\"\nvalue = \"a\"\n}\n}", false),
    ] {
        assert_eq!(group(name, &format!("{body}\noutput {{ }}"), false).is_some(), is_shared, "{body}");
    }
}
