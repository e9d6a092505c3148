//! Matches `_created` lines to their series. A `_created` line follows the samples of its metric, so samples
//! are kept pending until it arrives.
//!
//! Prometheus looks ahead from each sample (`OpenMetricsParser.StartTimestamp`) and considers only the
//! family's next `_created` line. That line matches if its name without the suffix has the length of the
//! family name and is a prefix of the sample's name, and if its labels are written identically and in the
//! same order, ignoring `le` for histograms and `quantile` for summaries.
//!
//! Equivalently, a `_created` line applies to the matching samples since the previous `_created` or metadata
//! line. The compared texts have already been lexed, so this module does not validate them.

use std::ops::Range;

use model::MetricType;

use super::tail::milliseconds;
use crate::series::{quoted_end, skip_while, value_end};

/// The maximum number of samples between a series and its `_created` line. A typical histogram has twenty.
const MAX_PENDING: usize = 4096;

/// The maximum total size of the pending series texts.
const MAX_PENDING_BYTES: usize = 1 << 20;

const SUFFIX: &[u8] = b"_created";

/// Returns whether metrics of this type have a start timestamp.
pub(crate) fn has_start_timestamp(kind: MetricType) -> bool {
    matches!(kind, MetricType::Counter | MetricType::Histogram | MetricType::Summary)
}

/// Returns whether the series name ends with `_created`. The text need not be a valid series.
pub(crate) fn is_created(series: &[u8]) -> bool {
    name(series).ends_with(SUFFIX)
}

/// The samples that wait for their `_created` line.
#[derive(Debug, Default)]
pub(crate) struct StartTimestamps {
    /// The length of the most recent family name.
    family_len: usize,
    /// The rows and the ranges of their texts. The first `copied` ranges refer to `texts`, the others to the
    /// current input.
    pending: Vec<(u32, Range<usize>)>,
    copied: usize,
    texts: Vec<u8>,
    bytes: usize,
    /// The type and time of the `_created` line that matched the previous sample. It also applies to
    /// following samples that match.
    last: Option<(MetricType, i64)>,
    last_text: Vec<u8>,
}

impl StartTimestamps {
    pub(crate) fn reset(&mut self) {
        self.clear_pending();
        self.last = None;
        self.family_len = 0;
    }

    /// Handles a metadata line whose family name has length `len`.
    pub(crate) fn family(&mut self, len: usize) {
        self.clear_pending();
        self.family_len = len;
    }

    /// Handles a sample of a type without a start timestamp.
    #[inline]
    pub(crate) fn skip(&mut self) {
        self.last = None;
    }

    /// Handles a sample whose series is at `series` in the current input `text`. Returns its start timestamp
    /// if an earlier `_created` line applies to it.
    pub(crate) fn sample(
        &mut self,
        row: u32,
        text: &[u8],
        series: Range<usize>,
        kind: MetricType,
    ) -> Option<i64> {
        if let Some((last_kind, timestamp)) = self.last {
            let last = Created::new(&self.last_text, last_kind);
            if last.is_some_and(|last| last.matches(&text[series.clone()], kind, self.family_len)) {
                return Some(timestamp);
            }
            self.last = None;
        }
        if self.pending.len() == MAX_PENDING || self.bytes + series.len() > MAX_PENDING_BYTES {
            self.clear_pending();
        }
        self.bytes += series.len();
        self.pending.push((row, series));
        None
    }

    /// Returns the end of a `_created` line's series if it is written like the previous sample, which avoids
    /// lexing it.
    pub(crate) fn known_end(&self, text: &[u8], line: &[u8]) -> Option<usize> {
        let (_, range) = self.pending.last()?;
        let previous = self.text(self.pending.len() - 1, range, text);
        let (family, previous) = previous.split_at_checked(self.family_len)?;
        let labels = &previous[memchr::memchr(b'{', previous).unwrap_or(previous.len())..];
        let bare = !family.is_empty() && !family.contains(&b'{');
        if !bare {
            return None;
        }
        let rest = line.strip_prefix(family)?.strip_prefix(SUFFIX)?.strip_prefix(labels)?;
        (rest.first() == Some(&b' ')).then(|| line.len() - rest.len())
    }

