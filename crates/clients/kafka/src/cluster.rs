//! Queries about the brokers, partitions and consumer groups of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use rdkafka::Offset;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::metadata::Metadata;

use crate::client::{Client, Context, Detached, NativeProducer, blocking};
use crate::connection::Connection;
use crate::error::Error;
use crate::native::{self, AnyClient, GroupKind, Membership, Offsets, Request};
use crate::topics::{TopicPartition, partition_list};

/// A connection is closed if the broker does not respond within this time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout of the first request for metadata. It doubles, and each attempt may go to another broker.
const FIRST_METADATA_TIMEOUT: Duration = Duration::from_secs(1);
/// The library's work for one query about offsets is quadratic in the number of partitions.
const MAX_PARTITIONS_PER_QUERY: usize = 500;

/// The topics and groups to query.
pub trait Selection: Send + Sync {
    /// Returns whether a topic is included.
    fn includes_topic(&self, name: &str) -> bool;

    /// Returns whether a consumer group is included.
    fn includes_group(&self, id: &str) -> bool;
}

/// The combined responses of all brokers.
#[derive(Debug, Default)]
pub struct ClusterState {
    /// The advertised address of each broker, by its ID.
    pub brokers: BTreeMap<i32, String>,
    /// The partitions of the selected topics.
    pub partitions: BTreeMap<TopicPartition, PartitionState>,
    /// The selected groups, by their IDs.
    pub groups: BTreeMap<String, GroupState>,
    /// The reasons why offsets or groups are missing.
    pub errors: Vec<Error>,
}

/// The replicas and offsets of a partition.
#[derive(Debug, Default)]
pub struct PartitionState {
    /// The ID of the leader, if there is one.
    pub leader: Option<i32>,
    /// The IDs of the brokers with a replica, starting with the preferred leader.
    pub replicas: Vec<i32>,
    /// The number of in-sync replicas.
    pub in_sync_replicas: usize,
    /// The offset after the last record, if the leader responded.
    pub newest_offset: Option<i64>,
    /// The offset of the first record, if the leader responded.
    pub oldest_offset: Option<i64>,
}

/// The members and offsets of a consumer group, including those in topics that are not selected.
#[derive(Debug, Default)]
pub struct GroupState {
    /// The number of members.
    pub members: usize,
    /// The partitions that are assigned to the members.
    pub assigned: BTreeSet<TopicPartition>,
    /// The committed offsets.
    pub committed: BTreeMap<TopicPartition, i64>,
}

/// Queries a cluster.
///
/// Each query has its own client. The library sends lookups to any connected broker, also to one that has
/// frozen since the last query, whereas a new client never completes its handshake with that broker.
pub struct Inspector(Arc<Connection>);

impl Inspector {
    /// Creates an inspector without connecting.
    #[must_use]
    pub fn new(connection: Connection) -> Self {
        Self(Arc::new(connection))
    }

