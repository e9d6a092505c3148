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

/// The positions that another node lacks.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PositionReport {
    /// The state that the next report should continue from.
    pub revision: Revision,
    /// The key and the encoded [`Cursor`] of each log.
    pub positions: Vec<(String, String)>,
}

/// Positions by log key.
pub(super) struct PositionStore {
    positions: Positions,
    logs: HashMap<Box<str>, StoredLog>,
    revision: Revision,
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

        Ok(Self { logs: logs.collect(), positions, revision: Revision { run: rand::random(), changes: 0 } })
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

    /// Returns this node's changes after the `known` revision, or all positions if that is not of this run.
    pub fn report(&self, known: Option<Revision>) -> PositionReport {
        let known = known.filter(|known| known.run == self.revision.run);
        let unknown =
            self.logs.iter().filter(|(_, log)| known.is_none_or(|known| log.changed_at > known.changes));
        let entries = unknown.filter_map(|(_, log)| self.positions.get(log.slot));

        let positions = entries.map(|entry| (entry.key.to_string(), entry.value.to_string())).collect();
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
