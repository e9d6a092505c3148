//! Takes the elements of one large array out of a JSON response while it arrives. The commands often run in a
//! node's container, whose memory limit they share.

use serde::de::DeserializeOwned;
use serde_json::Deserializer;

/// Splits a document into the objects of an array, and the rest.
pub(super) struct ArrayReader {
    /// The text before the first element.
    opening: String,
    /// The input so far, without the elements that were returned.
    buffer: Vec<u8>,
    /// Where the next element begins in `buffer`, once the array has been found.
    position: Option<usize>,
}

impl ArrayReader {
    /// Creates a reader for the first field with this name, in JSON without whitespace.
    pub(super) fn new(field: &str) -> Self {
        Self { opening: format!("\"{field}\":["), buffer: Vec::new(), position: None }
    }

    /// Adds input, and returns the elements that it completes.
    pub(super) fn push<T: DeserializeOwned>(&mut self, data: &[u8]) -> serde_json::Result<Vec<T>> {
        let searched = self.buffer.len().saturating_sub(self.opening.len());
        self.buffer.extend_from_slice(data);
        self.position = self.position.or_else(|| self.find_array(searched));
        let Some(start) = self.position else { return Ok(Vec::new()) };

        let mut elements = Vec::new();
        let mut end = start;
        while self.buffer.get(end).is_some_and(|byte| *byte != b']') {
            end += usize::from(self.buffer[end] == b',');

            let mut values = Deserializer::from_slice(&self.buffer[end..]).into_iter();
            match values.next() {
                Some(Ok(element)) => elements.push(element),
                // Input that ends within a number looks like a syntax error. A real one stays in the rest.
                Some(Err(error)) if error.is_data() => return Err(error),
                _ => break,
            }
            end += values.byte_offset();
        }

        self.buffer.drain(start..end);
        Ok(elements)
    }

    /// Returns the document with an empty array, if all input has been added.
    pub(super) fn rest(&self) -> &[u8] {
        &self.buffer
    }

    fn find_array(&self, from: usize) -> Option<usize> {
        let opening = self.opening.as_bytes();
        let offset = self.buffer[from..].windows(opening.len()).position(|window| window == opening)?;
        Some(from + offset + opening.len())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn result_is_independent_of_the_chunks() {
        let elements = vec![json!({ "a": "],\"é", "b": [-1.5e-9] }), json!({}), json!({ "list": [] })];
        let document = |list: &[Value]| json!({ "a": "\"list\":[", "list": list, "z": [{}] }).to_string();
        let text = document(&elements);

        for size in 1..=text.len() {
            let mut reader = ArrayReader::new("list");
            let read: Vec<Value> =
                text.as_bytes().chunks(size).flat_map(|chunk| reader.push(chunk).unwrap()).collect();

            assert_eq!(read, elements, "{size}");
            assert_eq!(reader.rest(), document(&[]).as_bytes(), "{size}");
        }
    }
}
