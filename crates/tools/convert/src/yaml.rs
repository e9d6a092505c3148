//! A YAML tree with line numbers, so that errors can cite the user's own file.
//!
//! Scalars stay text, because each program infers their types differently: `1.10` and `on` are label values
//! for Prometheus.

use std::collections::HashMap;

use serde_saphyr::granit_parser::{ErrorKind, Event, Parser, ScalarStyle, ScanError};

/// The maximum number of nodes after alias expansion.
const MAX_NODES: usize = 1_000_000;
/// The maximum nesting depth.
const MAX_DEPTH: usize = 100;

/// A value and the line that it begins in.
#[derive(Clone, Debug)]
pub struct Node {
    /// The 1-based line of its key or of its start, or 0 for a value that was added.
    pub line: usize,
    /// The value.
    pub value: Value,
}

/// Whether a scalar is certainly a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quoting {
    /// It is quoted, or tagged as a string.
    Quoted,
    /// It may be a number, a boolean or null.
    Plain,
}

/// A YAML value, or its replacement during a conversion.
#[derive(Clone, Debug)]
pub enum Value {
    /// A scalar.
    Scalar(String, Quoting),
    /// An expression in the configuration language, inserted by a converter.
    Expression(String),
    /// A string expression whose result is parsed as YAML if the setting is not a string. It comes from a
    /// value that consists of one substitution.
    Substitution(String),
    /// A sequence.
    List(Vec<Node>),
    /// A mapping.
    Map(Section),
}

/// A mapping. Converters remove each key as they consume it.
#[derive(Clone, Debug, Default)]
pub struct Section(pub Vec<(String, Node)>);

impl Value {
    /// Creates a string.
    pub fn text(text: impl Into<String>) -> Self {
        Self::Scalar(text.into(), Quoting::Quoted)
    }

    /// Creates a number or boolean.
    pub fn plain(text: &str) -> Self {
        Self::Scalar(text.to_owned(), Quoting::Plain)
    }

    /// Creates a mapping.
    pub fn map<const N: usize>(pairs: [(&str, Self); N]) -> Self {
        Self::Map(Section::from_pairs(pairs))
    }

    /// Wraps the value in a node without a source line.
    pub const fn node(self) -> Node {
        Node { line: 0, value: self }
    }
}

impl Section {
    /// Creates a section without source lines.
    pub fn from_pairs<const N: usize>(pairs: [(&str, Value); N]) -> Self {
        Self(pairs.into_iter().map(|(key, value)| (key.to_owned(), value.node())).collect())
    }

    /// Returns the value of a key. Null is treated as missing.
    pub fn get(&self, key: &str) -> Option<&Node> {
        self.0.iter().find(|(name, node)| name == key && !node.is_null()).map(|(_, node)| node)
    }

    /// Returns the text of a key's scalar.
    pub fn text(&self, key: &str) -> Option<&str> {
        match &self.get(key)?.value {
            Value::Scalar(text, _) => Some(text),
            _ => None,
        }
    }

    /// Returns the items under a key. A single value counts as one item.
    pub fn items(&self, key: &str) -> Vec<Node> {
        self.get(key).cloned().map_or_else(Vec::new, Node::items)
    }

    /// Whether a key has the value `true`.
    pub fn is_enabled(&self, key: &str) -> bool {
        self.get(key).and_then(Node::as_bool) == Some(true)
    }

    /// Sets a key unless it has a value.
    pub fn put_default(&mut self, key: &str, value: Value) {
        if !self.has(key) {
            drop(self.take(key));
            self.put(key, value);
        }
    }

    /// Removes and returns these keys, in the given order.
    pub fn take_all(&mut self, keys: &[&str]) -> Self {
        Self(keys.iter().filter_map(|key| Some(((*key).to_owned(), self.take(key)?))).collect())
    }

    /// Removes and returns the items under these keys. A key without a value counts as one item.
    pub fn take_each(&mut self, keys: &[&str]) -> Vec<Node> {
        self.0.extract_if(.., |(key, _)| keys.contains(&&**key)).flat_map(|(_, node)| node.items()).collect()
    }

    /// Renames a key.
    pub fn rename(&mut self, from: &str, to: &str) {
        self.0.iter_mut().filter(|(key, _)| key == from).for_each(|(key, _)| to.clone_into(key));
    }

    /// Changes a nested section, if there is one.
    pub fn edit(&mut self, key: &str, change: impl FnOnce(&mut Self)) {
        if let Some((_, node)) = self.0.iter_mut().find(|(name, _)| name == key) {
            node.edit(change);
        }
    }

    /// Adds the keys of `from` that this section lacks.
    pub fn inherit(&mut self, from: Self) {
        for (key, node) in from.0 {
            if self.0.iter().all(|(name, _)| *name != key) {
                self.0.push((key, node));
            }
        }
    }

    /// Adds a node if it is present.
    pub fn insert(&mut self, key: &str, node: Option<Node>) {
        self.0.extend(node.map(|node| (key.to_owned(), node)));
    }

