//! An editable XML tree. It accepts several root elements and keeps prefixes, comments and CDATA sections, as
//! the reference implementation does.

use crate::error::RunError;

/// The maximum nesting depth of a parsed document, which bounds the recursion over it.
const MAX_DEPTH: usize = 256;
/// The maximum number of nodes in a tree.
const MAX_NODES: usize = 1 << 20;
/// The maximum size of a serialized result, and of the text that one call inserts.
pub(super) const MAX_BYTES: usize = 64 << 20;
/// The index of the document node.
pub(super) const ROOT: usize = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeType {
    Document,
    Element,
    Attribute,
    Text,
    CData,
    Comment,
    /// A declaration, processing instruction or document type, stored verbatim.
    Markup,
}

#[derive(Clone, Debug)]
pub(super) struct Node {
    pub kind: NodeType,
    /// The name, including its prefix.
    pub name: String,
    pub value: String,
    pub parent: usize,
    pub children: Vec<usize>,
    pub attributes: Vec<usize>,
    pub is_removed: bool,
}

impl Node {
    fn new(kind: NodeType, name: &str, value: String, parent: usize) -> Self {
        let (children, attributes) = (Vec::new(), Vec::new());
        Self { kind, name: name.to_owned(), value, parent, children, attributes, is_removed: false }
    }

    pub(super) fn local_name(&self) -> &str {
        self.name.split_once(':').map_or(self.name.as_str(), |(_, local)| local)
    }

    pub(super) fn is_text(&self) -> bool {
        matches!(self.kind, NodeType::Text | NodeType::CData)
    }
}

/// A document. After parsing, the node indexes are in document order.
#[derive(Debug)]
pub(super) struct Tree {
    pub nodes: Vec<Node>,
}

fn invalid(reason: &str) -> RunError {
    format!("invalid XML: {reason}").into()
}

/// How the whitespace around text is written. `xml:space` selects it for an element and its descendants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Whitespace {
    Preserve,
    Trim,
}

impl Tree {
    pub(super) fn empty() -> Self {
        Self { nodes: vec![Node::new(NodeType::Document, "", String::new(), ROOT)] }
    }

    pub(super) fn parse(text: &str) -> Result<Self, RunError> {
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let mut tree = Self::empty();
        let (mut rest, mut parent, mut depth) = (text.as_str(), ROOT, 0);
        while !rest.is_empty() {
            if let Some(tag) = rest.strip_prefix("</") {
                let (name, after) = split_at_end(tag, ">")?;
                if parent == ROOT || tree.nodes[parent].name != name.trim_end() {
                    return Err(invalid("an end tag does not match its start tag"));
                }
                (rest, parent, depth) = (after, tree.nodes[parent].parent, depth - 1);
            } else if rest.starts_with('<') && !rest[1..].starts_with(['!', '?']) {
                let (element, after) = tree.start_tag(parent, &rest[1..])?;
                if let Some(after) = after.strip_prefix("/>") {
                    rest = after;
                } else if depth < MAX_DEPTH {
                    (rest, parent, depth) = (&after[1..], element, depth + 1);
                } else {
                    return Err("the XML is nested too deeply".into());
                }
            } else {
                let (kind, value, after) = leaf(rest)?;
                // Without a declaration, the reference implementation discards the prolog.
                if tree.nodes.len() > 1 || text.starts_with("<?xml") {
                    tree.add(parent, kind, "", value)?;
                }
                rest = after;
            }
        }
        if parent != ROOT {
            return Err(invalid("an element is not closed"));
        }
        if !tree.nodes.iter().any(|node| node.kind == NodeType::Element) {
            return Err(invalid("the document has no element"));
        }
        Ok(tree)
    }

