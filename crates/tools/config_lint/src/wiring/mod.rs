//! Lints that depend on how the components of a module are connected.

mod bypass;
mod discovery_labels;
mod extracted_values;
mod log_labels;
mod rule_prefixes;
mod signals;
mod special_labels;
mod unused;

use std::collections::{BTreeSet, HashMap};

use syntax::ast::{Attribute, Block, Body, Expr, ExprKind, File};
use syntax::{Diagnostic, Reference};

/// The comment that also exempts a component from the detection of dead ends at run time.
const ALLOW_NO_OUTPUT: &str = "collector:allow-no-output";

/// Returns the warnings for files that form one configuration.
pub(crate) fn lint(files: &[&File]) -> Vec<Diagnostic> {
    let mut warnings = Vec::new();
    let root: Vec<&Block> = files.iter().flat_map(|file| file.body.blocks()).collect();
    let mut pending = vec![root];

    while let Some(blocks) = pending.pop() {
        pending.extend(
            blocks.iter().filter(|block| is_module(block)).map(|block| block.body.blocks().collect()),
        );

        let module = Module::new(&blocks);
        unused::lint(&module, files, &mut warnings);
        bypass::lint(&module, &mut warnings);
        rule_prefixes::lint(&module, &mut warnings);
        discovery_labels::lint(&module, &mut warnings);
        special_labels::lint(&module, &mut warnings);
        signals::lint(&module, files, &mut warnings);
        extracted_values::lint(&module, &mut warnings);
    }
    warnings
}

/// Whether the body of a block has components.
fn is_module(block: &Block) -> bool {
    ["declare", "foreach", "template"].contains(&&*block.full_name())
}

/// A block at the top level of a module.
struct Component<'a> {
    name: String,
    id: String,
    block: &'a Block,
}

impl<'a> Component<'a> {
    fn body(&self) -> &'a Body {
        &self.block.body
    }

    /// Whether it has one of these names. One that ends in a dot is a prefix.
    fn is_one_of(&self, names: &[&str]) -> bool {
        names.iter().any(|name| self.name == *name || (name.ends_with('.') && self.name.starts_with(name)))
    }

    /// Returns the blocks with this name in its body.
    fn nested(&self, name: &'static str) -> impl Iterator<Item = &'a Block> + use<'a> {
        self.body().blocks().filter(move |block| block.full_name() == name)
    }

    /// Whether a comment inside its block contains `text`.
    fn has_comment(&self, files: &[&File], text: &str) -> bool {
        let mut comments =
            files.iter().filter(|file| file.name == *self.block.file()).flat_map(|file| &file.comments);
        comments.any(|comment| comment.span.overlaps(self.block.span()) && comment.text.contains(text))
    }

    /// Returns the attributes that list receivers.
    fn outputs(&self) -> Vec<&'a Attribute> {
        let blocks = self.nested("output");
        blocks.flat_map(|block| block.body.attributes()).chain(self.body().attribute("forward_to")).collect()
    }

    /// Returns the references in the attribute `name`, apart from the functions that only join lists.
    fn references_in(&self, name: &str) -> Vec<Reference> {
        let mut references = self
            .body()
            .attribute(name)
            .map(|attribute| syntax::references(&attribute.value))
            .unwrap_or_default();
        references.retain(|reference| !is_concatenation(reference));
        references
    }

    fn warning(&self, message: String, help: &str) -> Diagnostic {
        Diagnostic::warning(self.block.file(), self.block.header_span(), message).with_help(Some(help))
    }
}

fn is_concatenation(reference: &Reference) -> bool {
    ["array.concat", "concat"].contains(&&*reference.dotted())
}

/// The blocks that can refer to each other.
struct Module<'a> {
    components: Vec<Component<'a>>,
    indexes: HashMap<String, usize>,
}

impl<'a> Module<'a> {
    /// The number of components that a chain is followed through, which keeps the lints linear.
    const MAX_CHAIN: usize = 64;

    fn new(blocks: &[&'a Block]) -> Self {
        let components: Vec<_> = blocks
            .iter()
            .map(|&block| Component { name: block.full_name(), id: block.id(), block })
            .collect();
        let indexes =
            components.iter().enumerate().map(|(index, component)| (component.id.clone(), index)).collect();

        Self { components, indexes }
    }

    fn resolve(&self, reference: &Reference) -> Option<&Component<'a>> {
        let dotted = reference.dotted();
        let mut ends = dotted.match_indices('.').map(|(end, _)| end).chain([dotted.len()]);

        ends.find_map(|end| self.indexes.get(&dotted[..end])).map(|index| &self.components[*index])
    }

    /// Returns the components in a literal list. Any other expression may select among its references.
    fn listed_receivers<'m>(&'m self, output: &'a Attribute) -> Vec<(&'a Expr, &'m Component<'a>)> {
        let ExprKind::Array(items) = &output.value.kind else { return Vec::new() };

        let plain = items.iter().filter(|item| item.dotted_name().is_some());
        let resolved =
            plain.filter_map(|item| Some((item, self.resolve(syntax::references(item).first()?)?)));

        // An argument or a custom component can stand for several receivers.
        let families = ["loki.", "otelcol.", "prometheus.", "pyroscope."];
        resolved.filter(|(_, component)| component.is_one_of(&families)).collect()
    }

    /// Returns `start` and all components that it reaches through `attribute`, or `None` if any is unknown.
    fn chain<'m>(&'m self, start: &'m Component<'a>, attribute: &str) -> Option<Vec<&'m Component<'a>>> {
        let mut visited = BTreeSet::new();
        let mut chain = Vec::new();
        let mut pending = vec![start];

        while let Some(component) = pending.pop() {
            if chain.len() > Self::MAX_CHAIN {
                return None;
            }
            if !visited.insert(&component.id) {
                continue;
            }

            chain.push(component);
            for reference in
                component.references_in(attribute).iter().filter(|reference| !is_concatenation(reference))
            {
                pending.push(self.resolve(reference)?);
            }
        }
        Some(chain)
    }
}
