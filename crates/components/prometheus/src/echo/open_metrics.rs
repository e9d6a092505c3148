//! Formats a batch as OpenMetrics 1.0: samples are grouped by family, names have the suffixes that their
//! types require, and exemplars appear only where the format allows them
//! (<https://prometheus.io/docs/specs/om/open_metrics_spec/>).

use std::collections::{HashMap, HashSet};
use std::fmt::Write as _;

use go_compat::float::Decimal;
use model::labels::METRIC_NAME;
use model::{Batch, Counts, Exemplar, Histogram, Metadata, MetricType, SeriesRef};

use crate::text_format::{escape, format_seconds, is_legacy_name, write_series};

/// The samples of one family, by rows of the batch.
struct Family<'a> {
    name: &'a str,
    kind: MetricType,
    metadata: Option<&'a Metadata>,
    rows: Vec<(u32, SeriesRef<'a>)>,
}

/// The batch as text, up to and including `# EOF`.
pub(super) fn exposition(batch: &Batch) -> String {
    let mut text = String::new();
    for family in families(batch) {
        let name =
            if is_legacy_name(family.name) { family.name.to_owned() } else { format!("{:?}", family.name) };
        let _ = writeln!(text, "# TYPE {name} {}", family.kind.name()); // writing to a string cannot fail
        if let Some(metadata) = family.metadata {
            if !metadata.unit.is_empty() && family.name.ends_with(&format!("_{}", metadata.unit)) {
                let _ = writeln!(text, "# UNIT {name} {}", metadata.unit);
            }
            if !metadata.help.is_empty() {
                let _ = writeln!(text, "# HELP {name} {}", escape(&metadata.help));
            }
        }
        for (row, series) in &family.rows {
            write_row(&mut text, batch, &family, *row, *series);
        }
    }
    text.push_str("# EOF\n");
    text
}

/// Groups the samples by family, in order of first appearance.
fn families(batch: &Batch) -> Vec<Family<'_>> {
    let is_bucket = |series: &SeriesRef<'_>| series.get("le").is_some();
    let buckets = batch
        .layout
        .iter()
        .filter(is_bucket)
        .filter_map(|series| series.metric_name().strip_suffix("_bucket"));
    let histograms: HashSet<&str> = buckets.collect();
    let mut families: Vec<Family<'_>> = Vec::new();
    let mut by_name: HashMap<&str, usize> = HashMap::new();
    for (row, series) in (0..).zip(batch.layout.iter()) {
        let is_native = batch.details.as_ref().is_some_and(|details| details.histogram(row).is_some());
        let metric_name = series.metric_name();
        let (name, kind) =
            if is_native { (metric_name, MetricType::Histogram) } else { family_of(series, &histograms) };
        // A `_created` series belongs to the family that it describes.
        let family_index = metric_name.strip_suffix("_created").and_then(|stem| by_name.get(stem));
        let family_index = family_index
            .filter(|index| !matches!(families[**index].kind, MetricType::Gauge | MetricType::Unknown))
            .copied();
        let index = family_index.unwrap_or_else(|| {
            *by_name.entry(name).or_insert_with(|| {
                let metadata = series.metadata().map(|metadata| &**metadata);
                families.push(Family { name, kind, metadata, rows: Vec::new() });
                families.len() - 1
            })
        });
        families[index].rows.push((row, series));
    }
    families
}

/// Returns the family name and type of a series. If the name lacks the suffix that its type requires, the
/// type is unknown, as in Prometheus' encoder. Without metadata, the type is inferred from the name.
fn family_of<'a>(series: SeriesRef<'a>, histograms: &HashSet<&str>) -> (&'a str, MetricType) {
    let name = series.metric_name();
    let stem = |suffixes: &[&str]| {
        suffixes.iter().find_map(|suffix| name.strip_suffix(suffix)).filter(|stem| !stem.is_empty())
    };
    let kind = series.metadata().map_or(MetricType::Unknown, |metadata| metadata.kind);
    let family = match kind {
        MetricType::Counter => stem(&["_total"]),
        MetricType::Info => stem(&["_info"]),
        MetricType::Gauge => Some(name),
        MetricType::StateSet => series.get(name).map(|_| name),
        MetricType::Histogram => stem(&["_bucket", "_sum", "_count"]),
        MetricType::GaugeHistogram => stem(&["_bucket", "_gsum", "_gcount"]),
        MetricType::Summary => Some(stem(&["_sum", "_count"]).unwrap_or(name)),
        MetricType::Unknown => {
            if let Some(family) =
                stem(&["_bucket", "_sum", "_count"]).filter(|family| histograms.contains(family))
            {
                return (family, MetricType::Histogram);
            }
            return stem(&["_total"])
                .map_or((name, MetricType::Unknown), |family| (family, MetricType::Counter));
        }
    };
    family.map_or((name, MetricType::Unknown), |family| (family, kind))
}

