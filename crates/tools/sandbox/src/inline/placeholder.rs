//! The module that replaces one whose source is unknown. It defines what the configuration uses of the
//! original, so that the remaining blocks still run.

use std::collections::{BTreeMap, BTreeSet};

use syntax::ast::Block;

use crate::fetch::Fetcher;

/// The families whose components a load test leaves out, by prefix. Their references need no exports.
const LEFT_OUT_FAMILIES: [&str; 2] = ["loki.", "pyroscope."];

/// The type of an export, from the least to the most specific guess.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ExportType {
    Text,
    List,
    Targets,
    SampleReceiver,
    OtlpConsumer,
}

impl ExportType {
    /// Infers the type from the attribute that uses the export, or else from Alloy's naming conventions.
    fn infer(attribute: &str, export: &str) -> Self {
        match attribute {
            "targets" => Self::Targets,
            "forward_to" if export != "input" => Self::SampleReceiver,
            "metrics" | "logs" | "traces" => Self::OtlpConsumer,
            _ if export == "input" => Self::OtlpConsumer,
            _ if export.contains("receiver") => Self::SampleReceiver,
            _ if export == "output" || export.contains("targets") => Self::Targets,
            "collection" => Self::List,
            _ => Self::Text,
        }
    }

    /// Returns the blocks of an export. The load test later replaces their addresses.
    fn render(self, name: &str) -> String {
        let (component, body, field) = match self {
            Self::Text => return format!("export {name:?} {{ value = \"placeholder\" }}\n"),
            Self::List => return format!("export {name:?} {{ value = [] }}\n"),
            Self::Targets => ("discovery.http", "", "targets"),
            Self::SampleReceiver => ("prometheus.relabel", "forward_to = []", "receiver"),
            Self::OtlpConsumer => ("otelcol.exporter.otlphttp", "", "input"),
        };
        format!(
            "{component} {name:?} {{ {body} }}\nexport {name:?} {{ value = {component}.{name}.{field} }}\n"
        )
    }
}

/// The arguments and exports of a custom component that the configuration uses.
#[derive(Default)]
struct Interface {
    arguments: BTreeSet<String>,
    exports: BTreeMap<String, ExportType>,
}

/// The custom components that the configuration uses from one import.
pub(super) struct Placeholder<'a> {
    label: &'a str,
    fetcher: &'a Fetcher,
    components: BTreeMap<String, Interface>,
}

impl<'a> Placeholder<'a> {
    /// Finds the uses of an import in the blocks beside it, at any depth.
    pub(super) fn new(import: &'a Block, siblings: &[&Block], fetcher: &'a Fetcher) -> Self {
        let label = import.label().unwrap_or_default();
        let mut placeholder = Self { label, fetcher, components: BTreeMap::new() };

        siblings.iter().for_each(|block| placeholder.add_uses(block));
        placeholder
    }

    fn add_uses(&mut self, block: &Block) {
        let name = block.full_name();
        if let Some(interface) = self.interface(&name) {
            interface
                .arguments
                .extend(block.body.attributes().map(|attribute| attribute.name.name.to_string()));
        } else if LEFT_OUT_FAMILIES.iter().any(|family| name.starts_with(family)) {
            return;
        }

        for attribute in block.body.attributes() {
            for reference in syntax::references(&attribute.value) {
                if let [(label, _), (component, _), _, (export, _), ..] = reference.path.as_slice()
                    && let Some(interface) = self.interface(&format!("{label}.{component}"))
                {
                    let inferred = ExportType::infer(&attribute.name.name, export);
                    let known = interface.exports.entry(export.clone()).or_insert(inferred);
                    *known = inferred.max(*known);
                }
            }
        }
        block.body.blocks().for_each(|nested| self.add_uses(nested));
    }

    /// Returns the interface of the component with this full name, if it comes from the import.
    fn interface(&mut self, name: &str) -> Option<&mut Interface> {
        let component = name.strip_prefix(self.label)?.strip_prefix('.')?;
        let is_custom = !component.contains('.') && self.fetcher.registration(name).is_none();

        is_custom.then(|| self.components.entry(component.to_owned()).or_default())
    }

    /// Whether the module exports a receiver of samples, which it then discards.
    pub(super) fn receives_samples(&self) -> bool {
        let mut exports = self.components.values().flat_map(|interface| interface.exports.values());
        exports.any(|export| *export == ExportType::SampleReceiver)
    }

    /// Returns the text of the module.
    pub(super) fn render(&self) -> String {
        let mut text = String::new();

        for (name, interface) in &self.components {
            text += &format!("declare {name:?} {{\n");
            text.extend(
                interface.arguments.iter().map(|name| format!("argument {name:?} {{ optional = true }}\n")),
            );
            text.extend(interface.exports.iter().map(|(name, export)| export.render(name)));
            text += "}\n";
        }
        text
    }
}
