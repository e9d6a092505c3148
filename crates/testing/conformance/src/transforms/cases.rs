//! The configuration with which each transform, bridge and connector is checked.

use std::fmt;

use otlp::Kind;

use super::items::SignalType::{self, Lines, Profiles, Samples};
use super::items::{SOURCES, Source};

const SPANS: SignalType = SignalType::Otlp(Kind::Traces);
const POINTS: SignalType = SignalType::Otlp(Kind::Metrics);
const RECORDS: SignalType = SignalType::Otlp(Kind::Logs);

/// Which items a component combines. No component may combine tenants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Combines {
    /// Each item has its own result.
    Nothing,
    /// Successive items of a source, however they are batched.
    OverTime,
    /// The items of a source in one batch, as in Alloy.
    WithinBatch,
    /// Different sources, because the arguments remove their labels.
    /// `aggregate_verifier` checks `prometheus.aggregate`.
    Sources,
}

/// Which input a component acknowledges while it is only in memory.
#[derive(Clone, Copy)]
pub(super) enum FromMemory {
    Nothing,
    /// That of a sender that waits, because of this stage.
    Pushes {
        stage: &'static str,
    },
    Everything,
}

/// A component with arguments that affect the generated items.
pub(super) struct Case {
    pub component: &'static str,
    pub input: SignalType,
    pub output: SignalType,
    pub combines: Combines,
    pub from_memory: FromMemory,
    /// Whether the component joins, copies or derives items, instead of only editing or filtering them.
    pub changes_count: bool,
    /// The arguments, except for the outputs.
    arguments: &'static str,
    /// A text that some output must contain, which shows that the component has worked.
    pub effect: &'static str,
}

impl Case {
    const fn new(component: &'static str, input: SignalType, effect: &'static str) -> Self {
        Self {
            component,
            input,
            output: input,
            combines: Combines::Nothing,
            from_memory: FromMemory::Nothing,
            changes_count: false,
            arguments: "",
            effect,
        }
    }

    const fn to(self, output: SignalType) -> Self {
        Self { output, ..self }
    }

    const fn combining(self, combines: Combines) -> Self {
        Self { combines, ..self }
    }

    const fn acknowledging(self, from_memory: FromMemory) -> Self {
        Self { from_memory, ..self }
    }

    const fn changing_count(self) -> Self {
        Self { changes_count: true, ..self }
    }

    const fn with(self, arguments: &'static str) -> Self {
        Self { arguments, ..self }
    }

    /// Returns the sources whose items the output can tell apart.
    pub fn sources(&self) -> Vec<Source> {
        let has_tenants = self.input.has_tenants() && self.output.has_tenants();
        SOURCES.into_iter().filter(|source| has_tenants || !source.is_twin()).collect()
    }

    /// Returns the ID of the component under test.
    pub fn id(&self) -> String {
        format!("{}.subject", self.component)
    }

    /// Returns a configuration that records the output twice: as it is, and after an edit of what it shares.
    pub fn configuration(&self) -> String {
        let outputs = match self.output {
            Lines => "forward_to = [contract.recorder.end.logs, loki.process.editor.receiver]".to_owned(),
            Samples => {
                "forward_to = [contract.recorder.end.metrics, prometheus.relabel.editor.receiver]".to_owned()
            }
            Profiles => "forward_to = [contract.recorder.end.profiles]".to_owned(),
            SignalType::Otlp(kind) => format!(
                "output {{ {} = [contract.recorder.end.input, otelcol.processor.transform.editor.input] }}",
                kind.name()
            ),
        };
        let editor = match self.output {
            Lines => STREAM_EDITOR,
            Samples => SERIES_EDITOR,
            Profiles => "",
            SignalType::Otlp(_) => RESOURCE_EDITOR,
        };

        let Self { component, arguments, .. } = self;
        format!(
            "{component} \"subject\" {{\n{arguments}\n{outputs}\n}}\n{editor}\ncontract.recorder \"end\" {{ }}\n"
        )
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} with {:?}, expecting {:?}", self.component, self.input, self.effect)
    }
}

