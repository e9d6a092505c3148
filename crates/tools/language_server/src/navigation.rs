//! Resolves the name under the cursor, for hover and go to definition.

use gen_lsp_types::{Contents, Hover, Location, MarkupContent, Uri};
use syntax::ast::Stmt;
use syntax::{Reference, Span};

use crate::cursor::{BodyKind, Cursor, Definition};
use crate::documentation;
use crate::neighbors::is_optional;
use crate::text::Text;

/// The name under the cursor, and what is known about it.
struct Symbol<'a> {
    span: Span,
    documentation: Option<MarkupContent>,
    /// The block that defines it, unless it is built in.
    definition: Option<Definition<'a>>,
}

/// Returns the documentation of the name under the cursor.
pub(crate) fn hover(cursor: &Cursor<'_>, text: &Text) -> Option<Hover> {
    let symbol = symbol(cursor)?;
    let contents = Contents::MarkupContent(symbol.documentation?);
    Some(Hover { contents, range: Some(text.range(symbol.span.range())) })
}

/// Returns the location of the block that defines the name under the cursor.
pub(crate) fn definition(cursor: &Cursor<'_>, text: &Text, uri: &Uri) -> Option<Location> {
    let Definition { block, neighbor } = symbol(cursor)?.definition?;
    let (uri, text) = neighbor.map_or((uri, text), |neighbor| (&neighbor.uri, &neighbor.text));
    Some(Location::new(uri.clone(), text.range(block.header_span().range())))
}

fn symbol<'a>(cursor: &Cursor<'a>) -> Option<Symbol<'a>> {
    let statement = cursor.statement()?;
    if cursor.touches(statement.name_span()) {
        return statement_name(cursor, statement);
    }

    let Stmt::Attribute(attribute) = statement else { return None };
    let references = syntax::references(&attribute.value);
    reference(cursor, references.iter().find(|reference| cursor.touches(reference.span()))?)
}

fn statement_name<'a>(cursor: &Cursor<'a>, statement: &Stmt) -> Option<Symbol<'a>> {
    let name = statement.name();
    let (documentation, definition) = match cursor.body_kind() {
        BodyKind::Module => match cursor.declaration(&name) {
            Some(declaration) => (Some(describe_custom_component(declaration)), Some(declaration)),
            None => (cursor.catalog.get(&name).map(documentation::of_block_type), import(cursor, &name)),
        },
        BodyKind::Schema(schema) => (schema.field(&name).map(documentation::of_field), None),
        BodyKind::Custom(declaration) => {
            let argument = declaration.member("argument", &name)?;
            (Some(documentation::markdown(&[describe_argument(argument)?])), Some(argument))
        }
        BodyKind::Unknown => return None,
    };
    Some(Symbol { span: statement.name_span(), documentation, definition })
}

/// Returns the `import` block that provides the custom component `namespace.name`.
fn import<'a>(cursor: &Cursor<'a>, name: &str) -> Option<Definition<'a>> {
    let (namespace, _) = name.split_once('.')?;
    cursor.referable_blocks().into_iter().find(|definition| {
        definition.block.label() == Some(namespace) && definition.block.full_name().starts_with("import.")
    })
}

fn reference<'a>(cursor: &Cursor<'a>, reference: &Reference) -> Option<Symbol<'a>> {
    let dotted = reference.dotted();
    let is_named = |definition: &Definition<'_>| {
        dotted
            .strip_prefix(&definition.block.id())
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let target = cursor.referable_blocks().into_iter().find(is_named)?;

    let export = reference.path.get(target.block.id().split('.').count());
    let Some((name, span)) = export.filter(|(_, span)| cursor.touches(*span)) else {
        let documentation = cursor.block_type(target.block).map(documentation::of_block_type);
        return Some(Symbol { span: reference.span(), documentation, definition: Some(target) });
    };

    let exports = cursor.exports(target.block);
    let documentation = exports.iter().find(|export| export.name == *name).map(documentation::of_export);
    let declaration = cursor.declaration(&target.block.full_name());
    let definition = declaration.and_then(|declaration| declaration.member("export", name)).or(Some(target));
    Some(Symbol { span: *span, documentation, definition })
}

fn describe_custom_component(declaration: Definition<'_>) -> MarkupContent {
    let arguments = declaration.members("argument").filter_map(describe_argument);
    let arguments: Vec<String> = arguments.map(|argument| format!("- {argument}")).collect();
    documentation::markdown(&["Custom component".to_owned(), arguments.join("\n")])
}

fn describe_argument(argument: Definition<'_>) -> Option<String> {
    // An invalid label could contain Markdown.
    let name = argument.block.label().filter(|label| syntax::is_identifier(label))?;
    let need = if is_optional(argument.block) { "optional" } else { "required" };
    Some(format!("**`{name}`**: {need} argument"))
}
