//! Lints for the URLs that writers send to.

use syntax::ast::{Block, Expr};
use syntax::{Diagnostic, quoted};

use crate::{string_attribute, warning};

/// The paths of well-known APIs, each with its protocol and the component that speaks it.
const APIS: [(&str, &str, &str); 4] = [
    ("/loki/api/v1/push", "Loki's push API", "loki.write"),
    ("/api/v1/write", "Prometheus remote write", "prometheus.remote_write"),
    ("/v1/metrics", "OTLP", "otelcol.exporter.otlphttp"),
    ("/v1/logs", "OTLP", "otelcol.exporter.otlphttp"),
];

/// The default ports of Prometheus, Mimir and VictoriaMetrics, with their paths for remote write. Other
/// receivers, such as Vector, accept remote write without a path.
const REMOTE_WRITE_PORTS: [(&str, &str); 3] =
    [(":9090", "/api/v1/write"), (":9009", "/api/v1/push"), (":8428", "/api/v1/write")];

const OTLP_GRPC_PORT: &str = ":4317";
const OTLP_HTTP_PORT: &str = ":4318";

/// The arguments of `otelcol.exporter.otlphttp` with the full URL for one signal, and the default paths.
const SIGNAL_ENDPOINTS: [(&str, &str); 3] =
    [("logs_endpoint", "/v1/logs"), ("metrics_endpoint", "/v1/metrics"), ("traces_endpoint", "/v1/traces")];

/// Lints the URL of an `endpoint` block.
pub(crate) fn lint(component: &str, endpoint: &Block) -> Option<Diagnostic> {
    other_protocol(component, endpoint).or_else(|| missing_push_path(component, endpoint))
}

/// Warns if the URL is that of another protocol.
fn other_protocol(component: &str, endpoint: &Block) -> Option<Diagnostic> {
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

/// Warns about the URL of a server, where that of its push API is required.
fn missing_push_path(component: &str, endpoint: &Block) -> Option<Diagnostic> {
    let (expr, url) = string_attribute(&endpoint.body, "url")?;
    let path = match component {
        "loki.write" => "/loki/api/v1/push",
        "prometheus.remote_write" => {
            REMOTE_WRITE_PORTS.into_iter().find(|(port, _)| authority(&url).ends_with(*port))?.1
        }
        _ => return None,
    };
    missing_path(expr, &url, path)
}

fn missing_path(expr: &Expr, url: &str, path: &str) -> Option<Diagnostic> {
    let server = url.trim_end_matches('/');
    let (_, after_scheme) = server.split_once("://")?;

    // A variable may contain the path, and has a lint of its own.
    if after_scheme.contains(['/', '?', '#', '$']) {
        return None;
    }

    let finding = warning(expr, format!("this URL has no path, and `{path}` is not added to it"));
    Some(finding.with_replacement(expr.span, Some(&quoted(&format!("{server}{path}")))))
}

/// Lints the endpoints of an OTLP exporter.
pub(crate) fn lint_otlp(component: &str, block: &Block, warnings: &mut Vec<Diagnostic>) {
    let client = block.body.blocks().find(|nested| nested.full_name() == "client");
    let base = client.and_then(|client| string_attribute(&client.body, "endpoint"));

    match component {
        "otelcol.exporter.otlp" => warnings.extend(base.and_then(|(expr, url)| grpc_to_http(expr, &url))),
        "otelcol.exporter.otlphttp" => {
            for (name, path) in SIGNAL_ENDPOINTS {
                let Some((expr, url)) = string_attribute(&block.body, name) else { continue };

                warnings.extend(match authority(&url).ends_with(OTLP_HTTP_PORT) {
                    true => missing_path(expr, &url, path),
                    false => http_to_grpc(expr, &url),
                });
            }

            // Next to the URL of a signal, the required base URL may be a placeholder.
            if SIGNAL_ENDPOINTS.iter().all(|(name, _)| block.body.attribute(name).is_none())
                && let Some((expr, url)) = base
            {
                warnings.extend(http_to_grpc(expr, &url).or_else(|| repeated_signal_path(expr, &url)));
            }
        }
        _ => {}
    }
}

fn grpc_to_http(expr: &Expr, url: &str) -> Option<Diagnostic> {
    authority(url).ends_with(OTLP_HTTP_PORT).then(|| {
        warning(expr, "4318 is the port for OTLP over HTTP, but this exporter uses gRPC")
            .with_help(Some("use port 4317, or `otelcol.exporter.otlphttp`"))
    })
}

fn http_to_grpc(expr: &Expr, url: &str) -> Option<Diagnostic> {
    authority(url).ends_with(OTLP_GRPC_PORT).then(|| {
        warning(expr, "4317 is the port for OTLP over gRPC, but this exporter uses HTTP")
            .with_help(Some("use port 4318, or `otelcol.exporter.otlp`"))
    })
}

/// Warns about a base URL that already has the path of a signal.
fn repeated_signal_path(expr: &Expr, url: &str) -> Option<Diagnostic> {
    let url = url.trim_end_matches('/');
    let (base, path) =
        SIGNAL_ENDPOINTS.into_iter().find_map(|(_, path)| Some((url.strip_suffix(path)?, path)))?;

    let message = format!("the exporter appends the signal's path, so it sends to `…{path}{path}`");
    Some(warning(expr, message).with_replacement(expr.span, Some(&quoted(base))))
}

/// Returns the part of a URL or a gRPC target that ends with the port.
fn authority(url: &str) -> &str {
    let after_scheme = url.split_once("://").map_or(url, |(_, rest)| rest.trim_start_matches('/'));
    after_scheme.split_once('/').map_or(after_scheme, |(authority, _)| authority)
}

/// Warns about the `scheme` of a scrape that is written as the start of a URL.
pub(crate) fn lint_scheme(component: &str, block: &Block) -> Option<Diagnostic> {
    let (expr, scheme) =
        string_attribute(&block.body, "scheme").filter(|_| component.ends_with(".scrape"))?;
    let (name, _) = scheme.split_once(':').filter(|(name, _)| ["http", "https"].contains(name))?;

    let finding = warning(expr, "a scheme is only the name of a protocol, so every scrape fails");
    Some(finding.with_replacement(expr.span, Some(&quoted(name))))
}
