//! Requests to the brokers. Except for `ConsumerGroupDescribe`, all use API versions that Kafka 2.0 to 4.x
//! support (<https://kafka.apache.org/protocol#protocol_api_keys>).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::client::{Broker, error};
use bytes::Buf as _;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_response::{MetadataResponse, MetadataResponseBroker};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    ApiVersionsRequest, ConsumerGroupDescribeRequest, DescribeGroupsRequest, GroupId, ListGroupsRequest,
    ListOffsetsRequest, MetadataRequest, OffsetFetchRequest, TopicName,
};
use kafka_protocol::protocol::{Request as _, StrBytes};
use tokio::time::Instant;

use super::Kafka;

/// A topic name and partition index.
pub type TopicPartition = (String, i32);

/// The combined responses of all brokers.
#[derive(Default)]
pub struct ClusterState {
    pub brokers: BTreeMap<i32, String>,
    pub partitions: BTreeMap<TopicPartition, Partition>,
    pub groups: BTreeMap<String, Group>,
    /// Errors of the brokers and groups that could not be queried.
    pub errors: Vec<String>,
}

#[derive(Default)]
pub struct Partition {
    pub leader: Option<i32>,
    pub replicas: Vec<i32>,
    pub in_sync_replicas: usize,
    pub newest_offset: Option<i64>,
    pub oldest_offset: Option<i64>,
}

/// A consumer group.
#[derive(Default)]
pub struct Group {
    pub members: usize,
    /// The committed offsets, or -1 for partitions without one.
    pub offsets: BTreeMap<TopicPartition, i64>,
}

/// The special timestamps of `ListOffsets` (<https://kafka.apache.org/protocol#The_Messages_ListOffsets>).
const NEWEST: i64 = -1;
const OLDEST: i64 = -2;

/// The bounds of the time to wait for a bootstrap broker before the next one is queried as well.
const MIN_BOOTSTRAP_DELAY: Duration = Duration::from_millis(10);
const MAX_BOOTSTRAP_DELAY: Duration = Duration::from_secs(1);

impl Kafka {
    pub(super) async fn fetch_cluster(&self, deadline: Instant) -> Result<ClusterState, String> {
        let metadata = self.metadata(deadline).await?;
        let mut cluster = self.cluster_from_metadata(&metadata);
        let requests = metadata.brokers.iter().map(|broker| self.broker(broker, &cluster, deadline));
        let responses = futures_util::future::join_all(requests).await;
        for response in responses {
            match response {
                Ok((offsets, groups, errors)) => {
                    for (topic_partition, timestamp, offset) in offsets {
                        let partition = cluster.partitions.entry(topic_partition).or_default();
                        if timestamp == NEWEST {
                            partition.newest_offset = Some(offset);
                        } else {
                            partition.oldest_offset = Some(offset);
                        }
                    }
                    cluster.groups.extend(groups);
                    cluster.errors.extend(errors);
                }
                Err(error) => cluster.errors.push(error),
            }
        }
        Ok(cluster)
    }

    /// Fetches the cluster metadata from the first bootstrap broker that responds. Attempts are staggered and
    /// overlap, so an unresponsive broker does not use up the deadline and a slow one is not cut off.
    async fn metadata(&self, deadline: Instant) -> Result<MetadataResponse, String> {
        let mut uris = self.arguments.kafka_uris.iter();
        // All attempts start within the first half of the remaining time.
        let delay = deadline.saturating_duration_since(Instant::now()) / (2 * uris.len().max(1) as u32);
        let delay = delay.clamp(MIN_BOOTSTRAP_DELAY, MAX_BOOTSTRAP_DELAY);
        let mut attempts = FuturesUnordered::new();
        let mut errors = Vec::new();
        loop {
            if let Some(uri) = uris.next() {
                attempts.push(self.metadata_from(uri, deadline));
            }
            match tokio::time::timeout(delay, attempts.next()).await {
                Ok(Some(Ok(response))) => return Ok(response),
                Ok(Some(Err(error))) => errors.push(error),
                Ok(None) => return Err(errors.join("; ")),
                Err(_) => {}
            }
        }
    }

    async fn metadata_from(&self, uri: &str, deadline: Instant) -> Result<MetadataResponse, String> {
        let request = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
        let (host, port) = crate::host_and_port(uri, 9092)?;
        let mut broker = self.client.connect(&host, port, deadline).await?;
        broker.send(5, &request).await
    }

    fn cluster_from_metadata(&self, metadata: &MetadataResponse) -> ClusterState {
        let mut cluster = ClusterState::default();
        for broker in &metadata.brokers {
            cluster.brokers.insert(broker.node_id.0, format!("{}:{}", broker.host.as_str(), broker.port));
        }
        for topic in &metadata.topics {
            let name = topic.name.as_ref().map_or("", |name| name.as_str());
            if !self.filters.includes_topic(name) {
                continue;
            }
            for partition in &topic.partitions {
                let replicas = partition.replica_nodes.iter().map(|node| node.0).collect();
                let state = Partition {
                    leader: Some(partition.leader_id.0).filter(|leader| *leader >= 0),
                    replicas,
                    in_sync_replicas: partition.isr_nodes.len(),
                    ..Partition::default()
                };
                cluster.partitions.insert((name.to_owned(), partition.partition_index), state);
            }
        }
        cluster
    }

