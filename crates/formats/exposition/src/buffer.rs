//! A reusable label buffer. Names and values share one string, so that learning a series needs few
//! allocations.

use std::ops::Range;

/// The error for a label name that occurs more than once with non-empty values.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("duplicate label {name:?}")]
pub struct DuplicateLabel {
    /// The duplicate name.
    pub name: Box<str>,
}

/// A list of labels stored in one string. Values may be empty, because with `honor_labels` an empty exposed
/// value suppresses the target's label.
#[derive(Debug, Default, Clone)]
pub struct LabelBuffer {
    text: String,
    pairs: Vec<(Range<u32>, Range<u32>)>,
}

impl LabelBuffer {
    /// Removes all labels and keeps the allocation.
    pub fn clear(&mut self) {
        self.text.clear();
        self.pairs.clear();
    }

    /// Appends a label without checking for duplicates.
    #[inline]
    pub fn push(&mut self, name: &str, value: &str) {
        let name = self.append(name);
        let value = self.append(value);
        self.pairs.push((name, value));
    }

    /// Appends a label, resolving the exposition format's escapes in its name and value.
    pub(crate) fn push_escaped(&mut self, name: &str, value: &str) {
        let name = self.append_unescaped(name);
        let value = self.append_unescaped(value);
        self.pairs.push((name, value));
    }

    /// Sorts the labels by name.
    ///
    /// # Errors
    /// Returns [`DuplicateLabel`] if a name occurs twice. As in Prometheus, it is not an error if one of the
    /// duplicates has an empty value; they then collapse into one label with an empty value.
    pub fn sort(&mut self) -> Result<(), DuplicateLabel> {
        let text = &self.text;
        let slice = |range: &Range<u32>| &text[range.start as usize..range.end as usize];
        self.pairs.sort_by(|a, b| {
            slice(&a.0).cmp(slice(&b.0)).then_with(|| slice(&a.1).len().cmp(&slice(&b.1).len()))
        });
        // Empty values sort first among equal names, so a name's first label decides.
        if let Some(group) = self
            .pairs
            .chunk_by(|a, b| slice(&a.0) == slice(&b.0))
            .find(|group| group.len() > 1 && !group[0].1.is_empty())
        {
            return Err(DuplicateLabel { name: slice(&group[0].0).into() });
        }
        self.pairs.dedup_by(|later, first| slice(&later.0) == slice(&first.0));
        Ok(())
    }

    /// Iterates over the (name, value) pairs, which are sorted after [`LabelBuffer::sort`].
    #[inline]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> + Clone {
        self.pairs.iter().map(|(name, value)| (self.slice(name), self.slice(value)))
    }

    /// Returns the value of `name`, which may be empty. The search is linear because label sets are small.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        let has_name =
            |(other, _): &&(Range<u32>, Range<u32>)| other.len() == name.len() && self.slice(other) == name;
        self.pairs.iter().find(has_name).map(|(_, value)| self.slice(value))
    }

    /// Returns the number of labels.
    #[must_use]
    #[inline]
    pub fn len(&self) -> usize {
        self.pairs.len()
    }

    /// Returns whether there are no labels.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pairs.is_empty()
    }

    #[inline]
    fn slice(&self, range: &Range<u32>) -> &str {
        &self.text[range.start as usize..range.end as usize]
    }

    #[inline]
    fn append(&mut self, text: &str) -> Range<u32> {
        let start = self.text.len() as u32; // lines are bounded far below 4 GiB
        self.text.push_str(text);
        start..self.text.len() as u32
    }

    fn append_unescaped(&mut self, text: &str) -> Range<u32> {
        let start = self.text.len() as u32;
        unescape_into(&mut self.text, text);
        start..self.text.len() as u32
    }
}

/// Appends `text` with `\\`, `\"` and `\n` resolved; other escapes stay as they are, as in Prometheus.
pub(crate) fn unescape_into(out: &mut String, mut text: &str) {
    while let Some(at) = memchr::memchr(b'\\', text.as_bytes()) {
        out.push_str(&text[..at]);
        let (resolved, used) = match text.as_bytes().get(at + 1) {
            Some(b'n') => ("\n", 2),
            Some(b'"') => ("\"", 2),
            Some(b'\\') => ("\\", 2),
            _ => ("\\", 1),
        };
        out.push_str(resolved);
        text = &text[at + used..];
    }
    out.push_str(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn buffer(labels: &[(&str, &str)]) -> LabelBuffer {
        let mut buffer = LabelBuffer::default();
        for (name, value) in labels {
            buffer.push(name, value);
        }
        buffer
    }

    #[test]
    fn sort_orders_labels_by_name() {
        let mut labels = buffer(&[("b", "2"), ("a", "1"), ("c", "")]);
        labels.sort().unwrap();
        assert_eq!(labels.iter().collect::<Vec<_>>(), [("a", "1"), ("b", "2"), ("c", "")]);
        assert_eq!(labels.get("c"), Some(""));
        assert_eq!(labels.get("d"), None);
    }

    #[test]
    fn duplicate_name_is_rejected() {
        let error = buffer(&[("b", "2"), ("a", "1"), ("b", "2")]).sort().unwrap_err();
        assert_eq!(error.to_string(), "duplicate label \"b\"");
    }

    #[test]
    fn empty_value_suppresses_duplicates() {
        let mut after = buffer(&[("a", ""), ("a", "x"), ("b", "1"), ("b", "2")]);
        assert!(after.sort().is_err(), "later names are still checked for duplicates");
        for values in [["x", "", "y"], ["", "x", "y"], ["x", "y", ""], ["", "", "x"]] {
            let mut labels = buffer(&[("b", values[0]), ("b", values[1]), ("b", values[2]), ("c", "1")]);
            labels.sort().unwrap();
            assert_eq!(labels.iter().collect::<Vec<_>>(), [("b", ""), ("c", "1")]);
        }
    }

    #[test]
    fn only_format_escapes_are_resolved() {
        let mut labels = LabelBuffer::default();
        labels.push_escaped("n", r#"a\"b\\n\n\t\"#);
        assert_eq!(labels.iter().next(), Some(("n", "a\"b\\n\n\\t\\")));
    }

    #[test]
    fn clear_removes_all_labels() {
        let mut labels = buffer(&[("a", "1")]);
        labels.clear();
        labels.push("b", "2");
        assert_eq!((labels.len(), labels.get("a"), labels.get("b")), (1, None, Some("2")));
    }
}