    /// Handles a `_created` line, and calls `emit` for each pending row that it matches.
    pub(crate) fn created(
        &mut self,
        text: &[u8],
        series: &[u8],
        kind: MetricType,
        seconds: f64,
        mut emit: impl FnMut(u32, i64),
    ) {
        let Some(created) = Created::new(series, kind) else { return };
        let timestamp = milliseconds(seconds).unwrap_or(0);
        let mut last_matched = None;
        for (index, (row, range)) in self.pending.iter().enumerate() {
            let matched = created.matches(self.text(index, range, text), kind, self.family_len);
            if matched && timestamp != 0 {
                emit(*row, timestamp);
            }
            last_matched = Some(matched);
        }
        if let Some(last_matched) = last_matched {
            self.last = (last_matched && timestamp > 0).then_some((kind, timestamp));
            self.last_text.clear();
            self.last_text.extend_from_slice(series);
        }
        self.clear_pending();
    }

    /// Copies the pending series out of `text` before that input is released.
    pub(crate) fn copy_pending(&mut self, text: &[u8]) {
        for (_, range) in &mut self.pending[self.copied..] {
            let start = self.texts.len();
            self.texts.extend_from_slice(&text[range.clone()]);
            *range = start..self.texts.len();
        }
        self.copied = self.pending.len();
    }

    fn text<'a>(&'a self, index: usize, range: &Range<usize>, text: &'a [u8]) -> &'a [u8] {
        if index < self.copied { &self.texts[range.clone()] } else { &text[range.clone()] }
    }

    fn clear_pending(&mut self) {
        self.pending.clear();
        self.texts.clear();
        (self.copied, self.bytes) = (0, 0);
    }
}

/// A `_created` line's series.
#[derive(Clone, Copy)]
struct Created<'a> {
    /// The name without the suffix.
    family: &'a [u8],
    labels: Labels<'a>,
    /// Whether the name precedes the braces.
    bare: bool,
    kind: MetricType,
}

impl<'a> Created<'a> {
    fn new(series: &'a [u8], kind: MetricType) -> Option<Self> {
        Some(Self {
            family: name(series).strip_suffix(SUFFIX)?,
            labels: Labels::new(series),
            bare: is_bare(series),
            kind,
        })
    }

    /// Returns whether this line applies to `series`, whose family name has length `family_len`.
    fn matches(self, series: &[u8], kind: MetricType, family_len: usize) -> bool {
        if family_len != self.family.len() || !name(series).starts_with(self.family) {
            return false;
        }
        let sample_labels = Labels::new(series);
        let created_labels = self.labels;
        if sample_labels.rest == created_labels.rest {
            return true;
        }
        let differ = self.bare
            && is_bare(series)
            && definitely_differ(sample_labels.rest, created_labels.rest, part_label(kind));
        !differ && sample_labels.without(kind).eq(created_labels.without(self.kind))
    }
}

fn is_bare(series: &[u8]) -> bool {
    series.first() != Some(&b'{')
}

/// Returns true if two label lists certainly differ, without lexing them. This covers the common case of
/// consecutive series with different label values.
fn definitely_differ(sample_labels: &[u8], created_labels: &[u8], part_label: Option<&[u8]>) -> bool {
    let Some(pos) = sample_labels.iter().zip(created_labels).position(|(a, b)| a != b) else {
        return false;
    };
    // The prefixes are equal, so both offsets are in a name or both are in a value. Differences in notation
    // alone do not involve alphanumeric characters.
    if !sample_labels[pos].is_ascii_alphanumeric() || !created_labels[pos].is_ascii_alphanumeric() {
        return false;
    }
    let Some(part_label) = part_label else { return true };
    // The offset is in a value, unless this quote closes a value that ends with `=`.
    let Some(quote) = memchr::memrchr(b'"', &sample_labels[..pos]) else { return false };
    let label = sample_labels[..quote]
        .strip_suffix(b"=")
        .filter(|_| !matches!(sample_labels[quote + 1], b',' | b'}'));
    // A quoted name requires lexing.
    label.is_some_and(|label| !label.ends_with(part_label) && !label.ends_with(b"\""))
}

