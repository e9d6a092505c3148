//! Converts lines to OTLP metrics. Lines in the two formats that Telegraf uses for Prometheus metrics keep
//! their type, and every other numeric field becomes a gauge.

use std::collections::BTreeMap;

use otlp::encode::{self, EncodedAttributes, Number, TimeRange};
use otlp::{Kind, MetricDataWriter, MetricKind, RequestWriter, Telemetry, Temporality};
use push_source::{Rejection, WorkingMemory};

use super::line::{Field, Line, Parser};
use super::tags::Tags;
use crate::connector::generated_telemetry;
use crate::expansion;
use crate::receiver::partial::{Decoded, SkippedItems};

/// The measurement of lines whose field keys are metric names.
const PROMETHEUS: &str = "prometheus";
/// The estimated memory of a data point without its name and tags.
const POINT_BYTES: usize = 64;
/// The estimated memory of a metric without its points, including the nodes of its maps.
const METRIC_BYTES: usize = 1024;
/// Memory is reserved in steps of this size.
const RESERVATION_STEP: usize = 64 << 10;

/// Converts the valid lines of a request body. `unit_nanos` is the unit of its timestamps.
pub(super) fn request(body: &[u8], unit_nanos: i64) -> Result<Decoded, Rejection> {
    let (mut working, limit) = (WorkingMemory::new(body.len()), expansion::limit(body.len()));
    // Senders do not retry a rejected batch, so invalid bytes are replaced. Each can expand to three bytes.
    if std::str::from_utf8(body).is_err() {
        working.reserve(3 * body.len())?;
    }
    let text = String::from_utf8_lossy(body);
    let (mut parser, mut groups, now) = (Parser::new(&text), Groups::new(), otlp::now());
    let (mut size, mut reserved) = (0_usize, 0_usize);
    let mut skipped = SkippedItems::default();
    let describe = |parser: &Parser<'_>, message: &str| format!("line {}: {message}", parser.line_number());

    while let Some(parsed) = parser.next_line().transpose() {
        let line = match parsed {
            Ok(line) => line,
            Err(message) => {
                skipped.add(|| describe(&parser, message))?;
                parser.skip_line();
                continue;
            }
        };

        let time = match line.timestamp.map(|timestamp| timestamp.checked_mul(unit_nanos)) {
            None => now,
            Some(Some(nanos)) => nanos as u64,
            Some(None) => {
                skipped.add(|| describe(&parser, "the timestamp is too large; check precision"))?;
                continue;
            }
        };

        let Tags { resource, scope, attributes, is_delta } =
            Tags::new(&line.tags, line.measurement == PROMETHEUS);
        // Every field repeats the measurement and the tags, so the output can be quadratic in the input.
        let point_bytes = POINT_BYTES + line.measurement.len() + attributes.size();
        size = size.saturating_add(line.fields.len().saturating_mul(point_bytes));
        if size > limit {
            return Err(expansion::exceeded(limit));
        }
        if size > reserved {
            let step = (size - reserved).max(RESERVATION_STEP);
            // The points exist twice while the request is encoded.
            working.reserve(2 * step)?;
            reserved += step;
        }
        let metrics = groups.entry((resource, scope)).or_default();
        let time_range = TimeRange { start: start_time(&line).unwrap_or(0), end: time };
        let known_metrics = metrics.len();
        let mut writer = LineWriter { metrics, attributes, is_delta, time_range };
        if let Err(message) = writer.add(&line) {
            skipped.add(|| describe(&parser, &message))?;
        }
        size += (writer.metrics.len() - known_metrics) * METRIC_BYTES;
    }
    Ok(Decoded { telemetry: encode_groups(groups), skipped })
}

/// Returns the start time that Telegraf's StatsD input adds.
fn start_time(line: &Line) -> Option<u64> {
    let Field::Text(text) = line.fields.get("start_time")? else { return None };
    u64::try_from(text.parse::<jiff::Timestamp>().ok()?.as_nanosecond()).ok()
}

/// Metrics by name, grouped by their encoded resource and scope.
type Groups = BTreeMap<(Vec<u8>, Vec<u8>), BTreeMap<String, Metric>>;

#[derive(Default)]
struct Metric {
    shape: MetricKind,
    is_delta: bool,
    /// The encoded points that are complete, and their number.
    points: Vec<u8>,
    point_count: usize,
    /// Histogram points that span several lines, by time and attributes.
    partial: BTreeMap<(u64, EncodedAttributes), HistogramPoint>,
}

#[derive(Default)]
struct HistogramPoint {
    count: u64,
    sum: Option<f64>,
    /// Upper bounds and their counts.
    buckets: Vec<(f64, u64)>,
    /// Whether the buckets hold the quantiles of a summary, which are not cumulative.
    has_quantiles: bool,
}

/// Adds the points of one line.
struct LineWriter<'a> {
    metrics: &'a mut BTreeMap<String, Metric>,
    attributes: EncodedAttributes,
    is_delta: bool,
    time_range: TimeRange,
}

fn number(field: &Field) -> Option<Number> {
    if let Field::Number(number) = field { Some(*number) } else { None }
}

