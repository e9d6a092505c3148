//! Metrics of files, with Alloy's names.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::core::{Collector, Desc};
use prometheus::proto::{Counter, Gauge, LabelPair, Metric, MetricFamily, MetricType};
use prometheus::{IntCounter, IntGauge, Opts};
use self_metrics::{Error, Metrics as Registry};
use tail::Observer;

pub(super) struct Metrics {
    paths: Paths,
    pub active: IntGauge,
    pub split_lines: IntCounter,
}

/// The counters of each path. Regular `prometheus` metrics would use 700 bytes per value, and there may be
/// tens of thousands of files.
type Paths = Arc<Mutex<BTreeMap<Arc<str>, PathStats>>>;

#[derive(Default)]
struct PathStats {
    read: u64,
    size: u64,
    lines: u64,
}

/// Exposes one metric for all paths.
#[derive(Clone)]
struct PerPathCollector {
    desc: Desc,
    to_metric: fn(&PathStats) -> Metric,
    kind: MetricType,
    paths: Paths,
}

fn gauge(value: u64) -> Metric {
    let (mut metric, mut gauge) = (Metric::default(), Gauge::default());
    gauge.set_value(value as f64);
    metric.set_gauge(gauge);
    metric
}

fn counter(value: u64) -> Metric {
    let (mut metric, mut counter) = (Metric::default(), Counter::default());
    counter.set_value(value as f64);
    metric.set_counter(counter);
    metric
}

impl Metrics {
    pub fn new(metrics: &Registry) -> Result<Self, Error> {
        let paths = Paths::default();
        let per_path = |name, help, kind, to_metric| {
            metrics.custom(name, help, |opts: Opts| {
                let desc = Desc::new(opts.fq_name(), opts.help, vec!["path".to_owned()], opts.const_labels)?;
                Ok(PerPathCollector { desc, to_metric, kind, paths: paths.clone() })
            })
        };
        let (read, size) = ("loki_source_file_read_bytes_total", "loki_source_file_file_bytes_total");
        per_path(read, "Number of bytes read.", MetricType::GAUGE, |stats| gauge(stats.read))?;
        per_path(size, "Number of bytes total.", MetricType::GAUGE, |stats| gauge(stats.size))?;
        let lines = "loki_source_file_read_lines_total";
        per_path(lines, "Number of lines read.", MetricType::COUNTER, |stats| counter(stats.lines))?;
        Ok(Self {
            paths,
            active: metrics.gauge("loki_source_file_files_active_total", "Number of active files.")?,
            split_lines: metrics.counter(
                "collector_source_file_cut_lines_total",
                "Number of parts into which lines longer than 1 MiB were split.",
            )?,
        })
    }
}

impl Observer for Metrics {
    fn on_read(&mut self, path: &Arc<str>, lines: u64, read: u64, size: u64) {
        let mut paths = self.paths.lock();
        if let Some(stats) = paths.get_mut(path) {
            *stats = PathStats { read, size, lines: stats.lines + lines };
        } else {
            paths.insert(path.clone(), PathStats { read, size, lines });
        }
    }

    fn on_removed(&mut self, path: &str) {
        self.paths.lock().remove(path);
    }
}

impl Collector for PerPathCollector {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.desc]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let metric = |path: &str, stats: &PathStats| {
            let mut label = LabelPair::default();
            label.set_name("path".to_owned());
            label.set_value(path.to_string());
            let mut labels = self.desc.const_label_pairs.clone();
            labels.push(label);
            let mut metric = (self.to_metric)(stats);
            metric.set_label(labels);
            metric
        };
        let metrics: Vec<Metric> =
            self.paths.lock().iter().map(|(path, stats)| metric(path, stats)).collect();
        if metrics.is_empty() {
            return Vec::new();
        }
        let mut family = MetricFamily::default();
        family.set_name(self.desc.fq_name.clone());
        family.set_help(self.desc.help.clone());
        family.set_field_type(self.kind);
        family.set_metric(metrics);
        vec![family]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_metrics_exist_until_the_path_is_removed() {
        let registry = Registry::detached();
        let mut metrics = Metrics::new(&registry).unwrap();
        metrics.on_read(&"/a".into(), 2, 10, 20);
        metrics.on_read(&"/a".into(), 3, 20, 20);
        metrics.on_read(&"/b".into(), 1, 5, 5);
        metrics.on_removed("/b");
        let text = registry.text();
        for line in [
            "loki_source_file_read_bytes_total{path=\"/a\"} 20\n",
            "loki_source_file_file_bytes_total{path=\"/a\"} 20\n",
            "# TYPE loki_source_file_read_lines_total counter\nloki_source_file_read_lines_total{path=\"/a\"} 5\n",
        ] {
            assert!(text.contains(line), "{text}");
        }
        assert!(!text.contains("/b"), "{text}");
    }
}
