//! Writes text format 0.0.4 directly during collection. This is for exporters whose scrapes are so fast that
//! building [`Families`](super::Families) first would be a large part of the cost.

use std::fmt::{Display, Write as _};
use std::ops::Range;

use super::family::Kind;
use super::write::{Quotes, escaped};

/// A page of counters and gauges. Help texts are not escaped, so they must be one line without backslashes.
#[derive(Debug, Default)]
pub struct Page {
    text: String,
    /// The byte range of each family's name in the text.
    names: Vec<Range<usize>>,
    /// The start offset and family index of each run of lines. Values are appended to the last run.
    runs: Vec<(usize, usize)>,
    /// Whether the last run contains only a family's header.
    is_header_only: bool,
}

/// A saved position in a page.
#[derive(Clone, Copy, Debug)]
pub struct Checkpoint([usize; 3]);

impl Page {
    /// Creates an empty page with capacity for `bytes` bytes.
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        // Few families take less than 100 bytes.
        let families = bytes / 100;
        let (names, runs) = (Vec::with_capacity(families), Vec::with_capacity(families));
        Self { text: String::with_capacity(bytes), names, runs, is_header_only: false }
    }

    /// Starts a gauge family.
    pub fn gauge(&mut self, name: impl Display, help: impl Display) -> &mut Self {
        self.begin(&name, &help, Kind::Gauge)
    }

    /// Starts a counter family.
    pub fn counter(&mut self, name: impl Display, help: impl Display) -> &mut Self {
        self.begin(&name, &help, Kind::Counter)
    }

    /// Starts a family. The name must not be in use yet. A family without values is omitted.
    pub fn family(&mut self, name: impl Display, help: impl Display, kind: Kind) -> &mut Self {
        self.begin(&name, &help, kind)
    }

    /// Continues the family with this name, creating it if necessary. The search is linear.
    pub fn get_or_create(&mut self, name: impl AsRef<str>, help: impl Display, kind: Kind) -> &mut Self {
        let name = name.as_ref();
        if self.resume(name) { self } else { self.begin(&name, &help, kind) }
    }

    fn begin(&mut self, name: &dyn Display, help: &dyn Display, kind: Kind) -> &mut Self {
        self.mark();
        self.runs.push((self.text.len(), self.names.len()));
        self.text.push_str("# HELP ");
        let start = self.text.len();
        let _ = write!(self.text, "{name}"); // writing to a string never fails
        let name = start..self.text.len();
        let _ = write!(self.text, " {help}\n# TYPE ");
        self.text.extend_from_within(name.clone());
        self.text.push_str(match kind {
            Kind::Counter => " counter\n",
            Kind::Gauge => " gauge\n",
            _ => " untyped\n",
        });
        self.names.push(name);
        self.is_header_only = true;
        self
    }

    fn resume(&mut self, name: &str) -> bool {
        self.mark();
        let has_name = |range: &Range<usize>| self.text.as_bytes()[range.clone()] == *name.as_bytes();
        let Some(family) = self.names.iter().rposition(has_name) else { return false };
        self.runs.push((self.text.len(), family));
        true
    }

    /// Adds a value with its labels to the current family.
    pub fn add(&mut self, labels: &[(&str, &str)], value: f64) {
        let Some((_, family)) = self.runs.last() else { return };
        self.is_header_only = false;
        self.text.extend_from_within(self.names[*family].clone());
        for (index, (name, text)) in labels.iter().enumerate() {
            self.text.push(if index == 0 { '{' } else { ',' });
            self.text.push_str(name);
            self.text.push_str("=\"");
            self.text.push_str(&escaped(text, Quotes::Escaped));
            self.text.push('"');
        }
        self.text.push_str(if labels.is_empty() { " " } else { "} " });
        let _ = match value {
            // Most values are whole numbers, which are much faster to format as integers.
            _ if (value as i32 as f64) == value || (value as u64 as f64) == value && value < 1e18 => {
                writeln!(self.text, "{}", value as i64)
            }
            _ => writeln!(self.text, "{}", go_compat::float::Decimal(value)),
        };
    }

    /// Adds a value without labels.
    pub fn add_unlabeled(&mut self, value: f64) {
        self.add(&[], value);
    }

    /// Appends complete families that are already encoded.
    pub fn append(&mut self, text: &str) {
        self.mark();
        self.runs.push((self.text.len(), self.names.len()));
        self.names.push(0..0);
        self.text.push_str(text);
    }

    /// Ends the current family and returns the current position.
    pub fn mark(&mut self) -> Checkpoint {
        if std::mem::take(&mut self.is_header_only)
            && let Some((start, _)) = self.runs.pop()
        {
            self.text.truncate(start);
            self.names.pop();
        }
        Checkpoint([self.text.len(), self.names.len(), self.runs.len()])
    }

    /// Discards everything that was written after the mark.
    pub fn roll_back_to(&mut self, Checkpoint([text, names, runs]): Checkpoint) {
        self.is_header_only = false;
        self.text.truncate(text);
        self.names.truncate(names);
        self.runs.truncate(runs);
    }

    /// Returns the text, with the lines of each family grouped together.
    #[must_use]
    pub fn finish(mut self) -> String {
        self.mark();
        if self.runs.is_sorted_by_key(|(_, family)| family) {
            return self.text;
        }
        let ends = self.runs.iter().skip(1).map(|(start, _)| *start).chain([self.text.len()]);
        let mut runs: Vec<_> =
            self.runs.iter().zip(ends).map(|(&(start, family), end)| (family, start..end)).collect();
        runs.sort_by_key(|(family, _)| *family);
        runs.into_iter().map(|(_, run)| &self.text[run]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_families_and_omits_empty_or_rolled_back_ones() {
        let mut page = Page::default();
        page.counter("a_total", "A.").add(&[("of", "\"1\"\n")], 1e12);
        page.gauge("empty", "Nothing.");
        page.get_or_create("b", "B.", Kind::Gauge).add_unlabeled(-0.5);
        let mark = page.mark();
        page.get_or_create("a_total", "A.", Kind::Counter).add(&[("of", "lost")], 1.0);
        page.gauge("c", "Lost.").add_unlabeled(1.0);
        page.roll_back_to(mark);
        page.append("d 1\n");
        page.get_or_create("a_total", "A.", Kind::Counter).add(&[("of", "2"), ("and", "")], f64::INFINITY);
        page.get_or_create("c", "Nothing.", Kind::Gauge);
        assert_eq!(
            page.finish(),
            "# HELP a_total A.\n# TYPE a_total counter\na_total{of=\"\\\"1\\\"\\n\"} 1000000000000\n\
             a_total{of=\"2\",and=\"\"} +Inf\n# HELP b B.\n# TYPE b gauge\nb -0.5\nd 1\n"
        );
    }
}
