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
use crate::native::{self, AnyClient, Request};
use crate::topics::{TopicId, TopicIds, TopicPartition};

/// The timeout of each step of a listing, and of a lookup of committed offsets.
const TIMEOUT: Duration = Duration::from_secs(10);

/// What a listing contains.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// Only the names, which any broker provides.
    Names,
    /// Also the end offsets and the IDs. A broker that does not respond delays them.
    Full,
}

/// The selected topics at one time.
pub(super) struct Listing {
    /// The names, in order.
    pub(super) topics: Vec<String>,
    /// The end offsets of the partitions whose leaders responded. Fetch responses contain them too, but there
    /// are none under backpressure, when the lag matters most.
    pub(super) ends: BTreeMap<TopicPartition, i64>,
    /// The IDs that reveal a recreated topic, if their query succeeded.
    pub(super) ids: TopicIds,
}

impl Listing {
    /// Queries the brokers. This also makes the library notice new partitions and recreated topics.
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

        let mut listing = Self { topics: names, ends: BTreeMap::new(), ids: TopicIds::new() };
        if detail == Detail::Full && !listing.topics.is_empty() {
            let ends = OffsetQuery::start(client, &cluster, Offset::End, Instant::now() + timeout)?;

            // A broker that fails is reported by the health of its partitions.
            listing.ends = ends.wait(&mut Vec::new());
            listing.ids = topic_ids(client, &listing.topics, timeout).unwrap_or_default();
        }
        Ok(listing)
    }
}

/// Returns the IDs of topics, or `None` if they are not available.
fn topic_ids(client: &Arc<dyn AnyClient>, topics: &[String], timeout: Duration) -> Option<TopicIds> {
    // `DescribeTopics` of librdkafka 2.16 uses freed memory if the response has a topic that was not
    // requested. Kafka never sends one, and this request safely reveals another implementation that does.
    let first = topics.first()?.as_str();
    let metadata = client.base().fetch_metadata(Some(first), timeout).ok()?;
    if !matches!(metadata.topics(), [topic] if topic.name() == first) {
        return None;
    }

    let deadline = Instant::now() + timeout;
    Request::topic_ids(Arc::clone(client), topics, deadline).wait(deadline).ok()
}

/// The position of a group in a partition.
pub(super) struct Committed {
    pub(super) offset: i64,
    /// The topic that the offset belongs to, if the commit has recorded it.
    pub(super) topic_id: Option<TopicId>,
}

/// Returns the group's offsets for those of the partitions that have one.
pub(super) fn committed_offsets(
    consumer: &NativeConsumer,
    partitions: &TopicPartitionList,
) -> Result<BTreeMap<TopicPartition, Committed>, Error> {
    let mut offsets = BTreeMap::new();
    if partitions.count() == 0 {
        return Ok(offsets);
    }

    let list = consumer.committed_offsets(partitions.clone(), TIMEOUT)?;
    for (element, metadata) in list.elements().iter().zip(native::offset_metadata(&list)) {
        if let (Ok(()), Offset::Offset(offset)) = (element.error(), element.offset()) {
            let id = TopicPartition::new(element.topic(), element.partition());
            offsets.insert(id, Committed { offset, topic_id: TopicId::from_metadata(metadata) });
        }
    }
    Ok(offsets)
}
