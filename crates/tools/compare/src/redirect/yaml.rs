//! Edits and writes the converter's YAML tree without changing what it means.
//!
//! Values keep their lines, so that errors about the result apply to the original file.

use anyhow::{Result, anyhow, bail};
use convert::yaml::Quoting;
pub use convert::yaml::{Node, Section, Value};

/// Parses the first document, and resolves its aliases and merge keys.
pub fn parse(text: &str) -> Result<Section> {
    let mut root = convert::yaml::read(text).map_err(|error| anyhow!(error))?;

    Ok(std::mem::take(root.mapping("the configuration")?))
}

/// Access to a value that must be inspected to make a configuration safe.
pub trait Inspect {
    /// Returns the text of a scalar other than null.
    fn scalar(&self) -> Option<&str>;
    /// Returns the value as a mapping. Null is an empty mapping. `name` describes the value in the error.
    fn mapping(&mut self, name: &str) -> Result<&mut Section>;
    /// Returns the value as a list, like [`Inspect::mapping`].
    fn list(&mut self, name: &str) -> Result<&mut Vec<Node>>;
}

impl Inspect for Node {
    fn scalar(&self) -> Option<&str> {
        match &self.value {
            Value::Scalar(text, _) if !self.is_null() => Some(text),
            _ => None,
        }
    }

    fn mapping(&mut self, name: &str) -> Result<&mut Section> {
        if self.is_null() {
            self.value = Value::Map(Section::default());
        }

        match &mut self.value {
            Value::Map(mapping) => Ok(mapping),
            _ => bail!("line {}: {name} cannot be inspected; write it as a mapping in this file", self.line),
        }
    }

    fn list(&mut self, name: &str) -> Result<&mut Vec<Node>> {
        if self.is_null() {
            self.value = Value::List(Vec::new());
        }

        match &mut self.value {
            Value::List(items) => Ok(items),
            _ => bail!("line {}: {name} cannot be inspected; write it as a list in this file", self.line),
        }
    }
}

/// Changes to a mapping that keep its keys in their order and on their lines.
pub trait EditInPlace {
    /// Returns the value of a key, even if it is null.
    fn get_mut(&mut self, key: &str) -> Option<&mut Node>;
    /// Returns the value of a key, after adding it as null if it is missing.
    fn get_or_add(&mut self, key: &str) -> &mut Node;
    /// Sets the value of a key.
    fn set(&mut self, key: &str, value: Value);
    /// Removes the matching keys, and returns those that had a value.
    fn remove(&mut self, matches: impl Fn(&str) -> bool) -> Vec<String>;
}

impl EditInPlace for Section {
    fn get_mut(&mut self, key: &str) -> Option<&mut Node> {
        self.0.iter_mut().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    fn get_or_add(&mut self, key: &str) -> &mut Node {
        let index = self.0.iter().position(|(name, _)| name == key).unwrap_or_else(|| {
            self.put(key, Value::plain(""));
            self.0.len() - 1
        });
        &mut self.0[index].1
    }

    fn set(&mut self, key: &str, value: Value) {
        self.get_or_add(key).value = value;
    }

    fn remove(&mut self, matches: impl Fn(&str) -> bool) -> Vec<String> {
        let removed = self.0.extract_if(.., |(key, _)| matches(key));
        removed.filter(|(_, node)| !node.is_null()).map(|(key, _)| key).collect()
    }
}

/// Returns a mapping as a document. Flow style allows a line break before any key or item.
pub fn document(mapping: Section) -> String {
    let mut writer = Writer { text: String::new(), line: 1 };
    writer.value(&Value::Map(mapping));
    writer.text + "\n"
}

struct Writer {
    text: String,
    line: usize,
}

impl Writer {
    fn value(&mut self, value: &Value) {
        match value {
            Value::Scalar(text, Quoting::Plain) if text.is_empty() => self.text.push_str("null"),
            Value::Scalar(text, Quoting::Plain) if may_be_typed(text) => self.text.push_str(text),
            Value::Scalar(text, _) | Value::Expression(text) | Value::Substitution(text) => self.quoted(text),
            Value::List(items) => {
                self.text.push('[');
                for (index, item) in items.iter().enumerate() {
                    self.start_item(index, item.line);
                    self.value(&item.value);
                }
                self.text.push(']');
            }
            Value::Map(mapping) => {
                self.text.push('{');
                for (index, (key, node)) in mapping.0.iter().enumerate() {
                    self.start_item(index, node.line);
                    self.quoted(key);
                    self.text.push_str(": ");
                    self.value(&node.value);
                }
                self.text.push('}');
            }
        }
    }

    fn start_item(&mut self, index: usize, line: usize) {
        if index > 0 {
            self.text.push_str(", ");
        }

        while self.line < line {
            self.text.push_str("\n ");
            self.line += 1;
        }
    }

    /// A JSON string is also a YAML string.
    fn quoted(&mut self, text: &str) {
        self.text.push_str(&serde_json::Value::from(text).to_string());
    }
}

/// Returns whether quotes could change the type of a scalar. Any other scalar is a string, and may contain
/// characters that flow style reserves.
fn may_be_typed(text: &str) -> bool {
    text != "-"
        && text.chars().all(|character| character.is_ascii_alphanumeric() || "_.+-~".contains(character))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scalars_and_lines_are_preserved() {
        let text = "a: 1.10\r\n# comment\r\nb:\r\n- '010'\r\n- x,y\r\n- !!str on\r\nc:\r\nd: |\r\n  e\r\n";
        let written = document(parse(text).unwrap());

        let lines: Vec<&str> = written.lines().map(str::trim).collect();
        let expected = [
            "{\"a\": 1.10,",
            "",
            "\"b\": [",
            "\"010\",",
            "\"x,y\",",
            "\"on\"],",
            "\"c\": ~,",
            "\"d\": \"e\\n\"}",
        ];
        assert_eq!(lines, expected);
        assert_eq!(document(parse(&written).unwrap()), written);
    }

    #[test]
    fn aliases_and_merge_keys_are_resolved() {
        let written = document(parse("{a: &x {k: 1, l: 2}, b: {<<: *x, k: 3}}").unwrap());

        assert_eq!(written, "{\"a\": {\"k\": 1, \"l\": 2}, \"b\": {\"l\": 2, \"k\": 3}}\n");
    }

    #[test]
    fn alias_expansion_is_bounded() {
        let mut text = "a0: &a0 [x, x]\n".to_owned();
        for level in 1..30 {
            text += &format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1);
        }

        assert_eq!(parse(&text).unwrap_err().to_string(), "the file is too large");
    }
}
