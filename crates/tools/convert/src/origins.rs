//! The source line of each statement of the result.
//!
//! Formatting moves lines but keeps the order of statements, so origins are recorded in that order.

use std::collections::HashMap;

use syntax::Span;
use syntax::ast::{Block, Stmt};

/// The source lines of the top-level blocks and of the statements in them. Line 0 is unknown.
#[derive(Default)]
pub struct Origins(HashMap<String, Vec<usize>>);

impl Origins {
    /// Records the lines of a block and then of its statements, each block before its content.
    pub fn record(&mut self, name: &str, label: Option<&str>, lines: Vec<usize>) {
        self.0.insert(block_id(name, label), lines);
    }

    /// Returns the source line for each line of a text that consists of recorded blocks.
    pub fn by_line(&self, text: &str) -> Vec<usize> {
        let (file, _) = syntax::parse("", text);
        let mut by_line = vec![0; text.lines().count()];

        for block in file.body.blocks() {
            let Some(origins) = self.0.get(&block_id(&block.full_name(), block.label())) else { continue };

            let mut spans = Vec::new();
            collect_spans(block, &mut spans);

            // A statement follows its block, and so overrides the block's origin.
            for (span, origin) in spans.iter().zip(origins) {
                let first = (span.start.line as usize).saturating_sub(1);
                let lines = by_line.iter_mut().take(span.end.line as usize).skip(first);
                lines.for_each(|line| *line = *origin);
            }
        }
        by_line
    }
}

fn block_id(name: &str, label: Option<&str>) -> String {
    label.map_or_else(|| name.to_owned(), |label| format!("{name}.{label}"))
}

fn collect_spans(block: &Block, spans: &mut Vec<Span>) {
    spans.push(block.span());

    for statement in &block.body.statements {
        match statement {
            Stmt::Attribute(attribute) => spans.push(attribute.span()),
            Stmt::Block(nested) => collect_spans(nested, spans),
        }
    }
}
