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
use crate::native::{AnyClient, Request, TopicIds};
use crate::topics::TopicPartition;

/// The timeout of each step of a listing, and of a lookup of committed offsets.
const TIMEOUT: Duration = Duration::from_secs(10);

/// What a listing contains.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// Only the names, which any broker provides.
    Names,
    /// Also the IDs and the end offsets. A broker that does not respond delays them.
    Full,
}

/// The selected topics at one time.
pub(super) struct Listing {
    /// The names, in order.
    pub(super) topics: Vec<String>,
    /// The end offsets of the partitions whose leaders responded. Fetch responses contain them too, but there
    /// are none under backpressure, when the lag matters most.
    pub(super) ends: BTreeMap<TopicPartition, i64>,
    /// Empty if the query failed.
    pub(super) ids: TopicIds,
}

impl Listing {
    /// Queries the brokers. This also makes the library notice new partitions, and rebalance the group.
    pub(super) fn fetch(
        client: &Arc<dyn AnyClient>,
        config: &ConsumerConfig,
        detail: Detail,
    ) -> Result<Self, Error> {
        // A request may wait behind a fetch on the same connection.
        let timeout = TIMEOUT + config.max_fetch_wait;

        let cluster =
            ClusterState::fetch(&**client, &|topic| config.topics.matches(topic), Instant::now() + timeout)?;

        let mut names: Vec<String> = cluster.partitions.keys().map(|id| id.topic.to_string()).collect();
        names.dedup();
        if detail == Detail::Names || names.is_empty() {
            return Ok(Self { topics: names, ends: BTreeMap::new(), ids: TopicIds::new() });
        }

        let deadline = Instant::now() + timeout;
        let ids = Request::topic_ids(Arc::clone(client), &names, deadline);
        let ends = OffsetQuery::start(client, &cluster, Offset::End, deadline)?;

        // A broker that fails is reported by the health of its partitions.
        Ok(Self {
            topics: names,
            ends: ends.wait(&mut Vec::new()),
            ids: ids.wait(deadline).unwrap_or_default(),
        })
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
