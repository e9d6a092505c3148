//! The cluster's metrics. They use Alloy's names where the meaning is the same, and `collector_cluster_*`
//! otherwise. Unlike in Alloy, all counters have the counter type and count each event once. The caller
//! serves them.

mod ownership_collector;

use std::{collections::BTreeSet, sync::Arc};

use parking_lot::Mutex;
use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    Registry, core::Collector,
};

use self::ownership_collector::OwnershipCollector;
use crate::{
    membership::State,
    ownership::Counters,
    transport::{RejectReason, Step, frame::FrameKind, protocol::Protocols},
};

/// All metrics of one node's cluster.
pub(crate) struct Metrics {
    // Alloy's transport metrics. "Packets" are gossip messages; "stream packets" are all other messages.
    packets_sent: IntCounter,
    packets_received: IntCounter,
    packet_bytes_sent: IntCounter,
    packet_bytes_received: IntCounter,
    messages_sent: IntCounter,
    messages_received: IntCounter,
    message_bytes_sent: IntCounter,
    message_bytes_received: IntCounter,
    packet_send_failures: IntCounter,
    packet_receive_failures: IntCounter,
    message_send_failures: IntCounter,
    message_receive_failures: IntCounter,
    streams: IntGauge,
    /// Gossip messages waiting to be read.
    pub(crate) rx_queue_length: IntGauge,
    /// Messages waiting to be sent, across all peers.
    pub(crate) tx_queue_length: IntGauge,
    /// Bytes of all frames written to connections, including handshakes.
    pub(crate) wire_sent: IntCounter,
    /// Bytes of all frames received.
    pub(crate) wire_received: IntCounter,
    // Alloy's node metrics.
    info: IntGaugeVec,
    peers: IntGaugeVec,
    /// The Lamport time: the highest version of any node's record.
    pub(crate) lamport_time: IntGauge,
    gossip_events: IntCounterVec,
    gossip_broadcasts: IntCounterVec,
    /// The number of components that receive ownership changes.
    pub(crate) observers: IntGauge,
    /// Whether a membership change is waiting to be applied to ownership.
    pub(crate) updating: IntGauge,
    /// The number of problems of this node. 0 is healthy.
    pub(crate) health_score: IntGauge,
    /// The time taken to apply a membership change to ownership.
    pub(crate) update_duration: Histogram,
    alive_peers: IntGauge,
    /// Whether the cluster has reached its minimum size, so that components may work.
    pub(crate) ready: IntGauge,
    /// The configured minimum size.
    pub(crate) minimum_size: IntGauge,
    // Metrics that Alloy does not have.
    rejected: IntCounterVec,
    join_failures: IntCounterVec,
    /// Gossip messages dropped because the queue was full.
    pub(crate) gossip_dropped: IntCounter,
    /// Whether gossip runs.
    pub(crate) gossip_running: IntGauge,
    /// Indirect probes of silent members.
    pub(crate) probes: IntCounter,
    connections: IntGauge,
    /// Nodes that were declared lost.
    pub(crate) nodes_lost: IntCounter,
    /// Whether another process has this node's name.
    pub(crate) name_conflict: IntGauge,
    /// Whether this node has a quorum. Always 1 under the `both` policy.
    pub(crate) quorum: IntGauge,
    /// Nodes of the electorate.
    pub(crate) electors: IntGauge,
    /// Whether nodes have different partition policies.
    pub(crate) policy_mixed: IntGauge,
    /// Ownership messages dropped because they were too old.
    pub(crate) late_messages: IntCounter,
    /// Nodes whose discovered keys have differed from this node's for too long.
    pub(crate) target_set_mismatch: IntGauge,
    /// Keys held here.
    pub(crate) held_keys: IntGauge,
    /// Slots rejected because this node had stalled or no longer held the key.
    pub(crate) slots_rejected: IntCounter,
    /// Offset of the wall clock from the clock that slots follow, in seconds.
    pub(crate) clock_offset: Gauge,
    /// The epoch of the placement table in use.
    pub(crate) placement_epoch: IntGauge,
    /// The number of keys in the placement table.
    pub(crate) placement_keys: IntGauge,
    /// Keys moved by tables that this node wrote.
    pub(crate) placement_moves: IntCounter,
    /// The total weight of this node's keys.
    pub(crate) load: IntGauge,
    /// The busiest node's load over the mean of all.
    pub(crate) load_ratio: Gauge,
    clock_skew: GaugeVec,
    skew_peers: Mutex<BTreeSet<Arc<str>>>,
    ownership: OwnershipCollector,
}

