//! Parses the text format as Alloy does for this component: like the `expfmt` parser, with legacy metric
//! names.
//!
//! It is stricter than the scrape parser in some respects (types must precede samples, and declarations must
//! not repeat) and more lenient in others (lines may be indented, and types are case-insensitive).

use std::collections::{HashMap, HashSet};

use component::exporter::{CowStr, Family, Kind, Metric, Points};

/// A parse error and its location.
#[derive(Debug, PartialEq, thiserror::Error)]
#[error("line {line}: {message}")]
pub(super) struct ParseError {
    /// The line number, starting at 1.
    line: usize,
    message: String,
}

/// Returns the families that have samples, in the order in which they appear.
pub(super) fn parse(text: &str) -> Result<Vec<Family>, ParseError> {
    let mut families = Families::default();
    for (number, line) in text.lines().enumerate() {
        let rest = trim_blanks(line);
        let result = match rest.strip_prefix('#') {
            Some(comment) => families.parse_comment(trim_blanks(comment)),
            None if rest.is_empty() => Ok(()),
            None => families.parse_sample(rest),
        };
        result.map_err(|message| ParseError { line: number + 1, message })?;
    }
    families.families.retain(|family| !family.metrics.is_empty());
    Ok(families.families)
}

/// The role of a sample within a summary or histogram, according to its name suffix.
#[derive(Clone, Copy, PartialEq)]
enum SampleRole {
    Value,
    Sum,
    Count,
}

#[derive(Default)]
struct Families {
    families: Vec<Family>,
    by_name: HashMap<String, usize>,
    /// The index of each summary or histogram, keyed by family and sorted labels.
    composite_indexes: HashMap<(usize, Vec<(CowStr, String)>), usize>,
}

impl Families {
    fn parse_comment(&mut self, comment: &str) -> Result<(), String> {
        let (keyword, rest) = split_word(comment);
        if !["HELP", "TYPE"].contains(&keyword) || trim_blanks(rest).is_empty() {
            return Ok(());
        }
        let (name, rest) = name(trim_blanks(rest)).ok_or("invalid metric name in comment")?;
        if rest.is_empty() {
            return Ok(());
        }
        if !rest.starts_with([' ', '\t']) {
            return Err("invalid metric name in comment".to_owned());
        }
        let (index, _) = self.resolve_family(&name)?;
        let family = &mut self.families[index];
        let text = trim_blanks(rest);
        match keyword {
            _ if text.is_empty() => {}
            "HELP" if family.help.is_some() => {
                return Err(format!("second HELP line for metric name {name:?}"));
            }
            "HELP" => family.help = Some(unescape(text)?.into()),
            _ if family.kind.is_some() => {
                return Err(format!(
                    "second TYPE line for metric name {name:?}, or TYPE reported after samples"
                ));
            }
            _ => {
                family.kind = Some(
                    Kind::parse(text.trim_end()).ok_or_else(|| format!("unknown metric type {text:?}"))?,
                )
            }
        }
        Ok(())
    }

    fn parse_sample(&mut self, line: &str) -> Result<(), String> {
        let mut labels = Vec::new();
        let mut rest = line;
        let mut metric = None;
        if !line.starts_with('{') {
            let (metric_name, after) = name(line).ok_or("invalid metric name")?;
            (metric, rest) = (Some(metric_name), trim_blanks(after));
        }
        if let Some(inside) = rest.strip_prefix('{') {
            rest = read_labels(inside, &mut metric, &mut labels)?;
        }
        let metric = metric.ok_or("invalid metric name")?;
        let (value, rest) = split_word(trim_blanks(rest));
        let value = exposition::parse_value(value.as_bytes())
            .map_err(|_| format!("expected float as value, got {value:?}"))?;
        let (timestamp, rest) = split_word(trim_blanks(rest));
        let timestamp = (!timestamp.is_empty()).then(|| {
            timestamp.parse().map_err(|_| format!("expected integer as timestamp, got {timestamp:?}"))
        });
        if !trim_blanks(rest).is_empty() {
            return Err(format!("spurious string after timestamp: {:?}", trim_blanks(rest)));
        }
        self.add(&metric, labels, value, timestamp.transpose()?)
    }