/// Returns the label that distinguishes the series of one metric of this type.
fn part_label(kind: MetricType) -> Option<&'static [u8]> {
    match kind {
        MetricType::Histogram => Some(b"le"),
        MetricType::Summary => Some(b"quantile"),
        _ => None,
    }
}

/// Returns the metric name as written, without quotes.
fn name(series: &[u8]) -> &[u8] {
    if is_bare(series) {
        return &series[..memchr::memchr(b'{', series).unwrap_or(series.len())];
    }
    let mut labels = Labels::new(series);
    labels.find(|(_, value)| value.is_none()).map_or(&[], |(name, _)| name)
}

/// Iterates over the braces of an already lexed series. It yields label names with their values, and a quoted
/// metric name without a value.
#[derive(Clone, Copy)]
struct Labels<'a> {
    rest: &'a [u8],
}

impl<'a> Labels<'a> {
    fn new(series: &'a [u8]) -> Self {
        Self { rest: &series[memchr::memchr(b'{', series).map_or(series.len(), |brace| brace + 1)..] }
    }

    /// Yields only the labels, without the `le` or `quantile` label of this metric type.
    fn without(self, kind: MetricType) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> {
        let part_label = part_label(kind);
        self.filter(move |(name, value)| value.is_some() && Some(*name) != part_label)
    }

    fn take(&mut self, end: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(end)?;
        self.rest = rest;
        Some(taken)
    }
}

impl<'a> Iterator for Labels<'a> {
    type Item = (&'a [u8], Option<&'a [u8]>);

    fn next(&mut self) -> Option<Self::Item> {
        let name = match self.rest.first()? {
            b'}' => return None,
            b'"' => unquoted(self.take(quoted_end(self.rest, 0).ok()?)?),
            _ => self.take(skip_while(self.rest, 0, |byte| byte != b'='))?,
        };
        let mut value = None;
        if self.rest.starts_with(b"=\"") {
            self.rest = &self.rest[1..];
            value = Some(unquoted(self.take(value_end::<false>(self.rest, 0).ok()?)?));
        }
        match self.rest.split_first() {
            Some((b',', rest)) => self.rest = rest,
            Some((b'}', _)) => {}
            _ => return None, // not a valid series
        }
        Some((name, value))
    }
}

