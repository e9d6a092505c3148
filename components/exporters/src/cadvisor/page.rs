//! Adds the metrics of each cgroup to shared metric families.

use std::collections::BTreeMap;

use component::exporter::{Families, Kind, Metric, Points, Word};

/// Writes metrics with the labels of one cgroup.
pub struct Page<'a> {
    out: &'a mut Families,
    labels: Vec<(Word, String)>,
}

impl<'a> Page<'a> {
    pub fn new(out: &'a mut Families, labels: BTreeMap<String, String>) -> Self {
        Self { out, labels: labels.into_iter().map(|(name, value)| (name.into(), value)).collect() }
    }

    pub fn gauge(&mut self, name: &'static str, help: &'static str, value: f64) {
        self.add(name, help, Kind::Gauge, &[], value);
    }

    pub fn counter(&mut self, name: &'static str, help: &'static str, value: f64) {
        self.add(name, help, Kind::Counter, &[], value);
    }

    /// Adds a sample with additional labels.
    pub fn add(
        &mut self,
        name: &'static str,
        help: &'static str,
        kind: Kind,
        own: &[(&'static str, &str)],
        value: f64,
    ) {
        let own = own.iter().map(|(name, value)| (Word::from(*name), (*value).to_owned()));
        let labels = self.labels.iter().cloned().chain(own).collect();
        self.out.more(name, help, kind).metrics.push(Metric {
            labels,
            timestamp: None,
            points: Points::One(value),
        });
    }
}