    /// Returns the family of a name and the sample's role in it. Creates the family if needed.
    fn resolve_family(&mut self, name: &str) -> Result<(usize, SampleRole), String> {
        if !is_valid_legacy_name(name, NameOf::Metric) {
            return Err(format!("invalid metric name {name:?}"));
        }
        if let Some(index) = self.by_name.get(name) {
            return Ok((*index, SampleRole::Value));
        }
        for (suffix, role) in
            [("_count", SampleRole::Count), ("_sum", SampleRole::Sum), ("_bucket", SampleRole::Value)]
        {
            let Some(index) = name
                .strip_suffix(suffix)
                .filter(|base| !base.is_empty())
                .and_then(|base| self.by_name.get(base))
            else {
                continue;
            };
            match self.families[*index].kind {
                Some(Kind::Histogram | Kind::GaugeHistogram) => return Ok((*index, role)),
                Some(Kind::Summary) if suffix != "_bucket" => return Ok((*index, role)),
                _ => {}
            }
        }
        let index = self.families.len();
        self.families.push(Family {
            name: name.to_owned().into(),
            help: None,
            kind: None,
            metrics: Vec::new(),
        });
        self.by_name.insert(name.to_owned(), index);
        Ok((index, SampleRole::Value))
    }

    fn add(
        &mut self,
        name: &str,
        mut labels: Vec<(CowStr, String)>,
        value: f64,
        timestamp: Option<i64>,
    ) -> Result<(), String> {
        let (index, role) = self.resolve_family(name)?;
        let family = &mut self.families[index];
        let kind = *family.kind.get_or_insert(Kind::Untyped);
        let Some(bound_label) = kind.distribution_label() else {
            family.metrics.push(Metric { labels, timestamp, points: Points::Single(value) });
            return Ok(());
        };
        let bound = match labels.iter().position(|(name, _)| name == bound_label) {
            None => None,
            Some(label) => {
                let text = labels.remove(label).1;
                let float = exposition::parse_value(text.as_bytes());
                Some(float.map_err(|_| {
                    format!("expected float as value for {bound_label:?} label, got {text:?}")
                })?)
            }
        };
        let mut sorted = labels.clone();
        sorted.sort();
        let metrics = &mut family.metrics;
        let metric = *self.composite_indexes.entry((index, sorted)).or_insert_with(|| {
            metrics.push(Metric {
                labels,
                timestamp: None,
                points: Points::Distribution { parts: Vec::new(), sum: 0.0, count: 0.0 },
            });
            metrics.len() - 1
        });
        let metric = &mut metrics[metric];
        metric.timestamp = timestamp.or(metric.timestamp);
        let Points::Distribution { parts, sum, count } = &mut metric.points else { return Ok(()) };
        if kind != Kind::Summary && role != SampleRole::Sum && value < 0.0 {
            return Err(format!("negative bucket population or count for histogram {:?}", family.name));
        }
        match (role, bound) {
            (SampleRole::Sum, _) => *sum = value,
            (SampleRole::Count, _) => *count = if kind == Kind::Summary { value.trunc() } else { value },
            (SampleRole::Value, Some(bound)) if !bound.is_nan() => parts.push((bound, value)),
            (SampleRole::Value, _) => {} // Ignore a sample without a valid bound or quantile.
        }
        Ok(())
    }
}

/// Reads labels up to the closing brace, including the metric name in `{"name", a="b"}`. Returns the
/// remaining input.
fn read_labels<'a>(
    mut rest: &'a str,
    metric: &mut Option<String>,
    labels: &mut Vec<(CowStr, String)>,
) -> Result<&'a str, String> {
    let mut names = HashSet::new();
    loop {
        rest = trim_blanks(rest);
        if let Some(after) = rest.strip_prefix('}') {
            return Ok(after);
        }
        let (label, after) = name(rest).ok_or("invalid label name")?;
        let after = trim_blanks(after);
        rest = match after.strip_prefix('=') {
            Some(after) => {
                if label == "__name__" {
                    return Err("label name \"__name__\" is reserved".to_owned());
                }
                if !is_valid_legacy_name(&label, NameOf::Label) {
                    return Err(format!("invalid label name {label:?}"));
                }
                if !names.insert(label.clone()) {
                    return Err(format!("duplicate label names: {label:?}"));
                }
                let quoted =
                    trim_blanks(after).strip_prefix('"').ok_or("expected '\"' at start of label value")?;
                let (value, after) = read_quoted(quoted)?;
                labels.push((label.into(), value));
                trim_blanks(after)
            }
            None if metric.is_none() && after.starts_with([',', '}']) => {
                *metric = Some(label);
                after
            }
            None => return Err(format!("expected '=' after label name {label:?}")),
        };
        match rest.strip_prefix(',') {
            Some(after) => rest = after,
            None if rest.starts_with('}') => {}
            None => return Err("unexpected end of label value".to_owned()),
        }
    }
}

