//! Metadata of metric families. Thousands of targets expose the same metadata, so equal values are interned.

use std::sync::Arc;

/// The type of a metric family.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[allow(missing_docs)] // the names are those of the exposition formats
pub enum MetricType {
    #[default]
    Unknown,
    Counter,
    Gauge,
    Histogram,
    GaugeHistogram,
    Summary,
    Info,
    StateSet,
}

impl MetricType {
    /// Returns the name used by OpenMetrics and by the `__type__` label of Prometheus.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
            Self::GaugeHistogram => "gaugehistogram",
            Self::Summary => "summary",
            Self::Info => "info",
            Self::StateSet => "stateset",
        }
    }
}

/// The `# TYPE`, `# HELP` and `# UNIT` metadata of a metric family.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Metadata {
    /// The family's name.
    pub family: Box<str>,
    /// The family's type.
    pub kind: MetricType,
    /// The help text, unescaped.
    pub help: Box<str>,
    /// The unit, empty if none.
    pub unit: Box<str>,
}

impl Metadata {
    /// Interns the metadata. The shared value lives as long as it is in use.
    #[must_use]
    pub fn shared(self) -> Arc<Self> {
        crate::intern(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(family: &str) -> Metadata {
        Metadata { family: family.into(), kind: MetricType::Gauge, help: "h".into(), unit: "".into() }
    }

    #[test]
    fn equal_metadata_is_interned() {
        let (a, b, c) = (named("a").shared(), named("a").shared(), named("c").shared());
        assert!(Arc::ptr_eq(&a, &b) && !Arc::ptr_eq(&a, &c));
    }
}
