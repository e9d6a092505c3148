//! Renders a block's source with line numbers, the values of its expressions, and links to referenced
//! components.

use std::collections::HashMap;
use std::fmt::Display;
use std::io::{Cursor, Write as _};

use runtime::{ComponentDetail, ComponentInfo};
use syntax::Statement;
use syntax::ast::{Body, Expr, ExprKind, Stmt};

use super::page::{Inline, Line};

/// The maximum number of lines. Some blocks embed whole configurations of other programs.
const MAX_LINES: usize = 200;
/// Longer values appear only in the arguments section.
const MAX_VALUE_BYTES: usize = 80;

/// The lines of a component's block.
pub(super) fn lines(component: &ComponentDetail) -> Vec<Line> {
    let text = &component.original;
    let (file, _) = syntax::parse("", text);
    let mut values = Vec::new();
    if let Some(Stmt::Block(block)) = file.body.statements.first() {
        collect_values(&block.body, &component.arguments, &mut values);
    }
    let info = &component.info;
    let first = info.location.rsplit(':').next().and_then(|line| line.parse().ok()).unwrap_or(1_usize);
    let width = (first + text.lines().count()).to_string().len();
    let line = |(index, text): (usize, &str)| {
        let mut line = vec![Inline::Muted(format!("{:width$}  ", first + index))];
        push_with_links(text.trim_end(), info, &mut line);
        let values =
            values.iter().filter(|(line_number, _)| *line_number == index + 1).map(|(_, value)| &**value);
        let values: Vec<&str> = values.collect();
        if !values.is_empty() {
            line.push(Inline::Muted(format!(" // {}", values.join(", "))));
        }
        line
    };
    let mut lines: Vec<Line> = text.lines().take(MAX_LINES).enumerate().map(line).collect();
    if text.lines().nth(MAX_LINES).is_some() {
        lines.push(vec![Inline::Muted("… see the file for the rest".to_owned())]);
    }
    lines
}

/// Collects the values of non-literal attributes, each with the line on which it ends.
fn collect_values(body: &Body, statements: &[Statement], values: &mut Vec<(usize, String)>) {
    // Blocks of one name are in the order in which they were written.
    let mut block_counts: HashMap<String, usize> = HashMap::new();
    for node in &body.statements {
        match node {
            Stmt::Block(block) => {
                let name = block.full_name();
                let mut same_name_bodies = statements.iter().filter_map(|statement| match statement {
                    Statement::Block { name: block_name, body, .. } if *block_name == name => Some(body),
                    _ => None,
                });
                let index = block_counts.entry(name.clone()).or_default();
                if let Some(block_body) = same_name_bodies.nth(*index) {
                    collect_values(&block.body, block_body, values);
                }
                *index += 1;
            }
            Stmt::Attribute(attribute) if !is_literal(&attribute.value) => {
                let value = statements.iter().find_map(|statement| match statement {
                    Statement::Attribute { name, value } if **name == *attribute.name.name => Some(value),
                    _ => None,
                });
                let short = value.and_then(format_short).filter(|value| !value.contains(['\n', '(']));
                values.extend(short.map(|value| (attribute.value.span.end.line as usize, value)));
            }
            Stmt::Attribute(_) => {}
        }
    }
}

/// Formats a value of at most [`MAX_VALUE_BYTES`]. Formatting stops at that size, because the text of a
/// target list can exceed the memory limit.
fn format_short(value: impl Display) -> Option<String> {
    let mut buffer = Cursor::new([0; MAX_VALUE_BYTES]);
    write!(buffer, "{value}").ok()?;
    String::from_utf8(buffer.get_ref()[..buffer.position() as usize].to_vec()).ok()
}

/// Whether an expression consists only of literals.
fn is_literal(expression: &Expr) -> bool {
    match &expression.kind {
        ExprKind::Literal(_) => true,
        ExprKind::Array(elements) => elements.iter().all(is_literal),
        ExprKind::Object(fields) => fields.iter().all(|field| is_literal(&field.value)),
        ExprKind::Unary(_, inner) | ExprKind::Paren(inner) => is_literal(inner),
        _ => false,
    }
}

/// Appends text, with the names of referenced components as links.
fn push_with_links(mut text: &str, info: &ComponentInfo, line: &mut Line) {
    let module_prefix_len = |id: &'_ str| {
        id.strip_prefix(&*info.module_id).map_or(0, |rest| id.len() - rest.trim_start_matches('/').len())
    };
    let first_reference = |text: &str| {
        let occurrences = info
            .references_to
            .iter()
            .filter_map(|id| Some((text.find(&id[module_prefix_len(id)..])?, &**id)));
        occurrences.min_by_key(|(index, id)| (*index, std::cmp::Reverse(id.len())))
    };
    while let Some((index, id)) = first_reference(text) {
        let name = &id[module_prefix_len(id)..];
        line.push(Inline::Text(text[..index].to_owned()));
        line.push(Inline::Link { to: format!("/component/{id}"), text: name.to_owned(), is_code: false });
        text = &text[index + name.len()..];
    }
    line.push(Inline::Text(text.to_owned()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use syntax::Value;

    #[test]
    fn formatting_stops_at_the_size_limit() {
        let longest = "a".repeat(MAX_VALUE_BYTES);
        assert_eq!(format_short(&longest), Some(longest.clone()));
        let written = std::cell::Cell::new(0);
        let list = std::fmt::from_fn(|f| {
            (0..100_000).try_for_each(|index| f.write_str("a").map(|()| written.set(index + 1)))
        });
        assert_eq!(format_short(list), None);
        assert_eq!(written.get(), MAX_VALUE_BYTES);
    }

    #[test]
    fn collects_values_of_non_literal_attributes() {
        let text = "a \"b\" {\n  url = env(\"X\")\n  n = 1\n  inner { x = up.y }\n  inner { x = up.z }\n}";
        let string = |text: &str| Value::String(text.into());
        let inner = |text| Statement::Block {
            name: "inner".to_owned(),
            label: None,
            body: vec![Statement::attribute("x", string(text))],
        };
        let arguments = [
            Statement::attribute("url", string("http://h")),
            Statement::attribute("n", string("1")),
            inner("1"),
            inner("2"),
        ];
        let (file, _) = syntax::parse("", text);
        let Some(Stmt::Block(block)) = file.body.statements.first() else { panic!("no block") };
        let mut values = Vec::new();
        collect_values(&block.body, &arguments, &mut values);
        let expected = [(2, "\"http://h\""), (4, "\"1\""), (5, "\"2\"")];
        assert_eq!(values, expected.map(|(line, value)| (line, value.to_owned())));
    }
}
