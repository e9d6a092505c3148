//! Converts a job's `*_sd_configs` and `static_configs`, which Prometheus and Promtail share.

use syntax::quoted;

use super::Report;
use super::block::{self, Body};
use super::expression::{expression, numbered, object};
use super::prometheus::KEY_MAPPING;
use super::yaml::{Node, Section, Value};

/// Writes a job's discovery components in name order, and returns the expressions for their targets.
pub fn discoveries(
    job: &mut Section,
    label: &str,
    out: &mut Vec<String>,
    report: &mut Report,
) -> Vec<String> {
    let kinds = job.0.iter().filter_map(|(key, _)| key.strip_suffix("_sd_configs"));
    let mut kinds: Vec<String> = kinds.map(ToOwned::to_owned).collect();
    kinds.sort();
    let mut targets = Vec::new();
    for kind in kinds {
        let (key, name) = (format!("{kind}_sd_configs"), format!("discovery.{kind}"));
        for (index, node) in job.take_list(&key).into_iter().enumerate() {
            let Some(schema) = report.catalog.schema(&name) else {
                let advice = "provide its targets through http_sd_configs or file_sd_configs";
                report.reject(&format!("{kind} service discovery"), node.line, advice);
                continue;
            };
            let mut body = Body::at_line(node.line);
            let (label, mut config) = (numbered(label, index), report.section(&key, node));
            match &*kind {
                "azure" => azure(&mut config, report),
                "consul" => consul(&mut config),
                "consulagent" => report.ignore_keys(&key, &mut config, &["node_meta", "allow_stale"]),
                "digitalocean" => digitalocean(&mut config, report),
                _ => {}
            }
            body.fill(schema, config, &KEY_MAPPING, &key, report);
            out.extend(block::component(&name, &label, &body, report));
            targets.push(format!("{name}.{label}.targets"));
        }
    }
    targets
}

/// Converts the authentication method to its own block.
fn azure(config: &mut Section, report: &mut Report) {
    const CREDENTIAL_KEYS: [&str; 3] = ["client_id", "tenant_id", "client_secret"];
    let method = config.get("authentication_method").and_then(|node| node.clone().text());
    let (block, keys) = match method.as_deref() {
        None | Some("OAuth") => ("oauth", &CREDENTIAL_KEYS[..]),
        Some("ManagedIdentity") => ("managed_identity", &CREDENTIAL_KEYS[..1]),
        Some("SDK") => ("sdk_auth", &CREDENTIAL_KEYS[1..2]),
        Some("WorkloadIdentity") => ("workload_identity", &CREDENTIAL_KEYS[..0]),
        Some(_) => return,
    };
    drop(config.take("authentication_method"));

    let mut credentials = config.take_all(keys);
    if block == "managed_identity" {
        // Without an ID, the system-assigned identity is used. The component requires the argument.
        credentials.put_default("client_id", Value::text(""));
    }
    config.put(block, Value::Map(credentials));
    report.ignore_keys("azure_sd_configs", config, &CREDENTIAL_KEYS);
}

/// Prometheus derives `basic_auth` from the user name and password, and Alloy's converter writes both.
fn consul(config: &mut Section) {
    let credentials = config.clone().take_all(&["username", "password"]);
    if !credentials.0.is_empty() && !config.has("basic_auth") {
        config.put("basic_auth", Value::Map(credentials));
    }
}

/// Reports unsupported authentication: the API accepts only tokens.
fn digitalocean(config: &mut Section, report: &mut Report) {
    report.unsupported_keys("digitalocean_sd_configs", config.take_all(&["basic_auth", "oauth2"]));
}

/// Converts static targets. A group without targets gets the address `default_address`, if it is given.
pub fn static_targets(job: &mut Section, default_address: Option<&str>, report: &mut Report) -> Vec<String> {
    let mut targets = Vec::new();
    for group in job.take_list("static_configs") {
        let mut group = report.section("static_configs", group);
        let labels = group.take("labels").map(|node| report.section("static_configs labels", node));
        let mut labels = labels.unwrap_or_default().0;

        if let Some(Node { line, value: Value::Substitution(_) }) = group.get("targets") {
            let advice = "write a list with one substitution for each address, or use file_sd_configs";
            report.reject("static_configs targets", *line, advice);
        }

        // In Prometheus, the address of a target overrides the labels of its group.
        if default_address.is_none() {
            labels.retain(|(name, _)| name != "__address__");
        }

        let mut addresses: Vec<String> =
            group.take_list("targets").iter().map(|node| expression(node, "string")).collect();
        if addresses.is_empty() {
            addresses.extend(default_address.map(quoted));
        }
        for address in addresses {
            let address_label = ("__address__".to_owned(), address);
            let labels = labels.iter().map(|(name, node)| (name.clone(), expression(node, "string")));
            targets.push(object(std::iter::once(address_label).chain(labels)));
        }
        report.unsupported_keys("static_configs", group);
    }
    targets
}