/// An open connection, for the gauges.
pub(crate) struct OpenConnection<'a> {
    metrics: &'a Metrics,
}

impl Drop for OpenConnection<'_> {
    fn drop(&mut self) {
        self.metrics.connections.dec();
        self.metrics.streams.sub(2);
    }
}

impl Metrics {
    /// Creates and registers the metrics.
    ///
    /// # Errors
    /// A name is already registered. Two clusters cannot share a registry.
    pub(crate) fn new(cluster: &str, registry: &Registry) -> Result<Self, prometheus::Error> {
        let factory = MetricFactory { cluster, registry };
        Self {
            packets_sent: factory.counter("cluster_transport_tx_packets_total", "Gossip messages sent")?,
            packets_received: factory
                .counter("cluster_transport_rx_packets_total", "Gossip messages received")?,
            packet_bytes_sent: factory
                .counter("cluster_transport_tx_bytes_total", "Bytes of gossip sent, before compression")?,
            packet_bytes_received: factory.counter(
                "cluster_transport_rx_bytes_total",
                "Bytes of gossip received, after decompression",
            )?,
            messages_sent: factory
                .counter("cluster_transport_stream_tx_packets_total", "Messages other than gossip sent")?,
            messages_received: factory.counter(
                "cluster_transport_stream_rx_packets_total",
                "Messages other than gossip received",
            )?,
            message_bytes_sent: factory.counter(
                "cluster_transport_stream_tx_bytes_total",
                "Bytes of messages other than gossip sent",
            )?,
            message_bytes_received: factory.counter(
                "cluster_transport_stream_rx_bytes_total",
                "Bytes of messages other than gossip received",
            )?,
            packet_send_failures: factory.counter(
                "cluster_transport_tx_packets_failed_total",
                "Gossip messages not sent because the stream was missing, full or broken",
            )?,
            packet_receive_failures: factory.counter(
                "cluster_transport_rx_packets_failed_total",
                "Received gossip messages dropped because they were invalid or arrived too fast",
            )?,
            message_send_failures: factory.counter(
                "cluster_transport_stream_tx_packets_failed_total",
                "Messages other than gossip not sent because the stream was missing, full or broken",
            )?,
            message_receive_failures: factory.counter(
                "cluster_transport_stream_rx_packets_failed_total",
                "Invalid messages other than gossip received",
            )?,
            streams: factory.gauge("cluster_transport_streams", "Open streams, both directions")?,
            rx_queue_length: factory.gauge(
                "cluster_transport_rx_packet_queue_length",
                "Received gossip messages waiting to be processed",
            )?,
            tx_queue_length: factory.gauge(
                "cluster_transport_tx_packet_queue_length",
                "Messages waiting to be sent, across all peers",
            )?,
            wire_sent: factory.counter(
                "collector_cluster_wire_sent_bytes_total",
                "Bytes sent to peers, after compression, before HTTP/2 and TLS",
            )?,
            wire_received: factory.counter(
                "collector_cluster_wire_received_bytes_total",
                "Bytes received from peers, before decompression, after HTTP/2 and TLS",
            )?,
            info: factory.gauges("cluster_node_info", "The node's state, as a label", "state")?,
            peers: factory.gauges(
                "cluster_node_peers",
                "Live nodes by state, this node included",
                "state",
            )?,
            lamport_time: factory.gauge(
                "cluster_node_lamport_time",
                "Lamport time, which increases with each change of any node",
            )?,
            gossip_events: factory.counters(
                "cluster_node_gossip_received_events_total",
                "Node updates received",
                "event",
            )?,
            gossip_broadcasts: factory.counters(
                "cluster_node_gossip_broadcasts_total",
                "Updates of this node broadcast to all peers",
                "event",
            )?,
            observers: factory
                .gauge("cluster_node_update_observers", "Components that receive ownership changes")?,
            updating: factory.gauge(
                "cluster_node_updating",
                "1 while a membership change is waiting to be applied to ownership",
            )?,
            health_score: factory.gauge(
                "cluster_node_gossip_health_score",
                "Health score, 0 if healthy: the number of peers without a stream, plus 1 if this node \
                 stalled in the last minute",
            )?,
            update_duration: factory.histogram(
                "cluster_node_update_duration_seconds",
                "Time taken to apply a membership change to ownership",
            )?,
            alive_peers: factory
                .gauge("cluster_node_gossip_alive_peers", "Live nodes, this node included")?,
            ready: factory
                .gauge("cluster_ready_for_traffic", "1 once the cluster has reached its minimum size")?,
            minimum_size: factory.gauge(
                "cluster_minimum_size",
                "Minimum size that a new cluster waits for before it starts work",
            )?,
            rejected: factory.counters(
                "collector_cluster_rejected_peers_total",
                "Rejected peer streams, by the check that failed",
                "reason",
            )?,
            join_failures: factory.counters(
                "collector_cluster_join_failures_total",
                "Failed attempts to reach a peer, by the step that failed",
                "step",
            )?,
            connections: factory
                .gauge("collector_cluster_connections", "Persistent connections to other nodes")?,
            gossip_running: factory.gauge(
                "collector_cluster_gossip_running",
                "1 while gossip is running; it is disabled in large clusters",
            )?,
            probes: factory.counter(
                "collector_cluster_probes_total",
                "Indirect probes of silent nodes sent to other nodes",
            )?,
            gossip_dropped: factory.counter(
                "collector_cluster_gossip_dropped_total",
                "Gossip messages dropped because the receive queue was full",
            )?,
            nodes_lost: factory.counter(
                "collector_cluster_members_lost_total",
                "Nodes declared lost without leaving gracefully",
            )?,
            name_conflict: factory
                .gauge("collector_cluster_name_conflict", "1 while another process has this node's name")?,
            target_set_mismatch: factory.gauge(
                "collector_cluster_target_set_mismatch",
                "Nodes with the same configuration whose discovered targets have differed from this \
                 node's for 2 minutes",
            )?,
            quorum: factory.gauge(
                "collector_cluster_quorum",
                "1 while this node has a quorum; always 1 under the partition policy both",
            )?,
            electors: factory.gauge(
                "collector_cluster_electors",
                "Number of voters for the quorum; 0 under the partition policy both",
            )?,
            policy_mixed: factory
                .gauge("collector_cluster_policy_mixed", "1 while nodes have different partition policies")?,
            late_messages: factory.counter(
                "collector_cluster_late_messages_total",
                "Ownership messages dropped because they were too old",
            )?,
            held_keys: factory.gauge("collector_cluster_held_keys", "Target keys held by this node")?,
            slots_rejected: factory.counter(
                "collector_cluster_slots_refused_total",
                "Slots not started because this node had stalled or the key had moved",
            )?,
            clock_offset: factory.register(Gauge::with_opts(factory.opts(
                "collector_cluster_clock_offset_seconds",
                "Offset of the wall clock from the clock that slots follow",
            ))?)?,
            placement_epoch: factory
                .gauge("collector_cluster_placement_epoch", "Epoch of the placement table in use")?,
            placement_keys: factory
                .gauge("collector_cluster_placement_keys", "Keys listed in the placement table")?,
            placement_moves: factory.counter(
                "collector_cluster_placement_moves_total",
                "Keys moved by placement tables that this node wrote",
            )?,
            load: factory.gauge(
                "collector_cluster_load",
                "Work per minute of the keys held by this node (samples, for scrapes)",
            )?,
            load_ratio: factory.register(Gauge::with_opts(factory.opts(
                "collector_cluster_load_ratio",
                "Ratio of the busiest node's load to the mean load, as seen by this node",
            ))?)?,
            clock_skew: factory.register(GaugeVec::new(
                factory.opts(
                    "collector_cluster_clock_skew_seconds",
                    "How far a live peer's clock is ahead of this node's",
                ),
                &["peer"],
            )?)?,
            skew_peers: Mutex::default(),
            ownership: factory.register(OwnershipCollector::new(cluster)?)?,
        }
        .with_constants(&factory)
    }

