//! Maps performance counters to series, and substitutes system calls if a host lacks the counters.

use std::collections::BTreeMap;
use std::io;

use crate::host::{CounterError, CounterObject, Instance, RawCounter};
use crate::{Host, Metric, Report};

/// The instances of a performance object, by name.
pub type Instances = BTreeMap<String, Instance>;

/// Reads the main values of a performance object with other system calls, in the units of its counters.
pub type Fallback = fn(&dyn Host, &mut Report) -> io::Result<Instances>;

pub const BYTES_PER_MEBIBYTE: u64 = 1 << 20;

/// Converts a raw counter to the value of a series.
#[derive(Clone, Copy)]
pub enum Conversion {
    Unchanged,
    /// From units of 100 ns to seconds.
    Ticks,
    /// From bits to bytes.
    Bits,
    /// From mebibytes to bytes.
    Mebibytes,
    /// From mebibytes to bytes, using the counter's base instead of its value.
    BaseMebibytes,
}

impl Conversion {
    fn apply(self, counter: RawCounter) -> f64 {
        let value = counter.value as f64;
        match self {
            Self::Unchanged => value,
            Self::Ticks => value / 1e7,
            Self::Bits => value / 8.0,
            Self::Mebibytes => value * BYTES_PER_MEBIBYTE as f64,
            Self::BaseMebibytes => counter.base as f64 * BYTES_PER_MEBIBYTE as f64,
        }
    }
}

/// The series that a performance counter becomes.
pub struct Mapping {
    counter: &'static str,
    conversion: Conversion,
    metric: Metric,
    label: Option<(&'static str, &'static str)>,
}

impl Mapping {
    pub const fn new(counter: &'static str, conversion: Conversion, metric: Metric) -> Self {
        Self { counter, conversion, metric, label: None }
    }

    /// Adds a label that distinguishes the counters of one metric.
    pub const fn with_label(self, name: &'static str, value: &'static str) -> Self {
        Self { label: Some((name, value)), ..self }
    }
}

/// A performance object and its series.
pub struct CounterTable {
    pub object: CounterObject,
    pub mappings: &'static [Mapping],
    pub fallback: Fallback,
}

impl CounterTable {
    /// Reads the instances, without totals. Adds an error to `report` if any counter is unavailable.
    pub fn read(&self, host: &mut dyn Host, report: &mut Report) -> Instances {
        let names: Vec<_> = self.mappings.iter().map(|mapping| mapping.counter).collect();
        let subject = format!("the performance counters of {:?}", self.object.name());

        match host.counters(self.object, &names) {
            Ok(mut counters) => {
                if !counters.missing.is_empty() {
                    report.errors.push(format!("{subject} lack {}", counters.missing.join(", ")));
                }
                counters.instances.retain(|name, _| !name.ends_with("_Total"));
                counters.instances
            }
            Err(CounterError::Unavailable(error)) => {
                report.errors.push(format!(
                    "{subject} are unavailable ({error}), so only basic metrics are collected; \
                     rebuild the counters with `lodctr /R`"
                ));
                let instances = (self.fallback)(host, report);
                report.check("the basic metrics", instances).unwrap_or_default()
            }
            // The fallback can name instances differently, so a single failure must not switch to it.
            Err(CounterError::Read(error)) => {
                report.errors.push(format!("cannot read {subject}: {error}"));
                Instances::new()
            }
        }
    }

    /// Adds a series for each counter that the instance has. `identity` is the label that names the instance.
    pub fn write(&self, instance: &Instance, identity: Option<(&'static str, &str)>, report: &mut Report) {
        for mapping in self.mappings {
            let Some(counter) = instance.get(mapping.counter) else { continue };
            let labels: Vec<_> = identity.into_iter().chain(mapping.label).collect();
            report.add(mapping.metric, &labels, mapping.conversion.apply(*counter));
        }
    }
}

/// Builds an instance from counters that have no base.
pub fn instance<const N: usize>(values: [(&'static str, i64); N]) -> Instance {
    values.into_iter().map(|(name, value)| (name, RawCounter { value, base: 0 })).collect()
}
