//! Functions that select and edit parts of an XML document with XPath.

use std::sync::LazyLock;

use super::select::select;
use super::tree::{MAX_BYTES, NodeType, ROOT, Tree, escape};
use super::xpath::XPath;
use crate::datum::Datum;
use crate::error::RunError;
use crate::functions::Arguments;
use crate::path::EvalContext;

static ALL_ATTRIBUTES: LazyLock<Result<XPath, String>> = LazyLock::new(|| XPath::new("//@*"));

/// Returns the nodes that the `xpath` argument selects, or the document if it is omitted.
fn selected(tree: &Tree, arguments: &Arguments) -> Result<Vec<usize>, RunError> {
    arguments.xpath(1).map_or_else(|| Ok(vec![ROOT]), |xpath| select(tree, xpath))
}

fn serialize(tree: &Tree) -> Datum<'static> {
    let mut out = String::new();
    tree.write(ROOT, &mut out);
    out.into()
}

fn check_size(bytes: usize) -> Result<(), RunError> {
    if bytes > MAX_BYTES {
        return Err(format!("the result exceeds {} MiB; select fewer nodes", MAX_BYTES >> 20).into());
    }
    Ok(())
}

pub(super) fn get<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let text = arguments.text(0, eval_context)?;
    if text.is_empty() {
        return Ok("".into());
    }
    let tree = Tree::parse(&text)?;
    let mut out = String::new();
    for id in selected(&tree, arguments)? {
        match tree.nodes[id].kind {
            NodeType::Element => tree.write(id, &mut out),
            NodeType::Text | NodeType::CData | NodeType::Attribute => escape(&tree.nodes[id].value, &mut out),
            _ => {}
        }
        check_size(out.len())?;
    }
    Ok(out.into())
}

pub(super) fn insert<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let (text, inserted) = (arguments.text(0, eval_context)?, arguments.text(2, eval_context)?);
    let mut tree = if text.is_empty() { Tree::empty() } else { Tree::parse(&text)? };
    let fragment = Tree::parse(&inserted)?;
    let parents = selected(&tree, arguments)?;
    check_size(parents.len().saturating_mul(inserted.len()))?;
    for parent in parents {
        if !matches!(tree.nodes[parent].kind, NodeType::Element | NodeType::Document) {
            return Err("the XPath of `InsertXML` must select only elements".into());
        }
        tree.insert(parent, &fragment)?;
    }
    Ok(serialize(&tree))
}

pub(super) fn remove<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let text = arguments.text(0, eval_context)?;
    if text.is_empty() {
        return Ok("".into());
    }
    let mut tree = Tree::parse(&text)?;
    for id in selected(&tree, arguments)? {
        let node = &mut tree.nodes[id];
        node.is_removed = !matches!(node.kind, NodeType::Document | NodeType::Markup);
    }
    Ok(serialize(&tree))
}

pub(super) fn attributes_to_elements<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let mut tree = Tree::parse(&arguments.text(0, eval_context)?)?;
    let xpath = match arguments.xpath(1) {
        Some(xpath) => xpath,
        None => ALL_ATTRIBUTES.as_ref().map_err(|error| RunError::from(error.clone()))?,
    };
    for id in select(&tree, xpath)? {
        let node = &mut tree.nodes[id];
        if node.kind != NodeType::Attribute {
            continue;
        }
        // The reference implementation copies attributes that have a prefix instead of moving them.
        node.is_removed = !node.name.contains(':');
        let (parent, name, value) = (node.parent, node.local_name().to_owned(), node.value.clone());
        let element = tree.add(parent, NodeType::Element, &name, String::new())?;
        tree.add(element, NodeType::Text, "", value)?;
    }
    Ok(serialize(&tree))
}

pub(super) fn text_to_elements<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let mut tree = Tree::parse(&arguments.text(0, eval_context)?)?;
    let name = arguments.text_literal(2).filter(|name| !name.is_empty()).unwrap_or("value");
    let mut is_selected = vec![false; tree.nodes.len()];
    for id in selected(&tree, arguments)? {
        is_selected[id] = true;
    }
    // Parents precede their children, so one pass reaches all descendants of the selected nodes.
    for id in 0..is_selected.len() {
        let is_in_scope = is_selected[id] || is_selected[tree.nodes[id].parent];
        is_selected[id] = is_in_scope;
        if !is_in_scope {
            continue;
        }
        let mut children = tree.nodes[id].children.clone();
        children.retain(|child| matches!(tree.nodes[*child].kind, NodeType::Element | NodeType::Text));
        if children.len() < 2 {
            continue;
        }
        for child in children {
            let node = &mut tree.nodes[child];
            if node.kind == NodeType::Text {
                node.kind = NodeType::Element;
                name.clone_into(&mut node.name);
                let value = std::mem::take(&mut node.value);
                tree.add(child, NodeType::Text, "", value)?;
            }
        }
    }
    Ok(serialize(&tree))
}
