//! Tracks the removed backends that may still have a queue, and deletes those queues once they are drained.
//! Backends get new addresses at each rollout.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use otlp::Kind;
use platform::atomic_file::{self, Durability};

use super::{Arguments, BACKENDS, target};
use crate::exporter::payload::QueuedTelemetry;

/// The file in the component's data directory that lists the backends that may have a queue, one per line.
const BACKENDS_FILE: &str = "receivers";

/// The current and the removed backends. Both are stored, because the process may exit before the queues of
/// removed ones are redistributed.
pub(super) struct FormerBackends {
    dir: PathBuf,
    current: Vec<String>,
    former: BTreeMap<String, QueueState>,
}

/// The state of the queues of a removed backend.
#[derive(Clone, Copy, PartialEq, Eq)]
enum QueueState {
    /// Their endpoints may still be sending or redistributing.
    Draining,
    /// They have data. Reading them is expensive, so they are checked again only when the backends change.
    Retained,
}

impl FormerBackends {
    /// Reads the backends of the previous run from the component's data directory.
    pub fn load(dir: &Path) -> Self {
        let stored = fs::read_to_string(dir.join(BACKENDS_FILE)).unwrap_or_default();
        let current = stored.lines().map(str::to_owned).collect();

        Self { dir: dir.to_owned(), current, former: BTreeMap::new() }
    }

    /// Records the resolved backends. Call this before they get a queue.
    pub fn set_current(&mut self, addresses: &[String]) {
        let previous = std::mem::replace(&mut self.current, addresses.to_vec());
        let known = std::mem::take(&mut self.former).into_keys().chain(previous);
        let removed = known.filter(|address| !addresses.contains(address));

        self.former = removed.map(|address| (address, QueueState::Draining)).collect();
        self.store();
    }

    /// Returns the removed backends whose queues have data to redistribute.
    pub fn undelivered(&self, arguments: &Arguments) -> Vec<String> {
        let has_data = |queue: PathBuf| !sink::is_drained::<QueuedTelemetry>(&queue);
        let addresses = self.former.keys();

        addresses
            .filter(|address| queues(&self.dir, arguments, address).into_iter().any(has_data))
            .cloned()
            .collect()
    }

    /// Deletes the drained queues of removed backends. The inner exporter must have applied all updates, so
    /// that it starts no endpoint meanwhile.
    pub fn delete_drained(&mut self, arguments: &Arguments) {
        let count = self.former.len();

        self.former.retain(|address, state| {
            if *state == QueueState::Retained {
                return true;
            }
            let queues = queues(&self.dir, arguments, address);
            if queues.iter().any(|queue| delivery::is_in_use(queue)) {
                return true;
            }

            queues.iter().for_each(|queue| sink::remove_if_drained::<QueuedTelemetry>(queue));
            *state = QueueState::Retained;
            queues.iter().any(|queue| queue.exists())
        });

        if self.former.len() < count {
            self.store();
        }
    }

    fn store(&self) {
        let addresses: Vec<&str> =
            self.current.iter().chain(self.former.keys()).map(String::as_str).collect();
        let content = addresses.join("\n");

        // Errors are ignored: the queues are on the same disk and report its failures.
        let _ = fs::create_dir_all(&self.dir);
        let _ =
            atomic_file::replace(&self.dir.join(BACKENDS_FILE), content.as_bytes(), Durability::ProcessCrash);
    }
}

/// Returns the directories of a backend's queues, one for each signal.
fn queues(dir: &Path, arguments: &Arguments, address: &str) -> Vec<PathBuf> {
    let targets = Kind::ALL.into_iter().filter_map(|kind| target(arguments, address, kind));

    targets
        .map(|target| target.queue.queue_path(&sink::endpoint_dir(&dir.join(BACKENDS), &target.name)))
        .collect()
}
