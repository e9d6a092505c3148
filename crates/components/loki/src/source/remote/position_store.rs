//! The stored positions of a component: those that this node has reached, and copies from other nodes.

use std::collections::HashMap;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use tail::{Positions, Slot};

use super::Cursor;

/// The number of unused positions to keep. A stopped container needs its position when it restarts.
const MAX_IDLE_POSITIONS: usize = 10_000;
/// No copy is added above this number of positions, which still fit into one response to a peer.
const MAX_POSITIONS: usize = 150_000;

/// Identifies a state of a store. Only the store that issued it interprets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Revision {
    /// A random number that distinguishes the runs of a component.
    run: u64,
    /// How often this node has changed a position in that run.
    changes: u64,
}

impl Revision {
    pub const fn is_same_run(self, other: Self) -> bool {
        self.run == other.run
    }
}

/// The positions that another node lacks.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PositionReport {
    /// The state that the next report should continue from.
    pub revision: Revision,
    /// The [name](LogNames) and the encoded [`Cursor`] of each log.
    pub positions: Vec<(String, String)>,
}

/// How a report names the logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogNames {
    /// By their keys.
    Keys,
    /// By their cluster keys in a sharing group, in decimal. Logs without one are omitted.
    GroupedKeys,
}

/// Positions by log key.
pub(super) struct PositionStore {
    positions: Positions,
    logs: HashMap<Box<str>, StoredLog>,
    revision: Revision,
    /// The cluster keys of the logs that this node shares with its group.
    grouped_keys: HashMap<String, u64>,
}

struct StoredLog {
    slot: Slot,
    /// The [`Revision::changes`] after this node's last change, or 0 if it has made none.
    changed_at: u64,
}

impl PositionStore {
    pub fn open(dir: &Path) -> io::Result<Self> {
        let positions = Positions::open(dir)?;
        let logs =
            positions.iter().map(|(slot, entry)| (entry.key.clone(), StoredLog { slot, changed_at: 0 }));

        let revision = Revision { run: rand::random(), changes: 0 };
        Ok(Self { logs: logs.collect(), positions, revision, grouped_keys: HashMap::new() })
    }

    pub fn get(&self, key: &str) -> Option<Cursor> {
        Cursor::parse(self.encoded(key)?)
    }

    fn encoded(&self, key: &str) -> Option<&str> {
        Some(&self.positions.get(self.logs.get(key)?.slot)?.value)
    }

    /// Sets the position of a log that this node follows.
    pub fn set(&mut self, key: &str, cursor: &Cursor) {
        let encoded = cursor.encode();
        if self.encoded(key) != Some(encoded.as_str()) {
            self.revision.changes += 1;
            self.write(key, &encoded, self.revision.changes);
        }
    }

    /// Sets a position that another node has reported. That node reports it to the others too, so it does
    /// not count as a change.
    pub fn set_copy(&mut self, key: &str, cursor: &Cursor) {
        if self.logs.len() < MAX_POSITIONS || self.logs.contains_key(key) {
            self.write(key, &cursor.encode(), 0);
        }
    }

    fn write(&mut self, key: &str, encoded: &str, changed_at: u64) {
        if let Some(log) = self.logs.get_mut(key) {
            log.changed_at = changed_at;
            self.positions.set(log.slot, encoded);
        } else {
            let slot = self.positions.add(key, encoded);
            self.logs.insert(key.into(), StoredLog { slot, changed_at });
        }
    }

    /// Sets the cluster keys of the logs. A new one counts as a change, because no peer has its position yet.
    pub fn set_grouped_keys(&mut self, grouped_keys: HashMap<String, u64>) {
        self.revision.changes += 1;
        for (key, cluster_key) in &grouped_keys {
            if self.grouped_keys.get(key) != Some(cluster_key)
                && let Some(log) = self.logs.get_mut(key.as_str())
            {
                log.changed_at = self.revision.changes;
            }
        }
        self.grouped_keys = grouped_keys;
    }

    /// Returns this node's changes after the `known` revision, or all positions if that is not of this run.
    pub fn report(&self, known: Option<Revision>, names: LogNames) -> PositionReport {
        let known = known.filter(|known| known.is_same_run(self.revision));
        let unknown =
            self.logs.iter().filter(|(_, log)| known.is_none_or(|known| log.changed_at > known.changes));
        let entries = unknown.filter_map(|(_, log)| self.positions.get(log.slot));

        let name = |key: &str| match names {
            LogNames::Keys => Some(key.to_owned()),
            LogNames::GroupedKeys => self.grouped_keys.get(key).map(u64::to_string),
        };
        let positions =
            entries.filter_map(|entry| Some((name(&entry.key)?, entry.value.to_string()))).collect();
        PositionReport { revision: self.revision, positions }
    }

    /// Removes the oldest positions of logs that are not in use.
    pub fn remove_idle(&mut self, is_used: impl Fn(&str) -> bool) {
        let idle = self.logs.iter().filter(|(key, _)| !is_used(key));
        let mut idle: Vec<Slot> = idle.map(|(_, log)| log.slot).collect();
        idle.sort_unstable();
        idle.truncate(idle.len().saturating_sub(MAX_IDLE_POSITIONS));

        idle.iter().for_each(|slot| self.positions.remove(*slot));
        self.logs.retain(|_, log| idle.binary_search(&log.slot).is_err());
    }

    /// Writes the changes to disk.
    pub fn save(&mut self) -> io::Result<()> {
        self.positions.save()
    }
}
