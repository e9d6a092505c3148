//! The nodes' storage directories.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rig::chaos::NodeNumber;
use tempfile::TempDir;

pub struct Volumes {
    root: TempDir,
    /// How often each node's directory was replaced.
    generations: Mutex<BTreeMap<NodeNumber, u32>>,
}

impl Volumes {
    pub fn new() -> Self {
        // Queues sync their files once per virtual second, which would dominate the run time on a disk.
        let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();

        Self { root, generations: Mutex::default() }
    }

    /// Returns the directory for the node's next process.
    pub fn path(&self, node: NodeNumber) -> PathBuf {
        let generation = *self.generations.lock().entry(node).or_default();
        let path = self.root.path().join(format!("{node}.{generation}"));

        fs::create_dir_all(&path).unwrap();
        path
    }

    /// Gives the node's next process an empty directory.
    pub fn discard(&self, node: NodeNumber) {
        *self.generations.lock().entry(node).or_default() += 1;
    }

    /// Gives the node's next process the files as they are now, whatever the current process still writes.
    pub async fn snapshot(&self, node: NodeNumber) -> io::Result<()> {
        let from = self.path(node);
        self.discard(node);
        let to = self.path(node);

        // There is only one blocking thread, so no queue writes meanwhile.
        tokio::task::spawn_blocking(move || copy(&from, &to)).await?
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let metadata = from.metadata()?;
    if metadata.is_file() {
        fs::copy(from, to)?;
        return File::options().write(true).open(to)?.set_modified(metadata.modified()?);
    }

    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        match copy(&from.join(&name), &to.join(&name)) {
            // An asynchronous task may have deleted or renamed it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            copied => copied?,
        }
    }
    Ok(())
}
