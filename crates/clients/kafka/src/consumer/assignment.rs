//! The partitions of a member: forwarding their records, committing their offsets, and giving them up.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::Throttle;
use rdkafka::consumer::{Consumer as _, RebalanceProtocol};
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::{Offset, Statistics, TopicPartitionList};

use super::health::Health;
use super::limits::Limits;
use super::listing::{Listing, committed_offsets};
use super::metrics::SkipReason;
use super::partition::Partition;
use super::reader::{Chunk, Fetched};
use super::{CHECK_INTERVAL, Records, Source};
use crate::client::NativeConsumer;
use crate::error::Error;
use crate::native::{self, FetchQueue, Offsets, Request};
use crate::topics::TopicPartition;

/// How long a revocation waits for pending acknowledgements. The next owner reads the remainder again.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// A seek involves no broker, so this only bounds a failure of the library.
const SEEK_TIMEOUT: Duration = Duration::from_secs(30);
/// Reading pauses at this number of unacknowledged batches. Each takes about 200 bytes.
const MAX_PENDING_BATCHES: usize = 50_000;
/// A working broker responds at most this much later than `max_fetch_wait`.
const RESPONSE_MARGIN: Duration = Duration::from_secs(2);
/// A partition is unhealthy after this long without a successful fetch, in addition to `max_fetch_wait`. A
/// change of its leader takes less.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// The assigned partitions of one client.
pub(super) struct Assignment<'a> {
    source: &'a Source,
    consumer: Arc<NativeConsumer>,
    queue: FetchQueue,
    partitions: BTreeMap<TopicPartition, Partition>,
    member_id: String,
    throttle: Throttle,
    running_commit: Option<Request<Offsets>>,
    /// The failure of the last commit.
    commit_error: Option<Error>,
}

