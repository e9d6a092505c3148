//! Stores the voters of this node, so that a restart in a network partition does not make it a majority.
//!
//! The file has one name per line: first that of the node, and then those of its voters. A seed is listed
//! twice, which 1.1.0 reads as once.

use std::io;
use std::path::Path;

use cluster::Cluster;

use super::background_file::BackgroundFile;
use super::electorate::Roll;

const FILE_NAME: &str = "aggregate.voters";

/// The file and its content.
pub(super) struct VoterFile {
    file: BackgroundFile,
    node_name: String,
    stored: Roll,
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
            Roll::default()
        });
        cluster.recall_voters(&Vec::from_iter(stored.voters.clone()));
        cluster.recall_seeds(&Vec::from_iter(stored.seeds.clone()));

        Self { file: BackgroundFile::new(path), node_name, stored }
    }

    /// Returns the voters of the last read or write.
    pub(super) fn stored(&self) -> Roll {
        self.stored.clone()
    }

    /// Starts to write the voters if they have changed, unless a write is in progress.
    pub(super) fn update(&mut self, roll: Roll) {
        if roll == self.stored || self.file.is_busy() {
            return;
        }

        let names: Vec<&str> = roll.voters.iter().chain(&roll.seeds).map(String::as_str).collect();
        let text = format!("{}\n{}", self.node_name, names.join("\n"));

        self.stored = roll;
        self.file.replace(|| Ok(text.into_bytes()));
    }

    /// Writes the final voters, and waits for that.
    pub(super) async fn close(mut self, roll: Roll) {
        self.file.wait().await;
        self.update(roll);
        self.file.wait().await;
    }
}

fn read(path: &Path, node_name: &str) -> io::Result<Roll> {
    let text = std::fs::read_to_string(path)?;
    let mut lines = text.lines();
    let mut roll = Roll::default();

    // Where names change with each start, the old ones never return.
    if lines.next() != Some(node_name) {
        return Ok(roll);
    }

    for name in lines {
        let is_repeated = !roll.voters.insert(name.to_owned());
        if is_repeated {
            roll.seeds.insert(name.to_owned());
        }
    }
    Ok(roll)
}
