//! The start position of a new group.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use rdkafka::Offset;
use rdkafka::consumer::{CommitMode, Consumer as _};

use super::ConsumerConfig;
use super::listing::{Listing, committed_offsets};
use crate::client::NativeConsumer;
use crate::error::Error;
use crate::topics::{TopicPartition, partition_list};

/// Makes a new group start at the end of its topics, if the settings require that.
///
/// The first member commits the ends of all partitions, including those of other members. From then on, a
/// partition without a committed offset is newer than the group, and is read from its start.
pub(super) enum FirstStart {
    AwaitingListing,
    /// The ends in the first listing.
    AwaitingAssignment(BTreeMap<TopicPartition, i64>),
    Done,
}

impl FirstStart {
    pub(super) fn new(config: &ConsumerConfig) -> Self {
        let marker = config.start_marker.as_ref().and_then(|path| fs::read(path).ok());
        let has_started = marker.is_some_and(|group| group == config.group_id.as_bytes());

        if config.starts_at_earliest || has_started { Self::Done } else { Self::AwaitingListing }
    }

    pub(super) fn observe(&mut self, listing: &Listing, config: &ConsumerConfig) {
        if !matches!(self, Self::AwaitingListing) {
            return;
        }

        // Without topics, there is nothing to commit, and no assignment follows.
        if listing.ends.is_empty() {
            self.finish(config);
        } else {
            *self = Self::AwaitingAssignment(listing.ends.clone());
        }
    }

    /// Commits the ends unless the group has an offset. Only a member of the group can commit.
    pub(super) fn complete(
        &mut self,
        consumer: &NativeConsumer,
        config: &ConsumerConfig,
    ) -> Result<(), Error> {
        let Self::AwaitingAssignment(ends) = self else { return Ok(()) };

        let list = partition_list(ends.iter().map(|(id, end)| (id, Offset::Offset(*end))))?;
        if committed_offsets(consumer, &list)?.is_empty() {
            consumer.commit(&list, CommitMode::Sync)?;
        }

        self.finish(config);
        Ok(())
    }

    fn finish(&mut self, config: &ConsumerConfig) {
        *self = Self::Done;

        if let Some(path) = &config.start_marker
            && let Err(error) = write_marker(path, &config.group_id)
        {
            tracing::warn!(
                path = %path.display(),
                %error,
                "failed to record the first start of a Kafka consumer; a restart may skip messages"
            );
        }
    }
}

fn write_marker(path: &Path, group: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(path, group)
}
