//! Topic names, patterns and partitions.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use rdkafka::{Offset, TopicPartitionList};
use regex::Regex;

use crate::error::Error;

/// The topics in which brokers keep their own state (`org.apache.kafka.common.internals.Topic`).
const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// Starts the metadata of a committed offset. The ID of the offset's topic follows.
const TOPIC_ID_PREFIX: &str = "topic-id=";
/// The ID of a missing topic, and of every topic before Kafka 2.8.
const NO_TOPIC_ID: &str = "AAAAAAAAAAAAAAAAAAAAAA";

/// The IDs of topics by name.
pub(crate) type TopicIds = BTreeMap<String, TopicId>;

/// The UUID that distinguishes a topic from an earlier one with the same name, in Base64.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicId(Arc<str>);

impl TopicId {
    pub(crate) fn new(base64: &str) -> Option<Self> {
        (base64 != NO_TOPIC_ID).then(|| Self(base64.into()))
    }

    /// Returns `None` for an offset that another client or version has committed.
    pub(crate) fn from_metadata(metadata: &[u8]) -> Option<Self> {
        str::from_utf8(metadata).ok()?.strip_prefix(TOPIC_ID_PREFIX).and_then(Self::new)
    }

    pub(crate) fn to_metadata(&self) -> String {
        format!("{TOPIC_ID_PREFIX}{}", self.0)
    }
}

/// Identifies a partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicPartition {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The number of the partition.
    pub partition: i32,
}

impl TopicPartition {
    /// Creates the identifier.
    #[must_use]
    pub fn new(topic: &str, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "partition {} of topic {}", self.partition, self.topic)
    }
}

/// Builds the library's list of partitions and their offsets.
pub(crate) fn partition_list<'a>(
    offsets: impl IntoIterator<Item = (&'a TopicPartition, Offset)>,
) -> Result<TopicPartitionList, Error> {
    let mut list = TopicPartitionList::new();
    for (id, offset) in offsets {
        list.add_partition(&id.topic, id.partition).set_offset(offset)?;
    }
    Ok(list)
}

/// The topics that a consumer reads. An entry that starts with `^` is a regular expression.
#[derive(Clone, Debug)]
pub struct Topics {
    names: Vec<String>,
    patterns: Vec<Regex>,
    excluded: Vec<Regex>,
}

impl Topics {
    /// Compiles a selection. Topics that match a regular expression in `excluded` are not read.
    ///
    /// # Errors
    /// Fails if `included` is empty, or if a name or a regular expression is invalid.
    pub fn new(included: &[String], excluded: &[String]) -> Result<Self, String> {
        if included.is_empty() {
            return Err("at least one topic is required".to_owned());
        }
        let compile = |pattern: &String| {
            Regex::new(pattern).map_err(|error| format!("invalid topic pattern {pattern:?}: {error}"))
        };
        let excluded = excluded.iter().map(compile).collect::<Result<Vec<Regex>, String>>()?;
        let mut topics = Self { names: Vec::new(), patterns: Vec::new(), excluded };
        for topic in included {
            if topic.starts_with('^') {
                topics.patterns.push(compile(topic)?);
            } else {
                Self::check_name(topic)?;
                topics.names.push(topic.clone());
            }
        }
        Ok(topics)
    }

    /// Validates a topic name as brokers do (`org.apache.kafka.common.internals.Topic`).
    ///
    /// # Errors
    /// Fails if brokers would reject the name.
    pub fn check_name(name: &str) -> Result<(), String> {
        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        if (1..=249).contains(&name.len()) && name != "." && name != ".." && name.bytes().all(is_legal) {
            return Ok(());
        }
        Err(format!("invalid topic name {name:?}: use 1 to 249 letters, digits, \".\", \"_\" and \"-\""))
    }

    /// Returns the topics that are configured by name but are not among the `existing` ones.
    pub(crate) fn missing(&self, existing: &[String]) -> Vec<&str> {
        let names = self.names.iter().filter(|name| self.matches(name) && !existing.contains(name));
        names.map(String::as_str).collect()
    }

    pub(crate) fn matches(&self, topic: &str) -> bool {
        let any_matches = |patterns: &[Regex]| patterns.iter().any(|pattern| pattern.is_match(topic));
        (self.names.iter().any(|name| name == topic) || any_matches(&self.patterns))
            && !any_matches(&self.excluded)
            && !INTERNAL_TOPICS.contains(&topic)
    }

    /// Lists the configured names and patterns.
    pub(crate) fn entries(&self) -> Vec<String> {
        let entries = self.names.iter().map(String::as_str).chain(self.patterns.iter().map(Regex::as_str));
        entries.map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_named_topics_can_be_missing() {
        let topics = Topics::new(&["logs", "typo", "^.*"].map(str::to_owned), &[]).unwrap();
        assert_eq!(topics.missing(&["logs".to_owned()]), ["typo"]);
        assert!(!topics.matches("__consumer_offsets"));
    }

    #[test]
    fn selects_by_name_and_pattern() {
        let topics = Topics::new(&["a.b".to_owned(), "^logs-".to_owned()], &["debug$".to_owned()]).unwrap();
        for (topic, expected) in [("a.b", true), ("axb", false), ("logs-web", true), ("logs-debug", false)] {
            assert_eq!(topics.matches(topic), expected, "{topic}");
        }
        for invalid in ["", "a b", "..", "^("] {
            assert!(Topics::new(&[invalid.to_owned()], &[]).is_err(), "{invalid}");
        }
    }
}
