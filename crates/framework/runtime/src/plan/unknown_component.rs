//! The error for a block whose name is not that of a component, with its most likely correction.

use syntax::ast::Block;
use syntax::{Diagnostic, Fix, Span, closest_dotted};

use crate::catalog::Catalog;
use crate::setting;

/// The maximum number of components that a help text lists.
const MAX_LISTED_COMPONENTS: usize = 4;

/// The error for an unknown component.
pub(super) struct UnknownComponent {
    pub error: Diagnostic,
    /// The ID that the block has after its correction. References probably use it already.
    pub intended_id: Option<String>,
}

/// Explains a block whose name is neither in the catalog nor among the `custom` components.
pub(super) fn explain(block: &Block, catalog: &Catalog, custom: &[String]) -> UnknownComponent {
    let name = block.full_name();
    let message = format!("cannot find the definition of component name {name:?}");
    let error = Diagnostic::error(block.file(), block.header_span(), message);

    if let Some((component, label)) = name.rsplit_once('.').filter(|(head, _)| catalog.get(head).is_some())
        && block.label.is_none()
    {
        let header = format!("{component} \"{label}\"");
        let error = error.with_replacement(block.name_span(), Some(&header));
        return UnknownComponent { error, intended_id: None };
    }

    // The remedy is part of the message, because a failed reload reports no help.
    if let Some(message) = catalog.omission(&name) {
        let error = Diagnostic::error(block.file(), block.header_span(), message);
        return UnknownComponent { error, intended_id: None };
    }

    let mut known: Vec<&str> = catalog.names().chain(setting::names()).collect();
    known.extend(custom.iter().map(String::as_str));

    let intended = closest_dotted(&name, known.iter().copied()).or_else(|| only_with_suffix(&name, &known));
    let intended_id = intended.zip(block.label()).map(|(name, label)| format!("{name}.{label}"));
    let error = error.with_replacement(block.name_span(), intended).or_help(|| other_help(&name, catalog));
    UnknownComponent { error, intended_id }
}

/// Returns the fix that removes a block's label.
pub(super) fn remove_label(block: &Block) -> Fix {
    Fix::remove(Span::new(block.name_span().end, block.header_span().end))
}

/// Returns the known name that ends in `name`, such as `prometheus.remote_write`, if there is only one.
fn only_with_suffix<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let has_suffix = |known: &&str| known.strip_suffix(name).is_some_and(|family| family.ends_with('.'));
    let mut matches = known.iter().copied().filter(has_suffix);

    let only = matches.next()?;
    matches.next().is_none().then_some(only)
}

fn other_help(name: &str, catalog: &Catalog) -> String {
    let has_nested_block = |component: &&str| {
        let field = catalog.get(component).and_then(|registration| (registration.arguments)().field(name));
        field.is_some_and(|field| field.nested.is_some())
    };

    let mut parents: Vec<&str> = catalog.names().filter(has_nested_block).collect();
    if parents.is_empty() {
        return "the reference lists all components; a custom one needs a `declare` or `import` block"
            .to_owned();
    }

    parents.sort_unstable();
    parents.truncate(MAX_LISTED_COMPONENTS);
    format!("`{name}` is a nested block; move it into a component such as `{}`", parents.join("`, `"))
}