/// Moves each line to a stream and a tenant that depend on its content.
const STREAM_EDITOR: &str = r#"
loki.process "editor" {
    stage.regex { expression = `(?P<user>user-\d)` }
    stage.labels { values = {user = ""} }
    stage.tenant { source = "user" }
    forward_to = [contract.recorder.end.logs]
}"#;

const SERIES_EDITOR: &str = r#"
prometheus.relabel "editor" {
    rule {
        source_labels = ["source", "job"]
        target_label  = "job"
    }
    forward_to = [contract.recorder.end.metrics]
}"#;

/// Copies attributes of each item to its resource and its scope, as the k8s-monitoring chart does.
const RESOURCE_EDITOR: &str = r#"
otelcol.processor.transform "editor" {
    statements {
        log = [
            `set(resource.attributes["source"], log.attributes["source"]) where resource.attributes["source"] == nil`,
            `set(resource.attributes["item"], log.attributes["item"])`,
            `set(scope.attributes["item"], log.attributes["item"])`,
        ]
        trace = [
            `set(resource.attributes["item"], span.attributes["item"])`,
            `set(scope.attributes["item"], span.attributes["item"])`,
        ]
        metric = [
            `set(resource.attributes["source"], datapoint.attributes["source"])`,
            `set(scope.attributes["source"], datapoint.attributes["source"])`,
        ]
    }
    output {
        logs    = [contract.recorder.end.input]
        traces  = [contract.recorder.end.input]
        metrics = [contract.recorder.end.input]
    }
}"#;

const RELABEL_RULES: &str = r#"
    rule {
        source_labels = ["source"]
        regex         = "mail"
        action        = "drop"
    }
    rule {
        source_labels = ["source"]
        target_label  = "team"
        replacement   = "team-$1"
    }"#;

const ENRICH_TARGETS: &str = r#"
    targets            = [{source = "cart", rack = "rack-1"}, {source = "mail", rack = "rack-2"}]
    target_match_label = "source""#;

const ATTRIBUTE_ACTIONS: &str = r#"
    action {
        key          = "tenant"
        from_context = "metadata.x-scope-orgid"
        action       = "insert"
    }"#;

