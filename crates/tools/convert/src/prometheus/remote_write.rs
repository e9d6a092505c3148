//! Converts `remote_write` and the external labels to one `prometheus.remote_write`.

use super::{Dialect, KEY_MAPPING};
use crate::Report;
use crate::block::{self, Body};
use crate::expression::expression;
use crate::variables::convert_external_label;
use crate::yaml::{Node, Section, Value};

/// Whether an endpoint of the configuration sends metadata, as it does by default.
pub(super) fn sends_metadata(config: &Section) -> bool {
    config.items("remote_write").into_iter().any(|endpoint| {
        let metadata = endpoint.section().take_section("metadata_config");

        metadata.get("send").and_then(Node::as_bool) != Some(false)
    })
}

/// Removes the endpoints and the external labels, and returns the component if there is an endpoint.
pub(super) fn convert(
    config: &mut Section,
    dialect: Dialect,
    label: &str,
    report: &mut Report,
) -> Option<String> {
    let mut external_labels = None;
    config.edit("global", |global| external_labels = global.take("external_labels"));

    let mut endpoints = config.take_list("remote_write");
    let mut body = Body::at_line(endpoints.first()?.line);

    if let Some(mut labels) = external_labels {
        labels.edit(|labels| labels.0.iter_mut().for_each(|(_, value)| convert_external_label(value)));
        body.set("external_labels", expression(&labels, "map(string)"));
    }

    if dialect == Dialect::Prometheus3 {
        for endpoint in &mut endpoints {
            endpoint.edit(|endpoint| endpoint.put_default("send_exemplars", Value::plain("false")));
        }
    }

    let schema = report.catalog.schema("prometheus.remote_write")?.field("endpoint")?.nested?();
    for node in endpoints {
        let mut endpoint = Body::at_line(node.line);
        let mut section = report.section("remote_write", node);
        section.edit("azuread", apply_azure_defaults);

        endpoint.fill(schema, section, &KEY_MAPPING, "remote_write", report);
        body.add("endpoint", endpoint);
    }

    block::component("prometheus.remote_write", label, &body, report)
}

/// Sets the arguments for which an empty string selects the default of Prometheus.
fn apply_azure_defaults(azuread: &mut Section) {
    for (method, key) in [("managed_identity", "client_id"), ("sdk", "tenant_id")] {
        azuread.edit(method, |settings| settings.put_default(key, Value::text("")));
    }
}