fn float(field: &Field) -> Option<f64> {
    if let Field::Number(Number::Double(value)) = field { Some(*value) } else { None }
}

impl LineWriter<'_> {
    fn add(&mut self, line: &Line) -> Result<(), String> {
        let is_typed = if line.measurement == PROMETHEUS {
            self.add_prometheus_v2(line)?
        } else {
            line.tags.get("metric_type").is_none_or(|kind| kind != "timing")
                && self.add_prometheus_v1(line)?
        };
        if is_typed {
            return Ok(());
        }
        for (key, field) in line.fields.iter().filter(|(key, _)| *key != "start_time") {
            if let Some(value) = number(field) {
                self.add_number(&format!("{}_{key}", line.measurement), MetricKind::Gauge, value)?;
            }
        }
        Ok(())
    }

    /// Adds a line whose measurement is the metric name. Returns false if the line has another format.
    fn add_prometheus_v1(&mut self, line: &Line) -> Result<bool, String> {
        for (key, shape) in [("gauge", MetricKind::Gauge), ("counter", MetricKind::Sum)] {
            if let Some(value) = line.fields.get(key).and_then(number) {
                return self.add_number(&line.measurement, shape, value).map(|()| true);
            }
        }
        let totals = (line.fields.get("count").and_then(float), line.fields.get("sum").and_then(float));
        let (Some(count), Some(sum)) = totals else { return Ok(false) };
        let mut point = HistogramPoint { count: count as u64, sum: Some(sum), ..HistogramPoint::default() };
        for (key, field) in &line.fields {
            match (go_compat::float::parse(key), float(field)) {
                (Some(bound), Some(count)) => point.buckets.push((bound, count as u64)),
                (Some(_), None) => return Ok(false),
                (None, _) => {}
            }
        }
        let metric = find_metric(self.metrics, &line.measurement, MetricKind::Histogram, self.is_delta)?;
        point.write(&self.attributes, self.time_range, &mut metric.points);
        metric.point_count += 1;
        Ok(true)
    }

    /// Adds a line whose field keys are metric names. Returns false if the line has another format.
    fn add_prometheus_v2(&mut self, line: &Line) -> Result<bool, String> {
        let fields: Vec<(&str, &Field)> =
            line.fields.iter().map(|(key, field)| (key.as_str(), field)).collect();
        let bucket_tag = line.tags.get("le").or_else(|| line.tags.get("quantile"));
        match (fields.as_slice(), bucket_tag) {
            ([(key, field)], Some(bound)) => {
                let has_quantiles = !line.tags.contains_key("le");
                let name = if has_quantiles { Some(*key) } else { key.strip_suffix("_bucket") };
                let (Some(name), Some(bound), Some(count)) =
                    (name, go_compat::float::parse(bound), float(field))
                else {
                    return Err("a bucket needs a numeric le tag and a float field NAME_bucket".to_owned());
                };
                let point = self.partial_histogram(name)?;
                point.buckets.push((bound, count as u64));
                point.has_quantiles |= has_quantiles;
            }
            (_, Some(_)) => return Err("a line with an le or quantile tag must have one field".to_owned()),
            ([(key, field)], None) => {
                let Some(value) = number(field) else { return Ok(false) };
                self.add_number(key, MetricKind::Gauge, value)?;
            }
            ([(count_key, count), (sum_key, sum)], None) => {
                let name = count_key
                    .strip_suffix("_count")
                    .filter(|name| sum_key.strip_suffix("_sum") == Some(*name));
                let (Some(name), Some(count), Some(sum)) = (name, float(count), float(sum)) else {
                    return Ok(false);
                };
                let point = self.partial_histogram(name)?;
                (point.count, point.sum) = (count as u64, Some(sum));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn add_number(&mut self, name: &str, shape: MetricKind, value: Number) -> Result<(), String> {
        let metric = find_metric(self.metrics, name, shape, self.is_delta)?;
        encode::number(&self.attributes, self.time_range, value, &mut metric.points);
        metric.point_count += 1;
        Ok(())
    }

    fn partial_histogram(&mut self, name: &str) -> Result<&mut HistogramPoint, String> {
        let metric = find_metric(self.metrics, name, MetricKind::Histogram, self.is_delta)?;
        Ok(metric.partial.entry((self.time_range.end, self.attributes.clone())).or_default())
    }
}

/// Returns the metric with this name, creating it if needed.
fn find_metric<'a>(
    metrics: &'a mut BTreeMap<String, Metric>,
    name: &str,
    shape: MetricKind,
    is_delta: bool,
) -> Result<&'a mut Metric, String> {
    let metric =
        metrics.entry(name.to_owned()).or_insert_with(|| Metric { shape, is_delta, ..Metric::default() });
    if metric.shape == shape {
        Ok(metric)
    } else {
        Err(format!("the metric has the type {shape:?}, but {:?} on an earlier line", metric.shape))
    }
}

