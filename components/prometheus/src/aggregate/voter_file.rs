//! Stores the voters of this node, so that a restart in a network partition does not make it a majority.
//!
//! The file has one name per line: first that of the node, and then those of its voters.

use std::io;
use std::path::Path;

use cluster::Cluster;

use super::background_file::BackgroundFile;

const FILE_NAME: &str = "aggregate.voters";

/// The file and its content.
pub(super) struct VoterFile {
    file: BackgroundFile,
    node_name: String,
    stored: Vec<String>,
}

impl VoterFile {
    /// Passes the voters of the previous process to the cluster.
    pub(super) fn restore(directory: &Path, cluster: &Cluster) -> Self {
        let path = directory.join(FILE_NAME);
        let node_name = cluster.node_name().to_owned();

        let stored = read(&path, &node_name).unwrap_or_else(|error| {
            if !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) {
                tracing::warn!(path = %path.display(), %error, "failed to read the voters; starting without them");
            }
            Vec::new()
        });
        cluster.recall_voters(&stored);

        Self { file: BackgroundFile::new(path), node_name, stored }
    }

    /// Returns the voters of the last read or write.
    pub(super) fn stored(&self) -> Vec<String> {
        self.stored.clone()
    }

    /// Starts to write the voters if they have changed, unless a write is in progress.
    pub(super) fn update(&mut self, voters: Vec<String>) {
        if voters == self.stored || self.file.is_busy() {
            return;
        }

        let text = format!("{}\n{}", self.node_name, voters.join("\n"));
        self.stored = voters;
        self.file.replace(|| Ok(text.into_bytes()));
    }

    /// Writes the final voters, and waits for that.
    pub(super) async fn close(mut self, voters: Vec<String>) {
        self.file.wait().await;
        self.update(voters);
        self.file.wait().await;
    }
}

fn read(path: &Path, node_name: &str) -> io::Result<Vec<String>> {
    let text = std::fs::read_to_string(path)?;
    let mut lines = text.lines();

    // Where names change with each start, the old ones never return.
    if lines.next() != Some(node_name) {
        return Ok(Vec::new());
    }
    Ok(lines.map(str::to_owned).collect())
}