    /// Removes and returns the value of a key. Null is treated as missing.
    pub fn take(&mut self, key: &str) -> Option<Node> {
        let index = self.0.iter().position(|(name, _)| name == key)?;
        Some(self.0.remove(index).1).filter(|node| !node.is_null())
    }

    /// Removes and returns the items of a list. A single value counts as one item.
    pub fn take_list(&mut self, key: &str) -> Vec<Node> {
        self.take(key).map(Node::items).unwrap_or_default()
    }

    /// Removes and returns a scalar.
    pub fn take_text(&mut self, key: &str) -> Option<String> {
        self.take(key)?.text()
    }

    /// Removes and returns a section, which is empty if the key is missing.
    pub fn take_section(&mut self, key: &str) -> Self {
        self.take(key).map(Node::section).unwrap_or_default()
    }

    /// Moves the keys of a nested section into this one. Any other value stays, so that it is reported.
    pub fn flatten_into_parent(&mut self, key: &str) {
        if self.get(key).is_some_and(|node| !matches!(node.value, Value::Map(_))) {
            return;
        }

        let inner = self.take_section(key);
        self.0.extend(inner.0);
    }

    /// Whether there is a value.
    pub fn has(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    /// Adds a value without a source line.
    pub fn put(&mut self, key: &str, value: Value) {
        self.0.push((key.to_owned(), value.node()));
    }
}

impl Node {
    /// Whether the value is null.
    pub fn is_null(&self) -> bool {
        matches!(&self.value, Value::Scalar(text, Quoting::Plain) if ["", "~", "null", "Null", "NULL"].contains(&&**text))
    }

    /// Parses a YAML 1.1 boolean: <https://yaml.org/type/bool.html>
    pub fn as_bool(&self) -> Option<bool> {
        let Value::Scalar(text, Quoting::Plain) = &self.value else { return None };
        match text.to_lowercase().as_str() {
            "true" | "yes" | "on" | "y" => Some(true),
            "false" | "no" | "off" | "n" => Some(false),
            _ => None,
        }
    }

    /// Returns the expression of a value that is known only at run time.
    pub fn as_expression(&self) -> Option<&str> {
        match &self.value {
            Value::Expression(text) | Value::Substitution(text) => Some(text),
            _ => None,
        }
    }

    /// Adds `offset` to the line of this node and of all nodes in it.
    pub fn shift_lines(&mut self, offset: usize) {
        self.line += offset;
        match &mut self.value {
            Value::List(items) => items.iter_mut().for_each(|item| item.shift_lines(offset)),
            Value::Map(section) => section.0.iter_mut().for_each(|(_, node)| node.shift_lines(offset)),
            _ => {}
        }
    }

    /// Modifies a mapping. Null is treated as an empty mapping.
    pub fn edit(&mut self, change: impl FnOnce(&mut Section)) {
        if self.is_null() {
            self.value = Value::Map(Section::default());
        }
        if let Value::Map(section) = &mut self.value {
            change(section);
        }
    }

    /// Returns the items of a list. Any other value counts as one item.
    pub fn items(self) -> Vec<Self> {
        match self.value {
            Value::List(items) => items,
            _ => vec![self],
        }
    }

    /// Returns the text of a scalar.
    pub fn text(self) -> Option<String> {
        match self.value {
            Value::Scalar(text, _) => Some(text),
            _ => None,
        }
    }

    /// The section; an empty one if it is something else.
    pub fn section(self) -> Section {
        match self.value {
            Value::Map(section) => section,
            _ => Section::default(),
        }
    }
}

/// Parses the first document.
///
/// # Errors
/// The YAML is invalid or exceeds the limits.
pub fn read(text: &str) -> Result<Node, String> {
    let events =
        Parser::new_from_str(text).map(|event| event.map(|(event, span)| (event, span.start.line())));
    let mut reader = Reader { events, anchors: HashMap::new(), nodes_left: MAX_NODES, depth: 0 };
    loop {
        match reader.next()? {
            (Event::StreamStart { .. } | Event::DocumentStart { .. }, _) => {}
            (Event::StreamEnd { .. }, _) => {
                return Ok(Node { line: 1, value: Value::Map(Section::default()) });
            }
            (event, line) => return reader.node(event, line),
        }
    }
}

/// Adds a remedy to the errors in invalid YAML that Go's parser tolerates.
fn describe_error(error: &ScanError) -> String {
    let remedy = match error.kind() {
        ErrorKind::CommentNotSeparated
        | ErrorKind::InvalidTrailingDoubleQuotedScalar
        | ErrorKind::InvalidTrailingSingleQuotedScalar => {
            "only a comment may follow a value, with a space before its `#`"
        }
        _ => return error.to_string(),
    };

    format!("{error}; {remedy}")
}

struct Reader<E> {
    events: E,
    anchors: HashMap<usize, Node>,
    nodes_left: usize,
    depth: usize,
}

impl<'a, E: Iterator<Item = Result<(Event<'a>, usize), ScanError>>> Reader<E> {
    fn next(&mut self) -> Result<(Event<'a>, usize), String> {
        self.events.next().ok_or("unexpected end of the file")?.map_err(|error| describe_error(&error))
    }

