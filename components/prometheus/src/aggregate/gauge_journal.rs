//! The file of a component's [`GaugeRecord`]: one line of JSON with the [`Destinations`], followed by the
//! record.
//!
//! A new series is appended and synced before its first sample is forwarded, so the file has it after any
//! crash or power loss. A rewrite removes the series that have ended.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use aggregate::GaugeRecord;
use component::{MetricsReceiver, Setup};
use parking_lot::Mutex;
use platform::atomic_file::{self, Durability, Replacement};
use serde::{Deserialize, Serialize};
use tokio::runtime::{Handle, RuntimeFlavor};

pub(super) const FILE_NAME: &str = "aggregate.gauges";

/// A service that returns the IDs of the last components in the pipelines behind a component.
pub struct FinalReceivers(pub Box<ReceiverLookup>);

/// Takes the ID of a component.
type ReceiverLookup = dyn Fn(&str) -> Vec<String> + Send + Sync;

/// The IDs of the components that the results have reached.
#[derive(Deserialize, Serialize)]
pub(super) struct Destinations {
    /// Those in `forward_to`.
    pub(super) next: Vec<String>,
    /// Those at the end of the pipelines.
    pub(super) last: Vec<String>,
}

/// What has happened to the file apart from rewrites.
#[derive(Default)]
struct Appends {
    /// The number of appends so far.
    count: u64,
    /// Whether there were entries since the last rewrite began.
    has_grown: bool,
    /// Whether the file may end in a part of an entry, after which no other one could be read.
    has_failed: bool,
    /// The entries since the running rewrite began, which its record may lack.
    during_rewrite: Option<Vec<u8>>,
}

/// The file of a running component. Any thread may append to it.
pub(super) struct GaugeJournal {
    path: PathBuf,
    component_id: String,
    final_receivers: Option<Arc<FinalReceivers>>,
    next: Mutex<Vec<String>>,
    /// Locked while the file is appended to, replaced or removed.
    appends: Mutex<Appends>,
    /// The number of appends that are on the disk. Locked during their sync, and before `appends`.
    synced: Mutex<u64>,
}