fn write_row(text: &mut String, batch: &Batch, family: &Family<'_>, row: u32, series: SeriesRef<'_>) {
    let timestamp = batch.timestamp_of(row as usize);
    let details = batch.details.as_deref();
    let exemplar = details.and_then(|details| details.exemplars(row).last()).map(|(_, exemplar)| exemplar);
    let (name, labels) = (series.metric_name(), || series.iter().filter(|(name, _)| *name != METRIC_NAME));
    if let Some(histogram) = details.and_then(|details| details.histogram(row)) {
        // The format has no native histograms. As in Prometheus' encoder, their buckets are omitted.
        let count = Decimal(count(histogram)).to_string();
        write_sample(
            text,
            &format!("{name}_bucket"),
            labels().chain([("le", "+Inf")]),
            &count,
            timestamp,
            exemplar,
        );
        write_sample(text, &format!("{name}_count"), labels(), &count, timestamp, None);

        let sum = Decimal(histogram.sum).to_string();
        write_sample(text, &format!("{name}_sum"), labels(), &sum, timestamp, None);
    } else {
        let exemplar = exemplar.filter(|_| match family.kind {
            MetricType::Counter => name.ends_with("_total"),
            MetricType::Histogram | MetricType::GaugeHistogram => name.ends_with("_bucket"),
            _ => false,
        });

        let value = Decimal(batch.values[row as usize]).to_string();
        write_sample(text, name, labels(), &value, timestamp, exemplar);
    }
    let has_created_line = match family.kind {
        MetricType::Counter => name.ends_with("_total"),
        MetricType::Histogram | MetricType::Summary => name == family.name || name.ends_with("_count"),
        _ => false,
    };
    if let Some(created) = details.and_then(|details| details.created(row))
        && has_created_line
        && series.get("quantile").is_none()
    {
        write_sample(
            text,
            &format!("{}_created", family.name),
            labels(),
            &format_seconds(created),
            timestamp,
            None,
        );
    }
}

fn write_sample<'a>(
    text: &mut String,
    name: &str,
    labels: impl Iterator<Item = (&'a str, &'a str)>,
    value: &str,
    timestamp: i64,
    exemplar: Option<&Exemplar>,
) {
    write_series(text, name, labels);
    let _ = write!(text, " {value} {}", format_seconds(timestamp));
    if let Some(exemplar) = exemplar {
        text.push_str(" # ");
        write_series(text, "", exemplar.labels.iter());
        if exemplar.labels.is_empty() {
            text.push_str("{}");
        }
        let _ = write!(text, " {}", Decimal(exemplar.value));
        if let Some(timestamp_ms) = exemplar.timestamp {
            let _ = write!(text, " {}", format_seconds(timestamp_ms));
        }
    }
    text.push('\n');
}