impl<'a> Assignment<'a> {
    pub(super) fn new(source: &'a Source, consumer: Arc<NativeConsumer>, limits: &Limits) -> Self {
        Self {
            source,
            queue: FetchQueue::new(Arc::clone(&consumer), limits.max_record_bytes()),
            consumer,
            partitions: BTreeMap::new(),
            member_id: String::new(),
            throttle: Throttle::default(),
            running_commit: None,
            commit_error: None,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.partitions.len()
    }

    /// Starts to fetch partitions at their committed offsets.
    pub(super) fn assign(&mut self, list: &TopicPartitionList) -> Result<(), Error> {
        let committed = committed_offsets(&self.consumer, list)?;
        self.member_id = native::member_id(&self.consumer);

        for id in partition_ids(list) {
            self.queue.attach(&id)?;
            self.source.metrics.add_partition(&id);

            let start = committed.get(&id).map(|committed| committed.offset);
            let topic_id = committed.get(&id).and_then(|committed| committed.topic_id.clone());
            self.partitions.insert(id, Partition::new(start, topic_id));
        }
        self.confirm_assignment(list)
    }

    /// Selects which of the offered partitions to fetch. The library waits for this call after each offer.
    pub(super) fn confirm_assignment(&self, list: &TopicPartitionList) -> Result<(), Error> {
        match self.consumer.rebalance_protocol() {
            RebalanceProtocol::Cooperative => Ok(self.consumer.incremental_assign(list)?),
            _ => Ok(self.consumer.assign(list)?),
        }
    }

    /// Gives up partitions, after committing what is acknowledged in time.
    pub(super) fn revoke(&mut self, list: &TopicPartitionList) -> Result<(), Error> {
        let revoked = partition_ids(list);
        if !self.consumer.assignment_lost() {
            self.drain(&revoked);

            // The library completes the revocation only after this commit.
            if let Err(error) = self.start_commit() {
                tracing::warn!(%error, "failed to commit Kafka offsets; some records will be read again");
            }
        }

        for id in &revoked {
            self.partitions.remove(id);
            self.source.metrics.remove_partition(id);
        }
        match self.consumer.rebalance_protocol() {
            RebalanceProtocol::Cooperative => Ok(self.consumer.incremental_unassign(list)?),
            _ => Ok(self.consumer.unassign()?),
        }
    }

    /// Waits while a batch of these partitions may still advance their offsets.
    fn drain(&mut self, ids: &[TopicPartition]) {
        self.source.handler.flush();

        let deadline = Instant::now() + DRAIN_TIMEOUT;
        for id in ids {
            let Some(Partition { offsets, .. }) = self.partitions.get_mut(id) else { continue };
            while offsets.advance().is_none() && offsets.pending_batches() > 0 && Instant::now() < deadline {
                std::thread::sleep(CHECK_INTERVAL);
            }
        }
    }

    /// Returns whether the pipeline accepts more records.
    pub(super) fn has_capacity(&self) -> bool {
        let pending: usize =
            self.partitions.values().map(|partition| partition.offsets.pending_batches()).sum();
        pending < MAX_PENDING_BATCHES && !self.throttle.is_paused() && self.source.handler.has_capacity()
    }

    /// Forwards some of the fetched records, and returns the memory that this has freed in the queue.
    pub(super) fn read(&mut self, timeout: Duration) -> Result<usize, Error> {
        let chunk = Chunk::read(&mut self.queue, timeout);

        // A seek outdates the results that were read before it.
        let mut moved = Vec::new();

        for (id, fetched) in chunk.results {
            if moved.contains(&id) {
                continue;
            }

            if let Some(unreadable) = self.process(&id, fetched) {
                self.skip(&id, unreadable)?;
                moved.push(id);
            }
        }
        Ok(chunk.dequeued_bytes)
    }

    /// Handles a result of a fetch. Returns the offsets that must be skipped, if there are any.
    fn process(&mut self, id: &TopicPartition, fetched: Fetched) -> Option<Range<i64>> {
        let partition = self.partitions.get_mut(id)?;
        if let Fetched::Failed(error) = fetched {
            partition.record_failure(error);
            return None;
        }
        partition.record_fetch();

        let next = partition.offsets.next();

        // The library returns to the start of a recreated topic that is shorter than the old one. The next
        // listing must not repeat that.
        if fetched.first_offset() == Some(0) && next.is_some_and(|next| next > 0) {
            partition.topic_id = None;
        }

        match fetched {
            Fetched::Records(records) => {
                let receipt = partition.offsets.track(records.first()?.offset, records.last()?.offset);
                let receipt = receipt.throttled_by(&self.throttle);
                self.count_deleted(id, next, records.iter().map(|record| record.offset));

                let records = Records {
                    topic: &id.topic,
                    partition: id.partition,
                    member_id: &self.member_id,
                    records: &records,
                };
                self.source.handler.handle(records, &receipt);
                receipt.acknowledge();
            }
            Fetched::End(offset) => {
                partition.offsets.skip_to(offset);
                self.count_deleted(id, next, std::iter::once(offset));
            }
            Fetched::Unreadable(offset) => {
                // If the batch continues after this offset, the library reports it again.
                let first = next.unwrap_or(offset).max(self.queue.log_start(id));
                return Some(first..first.max(offset) + 1);
            }
            Fetched::Failed(_) => {}
        }
        None
    }

    /// Counts the records that retention has deleted between `next` and the offsets that have arrived.
    fn count_deleted(&self, id: &TopicPartition, mut next: Option<i64>, arrived: impl Iterator<Item = i64>) {
        let mut log_start = None;
        let mut messages = 0;

        for offset in arrived {
            if let Some(expected) = next.filter(|expected| *expected < offset) {
                // Gaps after the start of the log come from compaction and transactions.
                let log_start = *log_start.get_or_insert_with(|| self.queue.log_start(id));
                messages += u64::try_from(offset.min(log_start) - expected).unwrap_or(0);
            }
            next = Some(offset + 1);
        }

        if messages > 0 {
            self.source.metrics.count_skipped(id, SkipReason::Retention, messages);
            tracing::warn!(
                topic = &*id.topic,
                partition = id.partition,
                messages,
                "Kafka deleted messages before they were read; raise the topic's retention, or add consumers"
            );
        }
    }

    /// Counts unreadable records, and continues after them.
    fn skip(&mut self, id: &TopicPartition, skipped: Range<i64>) -> Result<(), Error> {
        let Some(partition) = self.partitions.get_mut(id) else { return Ok(()) };
        let next = partition.offsets.next();
        partition.offsets.skip_to(skipped.end);
        self.count_deleted(id, next, std::iter::once(skipped.start));

        let messages = skipped.end.abs_diff(skipped.start);
        self.source.metrics.count_skipped(id, SkipReason::Unreadable, messages);
        tracing::warn!(
            topic = &*id.topic,
            partition = id.partition,
            offset = skipped.start,
            messages,
            "skipped a Kafka record batch that is corrupt or too large; raise --memory.limit, or make \
             the producer's batches smaller"
        );
        self.seek(id, Offset::Offset(skipped.end))
    }

    fn seek(&self, id: &TopicPartition, offset: Offset) -> Result<(), Error> {
        let result = self.consumer.seek(&id.topic, id.partition, offset, SEEK_TIMEOUT);
        result.map_err(|error| Error::from(error).context(id))
    }

    /// Returns to the batches that a downstream component dropped without an acknowledgement. Returns whether
    /// there were any.
    pub(super) fn rewind_lost_batches(&mut self) -> Result<bool, Error> {
        let mut lost = Vec::new();
        for (id, partition) in &mut self.partitions {
            if let Some(offset) = partition.offsets.advance() {
                partition.offsets.rewind();
                lost.push((id.clone(), offset));
            }
        }

        for (id, offset) in &lost {
            self.seek(id, Offset::Offset(*offset))?;
        }
        Ok(!lost.is_empty())
    }

    /// Commits the acknowledged offsets in the background, unless the previous commit is still running.
    pub(super) fn commit(&mut self) -> Result<(), Error> {
        if let Some(request) = &self.running_commit {
            let Some(results) = request.poll(Duration::ZERO) else { return Ok(()) };
            self.running_commit = None;
            self.record_commit(results?);
        }
        self.start_commit()
    }

    fn start_commit(&mut self) -> Result<(), Error> {
        let mut list = TopicPartitionList::new();
        for (id, partition) in &mut self.partitions {
            partition.offsets.advance();
            let Some(offset) = partition.offsets.uncommitted() else { continue };

            let mut element = list.add_partition(&id.topic, id.partition);
            element.set_offset(Offset::Offset(offset))?;

            // A broker accepts the commit even if the topic has been recreated meanwhile.
            if let Some(topic_id) = &partition.topic_id {
                element.set_metadata(topic_id.to_metadata());
            }
        }

        if list.count() == 0 {
            self.commit_error = None;
            return Ok(());
        }

        self.running_commit = Some(Request::commit(Arc::<NativeConsumer>::clone(&self.consumer), &list)?);
        Ok(())
    }

    fn record_commit(&mut self, results: Offsets) {
        self.commit_error = None;

        for (id, result) in results {
            let Some(partition) = self.partitions.get_mut(&id) else { continue };
            match result {
                Ok(offset) => partition.offsets.set_committed(offset),
                // Commits are expected to fail during a rebalance.
                Err(
                    Code::RebalanceInProgress
                    | Code::IllegalGeneration
                    | Code::UnknownMemberId
                    | Code::AssignmentLost,
                ) => {}
                Err(code) => {
                    self.commit_error = Some(Error::from(code).context(format!("failed to commit {id}")))
                }
            }
        }
    }

    /// Updates the end offsets, and returns to the start of each topic whose ID has changed. The library would
    /// continue such a topic at the old offsets.
    pub(super) fn apply_listing(&mut self, listing: &Listing) -> Result<(), Error> {
        let mut recreated = Vec::new();

        for (id, partition) in &mut self.partitions {
            if let Some(current) = listing.ids.get(&*id.topic)
                && partition.topic_id.replace(current.clone()).is_some_and(|previous| previous != *current)
            {
                *partition = Partition::new(None, Some(current.clone()));
                recreated.push(id.clone());
            }
            partition.end = listing.ends.get(id).copied().or(partition.end);
        }

        for id in &recreated {
            tracing::warn!(
                topic = &*id.topic,
                partition = id.partition,
                "a Kafka topic was recreated; reading it from its start"
            );
            self.seek(id, Offset::Beginning)?;
        }
        Ok(())
    }

    /// Applies the library's statistics from `taken_at` or later, and updates the metrics.
    pub(super) fn observe(&mut self, statistics: &Statistics, taken_at: Instant) {
        let max_silence = self.source.config.max_fetch_wait + RESPONSE_MARGIN;
        let brokers =
            statistics.brokers.values().filter(|broker| broker.nodeid >= 0 && broker.source != "logical");
        let brokers: BTreeMap<i32, _> = brokers.map(|broker| (broker.nodeid, broker)).collect();

        for (id, partition) in &mut self.partitions {
            let topic = statistics.topics.get(&*id.topic);
            if let Some(state) = topic.and_then(|topic| topic.partitions.get(&id.partition)) {
                partition.observe(state, brokers.get(&state.broker).copied(), max_silence, taken_at);
            }
            self.source.metrics.update_partition(id, partition.lag(), partition.last_fetch);
        }
    }

    /// Describes the first failure. Fetches are expected only since `reading_since`.
    pub(super) fn failure(&self, reading_since: Instant) -> Option<Health> {
        let timeout = FETCH_TIMEOUT + self.source.config.max_fetch_wait;
        let mut failing = self.partitions.iter().filter(|(_, partition)| {
            partition.failure.is_some() || partition.last_fetch.max(reading_since).elapsed() > timeout
        });
        let Some((id, partition)) = failing.next() else {
            return self.commit_error.clone().map(|error| Health::Unhealthy(error.into()));
        };

        let cause = match (&partition.failure, &partition.broker) {
            (Some(failure), _) => failure.error.to_string(),
            (None, Some(broker)) => format!("no successful fetch from {broker}; check that broker"),
            (None, None) => "it has no leader; check the brokers that hold its replicas".to_owned(),
        };
        let message =
            format!("failed to fetch {} of {} partitions; {id}: {cause}", failing.count() + 1, self.len());
        let error = message.into();

        Some(if self.commit_error.is_some() { Health::Unhealthy(error) } else { Health::Stalled(error) })
    }
}

impl Drop for Assignment<'_> {
    /// After a fatal error, the library does not revoke the partitions.
    fn drop(&mut self) {
        self.partitions.keys().for_each(|id| self.source.metrics.remove_partition(id));
    }
}

fn partition_ids(list: &TopicPartitionList) -> Vec<TopicPartition> {
    list.elements().iter().map(|element| TopicPartition::new(element.topic(), element.partition())).collect()
}