impl GaugeJournal {
    /// Also returns the record of the previous process, which stays in the file until the first rewrite.
    pub(super) fn open(setup: &Setup, forward_to: &[MetricsReceiver]) -> (Self, Option<GaugeRecord>) {
        let journal = Self {
            path: setup.data_path().join(FILE_NAME),
            component_id: setup.id().to_owned(),
            final_receivers: setup.services().get::<FinalReceivers>(),
            next: Mutex::default(),
            appends: Mutex::default(),
            synced: Mutex::default(),
        };
        journal.set_receivers(forward_to);

        let record = read(&journal.path).map(|(_, record)| record);
        if let Err(error) = remove_unreadable_end(&journal.path, record.as_ref()) {
            journal.appends.lock().has_failed = !is_absent(&error);
        }
        (journal, record)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether the receivers have changed.
    pub(super) fn set_receivers(&self, forward_to: &[MetricsReceiver]) -> bool {
        let ids: Vec<String> = forward_to.iter().map(|receiver| receiver.owner().to_owned()).collect();
        let previous = std::mem::replace(&mut *self.next.lock(), ids.clone());

        previous != ids
    }

    /// Appends the result of [`aggregate::Aggregator::take_unrecorded_gauges`]. It blocks until the entries
    /// are on the disk, unless there are none.
    pub(super) fn append(&self, entries: &[u8]) {
        if entries.is_empty() {
            return;
        }

        block_in_place(|| {
            if let Err(error) = self.append_durably(entries) {
                self.appends.lock().has_failed = true;
                tracing::warn!(path = %self.path.display(), %error, "failed to store new aggregated gauges; a crash would leave them without staleness markers");
            }
        });
    }

    fn append_durably(&self, entries: &[u8]) -> io::Result<()> {
        let mut appends = self.appends.lock();
        appends.has_grown = true;
        if let Some(recent) = &mut appends.during_rewrite {
            recent.extend_from_slice(entries);
        }

        if appends.has_failed {
            return Ok(());
        }

        self.write_entries(entries).inspect_err(|_| appends.has_failed = true)?;
        appends.count += 1;
        let own_count = appends.count;
        drop(appends);

        // The scrapes that have appended during one sync share the next.
        let mut synced = self.synced.lock();
        if *synced < own_count {
            let count = self.appends.lock().count;
            File::options().append(true).open(&self.path)?.sync_data()?;
            *synced = count;
        }
        Ok(())
    }

    /// Returns whether all appended entries are on the disk.
    #[cfg(test)]
    pub(super) fn is_synced(&self) -> bool {
        let synced = *self.synced.lock();
        synced > 0 && synced == self.appends.lock().count
    }

    fn write_entries(&self, entries: &[u8]) -> io::Result<()> {
        match File::options().append(true).open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let empty = self.encode(&GaugeRecord::default())?;
                atomic_file::replace(&self.path, &[empty.as_slice(), entries].concat(), Durability::PowerLoss)
            }
            file => file?.write_all(entries),
        }
    }

    /// Must precede the creation of the record for [`GaugeJournal::rewrite`]. Returns whether there were
    /// entries since the last call.
    pub(super) fn begin_rewrite(&self) -> bool {
        let mut appends = self.appends.lock();
        appends.during_rewrite = Some(Vec::new());

        std::mem::take(&mut appends.has_grown)
    }

    pub(super) fn cancel_rewrite(&self) {
        self.appends.lock().during_rewrite = None;
    }

    /// Replaces the content with `record` and the entries since [`GaugeJournal::begin_rewrite`]. `None`
    /// removes the file. It blocks.
    pub(super) fn rewrite(&self, record: Option<&GaugeRecord>) -> io::Result<()> {
        let temporary =
            record.map(|record| Replacement::write(&self.path, &self.encode(record)?, Durability::PowerLoss));

        let mut appends = self.appends.lock();
        let recent = appends.during_rewrite.take().unwrap_or_default();

        match temporary.transpose()? {
            Some(replacement) => {
                if !recent.is_empty() {
                    replacement.file().write_all(&recent)?;
                    replacement.file().sync_data()?;
                }

                // The lock is held until the rename is durable, because undoing it would lose later entries.
                replacement.commit()?;
            }
            None if recent.is_empty() => std::fs::remove_file(&self.path)?,
            // A reload has added a rule meanwhile.
            None => return Ok(()),
        }

        appends.has_failed = false;
        Ok(())
    }

    fn encode(&self, record: &GaugeRecord) -> io::Result<Vec<u8>> {
        let last = self.final_receivers.as_ref().map(|lookup| lookup.0(&self.component_id));
        let destinations = Destinations { next: self.next.lock().clone(), last: last.unwrap_or_default() };

        Ok([serde_json::to_vec(&destinations)?, record.encode()].join(&b'\n'))
    }
}

/// Runs a function that waits for the disk, while other threads take over the tasks of this one.
fn block_in_place(work: impl FnOnce()) {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Makes the file end with `record`, which was read from it, so that appended entries can be read too.
fn remove_unreadable_end(path: &Path, record: Option<&GaugeRecord>) -> io::Result<()> {
    let Some(record) = record else { return std::fs::remove_file(path) };

    let file = File::options().read(true).write(true).open(path)?;
    let header_bytes = io::BufRead::skip_until(&mut io::BufReader::new(&file), b'\n')?;

    file.set_len((header_bytes + record.encode().len()) as u64)
}

/// Returns the content of the file at `path`, and logs why an existing one cannot be used.
pub(super) fn read(path: &Path) -> Option<(Destinations, GaugeRecord)> {
    let content = std::fs::read(path)
        .and_then(|bytes| decode(&bytes).ok_or_else(|| io::Error::other("the format is not supported")));

    if let Err(error) = &content
        && !is_absent(error)
    {
        tracing::warn!(path = %path.display(), %error, "failed to read the aggregated gauges of the previous process");
    }
    content.ok()
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

fn decode(bytes: &[u8]) -> Option<(Destinations, GaugeRecord)> {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let destinations = serde_json::from_slice(parts.next()?).ok()?;

    Some((destinations, GaugeRecord::decode(parts.next()?)?))
}
