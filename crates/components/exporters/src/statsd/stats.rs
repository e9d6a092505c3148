//! The exporter's own metrics: received lines and parse errors.

use std::collections::BTreeMap;

use component::exporter::{Families, Kind};

use super::mapping::Mappings;

/// Counters without labels. All are exposed from the start, except the relay counters.
const UNLABELED: [(&str, &str); 15] = [
    ("event_queue_flushed_total", "Always 0: there is no queue."),
    ("events_unmapped_total", "Number of events without a mapping."),
    ("lines_total", "Number of lines received."),
    ("samples_total", "Number of samples received."),
    ("tag_errors_total", "Number of tags that could not be parsed."),
    ("tags_total", "Number of samples with tags."),
    ("tcp_connection_errors_total", "Number of TCP connection errors."),
    ("tcp_connections_total", "Number of TCP connections accepted."),
    ("tcp_too_long_lines_total", "Number of lines discarded because they were too long."),
    ("udp_packet_drops_total", "Always 0: there is no queue. The kernel counts the packets that it drops."),
    ("udp_packets_total", "Number of UDP datagrams received."),
    ("unixgram_packets_total", "Number of datagrams received on the Unix socket."),
    ("relay_packets_total", "Number of datagrams relayed."),
    ("relay_long_lines_total", "Number of lines that were too long to relay."),
    ("relay_lines_relayed_total", "Number of lines relayed."),
];

/// Metrics with one label: the metric name, label name and help text.
const LABELED: [(&str, &str, &str); 6] = [
    ("events_total", "type", "Number of events by type."),
    ("events_actions_total", "action", "Number of mapped events by action."),
    ("events_conflict_total", "type", "Number of events that conflict with the type of an existing metric."),
    ("events_error_total", "reason", "Number of events discarded due to errors."),
    ("metrics_total", "type", "Number of distinct metric names and sets of label names, by type."),
    ("sample_errors_total", "reason", "Number of samples that could not be parsed."),
];

#[derive(Debug, Default)]
pub struct ExporterStats {
    unlabeled: BTreeMap<&'static str, f64>,
    labeled: BTreeMap<(&'static str, &'static str), f64>,
}

impl ExporterStats {
    pub fn increment(&mut self, name: &'static str) {
        self.increment_by(name, 1);
    }

    pub fn increment_by(&mut self, name: &'static str, times: u32) {
        *self.unlabeled.entry(name).or_default() += f64::from(times);
    }

    pub fn increment_labeled(&mut self, name: &'static str, label: &'static str) {
        self.increment_labeled_by(name, label, 1);
    }

    pub fn increment_labeled_by(&mut self, name: &'static str, label: &'static str, times: u32) {
        *self.labeled.entry((name, label)).or_default() += f64::from(times);
    }

    pub fn write_metrics(&self, mappings: &Mappings, out: &mut Families) {
        for (name, help) in UNLABELED {
            let value = self.unlabeled.get(name).copied().unwrap_or_default();
            if value == 0.0 && name.starts_with("relay_") {
                continue;
            }
            out.counter(format!("statsd_exporter_{name}"), help).add_unlabeled(value);
        }
        for (name, label, help) in LABELED {
            let matching = self.labeled.iter().filter(|((metric_name, _), _)| *metric_name == name);
            let mut matching = matching.peekable();
            if matching.peek().is_some() {
                let kind = if name == "metrics_total" { Kind::Gauge } else { Kind::Counter };
                let family = out.family(format!("statsd_exporter_{name}"), help, kind);
                matching.for_each(|((_, value), count)| family.add(&[(label, value)], *count));
            }
        }
        out.gauge("statsd_exporter_loaded_mappings", "Number of loaded mappings.")
            .add_unlabeled(mappings.len() as f64);
        let Some((lookups, hits, cached)) = mappings.cache_stats() else { return };
        out.counter("statsd_metric_mapper_cache_gets_total", "Number of mapping cache lookups.")
            .add_unlabeled(lookups);
        out.counter("statsd_metric_mapper_cache_hits_total", "Number of mapping cache hits.")
            .add_unlabeled(hits);
        out.gauge("statsd_metric_mapper_cache_length", "Number of entries in the mapping cache.")
            .add_unlabeled(cached);
    }
}
