//! The temporary directory of one fetch, which holds its packs and the unfinished checkout.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use uuid::Uuid;

use super::scratch::Scratch;

const PREFIX: &str = "fetch-";

/// A temporary directory that is created on first use. Dropping it interrupts the blocking tasks that use it
/// and removes it.
pub(super) struct Workspace {
    dir: PathBuf,
    interrupt: Arc<AtomicBool>,
}

impl Workspace {
    /// Chooses a directory in `parent`, and removes those that interrupted fetches left behind.
    pub fn new(parent: &Path) -> Self {
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().starts_with(PREFIX) {
                // The next fetch retries a failed removal.
                let _ = fs::remove_dir_all(entry.path());
            }
        }
        Self { dir: parent.join(format!("{PREFIX}{}", Uuid::new_v4())), interrupt: Arc::default() }
    }

    /// Returns an unused path in the directory.
    pub fn unique_path(&self) -> PathBuf {
        self.dir.join(Uuid::new_v4().to_string())
    }

    /// Returns the source of temporary files in the directory.
    pub fn scratch(&self) -> Scratch {
        Scratch::new(self.dir.clone(), Arc::clone(&self.interrupt))
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        self.interrupt.store(true, Ordering::Relaxed);
        // The next fetch retries a failed removal.
        let _ = fs::remove_dir_all(&self.dir);
    }
}
