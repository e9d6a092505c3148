//! Encodes metric families in text format 0.0.4 and OpenMetrics 1.0, matching the output of `expfmt`.

use std::borrow::Cow;
use std::fmt::Write as _;

use super::family::{Family, Kind, Metric, Points};

/// Encodes families in the text format.
#[must_use]
pub fn text(families: &[Family]) -> String {
    let mut encoder = Encoder { out: String::new(), open_metrics: false };
    families.iter().for_each(|family| encoder.family(family, &family.name, &family.name));
    encoder.out
}

/// Encodes families as OpenMetrics. Returns `None` if a histogram has fractional counts, which OpenMetrics
/// does not allow.
#[must_use]
pub fn open_metrics(families: &[Family]) -> Option<String> {
    let mut encoder = Encoder { out: String::new(), open_metrics: true };
    for family in families {
        if matches!(family.kind, Some(Kind::Histogram | Kind::GaugeHistogram))
            && !family.metrics.iter().all(has_integer_counts)
        {
            return None;
        }
        // In OpenMetrics, a counter's samples end in `_total` but its family name does not. A counter without
        // the suffix is written with the type `unknown`.
        let is_counter = family.kind == Some(Kind::Counter);
        let family_name = family
            .name
            .strip_suffix("_total")
            .filter(|name| is_counter && !name.is_empty())
            .unwrap_or(&family.name);
        encoder.family(family, family_name, &family.name);
    }
    encoder.out.push_str("# EOF\n");
    Some(encoder.out)
}

fn has_integer_counts(metric: &Metric) -> bool {
    match &metric.points {
        Points::Single(_) => true,
        Points::Distribution { parts, count, .. } => {
            parts.iter().map(|(_, value)| value).chain([count]).all(|value| value.fract() == 0.0)
        }
    }
}

struct Encoder {
    out: String,
    open_metrics: bool,
}

impl Encoder {
    fn family(&mut self, family: &Family, family_name: &str, name: &str) {
        if let Some(help) = &family.help {
            let quotes = if self.open_metrics { Quotes::Escaped } else { Quotes::Literal };
            let help = escaped(help, quotes);
            let _ = writeln!(self.out, "# HELP {family_name} {help}"); // writing to a string never fails
        }
        let kind = family.kind.unwrap_or(Kind::Untyped);
        let _ = writeln!(self.out, "# TYPE {family_name} {}", self.type_name(kind, name));
        for metric in &family.metrics {
            match &metric.points {
                Points::Single(value) => self.sample(name, "", metric, None, *value),
                Points::Distribution { parts, sum, count } => {
                    self.distribution(name, kind, metric, parts, (*sum, *count))
                }
            }
        }
    }

    fn type_name(&self, kind: Kind, name: &str) -> &'static str {
        match kind {
            Kind::Counter if self.open_metrics && !name.ends_with("_total") => "unknown",
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Summary => "summary",
            Kind::Untyped if self.open_metrics => "unknown",
            Kind::Untyped => "untyped",
            Kind::GaugeHistogram if self.open_metrics => "gaugehistogram",
            Kind::Histogram | Kind::GaugeHistogram => "histogram",
        }
    }

    fn distribution(
        &mut self,
        name: &str,
        kind: Kind,
        metric: &Metric,
        parts: &[(f64, f64)],
        (sum, count): (f64, f64),
    ) {
        let (suffix, label) = if kind == Kind::Summary { ("", "quantile") } else { ("_bucket", "le") };
        for (part_bound, value) in parts {
            self.sample(name, suffix, metric, Some((label, *part_bound)), *value);
        }
        if kind != Kind::Summary && !parts.iter().any(|(bound, _)| *bound == f64::INFINITY) {
            self.sample(name, suffix, metric, Some((label, f64::INFINITY)), count);
        }
        self.sample(name, "_sum", metric, None, sum);
        self.sample(name, "_count", metric, None, count);
    }

    fn sample(
        &mut self,
        name: &str,
        suffix: &str,
        metric: &Metric,
        extra_label: Option<(&str, f64)>,
        value: f64,
    ) {
        self.out.push_str(name);
        self.out.push_str(suffix);
        let mut separator = '{';
        for (name, value) in &metric.labels {
            self.out.push(separator);
            self.out.push_str(name);
            self.out.push_str("=\"");
            self.out.push_str(&escaped(value, Quotes::Escaped));
            self.out.push('"');
            separator = ',';
        }
        if let Some((label, bound)) = extra_label {
            let _ = write!(self.out, "{separator}{label}=\"{}\"", self.float(bound));
            separator = ',';
        }
        if separator == ',' {
            self.out.push('}');
        }
        self.out.push(' ');
        self.value(value);
        match metric.timestamp {
            Some(millis) if self.open_metrics => {
                let _ = write!(self.out, " {}", millis as f64 / 1000.0);
            }
            Some(millis) => {
                let _ = write!(self.out, " {millis}");
            }
            None => {}
        }
        self.out.push('\n');
    }

    fn value(&mut self, value: f64) {
        // Most values are small whole numbers.
        if value.fract() == 0.0 && value.abs() < 1e6 {
            let suffix = if self.open_metrics { ".0" } else { "" };
            let _ = write!(self.out, "{}{suffix}", value as i64);
        } else {
            let text = self.float(value);
            self.out.push_str(&text);
        }
    }

    fn float(&self, value: f64) -> String {
        let text = exposition::open_metrics_float(value);
        match text.strip_suffix(".0") {
            Some(whole) if !self.open_metrics => whole.to_owned(),
            _ => text,
        }
    }
}

/// How double quotes are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Quotes {
    Escaped,
    Literal,
}

pub(super) fn escaped(text: &str, quotes: Quotes) -> Cow<'_, str> {
    if !text.bytes().any(|byte| matches!(byte, b'\\' | b'\n' | b'"')) {
        return text.into();
    }
    let text = text.replace('\\', "\\\\").replace('\n', "\\n");
    if quotes == Quotes::Escaped { text.replace('"', "\\\"") } else { text }.into()
}
