//! Converts the brokers' responses to metrics.

use std::collections::{BTreeMap, HashSet};
use std::time::Instant;

use component::exporter::{Families, Kind};

use super::lag::LagEstimator;
use super::requests::{ClusterState, TopicPartition};

pub fn write_metrics(cluster: &ClusterState, lag_estimator: &mut LagEstimator, out: &mut Families) {
    out.gauge("kafka_brokers", "Number of brokers in the cluster.")
        .add_unlabeled(cluster.brokers.len() as f64);
    let family = out.gauge("kafka_broker_info", "Broker ID and address as labels. The value is always 1.");
    for (id, address) in &cluster.brokers {
        family.add(&[("id", &id.to_string()), ("address", address)], 1.0);
    }
    write_partitions(cluster, out);
    let end_offsets = cluster
        .partitions
        .iter()
        .filter_map(|(topic_partition, partition)| Some((topic_partition.clone(), partition.newest_offset?)));
    let end_offsets: BTreeMap<TopicPartition, i64> = end_offsets.collect();
    let now = Instant::now();
    lag_estimator.record(&end_offsets, now);
    write_groups(cluster, &end_offsets, lag_estimator, now, out);
}

fn write_partitions(cluster: &ClusterState, out: &mut Families) {
    let mut counts: BTreeMap<&str, f64> = BTreeMap::new();
    for ((topic, index), partition) in &cluster.partitions {
        *counts.entry(topic).or_default() += 1.0;
        let index = index.to_string();
        let labels = [("topic", &**topic), ("partition", &*index)];
        let mut add = |name: &str, help: &'static str, value: f64| {
            out.get_or_create(format!("kafka_topic_partition_{name}"), help, Kind::Gauge).add(&labels, value);
        };
        let flag = |flag_value| f64::from(u8::from(flag_value));
        if let Some(leader) = partition.leader {
            add("leader", "ID of the partition's leader broker.", f64::from(leader));
        }
        if let Some(offset) = partition.newest_offset {
            add("current_offset", "Newest offset of the partition.", offset as f64);
        }
        if let Some(offset) = partition.oldest_offset {
            add("oldest_offset", "Oldest offset of the partition.", offset as f64);
        }
        add("replicas", "Number of replicas of the partition.", partition.replicas.len() as f64);
        add(
            "in_sync_replica",
            "Number of in-sync replicas of the partition.",
            partition.in_sync_replicas as f64,
        );
        let is_preferred =
            partition.leader.is_some() && partition.leader == partition.replicas.first().copied();
        add("leader_is_preferred", "Whether the preferred broker is the leader.", flag(is_preferred));
        let is_under_replicated = partition.in_sync_replicas < partition.replicas.len();
        add(
            "under_replicated_partition",
            "Whether the partition is under-replicated.",
            flag(is_under_replicated),
        );
    }
    for (topic, count) in counts {
        out.get_or_create("kafka_topic_partitions", "Number of partitions of the topic.", Kind::Gauge)
            .add(&[("topic", topic)], count);
    }
}

fn write_groups(
    cluster: &ClusterState,
    end_offsets: &BTreeMap<TopicPartition, i64>,
    lag_estimator: &LagEstimator,
    now: Instant,
    out: &mut Families,
) {
    for (name, group) in &cluster.groups {
        let group_label = ("consumergroup", &**name);
        out.get_or_create(
            "kafka_consumergroup_members",
            "Number of members of the consumer group.",
            Kind::Gauge,
        )
        .add(&[group_label], group.members as f64);
        let mut sums: BTreeMap<&str, (i64, i64)> = BTreeMap::new();
        // Skip the topics for which the group has no committed offset.
        let committed = group.offsets.iter().filter(|(_, offset)| **offset >= 0);
        let consumed_topics: HashSet<&str> = committed.map(|((topic, _), _)| topic.as_str()).collect();
        for (topic_partition, offset) in
            group.offsets.iter().filter(|((topic, _), _)| consumed_topics.contains(topic.as_str()))
        {
            let (topic, index) = (&*topic_partition.0, topic_partition.1.to_string());
            let labels = [group_label, ("topic", topic), ("partition", &index)];
            let mut add = |name: &'static str, help: &'static str, kind, value: f64| {
                out.get_or_create(name, help, kind).add(&labels, value);
            };
            let gauge = Kind::Gauge;
            add(
                "kafka_consumergroup_current_offset",
                "Committed offset of the consumer group.",
                gauge,
                *offset as f64,
            );
            let (offset_sum, lag_sum) = sums.entry(topic).or_default();
            *offset_sum += offset;
            let Some(end) = end_offsets.get(topic_partition) else { continue };
            let lag_messages = if *offset < 0 { -1 } else { end - offset };
            *lag_sum += lag_messages.max(0);
            add(
                "kafka_consumergroup_uncommitted_offsets",
                "Number of messages that the consumer group has not committed.",
                gauge,
                lag_messages as f64,
            );
            if let Some(lag) = lag_estimator.estimate(topic_partition, *offset, now) {
                let help = "Estimated age of the last consumed message, in milliseconds.";
                add("kafka_consumer_lag_millis", help, gauge, lag.time.as_millis() as f64);
                let (name, help) = if lag.is_interpolated {
                    ("kafka_consumer_lag_interpolation", "Indicates that the lag estimate was interpolated.")
                } else {
                    ("kafka_consumer_lag_extrapolation", "Indicates that the lag estimate was extrapolated.")
                };
                add(name, help, Kind::Counter, 1.0);
            }
        }
        for (topic, (offset, lag_messages)) in sums {
            let labels = [group_label, ("topic", topic)];
            out.get_or_create(
                "kafka_consumergroup_current_offset_sum",
                "Sum of the committed offsets over all partitions.",
                Kind::Gauge,
            )
            .add(&labels, offset as f64);
            out.get_or_create(
                "kafka_consumergroup_uncommitted_offsets_sum",
                "Number of uncommitted messages over all partitions.",
                Kind::Gauge,
            )
            .add(&labels, lag_messages as f64);
        }
    }
}