    /// Returns what the brokers report before the deadline.
    ///
    /// # Errors
    /// Fails if no broker responds.
    pub fn inspect(
        &self,
        selection: Arc<dyn Selection>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<ClusterState, Error>> {
        let connection = Arc::clone(&self.0);

        Box::pin(blocking(move || {
            let client = Detached::new(create_client(&connection)?);
            inspect(&client.to_any(), &*selection, deadline)
        }))
    }
}

/// Creates a client for queries.
pub(crate) fn create_client(connection: &Connection) -> Result<Client<NativeProducer>, Error> {
    let mut properties = connection.properties(REQUEST_TIMEOUT)?;
    properties.set("allow.auto.create.topics", "false");
    Client::new(connection, properties, Context::new(connection))
}

fn inspect(
    client: &Arc<dyn AnyClient>,
    selection: &dyn Selection,
    deadline: Instant,
) -> Result<ClusterState, Error> {
    // The caller needs some time for the result, also if a broker does not respond.
    let deadline = fraction_of(deadline, 0.9);

    let mut cluster = ClusterState::fetch(&**client, &|topic| selection.includes_topic(topic), deadline)?;

    let newest = OffsetQuery::start(client, &cluster, Offset::End, deadline)?;
    let oldest = OffsetQuery::start(client, &cluster, Offset::Beginning, deadline)?;
    cluster.add_groups(client, selection, deadline);

    let newest = newest.wait(&mut cluster.errors);
    let oldest = oldest.wait(&mut cluster.errors);
    for (id, partition) in &mut cluster.partitions {
        partition.newest_offset = newest.get(id).copied();
        partition.oldest_offset = oldest.get(id).copied();
    }
    Ok(cluster)
}

impl ClusterState {
    /// Fetches the brokers, and the partitions of the included topics without their offsets.
    pub(crate) fn fetch(
        client: &dyn AnyClient,
        includes_topic: &dyn Fn(&str) -> bool,
        deadline: Instant,
    ) -> Result<Self, Error> {
        let metadata = fetch_metadata(client, deadline)?;

        let mut cluster = Self::default();
        for broker in metadata.brokers() {
            cluster.brokers.insert(broker.id(), format!("{}:{}", broker.host(), broker.port()));
        }

        for topic in metadata.topics().iter().filter(|topic| includes_topic(topic.name())) {
            let name: Arc<str> = topic.name().into();
            for partition in topic.partitions() {
                let id = TopicPartition { topic: Arc::clone(&name), partition: partition.id() };
                let state = PartitionState {
                    leader: Some(partition.leader()).filter(|leader| *leader >= 0),
                    replicas: partition.replicas().to_vec(),
                    in_sync_replicas: partition.isr().len(),
                    ..PartitionState::default()
                };
                cluster.partitions.insert(id, state);
            }
        }
        Ok(cluster)
    }

    fn add_groups(&mut self, client: &Arc<dyn AnyClient>, selection: &dyn Selection, deadline: Instant) {
        // The list waits for all brokers, and must leave time to query the groups of those that respond.
        let groups = self.list_groups(client, fraction_of(deadline, 0.5));

        let mut requests = Vec::new();
        for (id, kind) in groups.into_iter().filter(|(id, _)| selection.includes_group(id)) {
            let membership = MembershipQuery::start(client, &id, kind);
            let offsets = Request::group_offsets(Arc::clone(client), &id);
            requests.push((id, membership, offsets));
        }

        for (id, membership, offsets) in requests {
            match (membership.wait(deadline), offsets.wait(deadline)) {
                (Ok(membership), Ok(offsets)) => {
                    let group = GroupState {
                        members: membership.members,
                        assigned: membership.partitions,
                        committed: valid_offsets(offsets).collect(),
                    };
                    self.groups.insert(id, group);
                }
                (Err(error), _) | (_, Err(error)) => self.errors.push(error.context(format!("group {id}"))),
            }
        }
    }

    /// Returns the groups of the brokers that respond, and records the errors of the others.
    fn list_groups(&mut self, client: &Arc<dyn AnyClient>, deadline: Instant) -> BTreeMap<String, GroupKind> {
        // Only the second list has every protocol type, but one broker's error can discard all of it. The
        // first one keeps the consumer groups of the other brokers in that case.
        let consumer_groups = Request::list_groups(Arc::clone(client), deadline);
        let all_groups = native::list_all_groups(&**client, deadline);

        let (ids, mut errors) = match consumer_groups.wait(deadline) {
            Ok(list) => (list.ids, list.errors),
            Err(error) => (Vec::new(), vec![error]),
        };

        // A broker that fails affects both lists, and is reported once.
        if errors.is_empty() {
            errors.extend(all_groups.error);
        }
        self.errors.extend(errors.into_iter().map(|error| error.context("failed to list the groups")));

        let mut groups = BTreeMap::from_iter(all_groups.groups);
        groups.extend(ids.into_iter().map(|id| (id, GroupKind::Consumer)));
        groups
    }
}

/// A query for the members of a group.
enum MembershipQuery {
    Pending(Request<Membership>),
    Complete(Membership),
}

impl MembershipQuery {
    fn start(client: &Arc<dyn AnyClient>, id: &str, kind: GroupKind) -> Self {
        match kind {
            GroupKind::Consumer => Self::Pending(Request::describe_group(Arc::clone(client), id)),
            // The assignments of other protocols do not consist of partitions.
            GroupKind::Other { members } => {
                Self::Complete(Membership { members, partitions: BTreeSet::new() })
            }
        }
    }

