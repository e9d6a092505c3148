//! Writes dead letters, and deletes the oldest file when they exceed their size or age limit.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use attribution::spawn_blocking;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tracing::{Span, warn};

use super::file::{DIRECTORY, FileEntry, FileName, FileNumber, LetterReader, LetterWriter, StoredLetter};
use super::letter::{Letter, Recovery};
use super::{DeadLetters, DropReason};
use crate::budget::Quota;
use crate::config::Config;
use crate::config::SyncPolicy;
use crate::files;
use crate::payload::Payload;
use crate::status::LogRateLimiter;

/// A file takes the size limit divided by this, so that a deletion keeps most of the letters.
const FILES_PER_LIMIT: u64 = 8;
/// A file takes the letters of this period, so that none outlives the age limit by more.
const FILE_PERIOD: Duration = Duration::from_secs(6 * 3600);
/// Bounds the memory for summaries. A week needs 28 files, and one more for each start of the endpoint.
const MAX_FILES: usize = 256;
/// How often the limits are checked without a write, because a backlog may need the space.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How often drops are logged.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The dead-letter queue of an endpoint. The lock of the endpoint's main queue covers its directory.
pub(crate) struct DeadLetterStore<P: Payload> {
    pub state: Arc<DeadLetters>,
    directory: Arc<Mutex<Directory<P>>>,
}

impl<P: Payload> DeadLetterStore<P> {
    /// Creates the store without accessing the disk. Without a `quota`, it drops every letter.
    pub fn new(config: &Config, quota: Weak<Quota>) -> Self {
        let state = Arc::<DeadLetters>::default();
        let disk = config.buffer.disk.as_ref();
        let directory = Directory {
            path: disk.map(|disk| disk.directory.join(DIRECTORY)).unwrap_or_default(),
            fsync: disk.map_or(SyncPolicy::Never, |disk| disk.fsync),
            is_unsynced: false,
            quota,
            state: state.clone(),
            next_number: None,
            writers: [None, None],
            endpoint: config.name.clone(),
            span: Span::current(),
            drop_log: LogRateLimiter::default(),
        };
        Self { state, directory: Arc::new(Mutex::new(directory)) }
    }

    /// Stores letters, and counts those that cannot be stored.
    pub async fn append(&self, letters: Vec<Letter<P>>) {
        // The only error left is that of a stopped endpoint, whose queue still has the rows.
        let _ = self
            .with_directory(move |directory| {
                directory.append(&letters);
                Ok(())
            })
            .await;
    }

    /// Stores the letters of another node. After an error, that node keeps all of them.
    pub async fn adopt(&self, letters: Vec<Letter<P>>) -> io::Result<()> {
        self.with_directory(move |directory| {
            let limit = directory.limit();
            letters.iter().try_for_each(|letter| directory.write(letter, limit))?;

            directory.sync()?;
            directory.enforce_limits(limit)
        })
        .await
    }

    /// Allows file operations again, for a stopped endpoint that has no successor.
    pub fn reopen(&self) {
        self.state.is_closed.store(false, Relaxed);
    }

