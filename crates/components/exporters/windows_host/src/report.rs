//! The output of a collector: its series and its errors.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MetricKind {
    /// A value that only increases.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
}

/// The metadata of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Metric {
    /// The full name.
    pub name: &'static str,
    /// The type.
    pub kind: MetricKind,
    /// The help text.
    pub help: &'static str,
}

impl Metric {
    pub(crate) const fn counter(name: &'static str, help: &'static str) -> Self {
        Self { name, kind: MetricKind::Counter, help }
    }

    pub(crate) const fn gauge(name: &'static str, help: &'static str) -> Self {
        Self { name, kind: MetricKind::Gauge, help }
    }
}

/// The labels of a series, sorted by name.
pub type Labels = BTreeMap<&'static str, String>;

/// The result of one collection. A collector that fails still reports the series that it could read.
#[derive(Debug, Default)]
pub struct Report {
    /// The series of each metric.
    pub metrics: BTreeMap<Metric, BTreeMap<Labels, f64>>,
    /// Descriptions of what could not be read. The collection succeeded if there are none.
    pub errors: Vec<String>,
}

impl Report {
    /// Adds a series, unless it exists already. Names such as those of adapters are not always unique.
    pub(crate) fn add(&mut self, metric: Metric, labels: &[(&'static str, &str)], value: f64) {
        let labels = labels.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        self.metrics.entry(metric).or_default().entry(labels).or_insert(value);
    }

    /// Adds one series per state, whose value is 1 for the `current` state and 0 for the others.
    pub(crate) fn add_states<T: PartialEq>(
        &mut self,
        metric: Metric,
        subject: (&'static str, &str),
        states: &StateSet<T>,
        current: T,
    ) {
        for (state, name) in states.values {
            self.add(metric, &[subject, (states.label, name)], f64::from(*state == current));
        }
    }

    /// Returns the value of `result`, or records that `subject` could not be read.
    pub(crate) fn check<T>(&mut self, subject: &str, result: Result<T, impl Display>) -> Option<T> {
        result.map_err(|error| self.errors.push(format!("cannot read {subject}: {error}"))).ok()
    }
}

/// Writes one series per line, for tests and debugging.
impl Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (metric, series) in &self.metrics {
            for (labels, value) in series {
                let labels: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
                writeln!(formatter, "{}{{{}}} {value}", metric.name, labels.join(","))?;
            }
        }
        Ok(())
    }
}

/// The states that a label distinguishes.
pub(crate) struct StateSet<T: 'static> {
    /// The name of the label.
    pub label: &'static str,
    /// Each state with its label value.
    pub values: &'static [(T, &'static str)],
}