fn unquoted(text: &[u8]) -> &[u8] {
    text.get(1..text.len() - 1).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn name_is_found_in_any_position() {
        let cases: [(&[u8], &[u8]); 6] = [
            (b"a_b", b"a_b"),
            (b"a{b=\"{\"}", b"a"),
            (b"{\"a.b\"}", b"a.b"),
            (b"{c=\"d\",\"a\\\"b\",}", b"a\\\"b"),
            (b"{\"c\"=\"}\",\"a{b\"}", b"a{b"),
            (b"{\"a\",c=\"d\"}", b"a"),
        ];
        for (series, expected) in cases {
            assert_eq!(name(series), expected, "{}", String::from_utf8_lossy(series));
        }
    }

    #[test]
    fn created_lines_are_detected_by_suffix() {
        for series in
            ["a_created", "_created{}", "a_created{b=\"c\"}", "{\"a_created\"}", "{b=\"c\",\"a.b_created\"}"]
        {
            assert!(is_created(series.as_bytes()), "{series}");
        }
        for series in [
            "created",
            "a_created_at",
            "a{b=\"_created\"}",
            "{\"a\",b=\"_created\"}",
            "{\"a_created\"=\"b\",\"a\"}",
        ] {
            assert!(!is_created(series.as_bytes()), "{series}");
        }
        for text in ["", "{", "{\"", "{\"a", "{a", "{a=", "{a=b", "{a=\"", "{a=\"b\"", "{}", "{=,=}"] {
            assert!(!is_created(text.as_bytes()), "invalid series must not match: {text}");
        }
    }

    #[test]
    fn created_line_matching_previous_sample_skips_lexing() {
        let end = |previous: &str, family: usize, line: &str| {
            let mut starts = StartTimestamps::default();
            starts.family(family);
            starts.sample(0, previous.as_bytes(), 0..previous.len(), MetricType::Counter);
            starts.known_end(previous.as_bytes(), line.as_bytes())
        };
        assert_eq!(end("a_total{b=\"c\"}", 1, "a_created{b=\"c\"} 1\n"), Some(16));
        assert_eq!(end("a_total", 1, "a_created 1\n"), Some(9));
        for (previous, family, line) in [
            ("a_total{b=\"c\"}", 1, "a_created{b=\"d\"} 1\n"),
            ("a_total{b=\"c\"}", 1, "a_created{b=\"c\"}1\n"),
            ("a_total{b=\"c\"}", 1, "b_created{b=\"c\"} 1\n"),
            ("a_total{b=\"c\"}", 2, "a_created{b=\"c\"} 1\n"),
            ("a_total{b=\"c\"}", 9, "a_created{b=\"c\"} 1\n"),
            ("a_total{b=\"c\"}", 0, "_created{b=\"c\"} 1\n"),
            ("{\"a\"}", 1, "{_created 1\n"),
            ("a_total", 1, "a_created{} 1\n"),
        ] {
            assert_eq!(end(previous, family, line), None, "{previous} {line}");
        }
    }

    #[test]
    fn pending_series_survive_chunk_boundaries() {
        let mut starts = StartTimestamps::default();
        starts.family(1);
        starts.sample(3, b"xx a_x{b=\"c\"} 1\n", 3..13, MetricType::Counter);
        starts.copy_pending(b"xx a_x{b=\"c\"} 1\n");
        starts.sample(4, b"a_y{b=\"c\"} 1\n", 0..10, MetricType::Counter);
        let mut events = Vec::new();
        starts.created(
            b"a_y{b=\"c\"} 1\n",
            b"a_created{b=\"c\"}",
            MetricType::Counter,
            1.5,
            |row, timestamp| events.push((row, timestamp)),
        );
        assert_eq!(events, [(3, 1500), (4, 1500)]);
    }

    fn labels() -> impl Strategy<Value = String> {
        let name = prop::sample::select(vec!["a", "le", "\"le\"", "le2", "xle", "\"a\""]);
        let value = prop::sample::select(vec!["", "1", "2", "12", "=", ",", "}", "\\\"", "1=", "a=\\\"2"]);
        prop::collection::vec((name, value), 0..4).prop_map(|labels| {
            let labels: Vec<String> =
                labels.iter().map(|(name, value)| format!("{name}=\"{value}\"")).collect();
            labels.join(",") + "}"
        })
    }

    #[test]
    fn quote_distinguishes_value_from_name() {
        let differ = |sample_labels: &str, created_labels: &str| {
            definitely_differ(
                sample_labels.as_bytes(),
                created_labels.as_bytes(),
                part_label(MetricType::Histogram),
            )
        };
        assert!(differ("a=\"1\",le=\"2\"}", "a=\"2\"}"));
        assert!(differ("a=\"b=1\"}", "a=\"b=2\"}"));
        // The first difference is in a name, and is caused only by `le`.
        assert!(!differ("a=\"b=\",le=\"1\",m=\"2\"}", "a=\"b=\",m=\"2\"}"));
        assert!(!differ("\"le\"=\"1\"}", "\"le\"=\"2\"}"));
        assert!(!differ("le=\"1\"}", "le=\"2\"}"));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4000))]
        #[test]
        fn definitely_differ_has_no_false_positives(sample_labels in labels(), created_labels in labels(), counter in any::<bool>()) {
            let kind = if counter { MetricType::Counter } else { MetricType::Histogram };
            if definitely_differ(sample_labels.as_bytes(), created_labels.as_bytes(), part_label(kind)) {
                let (sample_labels, created_labels) = (Labels { rest: sample_labels.as_bytes() }, Labels { rest: created_labels.as_bytes() });
                prop_assert!(!sample_labels.without(kind).eq(created_labels.without(kind)));
            }
        }
    }
}