/// Every transform, bridge and connector has at least one case.
pub(super) static CASES: &[Case] = &[
    // Log lines
    Case::new("loki.enrich", Lines, "rack-2").with(ENRICH_TARGETS),
    Case::new("loki.relabel", Lines, "team-cart").with(RELABEL_RULES),
    Case::new("loki.secretfilter", Lines, "REDACTED").with(r#"redact_with = "REDACTED""#),
    Case::new("loki.process", Lines, "[warn]").with(
        r#"
        stage.json { expressions = {level = "", user = ""} }
        stage.match {
            selector = `{source=~"cart|mail"} |= "msg="`
            stage.logfmt { mapping = {level = "", user = ""} }
            stage.static_labels { values = {format = "logfmt"} }
        }
        stage.labels { values = {level = ""} }
        stage.structured_metadata { values = {user = ""} }
        stage.drop {
            source = "level"
            value  = "debug"
        }
        stage.template {
            source   = "message"
            template = "[{{ .level }}] {{ .Entry }}"
        }
        stage.output { source = "message" }
        stage.label_drop { values = ["filename"] }"#,
    ),
    Case::new("loki.process", Lines, "_entry").with(
        r#"
        stage.json {
            expressions    = {level = ""}
            drop_malformed = true
        }
        stage.luhn { }
        stage.replace {
            expression = "(user-)"
            replace    = "member-"
        }
        stage.pack { labels = ["source"] }"#,
    ),
    // A line without a valid time follows the previous line of its stream.
    Case::new("loki.process", Lines, "1700000001000").combining(Combines::OverTime).with(
        r#"
        stage.json { expressions = {time = ""} }
        stage.timestamp {
            source = "time"
            format = "RFC3339"
        }"#,
    ),
    Case::new("loki.process", Lines, "half 2, second")
        .changing_count()
        .acknowledging(FromMemory::Pushes { stage: "stage.cri" })
        .combining(Combines::OverTime)
        .with("stage.cri { }"),
    Case::new("loki.process", Lines, r"failed\n\tat")
        .changing_count()
        .acknowledging(FromMemory::Pushes { stage: "stage.multiline" })
        .combining(Combines::OverTime)
        .with(
            r#"
        stage.multiline {
            firstline     = `^\S`
            max_wait_time = "1h"
        }"#,
        ),
    // Samples and profiles
    Case::new("prometheus.enrich", Samples, "rack-2").with(ENRICH_TARGETS),
    Case::new("prometheus.relabel", Samples, "team-cart").with(RELABEL_RULES),
    // Without the labels of their source, series become equal.
    Case::new("prometheus.relabel", Samples, "metric_1").combining(Combines::Sources).with(
        r#"
        rule {
            action = "labeldrop"
            regex  = "source|instance"
        }"#,
    ),
    Case::new("prometheus.limit", Samples, "metric_1")
        .combining(Combines::OverTime)
        .with("label = \"source\"\nmax_series = 2"),
    Case::new("prometheus.aggregate", Samples, "metric_2")
        .combining(Combines::Sources)
        .changing_count()
        .acknowledging(FromMemory::Everything)
        .with(
            r#"
        rule {
            match    = "metric_1"
            without  = ["instance"]
            interval = "1h"
            outputs  = ["max"]
        }"#,
        ),
    Case::new("pyroscope.enrich", Profiles, "rack-2").with(ENRICH_TARGETS),
    Case::new("pyroscope.relabel", Profiles, "team-cart").with(RELABEL_RULES),
    // Bridges
    Case::new("otelcol.receiver.loki", Lines, "log.file.name").to(RECORDS),
    Case::new("otelcol.receiver.prometheus", Samples, "service.instance.id")
        .to(POINTS)
        .combining(Combines::WithinBatch),
    Case::new("otelcol.exporter.loki", RECORDS, "OTLP").to(Lines),
    Case::new("otelcol.exporter.prometheus", POINTS, "bytes_total")
        .changing_count()
        .to(Samples)
        .with("resource_to_telemetry_conversion = true"),
    // Processors
    Case::new("otelcol.processor.attributes", RECORDS, r#""tenant""#).with(ATTRIBUTE_ACTIONS),
    Case::new("otelcol.processor.attributes", POINTS, r#""tenant""#).with(ATTRIBUTE_ACTIONS),
    Case::new("otelcol.processor.batch", RECORDS, "library"),
    Case::new("otelcol.processor.discovery", SPANS, "rack-2").with(
        r#"
        targets          = [{__address__ = "192.0.2.1", rack = "rack-2"}]
        pod_associations = ["connection"]"#,
    ),
    Case::new("otelcol.processor.filter", RECORDS, "warn")
        .with(r#"logs { log_record = [`ParseJSON(body)["level"] == "debug"`] }"#),
    Case::new("otelcol.processor.filter", RECORDS, r#"\"warn"#).with(
        r#"
        error_mode = "propagate"
        logs { log_record = [`Len(ParseJSON(body)) == 2`] }"#,
    ),
    Case::new("otelcol.processor.k8sattributes", SPANS, "k8s.pod.ip").with("passthrough = true"),
    Case::new("otelcol.processor.limit", SPANS, "library")
        .with("attribute = \"service.name\"\nrate = 1e9\nburst = 1000000000"),
    Case::new("otelcol.processor.memory_limiter", SPANS, "library")
        .with("check_interval = \"1s\"\nlimit = \"1TiB\""),
    Case::new("otelcol.processor.probabilistic_sampler", SPANS, "traceState")
        .with("sampling_percentage = 80"),
    Case::new("otelcol.processor.redaction", RECORDS, "****")
        .with("allow_all_keys = true\nblocked_values = [\"4[0-9]{15}\"]\nsummary = \"debug\""),
    Case::new("otelcol.processor.resourcedetection", SPANS, "os.type").with(
        r#"
        detectors = ["system"]
        system { hostname_sources = ["os"] }"#,
    ),
    Case::new("otelcol.processor.span", SPANS, "/users/{id}").with(
        r#"
        name {
            to_attributes { rules = [`^/users/(?P<id>.+)`] }
        }"#,
    ),
    Case::new("otelcol.processor.transform", RECORDS, r#""key":"level""#).with(
        r#"
        statements {
            log = [
                `merge_maps(log.cache, ParseJSON(log.body), "upsert")`,
                `set(resource.attributes["level"], log.cache["level"])`,
            ]
        }"#,
    ),
    Case::new("otelcol.processor.transform", RECORDS, r#""key":"user""#).with(
        r#"
        error_mode = "propagate"
        statements { log = [`set(log.attributes["user"], ParseJSON(log.body))`] }"#,
    ),
    Case::new("otelcol.processor.transform", POINTS, "copied")
        .changing_count()
        .with(r#"statements { metric = [`copy_metric(name="copied") where metric.name == "bytes"`] }"#),
    Case::new("otelcol.processor.groupbyattrs", RECORDS, "library")
        .combining(Combines::WithinBatch)
        .with(r#"keys = ["source"]"#),
    Case::new("otelcol.processor.cumulativetodelta", POINTS, r#""bytes""#).combining(Combines::OverTime),
    Case::new("otelcol.processor.deltatocumulative", POINTS, "requests").combining(Combines::OverTime),
    Case::new("otelcol.processor.interval", POINTS, r#""bytes""#)
        .changing_count()
        .acknowledging(FromMemory::Everything)
        .combining(Combines::OverTime)
        .with(r#"interval = "1h""#),
    Case::new("otelcol.processor.metric_start_time", POINTS, r#""bytes""#)
        .combining(Combines::OverTime)
        .with(r#"strategy = "subtract_initial_point""#),
    Case::new("otelcol.processor.metric_start_time", POINTS, r#""startTimeUnixNano":"1700000003000000000""#)
        .combining(Combines::OverTime)
        .with("strategy = \"start_time_metric\"\nstart_time_metric_regex = \"^process_start\""),
    Case::new("otelcol.processor.tail_sampling", SPANS, "/users/1")
        .acknowledging(FromMemory::Everything)
        .combining(Combines::OverTime)
        .with(
            r#"
        decision_wait = "1h"
        policy {
            name = "errors"
            type = "status_code"
            status_code { status_codes = ["ERROR"] }
        }"#,
        ),
    // Connectors
    Case::new("otelcol.connector.spanlogs", SPANS, "dur=")
        .changing_count()
        .to(RECORDS)
        .with("spans = true\nprocesses = true"),
    Case::new("otelcol.connector.count", RECORDS, "log.record.count")
        .changing_count()
        .to(POINTS)
        .combining(Combines::WithinBatch),
    Case::new("otelcol.connector.signaltometrics", RECORDS, "fields")
        .changing_count()
        .to(POINTS)
        .combining(Combines::WithinBatch)
        .with(
            r#"
            logs {
                name = "fields"
                sum { value = `Len(ParseJSON(body))` }
            }"#,
        ),
    Case::new("otelcol.connector.host_info", SPANS, "traces_host_info")
        .changing_count()
        .acknowledging(FromMemory::Everything)
        .to(POINTS)
        .combining(Combines::OverTime)
        .with(r#"metrics_flush_interval = "1h""#),
    Case::new("otelcol.connector.servicegraph", SPANS, "traces_service_graph_request_total")
        .changing_count()
        .acknowledging(FromMemory::Everything)
        .to(POINTS)
        .combining(Combines::OverTime)
        .with(r#"metrics_flush_interval = "1h""#),
    Case::new("otelcol.connector.spanmetrics", SPANS, "calls")
        .changing_count()
        .acknowledging(FromMemory::Everything)
        .to(POINTS)
        .combining(Combines::OverTime)
        .with(
            r#"
        metrics_flush_interval = "1h"
        histogram {
            explicit { }
        }"#,
        ),
];