/// Reads a string up to its closing quote, and returns it with the remaining input.
fn read_quoted(rest: &str) -> Result<(String, &str), String> {
    let mut value = String::new();
    let mut characters = rest.char_indices();
    while let Some((index, character)) = characters.next() {
        match character {
            '"' => return Ok((value, &rest[index + 1..])),
            '\\' => match characters.next() {
                Some((_, 'n')) => value.push('\n'),
                Some((_, escaped @ ('"' | '\\'))) => value.push(escaped),
                Some((_, other)) => return Err(format!("invalid escape sequence '\\{other}'")),
                None => break,
            },
            other => value.push(other),
        }
    }
    Err("unterminated quoted string".to_owned())
}

/// Reads a quoted or unquoted name, and returns it with the remaining input.
fn name(text: &str) -> Option<(String, &str)> {
    if let Some(quoted) = text.strip_prefix('"') {
        return read_quoted(quoted).ok();
    }
    let end = text.find(|c: char| !(c.is_ascii_alphanumeric() || c == '_' || c == ':')).unwrap_or(text.len());
    (end > 0 && !text.starts_with(|c: char| c.is_ascii_digit()))
        .then(|| (text[..end].to_owned(), &text[end..]))
}

/// What a name belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NameOf {
    Metric,
    Label,
}

/// Returns whether a name is valid in the legacy scheme. Only metric names may contain colons.
fn is_valid_legacy_name(name: &str, owner: NameOf) -> bool {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || c == '_' || (owner == NameOf::Metric && c == ':');
    !name.is_empty() && name.chars().all(is_valid) && !name.starts_with(|c: char| c.is_ascii_digit())
}

/// Resolves the escape sequences in a help text.
fn unescape(text: &str) -> Result<String, String> {
    let mut out = String::with_capacity(text.len());
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match (character, if character == '\\' { characters.next() } else { None }) {
            ('\\', Some('n')) => out.push('\n'),
            ('\\', Some(escaped @ ('\\' | '"'))) => out.push(escaped),
            ('\\', Some(other)) => return Err(format!("invalid escape sequence '\\{other}'")),
            ('\\', None) => {}
            (other, _) => out.push(other),
        }
    }
    Ok(out)
}

/// Strips leading spaces and tabs.
fn trim_blanks(text: &str) -> &str {
    text.trim_start_matches([' ', '\t'])
}

/// Splits at the next space or tab.
fn split_word(text: &str) -> (&str, &str) {
    text.split_at(text.find([' ', '\t']).unwrap_or(text.len()))
}

