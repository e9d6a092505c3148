//! Converts the brokers' responses to metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use component::exporter::{Families, Kind};
use kafka::{ClusterState, GroupState, TopicPartition};

use super::lag::LagEstimator;

/// The offset that is reported for a partition without a committed one.
const NO_OFFSET: i64 = -1;

/// The partitions for which a group's offsets are reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportedOffsets {
    All,
    /// Those that are assigned to a member, or those with an offset if none is assigned.
    Assigned,
}

impl ReportedOffsets {
    /// Returns a group's offsets in the topics in which it has committed one.
    fn of<'a>(self, group: &GroupState, cluster: &'a ClusterState) -> Vec<(&'a TopicPartition, i64)> {
        let is_reported = |id: &TopicPartition| match self {
            Self::All => true,
            Self::Assigned if group.assigned.is_empty() => group.committed.contains_key(id),
            Self::Assigned => group.assigned.contains(id),
        };
        let topics: BTreeSet<&str> =
            group.committed.keys().filter(|id| is_reported(id)).map(|id| &*id.topic).collect();

        let mut offsets = Vec::new();
        for topic in topics {
            let partitions = cluster
                .partitions
                .range(TopicPartition::new(topic, 0)..=TopicPartition::new(topic, i32::MAX));
            for (id, _) in partitions.filter(|(id, _)| is_reported(id)) {
                offsets.push((id, group.committed.get(id).copied().unwrap_or(NO_OFFSET)));
            }
        }
        offsets
    }
}

pub fn write_metrics(
    cluster: &ClusterState,
    reported: ReportedOffsets,
    lag_estimator: &mut LagEstimator,
    out: &mut Families,
) {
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
    write_groups(cluster, reported, &end_offsets, lag_estimator, now, out);
}

fn write_partitions(cluster: &ClusterState, out: &mut Families) {
    let mut counts: BTreeMap<&str, f64> = BTreeMap::new();
    for (TopicPartition { topic, partition: index }, partition) in &cluster.partitions {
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
    reported: ReportedOffsets,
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
        for (topic_partition, offset) in reported.of(group, cluster) {
            let topic = &*topic_partition.topic;
            let index = topic_partition.partition.to_string();
            let labels = [group_label, ("topic", topic), ("partition", &index)];
            let mut add = |name: &'static str, help: &'static str, kind, value: f64| {
                out.get_or_create(name, help, kind).add(&labels, value);
            };
            let gauge = Kind::Gauge;
            add(
                "kafka_consumergroup_current_offset",
                "Committed offset of the consumer group.",
                gauge,
                offset as f64,
            );
            let (offset_sum, lag_sum) = sums.entry(topic).or_default();
            *offset_sum += offset;
            let Some(end) = end_offsets.get(topic_partition) else { continue };
            let lag_messages = if offset < 0 { -1 } else { end - offset };
            *lag_sum += lag_messages.max(0);
            add(
                "kafka_consumergroup_uncommitted_offsets",
                "Number of messages that the consumer group has not committed.",
                gauge,
                lag_messages as f64,
            );
            if let Some(lag) = lag_estimator.estimate(topic_partition, offset, now) {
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

#[cfg(test)]
mod tests {
    use kafka::PartitionState;

    use super::*;

    #[test]
    fn group_offsets_cover_only_selected_topics_with_a_commit() {
        let ids = [("a", 0), ("a", 1), ("a", 2), ("unread", 0)]
            .map(|(topic, index)| TopicPartition::new(topic, index));
        let mut cluster = ClusterState::default();
        cluster.partitions.extend(ids.clone().map(|id| (id, PartitionState::default())));

        let mut group = GroupState::default();
        group.committed.extend([(ids[0].clone(), 7), (TopicPartition::new("excluded", 0), 1)]);
        assert_eq!(ReportedOffsets::All.of(&group, &cluster), [(&ids[0], 7), (&ids[1], -1), (&ids[2], -1)]);
        assert_eq!(ReportedOffsets::Assigned.of(&group, &cluster), [(&ids[0], 7)]);

        group.assigned.extend([0, 2, 3].map(|index| ids[index].clone()));
        assert_eq!(ReportedOffsets::Assigned.of(&group, &cluster), [(&ids[0], 7), (&ids[2], -1)]);
    }
}
