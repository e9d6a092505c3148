//! The start position of newly configured topics.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use platform::atomic_file::{self, Durability};
use rdkafka::Offset;
use rdkafka::consumer::{CommitMode, Consumer as _};

use super::ConsumerConfig;
use super::listing::{Listing, committed_offsets};
use crate::client::NativeConsumer;
use crate::error::Error;
use crate::topics::{TopicPartition, Topics, partition_list};

/// Separates the group and the entries in the marker. Unlike a newline, it cannot occur in a group's ID.
const SEPARATOR: &str = "\0";

/// Makes a new entry of `topics` start at the end of its topics, if the settings require that.
///
/// The first member commits the ends of all partitions, including those of other members. From then on, a
/// partition without a committed offset is newer than its entry, and is read from its start.
pub(super) struct FirstStart {
    /// The entries of the previous start, if this member has a marker.
    recorded: Option<Vec<String>>,
    phase: Phase,
}

enum Phase {
    AwaitingListing,
    /// The ends in the first listing.
    AwaitingAssignment(BTreeMap<TopicPartition, i64>),
    Done,
}

impl FirstStart {
    pub(super) fn new(config: &ConsumerConfig) -> Self {
        if config.starts_at_earliest {
            return Self { recorded: None, phase: Phase::Done };
        }

        let mut start = Self { recorded: read_marker(config), phase: Phase::AwaitingListing };
        match &start.recorded {
            // A marker of version 1.1.0 has no entries, and applies to all.
            Some(entries) if entries.is_empty() => start.finish(config),
            Some(entries) if *entries == config.topics.entries() => start.phase = Phase::Done,
            _ => {}
        }
        start
    }

    pub(super) fn needs_ends(&self) -> bool {
        matches!(self.phase, Phase::AwaitingListing)
    }

    pub(super) fn observe(&mut self, listing: &Listing, config: &ConsumerConfig) {
        if !self.needs_ends() {
            return;
        }

        // Without topics, there is nothing to commit, and no assignment follows.
        if listing.ends.is_empty() {
            self.finish(config);
        } else {
            self.phase = Phase::AwaitingAssignment(listing.ends.clone());
        }
    }

    /// Commits the ends of the topics that are new to the group. Only a member of the group can commit.
    pub(super) fn complete(
        &mut self,
        consumer: &NativeConsumer,
        config: &ConsumerConfig,
    ) -> Result<(), Error> {
        let Phase::AwaitingAssignment(ends) = &self.phase else { return Ok(()) };
        let ends = ends.iter().map(|(id, end)| (id, Offset::Offset(*end)));

        let committed = committed_offsets(consumer, &partition_list(ends.clone())?)?;
        let consumed: BTreeSet<&str> = committed.keys().map(|id| &*id.topic).collect();

        let started = self.started_entries(config, &consumed);
        let is_new =
            |topic: &str| !consumed.contains(topic) && !started.iter().any(|entry| entry.matches(topic));

        let list = partition_list(ends.filter(|(id, _)| is_new(&id.topic)))?;
        if list.count() > 0 {
            consumer.commit(&list, CommitMode::Sync)?;
        }

        self.finish(config);
        Ok(())
    }

    /// Returns the entries that the group has subscribed to before. A member with empty storage infers them
    /// from the topics that have offsets.
    fn started_entries(&self, config: &ConsumerConfig, consumed: &BTreeSet<&str>) -> Vec<Topics> {
        let entries = self.recorded.clone().unwrap_or_else(|| config.topics.entries());
        let entries = entries.into_iter().filter_map(|entry| Topics::new(&[entry], &[]).ok());

        entries
            .filter(|entry| self.recorded.is_some() || consumed.iter().any(|topic| entry.matches(topic)))
            .collect()
    }

    fn finish(&mut self, config: &ConsumerConfig) {
        self.phase = Phase::Done;

        let Some(path) = &config.start_marker else { return };
        let content = format!("{}{SEPARATOR}{}", config.group_id, config.topics.entries().join(SEPARATOR));

        if let Err(error) = atomic_file::replace(path, content.as_bytes(), Durability::PowerLoss) {
            tracing::warn!(
                path = %path.display(),
                %error,
                "failed to record the first start of a Kafka consumer; a restart may skip messages"
            );
        }
    }
}

/// Returns the entries in the marker, unless it is missing or belongs to another group.
fn read_marker(config: &ConsumerConfig) -> Option<Vec<String>> {
    let content = fs::read_to_string(config.start_marker.as_ref()?).ok()?;
    let mut fields = content.split(SEPARATOR);

    (fields.next()? == config.group_id).then(|| fields.map(str::to_owned).collect())
}