    fn with_constants(self, factory: &MetricFactory<'_>) -> Result<Self, prometheus::Error> {
        let version = factory.gauge("cluster_node_gossip_proto_version", "Version of the peer protocol")?;
        version.set(i64::from(Protocols::SUPPORTED.newest()));
        // Alloy's name conflict alert uses a rate, so the series must exist before the first conflict.
        self.gossip_events.with_label_values(&["node_conflict"]);
        for reason in RejectReason::ALL {
            self.rejected.with_label_values(&[reason.as_str()]);
        }
        for step in Step::ALL {
            self.join_failures.with_label_values(&[step.as_str()]);
        }
        Ok(self)
    }

    /// Creates metrics that are not exposed.
    #[cfg(test)]
    pub(crate) fn unregistered() -> Arc<Self> {
        Arc::new(Self::new("test", &Registry::new()).unwrap())
    }

    /// Counts a connection and its two directions until the returned guard is dropped.
    pub(crate) fn open_connection(&self) -> OpenConnection<'_> {
        self.connections.inc();
        self.streams.add(2);
        OpenConnection { metrics: self }
    }

    pub(crate) fn sent(&self, kind: FrameKind) -> &IntCounter {
        if kind == FrameKind::Gossip { &self.packets_sent } else { &self.messages_sent }
    }

    pub(crate) fn sent_bytes(&self, kind: FrameKind) -> &IntCounter {
        if kind == FrameKind::Gossip { &self.packet_bytes_sent } else { &self.message_bytes_sent }
    }

    pub(crate) fn received(&self, kind: FrameKind) -> &IntCounter {
        if kind == FrameKind::Gossip { &self.packets_received } else { &self.messages_received }
    }

    pub(crate) fn received_bytes(&self, kind: FrameKind) -> &IntCounter {
        if kind == FrameKind::Gossip { &self.packet_bytes_received } else { &self.message_bytes_received }
    }

    /// Returns the counter for messages that had no stream, met a full queue or were lost with their stream.
    pub(crate) fn send_failures(&self, kind: FrameKind) -> &IntCounter {
        if kind == FrameKind::Gossip { &self.packet_send_failures } else { &self.message_send_failures }
    }

    /// Returns the counter for received messages that were invalid or, for gossip, arrived too fast.
    pub(crate) fn receive_failures(&self, kind: FrameKind) -> &IntCounter {
        if kind == FrameKind::Gossip { &self.packet_receive_failures } else { &self.message_receive_failures }
    }

    pub(crate) fn rejected(&self, reason: RejectReason) -> IntCounter {
        self.rejected.with_label_values(&[reason.as_str()])
    }

    /// Counts a failure to reach a peer or join address.
    pub(crate) fn join_failed(&self, step: Step) {
        self.join_failures.with_label_values(&[step.as_str()]).inc();
    }

    /// Counts a received update about a node. The event names are Alloy's.
    pub(crate) fn gossip_event(&self, event: &str) {
        self.gossip_events.with_label_values(&[event]).inc();
    }

    /// Counts a broadcast of this node's record.
    pub(crate) fn broadcast(&self, event: &str) {
        self.gossip_broadcasts.with_label_values(&[event]).inc();
    }

    /// Sets this node's state and the node counts. `others` counts the live peers in a state.
    pub(crate) fn set_nodes(&self, own: State, others: impl Fn(State) -> usize) {
        let mut total = 0;
        for state in State::ALL {
            let count = others(state) + usize::from(state == own);
            self.peers.with_label_values(&[state.as_str()]).set(count as i64);
            total += count;
        }
        self.alive_peers.set(total as i64);
        self.info.reset();
        self.info.with_label_values(&[own.as_str()]).set(1);
    }

    /// Sets each live peer's clock skew, given in milliseconds, and removes the series of all other peers.
    pub(crate) fn set_clock_skews(&self, skews: impl Iterator<Item = (Arc<str>, i64)>) {
        let mut exported = self.skew_peers.lock();
        let mut stale_peers = std::mem::take(&mut *exported);
        for (peer, ahead_ms) in skews {
            self.clock_skew.with_label_values(&[&*peer]).set(ahead_ms as f64 / 1000.0);
            stale_peers.remove(&peer);
            exported.insert(peer);
        }
        for peer in stale_peers {
            // The series was set earlier, so removing it cannot fail.
            drop(self.clock_skew.remove_label_values(&[&*peer]));
        }
    }

    /// The ownership machine's totals.
    pub(crate) fn ownership(&self, counters: &Counters) {
        self.ownership.set(counters);
    }
}

