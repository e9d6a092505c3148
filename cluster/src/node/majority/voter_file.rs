//! Stores the voters, so that a node without join addresses is no majority by itself after a restart.
//!
//! The file has one name per line: first that of the node, and then those of its voters, which may repeat.

use std::{collections::BTreeSet, io, path::PathBuf};

use platform::atomic_file::{self, Durability};
use tokio::task::JoinHandle;

use crate::ownership::Name;

/// The file and its content. At most one write is in progress, and failures are logged.
pub(super) struct VoterFile {
    path: PathBuf,
    node_name: String,
    stored: BTreeSet<Name>,
    write: Option<JoinHandle<()>>,
}

impl VoterFile {
    pub(super) fn open(path: PathBuf, node_name: &str) -> Self {
        let text = std::fs::read_to_string(&path).unwrap_or_else(|error| {
            if !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) {
                tracing::warn!(path = %path.display(), %error, "failed to read the voters; starting without them");
            }
            String::new()
        });

        // Where names change with each start, the old ones never return.
        let mut lines = text.lines();
        let is_own = lines.next() == Some(node_name);
        let stored = if is_own { lines.map(Name::from).collect() } else { BTreeSet::new() };

        Self { path, node_name: node_name.to_owned(), stored, write: None }
    }

    /// Iterates over the voters of the last read or write.
    pub(super) fn stored(&self) -> impl Iterator<Item = &Name> {
        self.stored.iter()
    }

    /// Starts to write the voters if they have changed, unless a write is in progress.
    pub(super) fn update(&mut self, voters: BTreeSet<Name>) {
        if voters == self.stored || self.write.as_ref().is_some_and(|write| !write.is_finished()) {
            return;
        }

        let names: Vec<String> = voters.iter().map(Name::to_string).collect();
        let text = format!("{}\n{}", self.node_name, names.join("\n"));
        let path = self.path.clone();

        self.stored = voters;
        self.write = Some(tokio::task::spawn_blocking(move || {
            if let Err(error) = atomic_file::replace(&path, text.as_bytes(), Durability::PowerLoss) {
                tracing::warn!(path = %path.display(), %error, "failed to store the voters; the next start will be without them");
            }
        }));
    }

    /// Waits for the write that is in progress.
    pub(super) async fn wait(&mut self) {
        if let Some(write) = self.write.take() {
            // The task logs its own failure.
            let _ = write.await;
        }
    }
}
