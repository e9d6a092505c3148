//! Adds the metrics of each cgroup to shared metric families.

use std::collections::BTreeMap;

use component::exporter::{CowStr, Families, Kind, Metric, Points};

/// Writes metrics with the labels of one cgroup.
pub struct CgroupWriter<'a> {
    out: &'a mut Families,
    labels: Vec<(CowStr, String)>,
}

impl<'a> CgroupWriter<'a> {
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
        extra_labels: &[(&'static str, &str)],
        value: f64,
    ) {
        let extra_labels =
            extra_labels.iter().map(|(name, value)| (CowStr::from(*name), (*value).to_owned()));
        let labels = self.labels.iter().cloned().chain(extra_labels).collect();
        self.out.get_or_create(name, help, kind).metrics.push(Metric {
            labels,
            timestamp: None,
            points: Points::Single(value),
        });
    }
}
