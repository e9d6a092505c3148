//! Table-driven extraction of labels from XML responses.

use net::xml::{self, Node};

use crate::target_builder::TargetBuilder;

/// A label, and the path of the XML element that has its value.
#[derive(Clone, Copy)]
pub enum Field {
    /// A path from which the label name is derived: `Endpoint/HostedZoneId` gives `endpoint_hosted_zone_id`.
    Derived(&'static str),
    /// A label name and a path.
    Named(&'static str, &'static str),
}

/// Sets a label for each field in `table`. `prefix` and `suffix` surround each label name.
pub fn set_labels(
    builder: &mut TargetBuilder,
    (prefix, suffix): (&str, &str),
    table: &[Field],
    node: Node<'_>,
) {
    for field in table {
        let (name, path) = match *field {
            Field::Named(name, path) => (name.to_owned(), path),
            Field::Derived(path) => (snake_case(path), path),
        };
        let value = xml::text_at(node, path);
        // Prometheus formats timestamps without fractional seconds.
        let is_timestamp = path.ends_with("Time") || path.ends_with("Date");
        let time = match value.split_once('.') {
            Some((seconds, _)) if is_timestamp => Some(format!("{seconds}Z")),
            _ => None,
        };
        builder.set(&format!("{prefix}{name}{suffix}"), time.as_deref().unwrap_or(value));
    }
}

/// Sets a label for each item of a `TagList`.
pub fn set_tag_labels(builder: &mut TargetBuilder, prefix: &str, list: Option<Node<'_>>) {
    for tag in list.into_iter().flat_map(|list| items(list, "TagList")) {
        let name = model::labels::sanitized(xml::text_at(tag, "Key"));
        builder.set(&format!("{prefix}tag_{name}"), xml::text_at(tag, "Value"));
    }
}

/// Returns the child elements of the list at `path`, regardless of their names.
pub fn items<'a>(node: Node<'a>, path: &str) -> std::vec::IntoIter<Node<'a>> {
    let children = xml::child(node, path).into_iter().flat_map(|list| list.children());
    children.filter(Node::is_element).collect::<Vec<_>>().into_iter()
}

fn snake_case(path: &str) -> String {
    let (letters, mut name) = (path.as_bytes(), String::new());
    for (index, letter) in letters.iter().enumerate() {
        let previous = index.checked_sub(1).map_or(b'/', |previous| letters[previous]);
        let starts_word =
            !previous.is_ascii_uppercase() || letters.get(index + 1).is_some_and(u8::is_ascii_lowercase);
        if *letter == b'/' || letter.is_ascii_uppercase() && previous != b'/' && starts_word {
            name.push('_');
        }
        if *letter != b'/' {
            name.push(char::from(letter.to_ascii_lowercase()));
        }
    }
    name
}