/// Makes and registers metrics that carry the cluster's name.
struct MetricFactory<'a> {
    cluster: &'a str,
    registry: &'a Registry,
}

impl MetricFactory<'_> {
    fn opts(&self, name: &str, help: &str) -> Opts {
        let opts = Opts::new(name, help);
        // Alloy's transport metrics carry no cluster name.
        if name.starts_with("cluster_transport_") {
            opts
        } else {
            opts.const_label("cluster_name", self.cluster)
        }
    }

    fn register<C: Collector + Clone + 'static>(&self, collector: C) -> Result<C, prometheus::Error> {
        self.registry.register(Box::new(collector.clone()))?;
        Ok(collector)
    }

    fn counter(&self, name: &str, help: &str) -> Result<IntCounter, prometheus::Error> {
        self.register(IntCounter::with_opts(self.opts(name, help))?)
    }

    fn counters(&self, name: &str, help: &str, label: &str) -> Result<IntCounterVec, prometheus::Error> {
        self.register(IntCounterVec::new(self.opts(name, help), &[label])?)
    }

    fn gauge(&self, name: &str, help: &str) -> Result<IntGauge, prometheus::Error> {
        self.register(IntGauge::with_opts(self.opts(name, help))?)
    }

    fn gauges(&self, name: &str, help: &str, label: &str) -> Result<IntGaugeVec, prometheus::Error> {
        self.register(IntGaugeVec::new(self.opts(name, help), &[label])?)
    }

    fn histogram(&self, name: &str, help: &str) -> Result<Histogram, prometheus::Error> {
        let opts = HistogramOpts::new(name, help).const_label("cluster_name", self.cluster);
        self.register(Histogram::with_opts(opts)?)
    }
}