    /// Finds the letters of an earlier process, and enforces the limits until it is aborted.
    pub async fn maintain(&self) {
        let mut is_loaded = false;
        loop {
            if !is_loaded || !self.state.files.lock().is_empty() {
                // The next write or replay reports a lasting error.
                is_loaded |= self.with_directory(Directory::check).await.is_ok();
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns the files that exist now. Later letters go to other files, so that a replay ends.
    pub async fn seal(&self) -> io::Result<Vec<FileNumber>> {
        self.with_directory(|directory| directory.seal(&[Recovery::Manual, Recovery::Automatic])).await
    }

    /// Like [`Self::seal`], for the files whose letters are retried automatically.
    pub async fn seal_automatic(&self) -> io::Result<Vec<FileNumber>> {
        self.with_directory(|directory| directory.seal(&[Recovery::Automatic])).await
    }

    /// Opens a sealed file, unless a limit has deleted it.
    pub async fn open(&self, file: FileNumber) -> io::Result<Option<LetterReader<P>>> {
        self.with_directory(move |directory| {
            let entry = directory.with_entry(file, |entry| entry.clone());
            entry.map(|entry| LetterReader::open(&directory.path, &entry)).transpose()
        })
        .await
    }

    /// Replaces the `replayed` letters at the start of a file with their parts that were `rejected` again.
    /// Returns whether the file still exists.
    pub async fn commit(
        &self,
        file: FileNumber,
        replayed: Vec<StoredLetter<P>>,
        rejected: Vec<Letter<P>>,
    ) -> io::Result<bool> {
        self.with_directory(move |directory| {
            // The copies come first, so that a failure in between loses nothing.
            let limit = directory.limit();
            rejected.iter().try_for_each(|letter| directory.write(letter, limit))?;
            directory.sync()?;

            directory.mark_replayed(file, &replayed)
        })
        .await
    }

    /// Deletes a file that was read to its end. Letters that remain in it are corrupt.
    pub async fn finish(&self, file: FileNumber) -> io::Result<()> {
        self.with_directory(move |directory| directory.delete(file, DropReason::Disk)).await
    }

    /// Waits for the current file operation, and prevents further ones.
    pub async fn close(&self) {
        if self.directory.try_lock().is_none_or(|directory| directory.is_unsynced) {
            // The letters are written in any case.
            drop(self.with_directory(Directory::sync).await);
        }

        self.state.is_closed.store(true, Relaxed);
        if self.directory.try_lock().is_none() {
            drop(self.with_directory(|_| Ok(())).await);
        }
    }

    /// Runs a file operation on a blocking thread.
    async fn with_directory<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&mut Directory<P>) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let directory = self.directory.clone();
        spawn_blocking(move || {
            let mut directory = directory.lock();
            if directory.state.is_closed.load(Relaxed) {
                return Err(io::Error::other("the endpoint has stopped"));
            }
            operation(&mut directory)
        })
        .await?
    }
}

/// The files of a store. All methods block.
struct Directory<P: Payload> {
    path: PathBuf,
    fsync: SyncPolicy,
    is_unsynced: bool,
    quota: Weak<Quota>,
    state: Arc<DeadLetters>,
    /// Unknown until the directory has been read.
    next_number: Option<FileNumber>,
    /// By [`Recovery`].
    writers: [Option<LetterWriter<P>>; 2],
    endpoint: Box<str>,
    span: Span,
    drop_log: LogRateLimiter,
}

impl<P: Payload> Directory<P> {
    /// Reads the directory once. Returns the number of the next file.
    fn load(&mut self) -> io::Result<FileNumber> {
        if let Some(number) = self.next_number {
            return Ok(number);
        }

        let entries = FileEntry::list(&self.path)?;
        let number = entries.last().map_or_else(FileNumber::default, |last| last.name.number.next());
        *self.state.files.lock() = entries.into();
        Ok(*self.next_number.insert(number))
    }

    /// Returns the size limit, or `None` if the endpoint has no disk queue.
    fn limit(&self) -> Option<u64> {
        Some(self.quota.upgrade()?.spare_bytes(self.path.parent()?))
    }

    fn with_entry<T>(&self, file: FileNumber, access: impl FnOnce(&mut FileEntry) -> T) -> Option<T> {
        self.state.files.lock().iter_mut().find(|entry| entry.name.number == file).map(access)
    }

    fn seal(&mut self, recoveries: &[Recovery]) -> io::Result<Vec<FileNumber>> {
        self.check()?;
        recoveries.iter().for_each(|recovery| self.writers[*recovery as usize] = None);

        let entries = self.state.files.lock();
        let sealed = entries.iter().filter(|entry| recoveries.contains(&entry.recovery));
        Ok(sealed.map(|entry| entry.name.number).collect())
    }

    fn append(&mut self, letters: &[Letter<P>]) {
        let limit = self.limit();
        for letter in letters {
            // If old files cannot be deleted, nothing is added.
            if let Err(error) = self.enforce_limits(limit).and_then(|()| self.write(letter, limit)) {
                let is_too_large = error.kind() == io::ErrorKind::FileTooLarge;
                let reason = if is_too_large { DropReason::Size } else { DropReason::Disk };
                self.count_drop(letter.note.rows(), reason, Some(&error));
            }
        }

        // The letters are written in any case, and the next write reports a lasting error.
        let synced = if self.fsync == SyncPolicy::Always { self.sync() } else { Ok(()) };
        drop(synced.and_then(|()| self.enforce_limits(limit)));
    }

