//! Finds the fields of a monitor that have no effect here, such as those of a newer Operator.
//!
//! Each function below lists the fields that are read from one kind of object. The resources are parsed in
//! overlapping parts, so the parser itself cannot know that no part reads a field.

use serde_json::Value;

use super::Arguments;
use super::discovery::Mechanism;

/// The number of fields that one message names.
const MAX_REPORTED_FIELDS: usize = 10;

/// Returns how the field with a name is read, or `None` if it is not.
pub type Fields = fn(&str) -> Option<Field>;

/// How a field is read.
#[derive(Clone, Copy)]
pub enum Field {
    /// As a whole.
    Value,
    /// As an object, or a list of objects, with these fields.
    Object(Fields),
    /// As a list of configurations of a discovery mechanism.
    Discovery(&'static Mechanism),
}

/// Returns a message for each reason why parts of `spec` are not applied.
pub(super) fn warnings(spec: &Value, fields: Fields, options: &Arguments) -> Vec<String> {
    let mut warnings = Vec::new();

    let class = spec["scrapeClass"].as_str().filter(|class| !class.is_empty());
    if let Some(class) = class.filter(|_| options.scrape_class.is_empty()) {
        warnings.push(format!("scrapeClass {class:?} is ignored; add a scrape_class block with this name"));
    }

    let mut paths = Vec::new();
    collect(spec, Field::Object(fields), "spec", &mut paths);
    if !paths.is_empty() {
        let omitted = paths.len().saturating_sub(MAX_REPORTED_FIELDS);
        paths.truncate(MAX_REPORTED_FIELDS);
        paths.extend((omitted > 0).then(|| format!("and {omitted} more")));
        warnings.push(format!("unsupported fields are ignored: {}", paths.join(", ")));
    }

    warnings
}

/// Adds the paths of the unread fields below `value`.
fn collect(value: &Value, field: Field, path: &str, paths: &mut Vec<String>) {
    if let Value::Array(items) = value {
        for (index, item) in items.iter().enumerate() {
            collect(item, field, &format!("{path}[{index}]"), paths);
        }
        return;
    }

    for (name, child) in value.as_object().into_iter().flatten().filter(|(_, child)| !child.is_null()) {
        let child_field = match field {
            Field::Value => return,
            Field::Object(fields) => fields(name),
            Field::Discovery(mechanism) => discovery(mechanism, name),
        };

        let child_path = format!("{path}.{}", name.escape_debug());
        match child_field {
            Some(child_field) => collect(child, child_field, &child_path, paths),
            None => paths.push(child_path),
        }
    }
}

fn values(name: &str, names: &[&str]) -> Option<Field> {
    names.contains(&name).then_some(Field::Value)
}

/// The spec of a ServiceMonitor.
pub(super) fn service_monitor(name: &str) -> Option<Field> {
    match name {
        "endpoints" => Some(Field::Object(endpoint)),
        "serviceDiscoveryRole" | "targetLabels" => Some(Field::Value),
        _ => selecting_monitor(name),
    }
}

/// The spec of a PodMonitor.
pub(super) fn pod_monitor(name: &str) -> Option<Field> {
    match name {
        "podMetricsEndpoints" => Some(Field::Object(|name| values(name, &["portNumber"]).or(endpoint(name)))),
        _ => selecting_monitor(name),
    }
}

/// The spec of a Probe.
pub(super) fn probe(name: &str) -> Option<Field> {
    match name {
        "jobName" | "module" | "interval" | "scrapeTimeout" => Some(Field::Value),
        "params" => Some(Field::Object(name_and_values)),
        "prober" => Some(Field::Object(|name| values(name, &["url", "scheme", "path"]).or(proxy(name)))),
        "targets" => Some(Field::Object(probe_targets)),
        "metricRelabelings" => Some(Field::Object(relabeling)),
        // Only the prober has a proxy.
        _ if proxy(name).is_some() => None,
        _ => any_monitor(name).or(http(name)),
    }
}

/// The spec of a ScrapeConfig.
pub(super) fn scrape_config(name: &str) -> Option<Field> {
    match name {
        "jobName" | "metricsPath" | "scrapeInterval" | "nameEscapingScheme" | "nameValidationScheme" => {
            Some(Field::Value)
        }
        "staticConfigs" => Some(Field::Object(|name| values(name, &["targets", "labels"]))),
        _ => Mechanism::of_field(name).map(Field::Discovery).or(any_monitor(name)).or(scrape_settings(name)),
    }
}

fn any_monitor(name: &str) -> Option<Field> {
    let names = [
        "bodySizeLimit",
        "convertClassicHistogramsToNHCB",
        "fallbackScrapeProtocol",
        // Dropped targets are never kept, which satisfies any limit.
        "keepDroppedTargets",
        "labelLimit",
        "labelNameLengthLimit",
        "labelValueLengthLimit",
        "nativeHistogramBucketLimit",
        "nativeHistogramMinBucketFactor",
        "sampleLimit",
        "scrapeClass",
        "scrapeClassicHistograms",
        "scrapeNativeHistograms",
        "scrapeProtocols",
        "targetLimit",
    ];
    values(name, &names)
}

fn selecting_monitor(name: &str) -> Option<Field> {
    match name {
        // `selectorMechanism` chooses where Prometheus evaluates the selector, and not what it selects.
        "jobLabel" | "podTargetLabels" | "selectorMechanism" => Some(Field::Value),
        "attachMetadata" => Some(Field::Object(attach_metadata)),
        _ => selectors(name).or(any_monitor(name)),
    }
}

fn attach_metadata(name: &str) -> Option<Field> {
    values(name, &["node"])
}

fn selectors(name: &str) -> Option<Field> {
    match name {
        "selector" => Some(Field::Object(label_selector)),
        "namespaceSelector" => Some(Field::Object(|name| values(name, &["any", "matchNames"]))),
        _ => None,
    }
}

fn label_selector(name: &str) -> Option<Field> {
    match name {
        "matchExpressions" => Some(Field::Object(|name| values(name, &["key", "operator", "values"]))),
        _ => values(name, &["matchLabels"]),
    }
}

fn endpoint(name: &str) -> Option<Field> {
    values(name, &["port", "targetPort", "path", "interval", "filterRunning"]).or(scrape_settings(name))
}

fn scrape_settings(name: &str) -> Option<Field> {
    match name {
        "relabelings" | "metricRelabelings" => Some(Field::Object(relabeling)),
        "scheme" | "params" | "scrapeTimeout" | "enableCompression" => Some(Field::Value),
        "honorLabels" | "honorTimestamps" | "trackTimestampsStaleness" => Some(Field::Value),
        _ => http(name),
    }
}

fn relabeling(name: &str) -> Option<Field> {
    values(name, &["action", "modulus", "regex", "replacement", "separator", "sourceLabels", "targetLabel"])
}

fn probe_targets(name: &str) -> Option<Field> {
    match name {
        "staticConfig" => {
            Some(Field::Object(|name| values(name, &["static", "labels"]).or(probe_rules(name))))
        }
        "ingress" => Some(Field::Object(|name| selectors(name).or(probe_rules(name)))),
        _ => None,
    }
}

fn probe_rules(name: &str) -> Option<Field> {
    (name == "relabelingConfigs").then_some(Field::Object(relabeling))
}

fn name_and_values(name: &str) -> Option<Field> {
    values(name, &["name", "values"])
}

fn http(name: &str) -> Option<Field> {
    match name {
        "authorization" => Some(Field::Object(|name| values(name, &["type", "credentials"]))),
        "basicAuth" => Some(Field::Object(|name| values(name, &["username", "password"]))),
        "oauth2" => Some(Field::Object(oauth2)),
        "tlsConfig" => Some(Field::Object(tls)),
        "bearerTokenFile" | "bearerTokenSecret" => Some(Field::Value),
        "enableHttp2" | "enableHTTP2" | "followRedirects" => Some(Field::Value),
        _ => proxy(name),
    }
}

fn proxy(name: &str) -> Option<Field> {
    values(name, &["proxyUrl", "noProxy", "proxyFromEnvironment", "proxyConnectHeader"])
}

fn oauth2(name: &str) -> Option<Field> {
    match name {
        "clientId" | "clientSecret" | "tokenUrl" | "scopes" | "endpointParams" => Some(Field::Value),
        "tlsConfig" => Some(Field::Object(tls)),
        _ => proxy(name),
    }
}

fn tls(name: &str) -> Option<Field> {
    match name {
        "ca" | "cert" => Some(Field::Object(|name| values(name, &["secret", "configMap"]))),
        "caFile" | "certFile" | "keyFile" | "keySecret" => Some(Field::Value),
        _ => values(name, &["serverName", "insecureSkipVerify", "minVersion", "maxVersion"]),
    }
}

fn discovery(mechanism: &Mechanism, name: &str) -> Option<Field> {
    if !mechanism.reads(name) {
        return http(name).filter(|_| mechanism.has_client());
    }

    Some(match name {
        "attachMetadata" => Field::Object(attach_metadata),
        "filters" => Field::Object(name_and_values),
        "namespaces" => Field::Object(|name| values(name, &["names", "ownNamespace"])),
        "selectors" => Field::Object(|name| values(name, &["role", "label", "field"])),
        _ => Field::Value,
    })
}
