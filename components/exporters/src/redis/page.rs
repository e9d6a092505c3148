//! Writes metrics with a namespace prefix.

use component::exporter::{Families, Family, Kind};

pub struct Page<'a> {
    pub families: &'a mut Families,
    pub namespace: &'a str,
}

/// A type that can be a sample value.
pub trait Number {
    fn number(self) -> f64;
}

impl Number for f64 {
    fn number(self) -> f64 {
        self
    }
}

impl Number for bool {
    fn number(self) -> f64 {
        f64::from(u8::from(self))
    }
}

impl Page<'_> {
    pub fn family(&mut self, name: &str, kind: Kind) -> &mut Family {
        let full =
            if self.namespace.is_empty() { name.to_owned() } else { format!("{}_{name}", self.namespace) };
        self.families.more(full, format!("{} of the server.", name.replace('_', " ")), kind)
    }

    /// Reports that a group of metrics is missing if `result` is an error.
    pub fn lacks(&mut self, what: &str, result: Result<(), String>) {
        if let Err(error) = result {
            self.families.trouble(format!("{what}: {error}"));
        }
    }

    pub fn add(&mut self, name: &str, labels: &[(&'static str, &str)], value: impl Number) {
        self.family(name, Kind::Gauge).add(labels, value.number());
    }

    pub fn count(&mut self, name: &str, labels: &[(&'static str, &str)], value: f64) {
        self.family(name, Kind::Counter).add(labels, value);
    }
}
