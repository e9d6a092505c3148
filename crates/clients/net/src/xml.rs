//! Helpers for XML responses.

use std::str;

use roxmltree::Document;

/// A node in an XML document.
pub type Node<'a> = roxmltree::Node<'a, 'a>;

/// Converts a response body to a UTF-8 string.
pub fn text(body: &[u8]) -> Result<String, String> {
    str::from_utf8(body).map(str::to_owned).map_err(|_| "the response is not valid UTF-8".to_owned())
}

/// Parses an XML document.
pub fn parse(text: &str) -> Result<Document<'_>, String> {
    // Callers convert documents recursively, so the depth must be bounded.
    const MAX_DEPTH: usize = 128;
    let document = Document::parse(text.trim_start())
        .map_err(|error| format!("the response is not valid XML: {error}"))?;
    let mut path: Vec<roxmltree::NodeId> = Vec::new();
    for node in document.descendants() {
        let parent = node.parent().map(|parent| parent.id());
        while !path.is_empty() && path.last().copied() != parent {
            path.pop();
        }
        if path.len() > MAX_DEPTH {
            return Err(format!("the XML response is nested more than {MAX_DEPTH} levels deep"));
        }
        path.push(node.id());
    }
    Ok(document)
}

/// The element at a path.
pub fn child<'a>(node: Node<'a>, path: &str) -> Option<Node<'a>> {
    path.split('/').try_fold(node, |node, name| children(node, name).next())
}

/// Iterates over the child elements with this name.
pub fn children<'a>(node: Node<'a>, name: &str) -> impl Iterator<Item = Node<'a>> {
    node.children().filter(move |child| child.tag_name().name() == name)
}

/// The text at a path; empty if there is none.
pub fn text_at<'a>(node: Node<'a>, path: &str) -> &'a str {
    child(node, path).and_then(|node| node.text()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nesting_depth_is_limited() {
        let nested = |depth: usize| format!("{}{}", "<a>".repeat(depth), "</a>".repeat(depth));
        assert!(parse(&format!("<list>{}</list>", nested(127).repeat(3))).is_ok());
        assert!(parse(&nested(129)).is_err());
    }
}
