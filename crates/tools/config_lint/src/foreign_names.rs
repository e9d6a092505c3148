//! Explains the errors for names from Prometheus, Promtail, the OpenTelemetry Collector and Terraform. Their
//! equivalents are not similar in spelling, so the generic suggestions miss them.

use syntax::ast::{Block, Body, Stmt};
use syntax::{Diagnostic, Severity};

/// The equivalent of a name from another program.
enum Equivalent {
    /// The same statement works under this name.
    Renamed(&'static str),
    /// The same statement works with this text before its name.
    Prefixed(&'static str),
    /// This required argument takes its place, as the text explains.
    Argument(&'static str, &'static str),
    /// The text explains what to write instead.
    Other(&'static str),
}

use Equivalent::{Argument, Other, Prefixed, Renamed};

/// The stages that most Promtail pipelines consist of.
const PROMTAIL_STAGES: [&str; 12] = [
    "cri",
    "docker",
    "drop",
    "json",
    "labels",
    "logfmt",
    "match",
    "multiline",
    "output",
    "regex",
    "template",
    "timestamp",
];

/// Returns the equivalent of a statement in the block `parent`, which is empty at the top level.
fn equivalent(parent: &str, name: &str) -> Option<Equivalent> {
    let is_relabeler = parent.ends_with(".relabel");
    Some(match (parent, name) {
        ("", "global") => Other(
            "there are no global settings; set `scrape_interval` in each `prometheus.scrape`, and \
             `external_labels` in `prometheus.remote_write`",
        ),
        ("", "scrape_configs" | "scrape_config") => {
            Other("write one `prometheus.scrape \"name\" { … }` for each job")
        }
        ("", "variable" | "locals") => Other(
            "the language has no variables; use `sys.env(\"NAME\")`, or an `argument` of a `declare` block",
        ),
        ("", "service") => {
            Other("there are no pipelines to declare; connect the components through their `output` blocks")
        }
        ("", "clients") => Other("write `loki.write \"name\" { endpoint { url = \"…\" } }`"),
        ("", "rule_files" | "alerting") => Other(
            "the collector does not evaluate rules; load them into the backend, such as Prometheus or Mimir",
        ),
        ("", "module") => Other("load a module with `import.file`, and use the components that it declares"),
        ("", "discovery.static") => {
            Other("write the targets directly: `targets = [{ \"__address__\" = \"host:port\" }]`")
        }
        ("", "prometheus.exporter.node" | "prometheus.exporter.node_exporter") => {
            Renamed("prometheus.exporter.unix")
        }
        ("", "otelcol.exporter.logging") => Other("use `otelcol.exporter.debug`"),
        ("", "otelcol.receiver.hostmetrics") => Other(
            "scrape `prometheus.exporter.unix`; `otelcol.receiver.prometheus` converts its metrics to \
             OpenTelemetry data",
        ),
        ("", "otelcol.exporter.prometheusremotewrite") => {
            Other("use `otelcol.exporter.prometheus`, and forward its metrics to `prometheus.remote_write`")
        }
        ("", "otelcol.processor.resource") => {
            Other("edit resource attributes with `otelcol.processor.transform`")
        }
        ("prometheus.scrape", "static_configs" | "static_config") => {
            Argument("targets", "write `targets = [{ \"__address__\" = \"host:port\" }]`")
        }
        ("prometheus.scrape", _) if name.ends_with("_sd_configs") || name.ends_with("_sd_config") => {
            Argument(
                "targets",
                "add a `discovery.*` component, and write `targets = discovery.KIND.LABEL.targets`",
            )
        }
        ("prometheus.scrape", "relabel_configs" | "relabel_config" | "rule") => Other(
            "put the rules in a `discovery.relabel`, and write `targets = discovery.relabel.LABEL.output`",
        ),
        ("prometheus.scrape", "metric_relabel_configs" | "metric_relabel_config") => Other(
            "put the rules in a `prometheus.relabel`, and write `forward_to = [prometheus.relabel.LABEL.receiver]`",
        ),
        ("prometheus.scrape" | "loki.source.file", "labels") => {
            Other("add labels as further fields of each target, as in `{ …, \"env\" = \"prod\" }`")
        }
        (_, "relabel_configs" | "relabel_config" | "metric_relabel_configs") if is_relabeler => {
            Renamed("rule")
        }
        (_, "pipeline_stages" | "stages") if parent.starts_with("loki.") => {
            Other("write each stage as a block of `loki.process`, such as `stage.json { … }`")
        }
        ("loki.process", _) if PROMTAIL_STAGES.contains(&name) => Prefixed("stage."),
        ("loki.process", "stage") => Other("join the two block names with a dot, as in `stage.json { … }`"),
        ("stage.regex", "regex") => Renamed("expression"),
        ("output", "spans") => Renamed("traces"),
        ("client", "tls_config") => Renamed("tls"),
        ("otelcol.receiver.otlp", "protocols") => {
            Other("write `grpc { … }` and `http { … }` directly in the component")
        }
        ("otelcol.processor.memory_limiter", "limit_mib" | "spike_limit_mib") => {
            Other("remove `_mib` from the name, and write a size, as in `limit = \"512MiB\"`")
        }
        (_, "forward_to") if parent.starts_with("otelcol.") => Argument(
            "output",
            "write `output { metrics = […] }`, with `logs` and `traces` for the other signals",
        ),
        (_, "for_each") => Other("repeat components with a `foreach` block"),
        (_, "depends_on") => Other("remove it; the references between components determine their order"),
        _ => return None,
    })
}

/// Replaces the help of the errors about foreign names in a file.
pub(crate) fn explain(file: &Body, diagnostics: &mut Vec<Diagnostic>) {
    if diagnostics.iter().any(|diagnostic| diagnostic.severity == Severity::Error) {
        explain_in_module(file, diagnostics);
    }
}

fn explain_in_module(body: &Body, diagnostics: &mut Vec<Diagnostic>) {
    for statement in &body.statements {
        explain_statement("", statement, body, diagnostics);

        let Stmt::Block(block) = statement else { continue };
        let name = block.full_name();
        if ["declare", "foreach", "template"].contains(&name.as_str()) {
            explain_in_module(&block.body, diagnostics);
        } else {
            explain_in_block(block, diagnostics);
        }
    }
}

/// Explains the statements of a component's block, or of a block that is nested in it.
fn explain_in_block(block: &Block, diagnostics: &mut Vec<Diagnostic>) {
    let name = block.full_name();
    let body = &block.body;

    for argument in &body.statements {
        let Some(required) = explain_statement(&name, argument, body, diagnostics) else { continue };

        // The argument is missing only because it has the foreign name.
        diagnostics.retain(|error| {
            error.file != body.file
                || error.span != block.header_span()
                || error.missing_field.as_deref() != Some(required)
        });
    }

    for nested in body.blocks() {
        explain_in_block(nested, diagnostics);
    }
}

/// Explains the error at a statement's name, if it has one. Returns the required argument that it stands for.
fn explain_statement(
    parent: &str,
    statement: &Stmt,
    body: &Body,
    diagnostics: &mut [Diagnostic],
) -> Option<&'static str> {
    let equivalent = equivalent(parent, &statement.name())?;
    let name = statement.name_span();
    let error = diagnostics.iter_mut().find(|error| {
        error.severity == Severity::Error && error.file == body.file && error.span.start == name.start
    })?;

    // The generic fix would replace the name with a similar one.
    error.fix = None;
    match equivalent {
        Renamed(text) => *error = error.clone().with_replacement(name, Some(text)),
        Prefixed(prefix) => {
            let prefixed = format!("{prefix}{}", statement.name());
            *error = error.clone().with_replacement(name, Some(&prefixed));
        }
        Argument(_, help) | Other(help) => error.help = Some(help.to_owned()),
    }
    if let Argument(required, _) | Renamed(required) = equivalent { Some(required) } else { None }
}
