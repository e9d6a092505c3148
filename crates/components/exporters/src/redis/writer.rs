//! Writes metrics with a namespace prefix.

use component::ClassifiedError;
use component::exporter::{Families, Family, Kind};

pub struct MetricWriter<'a> {
    pub families: &'a mut Families,
    pub namespace: &'a str,
}

/// A type that can be a sample value.
pub trait SampleValue {
    fn number(self) -> f64;
}

impl SampleValue for f64 {
    fn number(self) -> f64 {
        self
    }
}

impl SampleValue for bool {
    fn number(self) -> f64 {
        f64::from(u8::from(self))
    }
}

impl MetricWriter<'_> {
    pub fn family(&mut self, name: &str, kind: Kind) -> &mut Family {
        let full_name =
            if self.namespace.is_empty() { name.to_owned() } else { format!("{}_{name}", self.namespace) };
        self.families.get_or_create(full_name, format!("{} of the server.", name.replace('_', " ")), kind)
    }

    /// Reports that a group of metrics is missing if `result` is an error.
    pub fn report_failure(&mut self, group: &str, result: Result<(), ClassifiedError>) {
        if let Err(error) = result {
            self.families.report_error(error.context(group));
        }
    }

    pub fn add_gauge(&mut self, name: &str, labels: &[(&'static str, &str)], value: impl SampleValue) {
        self.family(name, Kind::Gauge).add(labels, value.number());
    }

    pub fn add_counter(&mut self, name: &str, labels: &[(&'static str, &str)], value: f64) {
        self.family(name, Kind::Counter).add(labels, value);
    }
}
