//! Lints for the URLs that writers send to.

use syntax::Diagnostic;
use syntax::ast::Block;

use crate::{string_attribute, warning};

/// The paths of well-known APIs, each with its protocol and the component that speaks it.
const APIS: [(&str, &str, &str); 4] = [
    ("/loki/api/v1/push", "Loki's push API", "loki.write"),
    ("/api/v1/write", "Prometheus remote write", "prometheus.remote_write"),
    ("/v1/metrics", "OTLP", "otelcol.exporter.otlphttp"),
    ("/v1/logs", "OTLP", "otelcol.exporter.otlphttp"),
];

/// Warns if the URL of an `endpoint` block is that of another protocol.
pub(crate) fn lint(component: &str, endpoint: &Block) -> Option<Diagnostic> {
    let (own_path, ..) = APIS.iter().find(|(.., writer)| *writer == component)?;
    let (expr, url) = string_attribute(&endpoint.body, "url")?;

    // `/v1/metrics` alone is too generic: some backends accept remote write there.
    let (_, protocol, writer) = APIS.iter().find(|(path, protocol, _)| {
        url.ends_with(path) && (*protocol != "OTLP" || url.contains("/otlp/") || url.contains(":4318/"))
    })?;
    if *writer == component {
        return None;
    }

    let finding = warning(expr, format!("this is a URL for {protocol}, which `{component}` does not send"));
    Some(finding.with_help(Some(format!(
        "use the backend's URL for this data, such as `…{own_path}`, or `{writer}`"
    ))))
}

/// Warns about the `scheme` of a scrape that is written as the start of a URL.
pub(crate) fn lint_scheme(component: &str, block: &Block) -> Option<Diagnostic> {
    let (expr, scheme) =
        string_attribute(&block.body, "scheme").filter(|_| component.ends_with(".scrape"))?;
    let (name, _) = scheme.split_once(':').filter(|(name, _)| ["http", "https"].contains(name))?;

    let finding = warning(expr, "a scheme is only the name of a protocol, so every scrape fails");
    Some(finding.with_replacement(expr.span, Some(&syntax::quoted(name))))
}