#[cfg(test)]
mod tests {
    use prometheus::TextEncoder;

    use super::*;
    use crate::ownership::LATENCY_BOUNDS_MS;

    fn text(registry: &Registry) -> String {
        TextEncoder::new().encode_to_string(&registry.gather()).unwrap()
    }

    #[test]
    fn metrics_use_alloy_cluster_name_and_state_labels() {
        let registry = Registry::new();
        let metrics = Metrics::new("blue", &registry).unwrap();
        metrics.set_nodes(State::Participant, |state| if state == State::Participant { 2 } else { 0 });
        metrics.set_nodes(State::Terminating, |state| if state == State::Participant { 2 } else { 0 });
        let text = text(&registry);
        for line in [
            "cluster_node_info{cluster_name=\"blue\",state=\"terminating\"} 1",
            "cluster_node_peers{cluster_name=\"blue\",state=\"participant\"} 2",
            "cluster_node_peers{cluster_name=\"blue\",state=\"terminating\"} 1",
            "cluster_node_gossip_alive_peers{cluster_name=\"blue\"} 3",
            "cluster_ready_for_traffic{cluster_name=\"blue\"} 0",
            "collector_cluster_rejected_peers_total{cluster_name=\"blue\",reason=\"key\"} 0",
        ] {
            assert!(text.contains(line), "{line} is missing in\n{text}");
        }
        assert!(!text.contains("cluster_node_info{cluster_name=\"blue\",state=\"participant\"}"));
    }

    #[test]
    fn ownership_counters_and_histograms_are_exported() {
        let registry = Registry::new();
        let metrics = Metrics::new("blue", &registry).unwrap();
        let mut counters = Counters {
            moves_in: 3,
            handover_latency_sum_ms: 1500,
            handover_gap_sum: 2,
            ..Counters::default()
        };
        counters.handover_gap[0] = 5;
        counters.handover_gap[2] = 1;
        counters.handover_latency[0] = 2;
        counters.handover_latency[LATENCY_BOUNDS_MS.len()] = 1;
        metrics.ownership(&counters);
        let text = text(&registry);
        for line in [
            "collector_cluster_moves_in_total{cluster_name=\"blue\"} 3",
            "collector_cluster_handover_seconds_bucket{cluster_name=\"blue\",le=\"0.01\"} 2",
            "collector_cluster_handover_seconds_bucket{cluster_name=\"blue\",le=\"10\"} 2",
            "collector_cluster_handover_seconds_bucket{cluster_name=\"blue\",le=\"+Inf\"} 3",
            "collector_cluster_handover_seconds_sum{cluster_name=\"blue\"} 1.5",
            "collector_cluster_handover_gap_slots_bucket{cluster_name=\"blue\",le=\"0\"} 5",
            "collector_cluster_handover_gap_slots_bucket{cluster_name=\"blue\",le=\"2\"} 6",
            "collector_cluster_handover_gap_slots_sum{cluster_name=\"blue\"} 2",
        ] {
            assert!(text.contains(line), "{line} is missing in\n{text}");
        }
    }

    #[test]
    fn clock_skew_is_exported_only_for_live_peers() {
        let registry = Registry::new();
        let metrics = Metrics::new("blue", &registry).unwrap();
        metrics.set_clock_skews([("a".into(), -1_500), ("b".into(), 3)].into_iter());
        metrics.set_clock_skews([("b".into(), 4), ("c".into(), 0)].into_iter());
        let text = text(&registry);
        let exported: Vec<_> =
            text.lines().filter(|line| line.starts_with("collector_cluster_clock_skew_seconds")).collect();
        let series = |peer, value| {
            format!("collector_cluster_clock_skew_seconds{{cluster_name=\"blue\",peer=\"{peer}\"}} {value}")
        };
        assert_eq!(exported, [series("b", "0.004"), series("c", "0")]);
    }

    #[test]
    fn second_cluster_on_one_registry_fails() {
        let registry = Registry::new();
        let _first = Metrics::new("blue", &registry).unwrap();
        assert!(Metrics::new("blue", &registry).is_err());
    }
}
