//! The parts of the data that a comparison could not check.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

/// Why data was not compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    ChangingValues,
    SuspectValues,
    SampleCount,
    SampleLimit,
    Unobserved,
    HarmlessMetadata,
    Ignored,
    Timestamps,
    RandomOrder,
    InvalidText,
    OtherAgents,
    Profiles,
    Headers,
    Components,
    Disabled,
}

impl Gap {
    /// Returns the reason's name in JSON, and its description.
    const fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::ChangingValues => {
                ("changing_values", "Series whose values changed between the agents' readings")
            }
            Self::SuspectValues => {
                ("suspect_values", "Series with different values but too few samples; increase --duration")
            }
            Self::SampleCount => {
                ("sample_count", "Series with too few samples to compare their number; increase --duration")
            }
            Self::SampleLimit => {
                ("sample_limit", "Series whose later samples exceeded the memory limit; reduce --duration")
            }
            Self::Unobserved => ("unobserved", "Records from one agent that arrived outside the observation"),
            Self::HarmlessMetadata => (
                "harmless_metadata",
                "Metadata from one agent for up, scrape_* or a metric that neither sends",
            ),
            Self::Ignored => ("ignored", "Samples and records that match --ignore"),
            Self::Timestamps => ("timestamps", "Records whose timestamp is within a minute of the run"),
            Self::RandomOrder => {
                ("random_order", "Records that differ only in the order of JSON keys or label names")
            }
            Self::InvalidText => {
                ("invalid_text", "Streams and OTLP records whose text may have had invalid bytes")
            }
            Self::OtherAgents => ("other_agents", "Own metrics of agents that are not under test"),
            Self::Components => ("components", "Components from which no data reached the comparison"),
            Self::Headers => ("headers", "Request headers other than the tenant, which may be secret"),
            Self::Profiles => ("profiles", "Requests with profiles"),
            Self::Disabled => ("disabled", "Parts of the configuration that were disabled"),
        }
    }
}

/// Data that was not compared for one reason.
#[derive(Debug, Serialize)]
pub struct NotCompared {
    /// A stable name of the reason, such as `changing_values`.
    pub reason: &'static str,
    /// The reason for a reader.
    pub description: &'static str,
    /// The number of affected items.
    pub count: u64,
    /// Some of their names.
    pub examples: BTreeSet<String>,
}

/// Collects what was not compared.
#[derive(Debug)]
pub struct Coverage {
    max_examples: usize,
    gaps: BTreeMap<Gap, NotCompared>,
}

impl Coverage {
    /// Creates a list that keeps up to `max_examples` names for each reason.
    pub const fn new(max_examples: usize) -> Self {
        Self { max_examples, gaps: BTreeMap::new() }
    }

    /// Adds `count` items, with the name of one of them if it is known.
    pub fn add(&mut self, gap: Gap, count: u64, example: Option<&str>) {
        if count == 0 {
            return;
        }

        let (reason, description) = gap.names();
        let empty = NotCompared { reason, description, count: 0, examples: BTreeSet::new() };
        let entry = self.gaps.entry(gap).or_insert(empty);
        entry.count += count;

        // The user must know every such part, and the configuration bounds their number.
        if matches!(gap, Gap::Disabled | Gap::Components | Gap::Headers)
            || entry.examples.len() < self.max_examples
        {
            entry.examples.extend(example.filter(|name| !name.is_empty()).map(str::to_owned));
        }
    }

    /// Returns one entry for each reason that occurred.
    pub fn into_list(self) -> Vec<NotCompared> {
        self.gaps.into_values().collect()
    }
}
