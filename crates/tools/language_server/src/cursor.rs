//! The surroundings of an offset in a document: the enclosing blocks, their schema, and the visible names.

use syntax::ast::{Block, Body, Stmt};
use syntax::{Schema, Span};

use crate::catalog::{BlockType, Catalog};
use crate::neighbors::Neighbor;

/// A block of the document or of one of its neighbors.
#[derive(Clone, Copy)]
pub(crate) struct Definition<'a> {
    pub block: &'a Block,
    /// The file that has the block, unless that is the document.
    pub neighbor: Option<&'a Neighbor>,
}

impl<'a> Definition<'a> {
    /// Returns the nested blocks with this name, such as the `argument` blocks of a `declare` block.
    pub fn members(self, name: &'static str) -> impl Iterator<Item = Definition<'a>> {
        let blocks = self.block.body.blocks().filter(move |block| block.full_name() == name);
        blocks.map(move |block| Definition { block, ..self })
    }

    /// Returns the nested block with this name and label.
    pub fn member(self, name: &'static str, label: &str) -> Option<Definition<'a>> {
        self.members(name).find(|member| member.block.label() == Some(label))
    }
}

/// What the innermost body around the cursor can contain.
pub(crate) enum BodyKind<'a> {
    /// Components: the body is that of the file, of `declare` or of `template`.
    Module,
    /// The fields of a schema.
    Schema(&'static Schema),
    /// The arguments of the custom component that this block declares.
    Custom(Definition<'a>),
    /// The body is that of an unknown block.
    Unknown,
}

/// A value that other blocks can refer to.
pub(crate) struct Export {
    pub name: String,
    /// The name of the type, or `any` if it is not declared.
    pub type_name: String,
    pub doc: &'static str,
}

/// An offset in a parsed document.
pub(crate) struct Cursor<'a> {
    pub catalog: &'a Catalog,
    pub offset: usize,
    root: &'a Body,
    /// The blocks whose bodies contain the offset, outermost first.
    path: Vec<&'a Block>,
    neighbors: &'a [&'a Neighbor],
}

impl<'a> Cursor<'a> {
    pub fn new(catalog: &'a Catalog, root: &'a Body, neighbors: &'a [&'a Neighbor], offset: usize) -> Self {
        let surrounds = |block: &&Block| {
            let braces = block.body.span.range();
            braces.start < offset && offset < braces.end
        };

        let mut path = Vec::new();
        let mut body = root;
        while let Some(block) = body.blocks().find(surrounds) {
            path.push(block);
            body = &block.body;
        }
        Self { catalog, offset, root, path, neighbors }
    }

    /// Returns whether the cursor is in a span or at its end.
    pub fn touches(&self, span: Span) -> bool {
        (span.start.offset as usize..=span.end.offset as usize).contains(&self.offset)
    }

    /// Returns the innermost body around the cursor.
    pub fn body(&self) -> &'a Body {
        self.path.last().map_or(self.root, |block| &block.body)
    }

    /// Returns the statement of the innermost body that the cursor touches.
    pub fn statement(&self) -> Option<&'a Stmt> {
        self.body().statements.iter().find(|statement| self.touches(statement.span()))
    }

    /// Returns the name of the innermost block around the cursor.
    pub fn block_name(&self) -> Option<String> {
        self.path.last().map(|block| block.full_name())
    }

    /// Returns whether the cursor is inside this block.
    pub fn is_inside(&self, block: &Block) -> bool {
        self.path.iter().any(|enclosing| std::ptr::eq(*enclosing, block))
    }

    pub fn body_kind(&self) -> BodyKind<'a> {
        let mut kind = BodyKind::Module;
        for block in &self.path {
            let name = block.full_name();
            kind = match kind {
                _ if is_module(block) => BodyKind::Module,
                BodyKind::Module => match (self.declaration(&name), self.catalog.get(&name)) {
                    (Some(declaration), _) => BodyKind::Custom(declaration),
                    (None, Some(block_type)) => BodyKind::Schema(block_type.arguments),
                    (None, None) => BodyKind::Unknown,
                },
                BodyKind::Schema(schema) => match schema.field(&name).and_then(|field| field.nested) {
                    Some(nested) => BodyKind::Schema(nested()),
                    None => BodyKind::Unknown,
                },
                BodyKind::Custom(_) | BodyKind::Unknown => BodyKind::Unknown,
            };
        }
        kind
    }

    /// Returns the blocks that a reference at the cursor can name, innermost first.
    pub fn referable_blocks(&self) -> Vec<Definition<'a>> {
        let mut blocks = Vec::new();
        for module in self.enclosing_modules() {
            blocks.extend(module.body.blocks().map(|block| Definition { block, neighbor: None }));
            // A custom component sees nothing outside it, unlike the template of a `foreach`.
            if module.full_name() == "declare" {
                return blocks;
            }
        }

        blocks.extend(self.top_level_blocks());
        blocks
    }

    /// Returns the visible `declare` blocks, innermost first.
    pub fn declarations(&self) -> impl Iterator<Item = Definition<'a>> {
        let in_modules = self.enclosing_modules().flat_map(|module| module.body.blocks());
        let in_modules = in_modules.map(|block| Definition { block, neighbor: None });

        in_modules.chain(self.top_level_blocks()).filter(|definition| is_named(definition.block, "declare"))
    }

    /// Returns the `declare` block of the custom component with this name.
    pub fn declaration(&self, name: &str) -> Option<Definition<'a>> {
        // The name of a built-in component or of an imported one has a dot, and a label cannot.
        if name.contains('.') {
            return None;
        }
        self.declarations().find(|declaration| declaration.block.label() == Some(name))
    }

    /// Returns the type of a block of a module.
    pub fn block_type(&self, block: &Block) -> Option<&'a BlockType> {
        self.catalog.get(&block.full_name())
    }

    /// Returns the exports of a block of a module.
    pub fn exports(&self, block: &Block) -> Vec<Export> {
        let untyped = |name: &str| Export { name: name.to_owned(), type_name: "any".to_owned(), doc: "" };

        if is_named(block, "argument") {
            return vec![untyped("value")];
        }
        if let Some(declaration) = self.declaration(&block.full_name()) {
            return declaration
                .members("export")
                .filter_map(|export| export.block.label())
                .map(untyped)
                .collect();
        }

        let fields =
            self.block_type(block).and_then(|block_type| block_type.exports).map(|exports| &exports.fields);
        let exports = fields.into_iter().flatten().map(|field| Export {
            name: field.name.clone(),
            type_name: field.type_name.clone(),
            doc: field.doc,
        });
        exports.collect()
    }

    fn enclosing_modules(&self) -> impl Iterator<Item = &'a Block> {
        self.path.iter().rev().copied().filter(|block| is_module(block))
    }

    fn top_level_blocks(&self) -> impl Iterator<Item = Definition<'a>> {
        let own = self.root.blocks().map(|block| Definition { block, neighbor: None });
        let of_neighbors = self.neighbors.iter().copied().flat_map(|neighbor| {
            neighbor.file.body.blocks().map(move |block| Definition { block, neighbor: Some(neighbor) })
        });
        own.chain(of_neighbors)
    }
}

fn is_module(block: &Block) -> bool {
    is_named(block, "declare") || is_named(block, "template")
}

fn is_named(block: &Block, name: &str) -> bool {
    matches!(block.name.as_slice(), [only] if &*only.name == name)
}
