//! Edits configuration text at the positions of its syntax tree, and leaves everything else as it is.

use std::ops::Range;

use syntax::ast::{Attribute, Block, Stmt};

/// A list of pending edits. An edit inside a range that another edit replaces is discarded.
#[derive(Debug, Default)]
pub struct Edits(Vec<(Range<usize>, String)>);

impl Edits {
    /// Replaces a range of the text.
    pub fn replace(&mut self, range: Range<usize>, text: impl Into<String>) {
        self.0.push((range, text.into()));
    }

    /// Adds a statement at the start of a block.
    pub fn insert(&mut self, block: &Block, statement: &str) {
        let start = block.body.span.range().start + 1;
        self.replace(start..start, format!("\n{statement}\n"));
    }

    /// Adds a statement before a block.
    pub fn insert_before(&mut self, block: &Block, statement: &str) {
        let start = block.span().range().start;
        self.replace(start..start, format!("\n{statement}\n\n"));
    }

    /// Replaces all statements of a block.
    pub fn replace_body(&mut self, block: &Block, statements: &str) {
        self.replace(block.body.span.range(), format!("{{\n{statements}\n}}"));
    }

    /// Sets an attribute to an expression.
    pub fn set(&mut self, block: &Block, name: &str, expression: &str) {
        match attribute(block, name) {
            Some(attribute) => self.replace(attribute.value.span.range(), expression),
            None => self.insert(block, &format!("{name} = {expression}")),
        }
    }

    /// Removes the attributes and blocks whose names match.
    pub fn remove(&mut self, block: &Block, matches: impl Fn(&str) -> bool) {
        for statement in &block.body.statements {
            let is_match = match statement {
                Stmt::Attribute(attribute) => matches(&attribute.name.name),
                Stmt::Block(block) => matches(&block.full_name()),
            };
            if is_match {
                self.replace(statement.span().range(), "");
            }
        }
    }

    /// Returns the edited text.
    #[must_use]
    pub fn apply(mut self, text: &str) -> String {
        // Insertions precede a replacement at the same position, and an outer range precedes an inner one.
        self.0.sort_by_key(|(range, _)| (range.start, !range.is_empty(), std::cmp::Reverse(range.end)));
        let (mut edited, mut position) = (String::new(), 0);
        for (range, replacement) in self.0 {
            if range.start >= position {
                edited += &text[position..range.start];
                edited += &replacement;
                position = range.end;
            }
        }
        edited + &text[position..]
    }
}

/// Returns a block's attribute.
#[must_use]
pub fn attribute<'a>(block: &'a Block, name: &str) -> Option<&'a Attribute> {
    block.body.attributes().find(|attribute| &*attribute.name.name == name)
}

/// Returns a block's nested blocks with the given name.
pub fn blocks<'a>(block: &'a Block, name: &'a str) -> impl Iterator<Item = &'a Block> {
    block.body.blocks().filter(move |nested| nested.full_name() == name)
}