    fn write(&mut self, letter: &Letter<P>, limit: Option<u64>) -> io::Result<()> {
        let limit = limit.ok_or_else(|| io::Error::other("the endpoint has no disk queue"))?;
        let recovery = letter.note.current_recovery();
        let mut writer = self.take_writer(recovery, letter.note.time, limit)?;

        let encoded = writer.encode(letter)?;
        if encoded.len() as u64 > limit {
            let message = format!("only {limit} bytes are available for dead letters");
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
        }

        let is_new = writer.bytes == 0;
        writer.write(&self.path, &encoded).map_err(|error| files::with_path(&self.path, &error))?;

        if is_new {
            self.state.files.lock().push_back(FileEntry {
                name: writer.name,
                recovery,
                ..FileEntry::default()
            });
        }
        self.with_entry(writer.name.number, |entry| {
            entry.bytes = writer.bytes;
            entry.summary.add(&letter.note);
        });
        self.writers[recovery as usize] = Some(writer);
        self.is_unsynced = self.fsync != SyncPolicy::Never;
        Ok(())
    }

    /// Takes the writer for a letter with this time. The caller puts it back only after a successful write.
    fn take_writer(&mut self, recovery: Recovery, time: i64, limit: u64) -> io::Result<LetterWriter<P>> {
        let current = self.writers[recovery as usize].take_if(|writer| {
            writer.bytes < limit / FILES_PER_LIMIT
                && time < writer.started_ms + FILE_PERIOD.as_millis() as i64
        });
        if let Some(writer) = current {
            return Ok(writer);
        }

        let synced = self.sync();
        self.writers[recovery as usize] = None;
        synced?;

        let number = self.load()?;
        self.next_number = Some(number.next());
        Ok(LetterWriter::new(number, time))
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.is_unsynced {
            self.writers.iter().flatten().try_for_each(|writer| writer.sync(&self.path))?;
            self.is_unsynced = false;
        }
        Ok(())
    }

    /// Returns whether the file still exists.
    fn mark_replayed(&mut self, file: FileNumber, letters: &[StoredLetter<P>]) -> io::Result<bool> {
        let Some(old) = self.with_entry(file, |entry| entry.name) else { return Ok(false) };
        let Some(last) = letters.last() else { return Ok(true) };

        let new = FileName { replayed_bytes: last.end, ..old };
        std::fs::rename(old.path(&self.path), new.path(&self.path))?;

        self.with_entry(file, |entry| {
            entry.name = new;
            letters.iter().for_each(|stored| entry.summary.remove(&stored.letter.note));
        });
        Ok(true)
    }

    /// Forgets the files that an operator has deleted, enforces the limits, and syncs new letters.
    fn check(&mut self) -> io::Result<()> {
        self.load()?;

        let names: Vec<FileName> = self.state.files.lock().iter().map(|entry| entry.name).collect();
        for name in names {
            if files::size(&name.path(&self.path))?.is_none() {
                self.delete(name.number, DropReason::Disk)?;
            }
        }

        self.enforce_limits(self.limit())?;
        self.sync()
    }

    fn enforce_limits(&mut self, limit: Option<u64>) -> io::Result<()> {
        // Without a quota, the main queue has released its lock.
        let Some(limit) = limit else { return Ok(()) };

        while let Some((file, reason)) = self.excess_file(limit) {
            self.delete(file, reason)?;
        }
        Ok(())
    }

    /// Returns the oldest file if it must be deleted.
    fn excess_file(&self, limit: u64) -> Option<(FileNumber, DropReason)> {
        let bytes = self.state.bytes();
        let entries = self.state.files.lock();
        let oldest = entries.front()?;

        if oldest.is_expired() {
            return Some((oldest.name.number, DropReason::Age));
        }
        (bytes > limit || entries.len() > MAX_FILES).then_some((oldest.name.number, DropReason::Size))
    }

    /// Deletes a file, and counts its remaining items.
    fn delete(&mut self, file: FileNumber, reason: DropReason) -> io::Result<()> {
        let entry = self.with_entry(file, |entry| (entry.name.path(&self.path), entry.summary.items()));
        let Some((path, items)) = entry else { return Ok(()) };
        files::remove(&path).map_err(|error| files::with_path(&path, &error))?;

        self.state.files.lock().retain(|entry| entry.name.number != file);
        for writer in &mut self.writers {
            writer.take_if(|writer| writer.name.number == file);
        }
        self.count_drop(items, reason, None);
        Ok(())
    }

    fn count_drop(&mut self, items: u64, reason: DropReason, error: Option<&io::Error>) {
        self.state.dropped[reason as usize].fetch_add(items, Relaxed);

        if items > 0
            && let Some(suppressed) = self.drop_log.check(Instant::now(), LOG_INTERVAL)
        {
            warn!(
                parent: &self.span,
                remote_name = &*self.endpoint,
                reason = reason.as_str(),
                error = error.map(tracing::field::display),
                items,
                unit = P::ROW_NAME,
                suppressed,
                "dropped dead letters; they cannot be replayed"
            );
        }
    }
}