    /// Queries one broker. Returns the offsets of the partitions that it leads, the groups that it
    /// coordinates, and any errors about those groups.
    async fn broker(
        &self,
        broker: &MetadataResponseBroker,
        cluster: &ClusterState,
        deadline: Instant,
    ) -> Result<(Vec<(TopicPartition, i64, i64)>, BTreeMap<String, Group>, Vec<String>), String> {
        let port = u16::try_from(broker.port).map_err(|_| format!("invalid broker port {}", broker.port))?;
        let mut connection = self.client.connect(broker.host.as_str(), port, deadline).await?;
        let mut offsets = Vec::new();
        let is_leader = |partition: &Partition| partition.leader == Some(broker.node_id.0);
        let led_partitions = cluster
            .partitions
            .iter()
            .filter(|(_, partition)| is_leader(partition))
            .map(|(topic_partition, _)| topic_partition);
        let led_partitions = by_topic(led_partitions);
        for timestamp in [NEWEST, OLDEST] {
            offsets.extend(list_offsets(&mut connection, &led_partitions, timestamp).await?);
        }
        let (mut groups, mut errors) = (BTreeMap::new(), Vec::new());
        let result = self.groups(&mut connection, cluster, &mut groups, &mut errors).await;
        errors.extend(result.err());
        Ok((offsets, groups, errors))
    }

    async fn groups(
        &self,
        broker: &mut Broker,
        cluster: &ClusterState,
        groups: &mut BTreeMap<String, Group>,
        errors: &mut Vec<String>,
    ) -> Result<(), String> {
        let listed = broker.send(1, &ListGroupsRequest::default()).await?;
        let ids = listed.groups.into_iter().map(|group| group.group_id);
        let ids: Vec<_> = ids.filter(|id| self.filters.includes_group(id.as_str())).collect();
        if ids.is_empty() {
            return Ok(());
        }
        for group in describe_groups(broker, ids).await? {
            let id = group.id.as_str().to_owned();
            let is_inactive = group.partitions.is_empty();
            let assigned_partitions: BTreeSet<TopicPartition> = group
                .partitions
                .into_iter()
                .filter(|(topic, _)| self.filters.includes_topic(topic))
                .collect();
            let topic_partitions = if self.arguments.offset_show_all || is_inactive {
                by_topic(cluster.partitions.keys())
            } else {
                by_topic(&assigned_partitions)
            };
            let cluster_from_metadata = topic_partitions.into_iter().map(|(topic, partitions)| {
                OffsetFetchRequestTopic::default().with_name(topic).with_partition_indexes(partitions)
            });
            let request = OffsetFetchRequest::default()
                .with_group_id(group.id)
                .with_topics(Some(cluster_from_metadata.collect()));
            let response = broker.send(3, &request).await?;
            if let Some(error) = error(response.error_code) {
                errors.push(format!("failed to fetch the offsets of group {id}: {error}"));
                continue;
            }
            let only_committed = is_inactive && !self.arguments.offset_show_all;
            let offsets = response.topics.iter().flat_map(|topic| {
                let entries = topic.partitions.iter().filter(move |partition| {
                    partition.error_code == 0 && (partition.committed_offset >= 0 || !only_committed)
                });
                entries.map(|partition| {
                    ((topic.name.as_str().to_owned(), partition.partition_index), partition.committed_offset)
                })
            });
            groups.insert(id, Group { members: group.members, offsets: offsets.collect() });
        }
        Ok(())
    }
}

/// The members of a group and the partitions that are assigned to them.
struct Membership {
    id: GroupId,
    members: usize,
    partitions: Vec<TopicPartition>,
}

