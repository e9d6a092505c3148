//! Converts the extensions, and the references to them.

use std::collections::HashMap;

use super::names::{component_type, extension_component, reject_component};
use super::{Output, Source, base_label};
use crate::Report;
use crate::block::{self, Body};
use crate::expression::expression;
use crate::yaml::{Node, Section, Value};

/// Extensions that serve pages about the process or tune Go's memory, each with its replacement.
const PROCESS_EXTENSIONS: [(&str, &str); 3] = [
    ("memory_ballast", "it only tunes the Go runtime"),
    ("pprof", "the collector serves profiles at /debug/pprof on its own HTTP server"),
    ("zpages", "use the collector's web UI"),
];

/// The converted extensions, by ID.
#[derive(Default)]
pub(super) struct Extensions(HashMap<String, Extension>);

struct Extension {
    /// The expression with which components refer to it.
    handler: String,
    /// Its settings in the source.
    config: Section,
}

impl Extensions {
    /// Returns the settings of the extension that `reference` names, or reports an error.
    pub(super) fn settings(
        &self,
        setting: &str,
        reference: Node,
        report: &mut Report,
    ) -> Option<(String, Section)> {
        let (id, extension) = self.resolve(setting, reference, report)?;

        Some((component_type(&id).to_owned(), extension.config.clone()))
    }

    fn resolve(&self, setting: &str, reference: Node, report: &mut Report) -> Option<(String, &Extension)> {
        let line = reference.line;
        let id = report.literal(setting, reference)?;

        let Some(extension) = self.0.get(&id) else {
            report.reject(
                setting,
                line,
                &format!("list a supported extension {id} under service extensions"),
            );
            return None;
        };
        Some((id, extension))
    }

    /// Replaces `auth: { authenticator: basicauth }` and `storage: file_storage` with references.
    pub(super) fn replace_references(&self, config: &mut Section, location: &str, report: &mut Report) {
        for (key, node) in config.0.iter_mut().filter(|(key, node)| key != "headers" && !node.is_null()) {
            let location = format!("{location} {key}");
            let reference = match &mut node.value {
                Value::Map(auth) if key == "auth" && auth.has("authenticator") => {
                    let reference = auth.take("authenticator");
                    report.unsupported_keys(&location, std::mem::take(auth));
                    reference
                }
                Value::Map(inner)
                    if !["attributes", "resource", "external_labels"].contains(&key.as_str()) =>
                {
                    self.replace_references(inner, &location, report);
                    None
                }
                _ if key == "storage" || key == "auth" => Some(node.clone()),
                _ => None,
            };

            if let Some(reference) = reference {
                node.value = match self.resolve(&location, reference, report) {
                    Some((_, extension)) => Value::Expression(extension.handler.clone()),
                    None => Value::plain("null"),
                };
            }
        }
    }
}

/// Writes the extensions that the service enables.
pub(super) fn convert(
    enabled: &[String],
    mut definitions: Section,
    prefix: &str,
    output: &mut Output,
    report: &mut Report,
) {
    for id in enabled {
        let location = format!("extensions {id}");
        let line = definitions.0.iter().find(|(key, _)| key == id).map_or(0, |(_, node)| node.line);
        let mut config = report.take_section("extensions", &mut definitions, id);

        let Some(component) = extension_component(id) else {
            match PROCESS_EXTENSIONS.iter().find(|(name, _)| *name == component_type(id)) {
                Some((_, replacement)) => report.warn_omitted(&location, line, replacement),
                None => reject_component("extensions", id, line, report),
            }
            continue;
        };

        let source = Source { location, line, label: base_label(prefix, "", id) };
        let handler = format!("{component}.{}.handler", source.label);
        output.extensions.0.insert(id.clone(), Extension { handler, config: config.clone() });

        match component_type(id) {
            "bearertokenauth" => output.blocks.extend(token_file(&source, &mut config, report)),
            "health_check" => take_healthy_body(&source, &mut config, report),
            _ => {}
        }
        output.write(component, &source, config, Body::at_line(line), report);
    }

    for (id, node) in definitions.0 {
        report.warn_omitted(&format!("extensions {id}"), node.line, "the service does not use it");
    }
}

/// Converts a token file to a `local.file` component.
fn token_file(source: &Source, config: &mut Section, report: &mut Report) -> Option<String> {
    let file = config.take("filename")?;

    // The file takes precedence.
    drop(config.take("token"));
    config.put("token", Value::Expression(format!("local.file.{}.content", source.label)));

    let mut body = Body::at_line(file.line);
    body.set("filename", expression(&file, "string")).set("is_secret", "true");
    block::component("local.file", &source.label, &body, report)
}

/// Keeps only the body of a successful response, because the component does not listen at other times.
fn take_healthy_body(source: &Source, config: &mut Section, report: &mut Report) {
    let mut bodies = report.take_section(&source.location, config, "response_body");

    config.insert("response_body", bodies.take("healthy"));
    report.unsupported_keys(&format!("{} response_body", source.location), bodies);
}
