//! Converts the brokers' responses to metrics.

use std::collections::BTreeMap;
use std::time::Instant;

use component::exporter::{Families, Kind};

use super::lag::Lags;
use super::questions::{Cluster, Place};

pub fn show(cluster: &Cluster, lags: &mut Lags, out: &mut Families) {
    out.gauge("kafka_brokers", "Brokers.").one(cluster.brokers.len() as f64);
    let family = out.gauge("kafka_broker_info", "Broker ID and address as labels. The value is always 1.");
    for (id, address) in &cluster.brokers {
        family.add(&[("id", &id.to_string()), ("address", address)], 1.0);
    }
    partitions(cluster, out);
    let ends =
        cluster.partitions.iter().filter_map(|(place, partition)| Some((place.clone(), partition.newest?)));
    let ends: BTreeMap<Place, i64> = ends.collect();
    let now = Instant::now();
    lags.see(&ends, now);
    groups(cluster, &ends, lags, now, out);
}

fn partitions(cluster: &Cluster, out: &mut Families) {
    let mut counts: BTreeMap<&str, f64> = BTreeMap::new();
    for ((topic, index), partition) in &cluster.partitions {
        *counts.entry(topic).or_default() += 1.0;
        let index = index.to_string();
        let labels = [("topic", &**topic), ("partition", &*index)];
        let mut add = |name: &str, help: &'static str, value: f64| {
            out.more(format!("kafka_topic_partition_{name}"), help, Kind::Gauge).add(&labels, value);
        };
        let flag = |is_so| f64::from(u8::from(is_so));
        if let Some(leader) = partition.leader {
            add("leader", "ID of the partition's leader broker.", f64::from(leader));
        }
        if let Some(offset) = partition.newest {
            add("current_offset", "Newest offset of the partition.", offset as f64);
        }
        if let Some(offset) = partition.oldest {
            add("oldest_offset", "Oldest offset of the partition.", offset as f64);
        }
        add("replicas", "Number of replicas of the partition.", partition.replicas.len() as f64);
        add("in_sync_replica", "Number of in-sync replicas of the partition.", partition.in_sync as f64);
        let is_preferred =
            partition.leader.is_some() && partition.leader == partition.replicas.first().copied();
        add("leader_is_preferred", "Whether the preferred broker is the leader.", flag(is_preferred));
        let lacks = partition.in_sync < partition.replicas.len();
        add("under_replicated_partition", "Whether the partition is under-replicated.", flag(lacks));
    }
    for (topic, count) in counts {
        out.more("kafka_topic_partitions", "Number of partitions of the topic.", Kind::Gauge)
            .add(&[("topic", topic)], count);
    }
}

fn groups(cluster: &Cluster, ends: &BTreeMap<Place, i64>, lags: &Lags, now: Instant, out: &mut Families) {
    for (name, group) in &cluster.groups {
        let own = ("consumergroup", &**name);
        out.more("kafka_consumergroup_members", "Number of members of the consumer group.", Kind::Gauge)
            .add(&[own], group.members as f64);
        let mut sums: BTreeMap<&str, (i64, i64)> = BTreeMap::new();
        // Skip the topics for which the group has no committed offset.
        let reads = |topic: &str| group.offsets.iter().any(|((of, _), offset)| of == topic && *offset >= 0);
        for (place, offset) in group.offsets.iter().filter(|((topic, _), _)| reads(topic)) {
            let (topic, index) = (&*place.0, place.1.to_string());
            let labels = [own, ("topic", topic), ("partition", &index)];
            let mut add = |name: &'static str, help: &'static str, kind, value: f64| {
                out.more(name, help, kind).add(&labels, value);
            };
            let gauge = Kind::Gauge;
            add(
                "kafka_consumergroup_current_offset",
                "Committed offset of the consumer group.",
                gauge,
                *offset as f64,
            );
            let sum = sums.entry(topic).or_default();
            sum.0 += offset;
            let Some(end) = ends.get(place) else { continue };
            let behind = if *offset < 0 { -1 } else { end - offset };
            sum.1 += behind.max(0);
            add(
                "kafka_consumergroup_uncommitted_offsets",
                "Number of messages that the consumer group has not committed.",
                gauge,
                behind as f64,
            );
            if let Some(lag) = lags.of(place, *offset, now) {
                let help = "Estimated age of the last consumed message, in milliseconds.";
                add("kafka_consumer_lag_millis", help, gauge, lag.time.as_millis() as f64);
                let (name, help) = if lag.is_between {
                    ("kafka_consumer_lag_interpolation", "Indicates that the lag estimate was interpolated.")
                } else {
                    ("kafka_consumer_lag_extrapolation", "Indicates that the lag estimate was extrapolated.")
                };
                add(name, help, Kind::Counter, 1.0);
            }
        }
        for (topic, (offset, behind)) in sums {
            let labels = [own, ("topic", topic)];
            out.more(
                "kafka_consumergroup_current_offset_sum",
                "Sum of the committed offsets over all partitions.",
                Kind::Gauge,
            )
            .add(&labels, offset as f64);
            out.more(
                "kafka_consumergroup_uncommitted_offsets_sum",
                "Number of uncommitted messages over all partitions.",
                Kind::Gauge,
            )
            .add(&labels, behind as f64);
        }
    }
}