    /// Parses a name and attributes. The remaining input starts with `>` or `/>`.
    fn start_tag<'t>(&mut self, parent: usize, text: &'t str) -> Result<(usize, &'t str), RunError> {
        let (name, mut rest) = split_name(text)?;
        let element = self.add(parent, NodeType::Element, name, String::new())?;
        loop {
            rest = rest.trim_start();
            if rest.starts_with('>') || rest.starts_with("/>") {
                return Ok((element, rest));
            }
            let (name, after) = split_name(rest)?;
            let quoted = after.trim_start().strip_prefix('=').unwrap_or_default().trim_start();
            if !quoted.starts_with(['"', '\'']) {
                return Err(invalid("an attribute has no quoted value"));
            }
            let (value, after) = split_at_end(&quoted[1..], &quoted[..1])?;
            self.add(element, NodeType::Attribute, name, unescape(value)?)?;
            rest = after;
        }
    }

    /// Appends a child or an attribute and returns its index.
    pub(super) fn add(
        &mut self,
        parent: usize,
        kind: NodeType,
        name: &str,
        value: String,
    ) -> Result<usize, RunError> {
        let id = self.nodes.len();
        if id >= MAX_NODES {
            return Err(format!("the XML has more than {MAX_NODES} nodes").into());
        }
        self.nodes.push(Node::new(kind, name, value, parent));
        if kind == NodeType::Attribute {
            self.nodes[parent].attributes.push(id);
        } else {
            self.nodes[parent].children.push(id);
        }
        Ok(id)
    }

    /// Appends copies of the top-level nodes of `other` to `parent`.
    pub(super) fn insert(&mut self, parent: usize, other: &Self) -> Result<(), RunError> {
        let offset = self.nodes.len() - 1;
        for node in &other.nodes[1..] {
            let target = if node.parent == ROOT { parent } else { node.parent + offset };
            self.add(target, node.kind, &node.name, node.value.clone())?;
        }
        Ok(())
    }

    /// Serializes a node with its descendants.
    pub(super) fn write(&self, id: usize, out: &mut String) {
        self.write_node(id, Whitespace::Preserve, out);
    }

    fn write_node(&self, id: usize, mut whitespace: Whitespace, out: &mut String) {
        let node = &self.nodes[id];
        match node.kind {
            _ if node.is_removed => {}
            NodeType::Document => {
                node.children.iter().for_each(|child| self.write_node(*child, whitespace, out))
            }
            NodeType::Text if whitespace == Whitespace::Trim => escape(node.value.trim(), out),
            NodeType::Text | NodeType::Attribute => escape(&node.value, out),
            NodeType::CData => out.extend(["<![CDATA[", node.value.as_str(), "]]>"]),
            NodeType::Comment => out.extend(["<!--", node.value.as_str(), "-->"]),
            NodeType::Markup => out.push_str(&node.value),
            NodeType::Element => {
                out.extend(["<", node.name.as_str()]);
                for attribute in node.attributes.iter().map(|id| &self.nodes[*id]) {
                    if attribute.is_removed {
                        continue;
                    }
                    if attribute.name == "xml:space" {
                        whitespace = if attribute.value == "default" {
                            Whitespace::Trim
                        } else {
                            Whitespace::Preserve
                        };
                    }
                    out.extend([" ", attribute.name.as_str(), "=\""]);
                    escape(&attribute.value, out);
                    out.push('"');
                }
                out.push('>');
                node.children.iter().for_each(|child| self.write_node(*child, whitespace, out));
                out.extend(["</", node.name.as_str(), ">"]);
            }
        }
    }
}

/// Parses a node other than an element, and returns its type, its value and the remaining input.
fn leaf(text: &str) -> Result<(NodeType, String, &str), RunError> {
    for (start, end, kind) in [("<!--", "-->", NodeType::Comment), ("<![CDATA[", "]]>", NodeType::CData)] {
        if let Some(content) = text.strip_prefix(start) {
            let (value, rest) = split_at_end(content, end)?;
            return Ok((kind, value.to_owned(), rest));
        }
    }
    if text.starts_with("<?") {
        let (content, rest) = split_at_end(text, "?>")?;
        let is_declaration = content.starts_with("<?xml ");
        let content = if is_declaration { content.replace('\'', "\"") } else { content.to_owned() };
        return Ok((NodeType::Markup, format!("{}?>", content.trim_end()), rest));
    }
    if text.starts_with("<!") {
        // A document type can contain nested declarations. Its entities are never expanded.
        let mut open = 0_i64;
        let end = text.bytes().position(|byte| {
            open += i64::from(byte == b'<') - i64::from(byte == b'>');
            open == 0
        });
        let (content, rest) = text.split_at(end.ok_or_else(|| invalid("missing `>`"))? + 1);
        return Ok((NodeType::Markup, content.to_owned(), rest));
    }
    let (content, rest) = text.split_at(text.find('<').unwrap_or(text.len()));
    Ok((NodeType::Text, unescape(content)?, rest))
}

fn split_at_end<'t>(text: &'t str, end: &str) -> Result<(&'t str, &'t str), RunError> {
    text.split_once(end).ok_or_else(|| invalid(&format!("missing `{end}`")))
}

fn split_name(text: &str) -> Result<(&str, &str), RunError> {
    if !text.starts_with(|first: char| first.is_alphabetic() || first == '_') {
        return Err(invalid("expected a name"));
    }
    let end = text.find(|next: char| !next.is_alphanumeric() && !"_-.:".contains(next));
    Ok(text.split_at(end.unwrap_or(text.len())))
}

fn unescape(mut text: &str) -> Result<String, RunError> {
    let mut out = String::with_capacity(text.len());
    while let Some((before, reference)) = text.split_once('&') {
        let (name, rest) = split_at_end(reference, ";")?;
        let character = match name {
            "lt" => Some('<'),
            "gt" => Some('>'),
            "amp" => Some('&'),
            "apos" => Some('\''),
            "quot" => Some('"'),
            _ => match name.strip_prefix("#x") {
                Some(digits) => u32::from_str_radix(digits, 16).ok(),
                None => name.strip_prefix('#').and_then(|digits| digits.parse::<u32>().ok()),
            }
            .and_then(char::from_u32),
        };
        out.push_str(before);
        out.push(character.ok_or_else(|| invalid("unknown entity"))?);
        text = rest;
    }
    out.push_str(text);
    Ok(out)
}

pub(super) fn escape(text: &str, out: &mut String) {
    for character in text.chars() {
        match character {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&#34;"),
            '\'' => out.push_str("&#39;"),
            other => out.push(other),
        }
    }
}