    fn node(&mut self, event: Event<'a>, line: usize) -> Result<Node, String> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(format!("line {line}: nesting is too deep"));
        }
        let node = self.parse_node(event, line);
        self.depth -= 1;
        node
    }

    fn parse_node(&mut self, event: Event<'a>, line: usize) -> Result<Node, String> {
        self.nodes_left = self.nodes_left.checked_sub(1).ok_or("the file is too large")?;
        let (anchor, value) = match event {
            Event::Scalar { value: text, style, anchor_id: anchor, tag, .. } => {
                let is_string = !matches!(style, ScalarStyle::Plain { .. })
                    || tag.is_some_and(|tag| tag.suffix() == "str");
                let quoting = if is_string { Quoting::Quoted } else { Quoting::Plain };
                (anchor, Value::Scalar(text.into_owned(), quoting))
            }
            Event::SequenceStart { anchor_id: anchor, .. } => {
                let mut items = Vec::new();
                loop {
                    match self.next()? {
                        (Event::SequenceEnd { .. }, _) => break,
                        (event, line) => items.push(self.node(event, line)?),
                    }
                }
                (anchor, Value::List(items))
            }
            Event::MappingStart { anchor_id: anchor, .. } => (anchor, Value::Map(self.map()?)),
            Event::Alias { anchor_id: id, .. } => {
                let node =
                    self.anchors.get(&id).cloned().ok_or_else(|| format!("line {line}: unknown alias"))?;
                self.nodes_left =
                    self.nodes_left.checked_sub(count_nodes(&node)).ok_or("the file is too large")?;
                return Ok(node);
            }
            other => return Err(format!("line {line}: unexpected {other:?}")),
        };
        let node = Node { line, value };
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn map(&mut self) -> Result<Section, String> {
        let mut section = Section::default();
        let mut key_lines = HashMap::new();
        loop {
            let (event, line) = self.next()?;
            if matches!(event, Event::MappingEnd { .. }) {
                return Ok(section);
            }
            let key = self
                .node(event, line)?
                .text()
                .ok_or_else(|| format!("line {line}: a key must be a string"))?;
            let (event, value_line) = self.next()?;
            let node = self.node(event, value_line)?;
            if key == "<<" {
                node.items().into_iter().for_each(|inherited| section.inherit(inherited.section()));
                continue;
            }

            if let Some(first) = key_lines.insert(key.clone(), line) {
                return Err(format!("line {line}: duplicate key, first set in line {first}: remove one"));
            }

            // Explicit keys override merged ones.
            section.0.retain(|(name, _)| *name != key);
            section.0.push((key, Node { line, ..node }));
        }
    }
}

/// Serializes a node as Go's YAML library does.
pub fn write(node: &Node) -> String {
    let indented = |text: String| text.trim_end().replace('\n', "\n  ");
    match &node.value {
        Value::List(items) if items.is_empty() => "[]\n".to_owned(),
        Value::Map(section) if section.0.is_empty() => "{}\n".to_owned(),
        Value::List(items) => items.iter().map(|item| format!("- {}\n", indented(write(item)))).collect(),
        Value::Map(section) => {
            let entry = |(key, node): &(String, Node)| match (scalar(key), &node.value) {
                (key, Value::List(items)) if !items.is_empty() => format!("{key}:\n{}", write(node)),
                (key, Value::Map(inner)) if !inner.0.is_empty() => {
                    format!("{key}:\n  {}\n", indented(write(node)))
                }
                (key, _) => format!("{key}: {}", write(node)),
            };
            section.0.iter().map(entry).collect()
        }
        Value::Scalar(text, Quoting::Plain) if !text.contains('\n') => format!("{text}\n"),
        Value::Scalar(text, _) | Value::Expression(text) | Value::Substitution(text) => scalar(text) + "\n",
    }
}

/// Formats a string, with quotes if it would be ambiguous.
fn scalar(text: &str) -> String {
    let plain = Value::plain(text).node();
    let is_word = text.starts_with(char::is_alphabetic)
        && text.chars().all(|character| character.is_alphanumeric() || "_-./".contains(character));
    if is_word && plain.as_bool().is_none() && !plain.is_null() {
        text.to_owned()
    } else if text.contains(char::is_control) {
        serde_json::Value::from(text).to_string()
    } else {
        format!("'{}'", text.replace('\'', "''"))
    }
}

fn count_nodes(node: &Node) -> usize {
    1 + match &node.value {
        Value::Scalar(..) | Value::Expression(_) | Value::Substitution(_) => 0,
        Value::List(items) => items.iter().map(count_nodes).sum(),
        Value::Map(section) => section.0.iter().map(|(_, node)| count_nodes(node)).sum(),
    }
}
