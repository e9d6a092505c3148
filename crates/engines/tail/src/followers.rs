//! The followers of a component. A round visits only the active ones, so its cost does not depend on the
//! number of quiet files.

use std::hash::BuildHasher as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hashbrown::hash_table::Entry;
use hashbrown::{DefaultHashBuilder, HashMap, HashTable};
use model::Labels;

use crate::follow::Follower;
use crate::watch::{WatchKey, Watches};

/// The poll interval of watched files. A write through a memory mapping causes no event, and neither does a
/// volume that is mounted over the path.
const SAFEGUARD_INTERVAL: Duration = Duration::from_secs(10);

/// The followers of the current targets.
pub(crate) struct Followers {
    /// By path and labels.
    pub active: HashTable<Box<Follower>>,
    /// Those that have no work until their watch detects a change.
    dormant: HashMap<WatchKey, Box<Follower>>,
    hasher: DefaultHashBuilder,
    pub watches: Arc<Watches>,
    last_safeguard: Instant,
}

impl Followers {
    pub fn new(watches: Arc<Watches>) -> Self {
        Self {
            active: HashTable::new(),
            dormant: HashMap::new(),
            hasher: DefaultHashBuilder::default(),
            watches,
            last_safeguard: Instant::now(),
        }
    }

    pub fn len(&self) -> usize {
        self.active.len() + self.dormant.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Follower> {
        self.active.iter().chain(self.dormant.values()).map(|follower| &**follower)
    }

    /// Returns the entry of a target among the active followers.
    pub fn entry(&mut self, path: &str, labels: &Labels) -> Entry<'_, Box<Follower>> {
        self.active.entry(
            self.hasher.hash_one((path, labels)),
            |follower| follower.follows(path, labels),
            |follower| hash(&self.hasher, follower),
        )
    }

    /// Returns whether a target has an active follower.
    pub fn is_active(&self, path: &str, labels: &Labels) -> bool {
        let hash = self.hasher.hash_one((path, labels));

        self.active.find(hash, |follower| follower.follows(path, labels)).is_some()
    }

    /// Makes all followers active until the end of the next round.
    pub fn activate_all(&mut self) {
        for (_, follower) in self.dormant.drain() {
            activate(&mut self.active, &self.hasher, follower);
        }
    }

    /// Makes the followers of changed paths active and due.
    pub fn begin_round(&mut self, now: Instant) {
        let changed = self.watches.refresh();
        for follower in changed.iter().filter_map(|key| self.dormant.remove(key)) {
            activate(&mut self.active, &self.hasher, follower);
        }
        if !changed.is_empty() {
            self.active.iter_mut().for_each(|follower| follower.take_change(now));
        }

        if self.last_safeguard + SAFEGUARD_INTERVAL <= now {
            self.last_safeguard = now;
            self.activate_all();
            self.active.iter_mut().for_each(|follower| follower.request_poll(now));
        }
    }

    /// Returns the followers that are due, with preferred paths first if any is new. `app.log` recognizes
    /// `app.log.1` as its copy, which would otherwise look like a new file.
    pub fn due(&mut self, now: Instant) -> impl Iterator<Item = &mut Box<Follower>> {
        let mut due: Vec<_> = self
            .active
            .iter_mut()
            .filter(|follower| follower.has_more || follower.next_poll <= now)
            .collect();
        if due.iter().any(|follower| follower.readers.is_empty()) {
            due.sort_unstable_by(|a, b| a.rank().cmp(&b.rank()));
        }
        due.into_iter()
    }

    /// Returns whether the reader of one path holds the file of another.
    pub fn has_aliases(&self) -> bool {
        self.active.iter().any(|follower| follower.awaited_position().is_some())
    }

    /// Makes the followers dormant that have no work. With `has_aliases`, each may have to give up its reader.
    pub fn end_round(&mut self, has_aliases: bool, now: Instant) {
        let mut keys = Vec::new();
        let resting: Vec<_> = self
            .active
            .extract_if(|follower| {
                let key = follower.rest(now).filter(|_| !has_aliases);
                keys.extend(key);
                key.is_some()
            })
            .collect();

        self.dormant.extend(keys.into_iter().zip(resting));
    }
}

fn hash(hasher: &DefaultHashBuilder, follower: &Follower) -> u64 {
    hasher.hash_one((&*follower.path, &follower.target_labels.labels))
}

fn activate(active: &mut HashTable<Box<Follower>>, hasher: &DefaultHashBuilder, follower: Box<Follower>) {
    active.insert_unique(hash(hasher, &follower), follower, |follower| hash(hasher, follower));
}
