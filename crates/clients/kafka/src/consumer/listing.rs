//! The periodic listing of a consumer's topics, and the lookup of committed offsets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rdkafka::consumer::Consumer as _;
use rdkafka::{Offset, TopicPartitionList};

use super::ConsumerConfig;
use crate::client::NativeConsumer;
use crate::cluster::{ClusterState, OffsetQuery};
use crate::error::Error;
use crate::native::AnyClient;
use crate::topics::TopicPartition;

/// The timeout of each step of a listing, and of a lookup of committed offsets.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The selected topics at one time.
pub(super) struct Listing {
    /// The names, in order.
    pub(super) topics: Vec<String>,
    /// The end offsets of the partitions whose leaders responded. Fetch responses contain them too, but there
    /// are none under backpressure, when the lag matters most.
    pub(super) ends: BTreeMap<TopicPartition, i64>,
}

impl Listing {
    /// Queries the brokers. This also makes the library notice new partitions, and rebalance the group.
    pub(super) fn fetch(client: &Arc<dyn AnyClient>, config: &ConsumerConfig) -> Result<Self, Error> {
        // A request may wait behind a fetch on the same connection.
        let timeout = TIMEOUT + config.max_fetch_wait;

        let cluster =
            ClusterState::fetch(&**client, &|topic| config.topics.matches(topic), Instant::now() + timeout)?;

        let mut names: Vec<String> = cluster.partitions.keys().map(|id| id.topic.to_string()).collect();
        names.dedup();

        // A leader that fails is reported by the health of its partitions.
        let query = OffsetQuery::start(client, &cluster, Offset::End, Instant::now() + timeout)?;
        Ok(Self { topics: names, ends: query.wait(&mut Vec::new()) })
    }
}

/// Returns the group's offsets for those of the partitions that have one.
pub(super) fn committed_offsets(
    consumer: &NativeConsumer,
    partitions: &TopicPartitionList,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let mut offsets = BTreeMap::new();
    if partitions.count() == 0 {
        return Ok(offsets);
    }

    for element in consumer.committed_offsets(partitions.clone(), TIMEOUT)?.elements() {
        if let (Ok(()), Offset::Offset(offset)) = (element.error(), element.offset()) {
            offsets.insert(TopicPartition::new(element.topic(), element.partition()), offset);
        }
    }
    Ok(offsets)
}
