//! The positions that a component can inherit.
//!
//! Alloy names the directory of a `foreach` item after a hash of Go's internal representation of the item. For
//! a discovered target, that hash cannot be reproduced. Components whose IDs differ only in such hashes
//! therefore form a group, in which a position is found by the log that it describes.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use serde_json::Value;

use crate::checkpoints::{self, Checkpoint};
use crate::yaml::{self, Key};

/// The number of hexadecimal digits of a SHA-256 hash.
const HASH_DIGITS: usize = 64;

/// One of Alloy's files.
#[derive(Debug)]
pub(crate) struct StoredFile {
    pub path: PathBuf,
    /// The ID of the component that wrote it.
    pub owner: String,
    pub saved_at: Option<SystemTime>,
    /// Whether a component has used one of its cursors or checkpoints.
    pub is_resumed: AtomicBool,
}

impl StoredFile {
    /// Returns whether the log at `path` was created after this file was saved, as by a rotation.
    fn precedes(&self, path: &Path) -> bool {
        let Ok(metadata) = std::fs::metadata(path) else { return false };
        // A restored copy has a new creation time but keeps its modification time and its offsets.
        let (Ok(created), Ok(modified)) = (metadata.created(), metadata.modified()) else { return false };
        self.saved_at.is_some_and(|saved_at| created.min(modified) > saved_at)
    }
}

/// A position, and the file that has it.
#[derive(Debug)]
pub(crate) struct Stored<T> {
    pub file: Arc<StoredFile>,
    pub value: T,
}

/// The offsets that are stored for one path and set of labels.
#[derive(Debug, Default)]
pub(crate) struct Offsets {
    pub stored: Vec<Stored<Offset>>,
    pub is_used: AtomicBool,
}

/// The position of a source that is not a file.
#[derive(Debug)]
pub(crate) struct Cursor {
    text: String,
    has_labels: bool,
}

/// A stored offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Offset {
    /// The number of bytes that were read.
    Bytes(u64),
    /// The entry is not a number.
    Unreadable,
}

impl From<&Value> for Offset {
    fn from(value: &Value) -> Self {
        value.as_u64().or_else(|| value.as_str()?.trim().parse().ok()).map_or(Self::Unreadable, Self::Bytes)
    }
}

/// The positions of a group of components.
#[derive(Debug, Default)]
pub(crate) struct Group {
    pub offsets: HashMap<Key, Offsets>,
    pub cursors: HashMap<String, Vec<Stored<Cursor>>>,
    pub checkpoints: Vec<Stored<Checkpoint>>,
}

impl Group {
    /// Returns the name of a component's group: its ID without the hashes of `foreach` items.
    pub fn name(id: &str) -> String {
        let is_hash =
            |part: &str| part.len() == HASH_DIGITS && part.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_hashed = |segment: &str| {
            let item = segment.strip_prefix("foreach_").and_then(|rest| rest.rsplit_once('_'));
            item.is_some_and(|(name, _counter)| is_hash(name))
        };
        Vec::from_iter(id.split('/').map(|segment| if is_hashed(segment) { "*" } else { segment })).join("/")
    }

    /// Adds an entry of a `positions.yml`.
    pub fn add(&mut self, file: &Arc<StoredFile>, key: Key, value: &Value) {
        let file = file.clone();
        match key.path.strip_prefix(yaml::CURSOR_PREFIX) {
            Some(name) => {
                let value = Cursor { text: yaml::cursor(value), has_labels: !key.labels.is_empty() };
                self.cursors.entry(name.to_owned()).or_default().push(Stored { file, value });
            }
            None => self
                .offsets
                .entry(key.without_empty_labels())
                .or_default()
                .stored
                .push(Stored { file, value: value.into() }),
        }
    }
}

/// Returns whether the component with an ID is in the running configuration.
pub(crate) type IsConfigured = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// The positions that one component inherits. A lookup records that the position is used.
#[derive(Clone, Default)]
pub struct Inherited {
    pub(crate) id: Arc<str>,
    pub(crate) group: Arc<Group>,
    pub(crate) is_configured: Option<IsConfigured>,
}

impl Inherited {
    /// Returns the offset for a path and labels. It is 0 if the file has been replaced since.
    #[must_use]
    pub fn offset(&self, path: &str, labels: &str) -> Option<Offset> {
        let offsets = self.group.offsets.get(&Key { path: path.to_owned(), labels: labels.to_owned() })?;
        // Entries of one file can differ only in empty labels. The lowest offset loses no line.
        let stored = self
            .available(&offsets.stored)
            .max_by_key(|stored| (self.rank(&stored.file), Reverse(stored.value)))?;

        offsets.is_used.store(true, Ordering::Relaxed);
        Some(if stored.file.precedes(Path::new(path)) { Offset::Bytes(0) } else { stored.value })
    }

    /// Returns the cursor of a container or another source that is not a file.
    #[must_use]
    pub fn cursor(&self, name: &str) -> Option<&String> {
        let cursors = self.available(self.group.cursors.get(name)?).inspect(|stored| resume(&stored.file));
        // Alloy keeps stale entries with other labels. For timestamps the latest wins; for journal cursors,
        // the one that Alloy itself wrote, which has no labels.
        let latest = cursors.max_by_key(|Stored { file, value }| {
            (self.rank(file), value.text.parse::<i64>().ok(), !value.has_labels)
        });
        latest.map(|stored| &stored.value.text)
    }

    /// Returns whether this very component has checkpoints of `otelcol.receiver.filelog`.
    #[must_use]
    pub fn has_checkpoints(&self) -> bool {
        self.group.checkpoints.iter().any(|stored| stored.file.owner == *self.id)
    }

    /// Returns how much of a file's content `otelcol.receiver.filelog` has read. The caller reports a file
    /// that cannot be read.
    #[must_use]
    pub fn checkpoint(&self, path: &Path, is_compressed: bool) -> Option<u64> {
        let length = self.group.checkpoints.iter().map(|stored| stored.value.head.len()).max()?;
        let head = checkpoints::read_head(path, is_compressed, length).ok()?;

        let matching = self.group.checkpoints.iter().filter(|stored| head.starts_with(&stored.value.head));
        let matching = self.available(matching).inspect(|stored| resume(&stored.file));
        let stored = matching.max_by_key(|stored| (stored.value.head.len(), self.rank(&stored.file)))?;
        // A later file of the same program can start with the same bytes.
        if stored.file.precedes(path) { Some(0) } else { stored.value.content_offset(path).ok() }
    }

    /// Excludes the positions that belong to another running component.
    fn available<'a, T: 'a>(
        &self,
        positions: impl IntoIterator<Item = &'a Stored<T>>,
    ) -> impl Iterator<Item = &'a Stored<T>> {
        let is_configured =
            |id: &str| self.is_configured.as_ref().is_some_and(|is_configured| is_configured(id));
        positions
            .into_iter()
            .filter(move |stored| stored.file.owner == *self.id || !is_configured(&stored.file.owner))
    }

    /// Prefers the component's own file, and then the latest one. Alloy keeps the files of removed items.
    fn rank(&self, file: &StoredFile) -> (bool, Option<SystemTime>) {
        (file.owner == *self.id, file.saved_at)
    }
}

fn resume(file: &StoredFile) {
    file.is_resumed.store(true, Ordering::Relaxed);
}