/// Fuzzing entry point for the parser of text files.
pub fn fuzz(text: &str) {
    drop(parse(text));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_single_family(text: &str) -> Family {
        let mut families = parse(text).unwrap();
        assert_eq!(families.len(), 1, "{families:?}");
        families.remove(0)
    }

    fn failure(text: &str) -> String {
        parse(text).unwrap_err().to_string()
    }

    fn labels(pairs: &[(&str, &str)]) -> Vec<(CowStr, String)> {
        pairs.iter().map(|(name, value)| ((*name).to_owned().into(), (*value).to_owned())).collect()
    }

    #[test]
    fn samples_keep_labels_values_and_timestamps() {
        let family = parse_single_family(
            "\n  # HELP m It \\\\ helps.\\nReally.\n\t# TYPE m CoUnTeR\n m{ b = \"x\\\"y\\\\\\n\" , a=\"1\", } 3 1395066363000\nm 1e2\n",
        );
        assert_eq!((&*family.name, family.kind), ("m", Some(Kind::Counter)));
        assert_eq!(family.help.as_deref(), Some("It \\ helps.\nReally."));
        let first = Metric {
            labels: labels(&[("b", "x\"y\\\n"), ("a", "1")]),
            timestamp: Some(1_395_066_363_000),
            points: Points::Single(3.0),
        };
        assert_eq!(
            family.metrics,
            [first, Metric { labels: vec![], timestamp: None, points: Points::Single(100.0) }]
        );
    }

    #[test]
    fn type_defaults_to_untyped_and_empty_families_are_omitted() {
        assert_eq!(
            parse_single_family(
                "# TYPE lonely gauge\nsomething_weird{problem=\"division by zero\"} +Inf -3982045"
            )
            .kind,
            Some(Kind::Untyped)
        );
        assert!(parse("# just a comment\n#\n# HELP\n# TYPE m\n").unwrap().is_empty());
    }

    #[test]
    fn histogram_samples_are_grouped_regardless_of_label_order() {
        let text = "# TYPE h histogram\nh_bucket{a=\"1\",le=\"0.5\",b=\"2\"} 3\nh_bucket{b=\"2\",a=\"1\",le=\"+Inf\"} 4\nh_sum{a=\"1\",b=\"2\"} 9.5\n\
                    h_count{b=\"2\",a=\"1\"} 4\nh_count 1\n";
        let family = parse_single_family(text);
        assert_eq!(family.metrics.len(), 2);
        let points =
            Points::Distribution { parts: vec![(0.5, 3.0), (f64::INFINITY, 4.0)], sum: 9.5, count: 4.0 };
        assert_eq!(
            family.metrics[0],
            Metric { labels: labels(&[("a", "1"), ("b", "2")]), timestamp: None, points }
        );
    }

    #[test]
    fn summary_samples_are_grouped_without_buckets() {
        let text =
            "# TYPE s summary\ns{quantile=\"0.5\"} 4773\ns_sum 1.7e+07\ns_count 2693\ns_bucket{le=\"1\"} 5\n";
        let families = parse(text).unwrap();
        let points = Points::Distribution { parts: vec![(0.5, 4773.0)], sum: 1.7e7, count: 2693.0 };
        assert_eq!(families[0].metrics, [Metric { labels: vec![], timestamp: None, points }]);
        assert_eq!((&*families[1].name, families[1].kind), ("s_bucket", Some(Kind::Untyped)));
    }

    #[test]
    fn quoted_metric_name_is_allowed_inside_braces() {
        assert_eq!(parse_single_family("{\"m\", a=\"1\"} 2").name, "m");
        assert_eq!(parse_single_family("{a=\"1\", \"m\"} 2").metrics[0].labels, labels(&[("a", "1")]));
    }

    #[test]
    fn parse_errors_include_the_line_number() {
        for (text, line, part) in [
            ("m 1\nm{a=\"1\"} 1027 1395066363000 123\n", 2, "spurious string"),
            ("m one", 1, "expected float"),
            ("m", 1, "expected float"),
            ("m 1 soon", 1, "expected integer"),
            ("m{a=1} 1", 1, "start of label value"),
            ("m{a=\"1} 1", 1, "unterminated quoted string"),
            ("m{a=\"1\" b=\"2\"} 1", 1, "unexpected end of label value"),
            ("m{a=\"1\",a=\"2\"} 1", 1, "duplicate label"),
            ("m{a} 1", 1, "expected '='"),
            ("m{a=\"\\x\"} 1", 1, "escape"),
            ("m{__name__=\"x\"} 1", 1, "reserved"),
            ("m{a:b=\"x\"} 1", 1, "invalid label name"),
            ("{a=\"1\"} 1", 1, "invalid metric name"),
            ("{\"a b\"} 1", 1, "invalid metric name"),
            ("1m 2", 1, "invalid metric name"),
            ("# TYPE m gauge\n# TYPE m gauge", 2, "second TYPE"),
            ("m 1\n# TYPE m gauge", 2, "TYPE reported after samples"),
            ("# HELP m a\n# HELP m b", 2, "second HELP"),
            ("# TYPE m whatever", 1, "unknown metric type"),
            ("# TYPE m{ gauge", 1, "invalid metric name in comment"),
            ("# TYPE h histogram\nh_bucket{le=\"x\"} 1", 2, "\"le\""),
            ("# TYPE h histogram\nh_bucket{le=\"1\"} -1", 2, "negative"),
        ] {
            let failure = failure(text);
            assert!(
                failure.starts_with(&format!("line {line}: ")) && failure.contains(part),
                "{text:?}: {failure}"
            );
        }
    }

    /// A quadratic search needs five billion comparisons for this line.
    #[test]
    fn duplicate_among_many_labels_is_found() {
        let labels: Vec<String> = (0..100_000).map(|number| format!("l{number}=\"\"")).collect();
        let text = format!("m{{{},l0=\"\"}} 1\n", labels.join(","));
        assert!(parse(&text).is_err_and(|error| error.message.contains("duplicate label names")));
    }
}