impl HistogramPoint {
    fn write(mut self, attributes: &EncodedAttributes, time_range: TimeRange, out: &mut Vec<u8>) {
        if !self.has_quantiles {
            self.buckets.sort_by(|left, right| left.0.total_cmp(&right.0));
        }
        let (mut bounds, mut counts): (Vec<f64>, Vec<u64>) = self.buckets.into_iter().unzip();
        // Counts that decrease somewhere are already per bucket.
        if !self.has_quantiles && counts.is_sorted() {
            let mut previous = 0;
            for count in &mut counts {
                let cumulative = *count;
                *count -= previous;
                previous = cumulative;
            }
        }
        if bounds.last() == Some(&f64::INFINITY) {
            bounds.pop();
        } else {
            let overflow = counts.iter().try_fold(self.count, |rest, count| rest.checked_sub(*count));
            counts.push(overflow.unwrap_or(self.count));
        }
        MetricDataWriter::new(out).histogram_point(|point| {
            point.start_time(time_range.start);
            point.time(time_range.end);
            point.count(self.count);
            if let Some(sum) = self.sum {
                point.sum(sum);
            }
            point.bucket_counts(counts);
            point.explicit_bounds(bounds);
            point.encoded_attributes(attributes);
        });
    }
}

fn encode_groups(groups: Groups) -> Telemetry {
    let (mut out, mut points) = (Vec::new(), 0);
    for ((resource, scope), metrics) in groups.into_iter().filter(|(_, metrics)| !metrics.is_empty()) {
        points += metrics.values().map(|metric| metric.point_count + metric.partial.len()).sum::<usize>();
        RequestWriter::new(&mut out).resource_group(|group| {
            group.encoded_resource(&resource);
            group.scope_group(|group| {
                group.encoded_scope(&scope);
                for (name, metric) in metrics {
                    let temporality =
                        if metric.is_delta { Temporality::DELTA } else { Temporality::CUMULATIVE };
                    encode::metric(&name, ["", ""], (metric.shape, temporality), group.buffer(), |out| {
                        out.extend_from_slice(&metric.points);
                        for ((end, attributes), point) in metric.partial {
                            point.write(&attributes, TimeRange { start: 0, end }, out);
                        }
                    });
                }
            });
        });
    }
    generated_telemetry(Kind::Metrics, out, points)
}

/// Converts a request body, for fuzzing.
#[must_use]
pub fn fuzz(data: &[u8]) -> Vec<Telemetry> {
    request(data, 1000).into_iter().map(|decoded| decoded.telemetry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to_json(body: &str) -> String {
        let metrics = request(body.as_bytes(), 1000).unwrap().into_complete().unwrap();
        let bytes = metrics.parts()[0].bytes.clone();
        assert_eq!(Telemetry::validate(Kind::Metrics, bytes.clone()).unwrap().items(), metrics.items());
        otlp::to_json(Kind::Metrics, &bytes)
    }

    #[test]
    fn converts_each_format() {
        let buckets = r#""bucketCounts":["2","3","4"]"#;
        for (body, expected) in [
            ("cpu idle=2i,state=\"up\" 5", r#""name":"cpu_idle","gauge""#),
            ("cpu idle=2i 5", r#""timeUnixNano":"5000""#),
            ("cpu,host.name=a idle=1", r#""resource":{"attributes":[{"key":"host.name""#),
            ("jobs count=3i", r#""name":"jobs_count","gauge""#),
            ("calls counter=1", r#""aggregationTemporality":2,"isMonotonic":true"#),
            ("calls,temporality=delta counter=1", r#""aggregationTemporality":1"#),
            ("latency count=9,sum=1,10=5,2=2", buckets),
            ("latency count=9,sum=1,10=5,2=2,+Inf=9", buckets),
            ("cpu,le=10 idle_bucket=1i", r#"{"key":"le","value":{"stringValue":"10"}}"#),
            ("prometheus up=1", r#""name":"up","gauge""#),
            (
                "prometheus,le=10 t_bucket=5\nprometheus,le=2 t_bucket=2\nprometheus t_count=9,t_sum=1",
                buckets,
            ),
        ] {
            let json = to_json(body);
            assert!(json.contains(expected), "{body}: {json}");
        }
    }

    #[test]
    fn invalid_utf8_does_not_reject_the_batch() {
        assert_eq!(request(b"m,t=\xff v=1,s=\"\xff\"\nm v=2", 1).unwrap().telemetry.items(), 2);
    }

    #[test]
    fn invalid_line_is_skipped_and_named() {
        for body in ["m v=1\nm v=x", "m gauge=1\nm counter=1", "\nm v=1 9223372036854775807"] {
            let decoded = request(format!("{body}\nlast v=1").as_bytes(), 1000).unwrap();
            assert_eq!((decoded.telemetry.items(), decoded.skipped.count), (body.matches("m ").count(), 1));

            let error = decoded.skipped.first_error.unwrap();
            assert!(error.starts_with("line 2: "), "{error}");
        }
    }

    #[test]
    fn rejects_a_line_that_expands_too_much() {
        let fields: Vec<String> = (0..5000).map(|index| format!("f{index}=1")).collect();
        let body = format!("m,t={} {}", "x".repeat(100_000), fields.join(","));
        assert!(matches!(request(body.as_bytes(), 1), Err(Rejection::ExpansionLimit(_))));
    }
}