fn count(histogram: &Histogram) -> f64 {
    match &histogram.counts {
        Counts::Integer { count, .. } => *count as f64,
        Counts::Float { count, .. } => *count,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use exposition::{Format, LabelBuffer, Parser, Series, Visitor};
    use model::{Details, LayoutBuilder};

    use super::*;

    type Pairs<'a> = &'a [(&'a str, &'a str)];

    fn batch(series: &[(Pairs<'_>, Option<MetricType>, f64)]) -> Batch {
        let mut layout = LayoutBuilder::default();
        for (labels, kind, _) in series {
            let metadata = kind.map(|kind| {
                Metadata { kind, help: "It \"helps\".\n".into(), ..Metadata::default() }.shared()
            });
            layout.push_with_metadata(labels.iter().copied(), metadata.as_ref()).unwrap();
        }
        let values: Vec<f64> = series.iter().map(|(.., value)| *value).collect();
        Batch::new(1, Arc::new(layout.finish()), 1500, values)
    }

    /// Parses the output into names, values and timestamps.
    #[derive(Default)]
    struct ParsedLines(Vec<String>);

    impl Visitor for ParsedLines {
        type Error = String;

        fn learn(&mut self, series: Series<'_>) -> Result<u32, String> {
            let mut labels = LabelBuffer::default();
            series.labels(&mut labels).map_err(|error| format!("{error:?}"))?;
            self.0.push(labels.iter().map(|(name, value)| format!("{name}={value} ")).collect());
            Ok(self.0.len() as u32 - 1)
        }

        fn sample(&mut self, row: u32, value: f64, timestamp: Option<i64>) -> Result<(), String> {
            self.0[row as usize] += &format!("{value} {}", timestamp.unwrap_or(-1));
            Ok(())
        }

        fn exemplar(&mut self, row: u32, exemplar: Exemplar) {
            self.0[row as usize] +=
                &format!(" # {} {} {:?}", exemplar.labels, exemplar.value, exemplar.timestamp);
        }
    }

    fn read(text: &str) -> Vec<String> {
        let mut parser = Parser::default();
        let mut parsed = ParsedLines::default();
        parser.reset_for(Format::OpenMetrics { skip_created: false });
        parser
            .feed(text.as_bytes(), &mut parsed)
            .and_then(|()| parser.finish(&mut parsed))
            .unwrap_or_else(|error| panic!("{error}\n{text}"));
        parsed.0
    }

    #[test]
    fn samples_are_grouped_by_family_with_type_suffixes() {
        use MetricType::{Counter, Gauge};
        let text = exposition(&batch(&[
            (&[("__name__", "a_total"), ("x", "q\"\\\n")], Some(Counter), 1.0),
            (&[("__name__", "g")], Some(Gauge), f64::INFINITY),
            (&[("__name__", "a_total"), ("x", "2")], Some(Counter), 2.0),
            (&[("__name__", "bare")], Some(Counter), 3.0),
            (&[("__name__", "b_total")], None, 4.0),
            (&[("__name__", "a.b")], None, 5.0),
        ]));
        let help = "It \\\"helps\\\".\\n";
        assert_eq!(
            text,
            format!(
                "# TYPE a counter\n# HELP a {help}\na_total{{x=\"q\\\"\\\\\\n\"}} 1 1.500\na_total{{x=\"2\"}} 2 1.500\n\
                 # TYPE g gauge\n# HELP g {help}\ng +Inf 1.500\n# TYPE bare unknown\n# HELP bare {help}\nbare 3 1.500\n\
                 # TYPE b counter\nb_total 4 1.500\n# TYPE \"a.b\" unknown\n{{\"a.b\"}} 5 1.500\n# EOF\n"
            )
        );
        assert_eq!(read(&text).len(), 6);
    }

    #[test]
    fn exemplars_and_created_appear_only_where_allowed() {
        let exemplar = |row, timestamp| {
            (row, Exemplar { labels: [("trace_id", "t")].into_iter().collect(), value: 0.5, timestamp })
        };
        let series: [(Pairs<'_>, _, _); 5] = [
            (&[("__name__", "h_bucket"), ("le", "1.0")], None, 1.0),
            (&[("__name__", "h_bucket"), ("le", "+Inf")], None, 2.0),
            (&[("__name__", "h_count")], None, 2.0),
            (&[("__name__", "c_total")], None, 7.0),
            (&[("__name__", "g")], None, 1.0),
        ];
        let details = Details {
            exemplars: Box::new([exemplar(0, None), exemplar(3, Some(1250)), exemplar(4, None)]),
            created: Box::new([(0, 1000), (2, 1000), (3, 1000)]),
            ..Details::default()
        };
        let text = exposition(&batch(&series).with_details(details));
        assert_eq!(
            read(&text),
            [
                "__name__=h_bucket le=1.0 1 1500 # {trace_id=\"t\"} 0.5 None",
                "__name__=h_bucket le=+Inf 2 1500",
                "__name__=h_count 2 1500",
                "__name__=h_created 1 1500",
                "__name__=c_total 7 1500 # {trace_id=\"t\"} 0.5 Some(1250)",
                "__name__=c_created 1 1500",
                "__name__=g 1 1500",
            ]
        );
    }

    #[test]
    fn empty_batch_is_only_eof() {
        assert_eq!(exposition(&batch(&[])), "# EOF\n");
        assert_eq!([format_seconds(-1), format_seconds(1_700_000_000_042)], ["-0.001", "1700000000.042"]);
    }
}
