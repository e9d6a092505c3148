//! Table-driven extraction of labels from XML responses.

use net::xml::{self, Node};

use crate::found::Found;

/// Sets a label for each space-separated entry in `table`. The entry `Endpoint/HostedZoneId` produces the
/// label `endpoint_hosted_zone_id`, and `arn=DBClusterArn` names the label explicitly. `before` and `behind`
/// are the prefix and suffix of each label name.
pub fn take(found: &mut Found, (before, behind): (&str, &str), table: &str, node: Node<'_>) {
    for word in table.split(' ') {
        let (name, path) =
            word.split_once('=').map_or_else(|| (snake(word), word), |(name, path)| (name.into(), path));
        let value = xml::at(node, path);
        // Prometheus formats timestamps without fractional seconds.
        let time = value.split_once('.').filter(|_| path.ends_with("Time") || path.ends_with("Date"));
        let time = time.map(|(seconds, _)| format!("{seconds}Z"));
        found.set(&format!("{before}{name}{behind}"), time.as_deref().unwrap_or(value));
    }
}

/// Sets a label for each item of a `TagList`.
pub fn tags(found: &mut Found, prefix: &str, list: Option<Node<'_>>) {
    for tag in list.into_iter().flat_map(|list| items(list, "TagList")) {
        let name = model::labels::sanitized(xml::at(tag, "Key"));
        found.set(&format!("{prefix}tag_{name}"), xml::at(tag, "Value"));
    }
}

/// Returns the child elements of the list at `path`, regardless of their names.
pub fn items<'a>(node: Node<'a>, path: &str) -> std::vec::IntoIter<Node<'a>> {
    let children = xml::child(node, path).into_iter().flat_map(|list| list.children());
    children.filter(Node::is_element).collect::<Vec<_>>().into_iter()
}

fn snake(path: &str) -> String {
    let (letters, mut name) = (path.as_bytes(), String::new());
    for (at, letter) in letters.iter().enumerate() {
        let before = at.checked_sub(1).map_or(b'/', |before| letters[before]);
        let is_word = !before.is_ascii_uppercase() || letters.get(at + 1).is_some_and(u8::is_ascii_lowercase);
        if *letter == b'/' || letter.is_ascii_uppercase() && before != b'/' && is_word {
            name.push('_');
        }
        name.extend((*letter != b'/').then(|| char::from(letter.to_ascii_lowercase())));
    }
    name
}
