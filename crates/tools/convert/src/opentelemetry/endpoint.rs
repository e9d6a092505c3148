//! Converts an exporter's HTTP client settings to the `endpoint` block of `prometheus.remote_write` or
//! `loki.write`.

use super::extensions::Extensions;
use super::{Source, settings};
use crate::Report;
use crate::yaml::{Node, Section, Value};

/// Settings of the source's queue and retries, which the collector's delivery policy replaces.
const DELIVERY_KEYS: [&str; 4] = ["remote_write_queue", "retry_on_failure", "sending_queue", "wal"];

/// Removes the settings of the source's queue and retries, with a warning.
pub(super) fn omit_delivery_settings(config: &mut Section, location: &str, report: &mut Report) {
    for (key, node) in config.take_all(&DELIVERY_KEYS).0 {
        let reason = "the collector has its own queues and retries";
        report.warn_omitted(&format!("{location} {key}"), node.line, reason);
    }
}

/// Removes the client settings from `config`, and returns the equivalent `endpoint` block.
pub(super) fn take(
    config: &mut Section,
    source: &Source,
    extensions: &Extensions,
    report: &mut Report,
) -> Section {
    let location = &source.location;
    omit_delivery_settings(config, location, report);
    settings::convert_header_list(config);

    let mut endpoint = Section::default();
    for (from, to) in [
        ("endpoint", "url"),
        ("headers", "headers"),
        ("timeout", "remote_timeout"),
        ("proxy_url", "proxy_url"),
    ] {
        endpoint.insert(to, config.take(from));
    }

    let tls = tls_config(report.take_section(location, config, "tls"), &format!("{location} tls"), report);
    if !tls.0.is_empty() {
        endpoint.put("tls_config", Value::Map(tls));
    }

    let mut auth = report.take_section(location, config, "auth");
    if let Some(reference) = auth.take("authenticator") {
        add_credentials(&mut endpoint, reference, &format!("{location} auth"), extensions, report);
    }
    report.unsupported_keys(&format!("{location} auth"), auth);

    endpoint
}

/// Adds the block that authenticates like the extension that `reference` names.
fn add_credentials(
    endpoint: &mut Section,
    reference: Node,
    setting: &str,
    extensions: &Extensions,
    report: &mut Report,
) {
    let line = reference.line;
    let Some((extension_type, mut config)) = extensions.settings(setting, reference, report) else { return };

    let (name, block) = match &*extension_type {
        "basicauth" => ("basic_auth", config.take_section("client_auth")),
        "bearertokenauth" if !config.has("header") && config.text("scheme") != Some("") => {
            let mut authorization = Section::default();
            authorization.insert("type", config.take("scheme"));
            match config.take("filename") {
                Some(file) => authorization.insert("credentials_file", Some(file)),
                None => authorization.insert("credentials", config.take("token")),
            }
            ("authorization", authorization)
        }
        "oauth2client" => {
            let tls = tls_config(config.take_section("tls"), setting, report);
            config.put("tls_config", Value::Map(tls));
            report.ignore_keys(setting, &mut config, &["timeout", "expiry_buffer"]);
            ("oauth2", config)
        }
        "sigv4auth" => {
            config.flatten_into_parent("assume_role");
            config.rename("arn", "role_arn");
            config.rename("service", "service_name");
            report.ignore_keys(setting, &mut config, &["sts_region", "session_name"]);
            ("sigv4", config)
        }
        _ => {
            let advice =
                "set the credentials in the exporter's headers, or use basicauth, oauth2client or sigv4auth";
            return report.reject(setting, line, advice);
        }
    };

    endpoint.insert(name, Some(Node { line, value: Value::Map(block) }));
}

fn tls_config(mut tls: Section, location: &str, report: &mut Report) -> Section {
    // The URL's scheme selects TLS. In the source, `insecure` without a CA only disables the other settings.
    let is_insecure = tls.is_enabled("insecure");
    if let Some(node) = tls.take("insecure") {
        drop(report.literal(&format!("{location} insecure"), node));
    }

    if is_insecure && !tls.has("ca_file") && !tls.has("ca_pem") {
        for (key, node) in tls.0 {
            report.warn_omitted(&format!("{location} {key}"), node.line, "`insecure: true` disables it");
        }
        return Section::default();
    }

    tls.rename("server_name_override", "server_name");
    settings::prefix_tls_version(&mut tls, "TLS1");
    tls
}
