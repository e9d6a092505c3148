//! Injects seeded I/O errors into the file operations below a directory.

use std::collections::BTreeMap;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Deref;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rustix::io::Errno;
use tempfile::TempDir;

/// File operations run on blocking threads, so the plans are global and selected by path.
static PLANS: Mutex<BTreeMap<PathBuf, FaultPlan>> = Mutex::new(BTreeMap::new());

/// The errors of a temporary shortage or a failing disk.
pub const ERRORS: [Errno; 3] = [Errno::MFILE, Errno::NOSPC, Errno::IO];

/// Which operations fail.
#[derive(Clone, Copy)]
pub enum Fault {
    None,
    /// Every operation fails.
    Always(Errno),
    /// An operation fails with this probability, and writes are short.
    Random(f64),
    /// This many operations succeed, with short writes. No later one takes effect.
    CrashAfter(usize),
}

struct FaultPlan {
    fault: Fault,
    rng: StdRng,
    injected: usize,
}

/// A temporary directory whose file operations can fail.
pub struct FaultyDisk(TempDir);

impl FaultyDisk {
    pub fn new(seed: u64) -> Self {
        Self::with_root(tempfile::tempdir().unwrap(), seed)
    }

    pub fn with_root(root: TempDir, seed: u64) -> Self {
        let plan = FaultPlan { fault: Fault::None, rng: StdRng::seed_from_u64(seed), injected: 0 };
        PLANS.lock().insert(root.path().to_owned(), plan);
        Self(root)
    }

    /// Returns the storage directory, which the first log creates.
    pub fn storage(&self) -> PathBuf {
        self.0.path().join("storage")
    }

    /// Returns the directory of the log.
    pub fn queue(&self) -> PathBuf {
        self.storage().join("queue")
    }

    /// Returns the segments, oldest first.
    pub fn segments(&self) -> Vec<PathBuf> {
        let paths = std::fs::read_dir(self.queue()).into_iter().flatten().map(|entry| entry.unwrap().path());
        let mut segments: Vec<_> =
            paths.filter(|path| path.extension().is_some_and(|suffix| suffix == "v1")).collect();
        segments.sort();
        segments
    }

    pub fn set(&self, fault: Fault) {
        with_plan(self.0.path(), |plan| plan.fault = fault);
    }

    /// Returns how many operations have failed.
    pub fn injected(&self) -> usize {
        with_plan(self.0.path(), |plan| plan.injected).unwrap()
    }
}

impl Drop for FaultyDisk {
    fn drop(&mut self) {
        PLANS.lock().remove(self.0.path());
    }
}

fn with_plan<T>(path: &Path, action: impl FnOnce(&mut FaultPlan) -> T) -> Option<T> {
    PLANS.lock().iter_mut().find(|(root, _)| path.starts_with(root)).map(|(_, plan)| action(plan))
}

/// Fails if the next operation on `path` is to fail.
pub fn inject(path: &Path) -> io::Result<()> {
    let error = with_plan(path, |plan| {
        let error = match &mut plan.fault {
            Fault::None => None,
            Fault::Always(error) => Some(*error),
            Fault::Random(probability) => {
                plan.rng.random_bool(*probability).then(|| ERRORS[plan.rng.random_range(0..ERRORS.len())])
            }
            Fault::CrashAfter(0) => Some(Errno::IO),
            Fault::CrashAfter(operations) => {
                *operations -= 1;
                None
            }
        };
        plan.injected += usize::from(error.is_some());
        error
    });
    error.flatten().map_or(Ok(()), |error| Err(error.into()))
}

/// Returns how many of `len` bytes the next write to `path` transfers.
fn write_len(path: &Path, len: usize) -> usize {
    let shorten = |plan: &mut FaultPlan| match plan.fault {
        Fault::Random(_) | Fault::CrashAfter(_) if len > 16 => plan.rng.random_range(len / 2..=len),
        _ => len,
    };
    with_plan(path, shorten).unwrap_or(len)
}

/// Replaces [`std::fs::File`] in tests, so that the operations on an open file can fail too.
pub struct File {
    file: std::fs::File,
    path: PathBuf,
}

impl File {
    pub fn new(file: std::fs::File, path: &Path) -> Self {
        Self { file, path: path.to_owned() }
    }

    pub fn set_len(&self, len: u64) -> io::Result<()> {
        inject(&self.path)?;
        self.file.set_len(len)
    }

    pub fn sync_data(&self) -> io::Result<()> {
        inject(&self.path)?;
        self.file.sync_data()
    }
}

impl Deref for File {
    type Target = std::fs::File;

    fn deref(&self) -> &std::fs::File {
        &self.file
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        inject(&self.path)?;
        self.file.read(buffer)
    }
}

impl Write for File {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        inject(&self.path)?;
        self.file.write(&buffer[..write_len(&self.path, buffer.len())])
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for File {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.file.seek(position)
    }
}
