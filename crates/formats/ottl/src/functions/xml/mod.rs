//! Functions that parse, query and edit XML.

mod edit;
mod select;
mod tree;
mod xpath;

use std::collections::HashMap;

use model::key_index::KeyIndex;
use otlp::Value;

use self::tree::{NodeType, ROOT, Tree};
pub(super) use self::xpath::XPath;
use super::ParameterType::{self, Text, TextLiteral};
use super::parse::insert;
use super::{Arguments, FunctionDef, converter, optional, required};
use crate::datum::{Datum, Pairs};
use crate::error::RunError;
use crate::path::EvalContext;

pub(super) const FUNCTIONS: &[FunctionDef] = &[
    converter("ParseXML", &[required("target", Text)], |arguments, eval_context| {
        let text = arguments.text(0, eval_context)?;
        let tree = Tree::parse(&text)?;
        let mut from_root =
            tree.nodes[ROOT].children.iter().skip_while(|id| tree.nodes[**id].kind != NodeType::Element);
        match (from_root.next(), from_root.next()) {
            (Some(root), None) => Ok(Datum::Plain(element(&tree, *root, 0)?)),
            _ => Err("unexpected content after the XML document".into()),
        }
    }),
    converter("ParseSimplifiedXML", &[required("target", Text)], parse_simplified),
    converter("GetXML", &[required("target", Text), required("x_path", ParameterType::XPath)], edit::get),
    converter(
        "RemoveXML",
        &[required("target", Text), required("x_path", ParameterType::XPath)],
        edit::remove,
    ),
    converter(
        "InsertXML",
        &[required("target", Text), required("x_path", ParameterType::XPath), required("sub_document", Text)],
        edit::insert,
    ),
    converter(
        "ConvertAttributesToElementsXML",
        &[required("target", Text), optional("x_path", ParameterType::XPath)],
        edit::attributes_to_elements,
    ),
    converter(
        "ConvertTextToElementsXML",
        &[
            required("target", Text),
            optional("x_path", ParameterType::XPath),
            optional("element_name", TextLiteral),
        ],
        edit::text_to_elements,
    ),
];

/// The maximum nesting depth of elements, which prevents stack overflow. The depth limit for writing values
/// is lower.
const MAX_DEPTH: usize = 64;

fn check_depth(depth: usize) -> Result<(), RunError> {
    if depth < MAX_DEPTH { Ok(()) } else { Err("the XML is nested too deeply".into()) }
}

/// Converts an element to a map of its tag, content, attributes and children.
fn element(tree: &Tree, id: usize, depth: usize) -> Result<Value<'static>, RunError> {
    check_depth(depth)?;
    let node = &tree.nodes[id];
    let mut pairs: Pairs<'static> = vec![("tag".into(), node.local_name().to_owned().into())];
    let texts = node.children.iter().map(|child| &tree.nodes[*child]).filter(|child| child.is_text());
    let content: String = texts.map(|text| text.value.trim()).collect();
    if !content.is_empty() {
        insert(&mut pairs, "content", content.into());
    }
    let mut attributes: Pairs<'static> = Vec::new();
    let mut index = KeyIndex::default();
    for attribute in node.attributes.iter().map(|attribute| &tree.nodes[*attribute]) {
        index.upsert(
            &mut attributes,
            attribute.local_name().to_owned().into(),
            attribute.value.clone().into(),
        );
    }
    if !attributes.is_empty() {
        insert(&mut pairs, "attributes", Value::Map(attributes));
    }
    let children = node.children.iter().filter(|child| tree.nodes[**child].kind == NodeType::Element);
    let children = children.map(|child| element(tree, *child, depth + 1)).collect::<Result<Vec<_>, _>>()?;
    if !children.is_empty() {
        insert(&mut pairs, "children", Value::List(children));
    }
    Ok(Value::Map(pairs))
}

fn parse_simplified<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let text = arguments.text(0, eval_context)?;
    Ok(Datum::Plain(Value::Map(children(&Tree::parse(&text)?, ROOT, 0)?)))
}

/// Converts child elements to a map from tag name to text or nested map. Repeated names become lists, and
/// empty elements are omitted.
fn children(tree: &Tree, parent: usize, depth: usize) -> Result<Pairs<'static>, RunError> {
    check_depth(depth)?;
    let mut pairs: Pairs<'static> = Vec::new();
    let mut index = KeyIndex::default();
    let mut counts: HashMap<&str, usize> = HashMap::new();
    let mut elements = tree.nodes[parent].children.clone();
    elements.retain(|id| tree.nodes[*id].kind == NodeType::Element);
    for id in &elements {
        *counts.entry(tree.nodes[*id].local_name()).or_default() += 1;
    }
    for id in elements {
        let child = &tree.nodes[id];
        let name = child.local_name();
        let is_list = counts.get(name).is_some_and(|count| *count > 1);
        let mut content = child.children.iter().map(|inner| &tree.nodes[*inner]);
        let text = if content.clone().any(|inner| inner.kind == NodeType::Element) {
            ""
        } else {
            content.find(|inner| inner.is_text()).map_or("", |inner| inner.value.as_str())
        };
        let value = match text {
            "" => Value::Map(children(tree, id, depth + 1)?),
            text => text.to_owned().into(),
        };
        let is_empty = matches!(&value, Value::Map(inner) if inner.is_empty());
        let position = index.position(pairs.as_slice(), name);
        match position.and_then(|position| pairs.get_mut(position)) {
            Some((_, Value::List(values))) if !is_empty => values.push(value),
            None if is_list && !child.children.is_empty() => {
                let values = if is_empty { Vec::new() } else { vec![value] };
                pairs.push((name.to_owned().into(), Value::List(values)));
            }
            None if !is_empty => pairs.push((name.to_owned().into(), value)),
            _ => {}
        }
    }
    Ok(pairs)
}
