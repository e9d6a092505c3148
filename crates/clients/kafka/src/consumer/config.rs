//! The settings of a group consumer.

use std::path::PathBuf;
use std::time::Duration;

use rdkafka::ClientConfig;

use super::limits::Limits;
use crate::connection::{Connection, millis};
use crate::error::Error;
use crate::topics::Topics;

/// A connection is closed if a response is this much later than `max_fetch_wait` allows.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval of the library's statistics, which drive health and lag.
const STATISTICS_INTERVAL: Duration = Duration::from_secs(1);

/// A strategy that assigns partitions to the members of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// `range`.
    Range,
    /// `roundrobin`.
    RoundRobin,
    /// `cooperative-sticky`, with which a rebalance revokes only the partitions that move.
    CooperativeSticky,
}

/// The settings of a group consumer.
#[derive(Clone, Debug)]
pub struct ConsumerConfig {
    /// The connection settings.
    pub connection: Connection,
    /// The topics to read.
    pub topics: Topics,
    /// The consumer group.
    pub group_id: String,
    /// The ID for static membership, or empty.
    pub group_instance_id: String,
    /// The client's rack, for fetching from the closest replica, or empty.
    pub rack_id: String,
    /// The assignment strategies, in order of preference. Must not be empty.
    pub assignors: Vec<Assignor>,
    /// Whether a new entry of `topics` reads the existing records. Topics and partitions that are created
    /// later are always read from their start.
    pub starts_at_earliest: bool,
    /// A file that records the entries that have started. Without it, an entry whose topics have no committed
    /// offsets counts as new.
    pub start_marker: Option<PathBuf>,
    /// How long the group waits for a heartbeat before it reassigns this member's partitions.
    pub session_timeout: Duration,
    /// The interval between heartbeats.
    pub heartbeat_interval: Duration,
    /// The interval between offset commits.
    pub commit_interval: Duration,
    /// The size that a broker waits for before it responds to a fetch request.
    pub min_fetch_bytes: i32,
    /// The maximum size of a fetch response.
    pub max_fetch_bytes: i32,
    /// The maximum size of one partition's data in a fetch response.
    pub max_partition_fetch_bytes: i32,
    /// How long a broker waits for `min_fetch_bytes`.
    pub max_fetch_wait: Duration,
}

impl ConsumerConfig {
    /// Creates the default settings, which read new partitions from their start.
    #[must_use]
    pub fn new(connection: Connection, topics: Topics, group_id: &str) -> Self {
        Self {
            connection,
            topics,
            group_id: group_id.to_owned(),
            group_instance_id: String::new(),
            rack_id: String::new(),
            assignors: vec![Assignor::Range],
            starts_at_earliest: true,
            start_marker: None,
            session_timeout: Duration::from_secs(10),
            heartbeat_interval: Duration::from_secs(3),
            commit_interval: Duration::from_secs(1),
            min_fetch_bytes: 1,
            max_fetch_bytes: 4 << 20,
            max_partition_fetch_bytes: 1 << 20,
            max_fetch_wait: Duration::from_millis(250),
        }
    }

    /// Validates the settings without any I/O.
    ///
    /// # Errors
    /// Fails if a setting is invalid.
    pub fn check(&self) -> Result<(), String> {
        if self.group_id.is_empty() {
            return Err("group_id must not be empty".to_owned());
        }
        if self.heartbeat_interval.is_zero() || self.heartbeat_interval >= self.session_timeout {
            return Err("heartbeat_interval must be positive and less than session_timeout".to_owned());
        }
        if !(0..=self.max_fetch_bytes).contains(&self.min_fetch_bytes) || self.max_partition_fetch_bytes < 1 {
            return Err("min_fetch_size must be between 0 and max_fetch_size, and \
                        max_partition_fetch_size must be positive"
                .to_owned());
        }
        self.connection.check()
    }

    /// Returns the lists of strategies to try in turn. The library cannot offer eager and cooperative
    /// strategies at once.
    pub(super) fn strategy_lists(&self) -> Vec<String> {
        let mut eager = Vec::new();
        for assignor in &self.assignors {
            let name = match assignor {
                Assignor::Range => "range",
                Assignor::RoundRobin => "roundrobin",
                Assignor::CooperativeSticky => continue,
            };
            if !eager.contains(&name) {
                eager.push(name);
            }
        }

        // A group keeps an eager strategy for as long as any member uses one. Without this fallback, a rollout
        // from `roundrobin` to `cooperative-sticky` would lock its new members out.
        let eager = if eager.is_empty() { "roundrobin".to_owned() } else { eager.join(",") };
        let cooperative = "cooperative-sticky".to_owned();
        match self.assignors.iter().position(|assignor| *assignor == Assignor::CooperativeSticky) {
            None => vec![eager],
            Some(0) => vec![cooperative, eager],
            Some(_) => vec![eager, cooperative],
        }
    }

    /// Returns the library's properties.
    pub(super) fn properties(&self, strategies: &str, limits: &Limits) -> Result<ClientConfig, Error> {
        let mut properties = self.connection.properties(REQUEST_TIMEOUT + self.max_fetch_wait)?;

        properties
            .set("group.id", &self.group_id)
            .set("partition.assignment.strategy", strategies)
            .set("session.timeout.ms", millis(self.session_timeout, 1, 3_600_000))
            .set("heartbeat.interval.ms", millis(self.heartbeat_interval, 1, 3_600_000))
            .set("max.poll.interval.ms", millis(self.session_timeout, 300_000, 3_600_000))
            .set("client.rack", &self.rack_id);
        if !self.group_instance_id.is_empty() {
            properties.set("group.instance.id", &self.group_instance_id);
        }

        // A new group that starts at the end commits those offsets before it reads.
        properties
            .set("enable.auto.commit", "false")
            .set("enable.auto.offset.store", "false")
            .set("auto.offset.reset", "earliest")
            .set("isolation.level", "read_uncommitted")
            .set("enable.partition.eof", "true")
            .set("statistics.interval.ms", STATISTICS_INTERVAL.as_millis().to_string());

        properties
            .set("fetch.min.bytes", self.min_fetch_bytes.clamp(1, 100_000_000).to_string())
            .set("fetch.wait.max.ms", millis(self.max_fetch_wait, 0, 240_000))
            .set("max.partition.fetch.bytes", self.max_partition_fetch_bytes.min(1_000_000_000).to_string());

        limits.configure(&mut properties);
        Ok(properties)
    }
}

#[cfg(test)]
mod tests {
    use super::Assignor::{CooperativeSticky, Range, RoundRobin};
    use super::*;

    #[test]
    fn eager_and_cooperative_strategies_are_offered_separately() {
        let topics = Topics::new(&["logs".to_owned()], &[]).unwrap();
        let mut config = ConsumerConfig::new(Connection::new(Vec::new()), topics, "group");

        for (assignors, expected) in [
            (vec![RoundRobin, Range, RoundRobin], vec!["roundrobin,range"]),
            (vec![CooperativeSticky], vec!["cooperative-sticky", "roundrobin"]),
            (vec![Range, CooperativeSticky], vec!["range", "cooperative-sticky"]),
        ] {
            config.assignors = assignors;
            assert_eq!(config.strategy_lists(), expected);
        }
    }
}