    fn wait(self, deadline: Instant) -> Result<Membership, Error> {
        match self {
            Self::Pending(request) => request.wait(deadline),
            Self::Complete(membership) => Ok(membership),
        }
    }
}

fn fetch_metadata(client: &dyn AnyClient, deadline: Instant) -> Result<Metadata, Error> {
    let client = client.base();
    let mut timeout = FIRST_METADATA_TIMEOUT;

    loop {
        let remaining = deadline.saturating_duration_since(Instant::now());
        let error = match client.fetch_metadata(None, timeout.min(remaining)) {
            Ok(metadata) => return Ok(metadata),
            Err(error) => error,
        };

        // The request has not been sent if no connection could be established.
        let is_disconnected = error == KafkaError::MetadataFetch(Code::BrokerTransportFailure);
        if is_disconnected && let Some(cause) = client.context().last_error() {
            return Err(cause);
        }
        if timeout >= remaining {
            return Err(error.into());
        }
        timeout *= 2;
    }
}

/// Requests for the first or last offsets of partitions. Each leader gets its own, so that one that does not
/// respond affects only its partitions.
pub(crate) struct OffsetQuery {
    /// The ID of a leader, and a request to it.
    requests: Vec<(i32, Request<Offsets>)>,
    deadline: Instant,
}

impl OffsetQuery {
    pub(crate) fn start(
        client: &Arc<dyn AnyClient>,
        cluster: &ClusterState,
        offset: Offset,
        deadline: Instant,
    ) -> Result<Self, Error> {
        let mut by_leader: BTreeMap<i32, Vec<&TopicPartition>> = BTreeMap::new();
        for (id, partition) in &cluster.partitions {
            if let Some(leader) = partition.leader {
                by_leader.entry(leader).or_default().push(id);
            }
        }

        let mut requests = Vec::new();
        for (leader, partitions) in by_leader {
            for chunk in partitions.chunks(MAX_PARTITIONS_PER_QUERY) {
                let list = partition_list(chunk.iter().map(|id| (*id, offset)))?;
                requests.push((leader, Request::list_offsets(Arc::clone(client), &list, deadline)));
            }
        }
        Ok(Self { requests, deadline })
    }

    /// Returns the offsets that arrive in time, and adds one error for each request with a failure.
    pub(crate) fn wait(self, errors: &mut Vec<Error>) -> BTreeMap<TopicPartition, i64> {
        let mut offsets = BTreeMap::new();
        for (leader, request) in self.requests {
            let error = match request.wait(self.deadline) {
                Ok(results) => {
                    let first_failure = results.values().find_map(|result| result.err());
                    offsets.extend(valid_offsets(results));
                    first_failure.map(Error::from)
                }
                Err(error) => Some(error),
            };
            errors.extend(
                error.map(|error| error.context(format!("failed to list offsets on broker {leader}"))),
            );
        }
        offsets
    }
}

fn valid_offsets(results: Offsets) -> impl Iterator<Item = (TopicPartition, i64)> {
    results.into_iter().filter_map(|(id, result)| Some((id, result.ok().filter(|offset| *offset >= 0)?)))
}

/// Returns the time at which a fraction of the time until `deadline` has passed.
fn fraction_of(deadline: Instant, fraction: f64) -> Instant {
    let now = Instant::now();
    now + deadline.saturating_duration_since(now).mul_f64(fraction)
}