async fn describe_groups(broker: &mut Broker, ids: Vec<GroupId>) -> Result<Vec<Membership>, String> {
    let described = broker.send(1, &DescribeGroupsRequest::default().with_groups(ids)).await?;
    let mut memberships = Vec::new();
    let mut dead_ids = Vec::new();
    for group in described.groups {
        // `DescribeGroups` reports groups that use the consumer protocol of Kafka 4 (KIP-848) as dead.
        if group.group_state.as_str() == "Dead" {
            dead_ids.push(group.group_id.clone());
        }
        let assignments =
            group.members.iter().filter_map(|member| decode_assignment(&member.member_assignment));
        let partitions = assignments.flatten().collect();
        memberships.push(Membership { id: group.group_id, members: group.members.len(), partitions });
    }
    if dead_ids.is_empty() {
        return Ok(memberships);
    }
    // A broker closes the connection if it receives a request that it does not support.
    let versions = broker.send(0, &ApiVersionsRequest::default()).await?;
    if !versions.api_keys.iter().any(|api| api.api_key == ConsumerGroupDescribeRequest::KEY) {
        return Ok(memberships);
    }
    let described = broker.send(0, &ConsumerGroupDescribeRequest::default().with_group_ids(dead_ids)).await?;
    // A group with an error, such as a deleted one, has no members.
    let indexes: BTreeMap<String, usize> =
        memberships.iter().enumerate().map(|(index, entry)| (entry.id.as_str().to_owned(), index)).collect();
    for group in described.groups {
        let Some(index) = indexes.get(group.group_id.as_str()) else { continue };
        let membership = &mut memberships[*index];
        membership.members = group.members.len();
        for topic in group.members.iter().flat_map(|member| &member.assignment.topic_partitions) {
            let name = topic.topic_name.as_str();
            membership.partitions.extend(topic.partitions.iter().map(|index| (name.to_owned(), *index)));
        }
    }
    Ok(memberships)
}

fn by_topic<'a>(
    topic_partitions: impl IntoIterator<Item = &'a TopicPartition>,
) -> BTreeMap<TopicName, Vec<i32>> {
    let mut topics: BTreeMap<TopicName, Vec<i32>> = BTreeMap::new();
    for (topic, partition) in topic_partitions {
        topics.entry(TopicName(StrBytes::from_string(topic.clone()))).or_default().push(*partition);
    }
    topics
}

/// Fetches the newest or oldest offsets of partitions.
async fn list_offsets(
    broker: &mut Broker,
    topic_partitions: &BTreeMap<TopicName, Vec<i32>>,
    timestamp: i64,
) -> Result<Vec<(TopicPartition, i64, i64)>, String> {
    let topics = topic_partitions.iter().map(|(topic, partitions)| {
        let partition = |index: &i32| {
            ListOffsetsPartition::default()
                .with_partition_index(*index)
                .with_timestamp(timestamp)
                .with_current_leader_epoch(-1)
        };
        ListOffsetsTopic::default()
            .with_name(topic.clone())
            .with_partitions(partitions.iter().map(partition).collect())
    });
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(topics.collect());
    let response = broker.send(2, &request).await?;
    let entries = response.topics.iter().flat_map(|topic| {
        let valid = topic.partitions.iter().filter(|partition| partition.error_code == 0);
        valid.map(|partition| {
            ((topic.name.as_str().to_owned(), partition.partition_index), timestamp, partition.offset)
        })
    });
    Ok(entries.collect())
}

/// Decodes the partitions of a group member (`ConsumerProtocolAssignment`).
///
/// Groups with other protocols store different data in this field. The library's decoder would allocate
/// memory for any value that it reads as a count, and abort the process if that fails.
fn decode_assignment(bytes: &[u8]) -> Option<Vec<TopicPartition>> {
    // Kafka's limit for topic names.
    const MAX_TOPIC_BYTES: usize = 249;
    // Skip the version. All versions start with the same fields.
    let mut bytes = bytes.get(2..)?;
    let mut topic_partitions = Vec::new();
    for _ in 0..bytes.try_get_i32().ok()? {
        let length = usize::from(bytes.try_get_u16().ok()?);
        // The name is copied for each partition, so its length must be bounded.
        if length > MAX_TOPIC_BYTES {
            return None;
        }
        let (topic, rest) = bytes.split_at_checked(length)?;
        let topic = std::str::from_utf8(topic).ok()?;
        bytes = rest;
        for _ in 0..bytes.try_get_i32().ok()? {
            topic_partitions.push((topic.to_owned(), bytes.try_get_i32().ok()?));
        }
    }
    Some(topic_partitions)
}

/// Fuzzing entry point for group assignments.
pub fn fuzz(data: &[u8]) {
    drop(decode_assignment(data));
}

#[cfg(test)]
mod tests {
    use super::decode_assignment;

    #[test]
    fn only_consumer_assignments_have_partitions() {
        let consumer_assignment = b"\0\x01\0\0\0\x01\0\x03tea\0\0\0\x02\0\0\0\0\0\0\0\x07\xff\xff\xff\xff";
        assert_eq!(
            decode_assignment(consumer_assignment),
            Some(vec![("tea".to_owned(), 0), ("tea".to_owned(), 7)])
        );
        assert_eq!(decode_assignment(br#"{"error":0,"master":"sr-1","version":1}"#), None);
        assert_eq!(decode_assignment(b""), None);
    }

    #[test]
    fn assignment_with_an_overlong_topic_name_is_rejected() {
        let assignment = |length: u8| {
            let mut bytes = vec![0, 1, 0, 0, 0, 1, 0, length];
            bytes.resize(bytes.len() + usize::from(length), b'a');
            bytes.extend([0, 0, 0, 1, 0, 0, 0, 7]);
            bytes
        };
        assert!(decode_assignment(&assignment(249)).is_some());
        assert_eq!(decode_assignment(&assignment(250)), None);
    }
}
