//! Temporary files for data that may not fit into memory: downloads and the contents of objects.

use std::fs::{self, File};
use std::io::{self, Cursor, Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use memory::Reservation;
use uuid::Uuid;

/// The maximum size of one decompressed object, which is also that of a checkout.
const MAX_OBJECT_BYTES: u64 = 512 << 20;
/// Objects up to this size stay in memory. That covers almost all commits, trees and modules.
const MAX_MEMORY_BYTES: u64 = 256 << 10;

/// Creates the temporary files of one fetch.
#[derive(Clone)]
pub(super) struct Scratch {
    dir: PathBuf,
    interrupt: Arc<AtomicBool>,
}

impl Scratch {
    /// `dir` is created on first use. Setting `interrupt` cancels the work.
    pub fn new(dir: PathBuf, interrupt: Arc<AtomicBool>) -> Self {
        Self { dir, interrupt }
    }

    /// Fails if the fetch has been canceled.
    pub fn check_interrupt(&self) -> io::Result<()> {
        if self.interrupt.load(Ordering::Relaxed) {
            return Err(io::Error::other("the fetch was canceled"));
        }
        Ok(())
    }

    /// Creates an empty file.
    pub fn file(&self) -> io::Result<ScratchFile> {
        self.check_interrupt()?;
        fs::create_dir_all(&self.dir)?;

        let path = self.dir.join(Uuid::new_v4().to_string());
        let file = File::options().read(true).write(true).create_new(true).open(&path)?;
        Ok(ScratchFile { file, path })
    }

    /// Stores the object that `write` produces, which must have exactly `size` bytes.
    pub fn store(
        &self,
        size: u64,
        write: impl FnOnce(&mut dyn Write) -> io::Result<u64>,
    ) -> io::Result<Content> {
        self.check_interrupt()?;
        check_object_size(size)?;

        let reservation = (size <= MAX_MEMORY_BYTES).then(|| memory::budget().reserve(size as usize));
        let reservation = reservation.and_then(Result::ok);
        let mut storage: Box<dyn Storage> = match reservation {
            Some(_) => Box::new(Cursor::new(Vec::with_capacity(size as usize))),
            None => Box::new(self.file()?),
        };

        let mut writer = io::BufWriter::new(&mut storage);
        let written = write(&mut writer)?;
        writer.flush()?;
        drop(writer);

        if written != size {
            return Err(corrupt("an object does not have its declared size"));
        }
        Ok(Content { storage, size, _reservation: reservation })
    }
}

/// Fails if an object of `size` bytes is too large to process.
pub(super) fn check_object_size(size: u64) -> io::Result<()> {
    if size > MAX_OBJECT_BYTES {
        let limit = MAX_OBJECT_BYTES >> 20;
        let message = format!("a file exceeds {limit} MiB; move the modules to a smaller repository");
        return Err(io::Error::other(message));
    }
    Ok(())
}

/// Returns the error for data that violates Git's formats.
pub(super) fn corrupt(cause: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the repository's data is corrupt: {cause}"))
}

/// A file that is removed on drop.
pub(super) struct ScratchFile {
    file: File,
    path: PathBuf,
}

impl Read for ScratchFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

impl Write for ScratchFile {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.file.write(data)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Seek for ScratchFile {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.file.seek(position)
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        // A file that remains is removed with the workspace.
        let _ = fs::remove_file(&self.path);
    }
}

trait Storage: Read + Write + Seek {}

impl<T: Read + Write + Seek> Storage for T {}

/// The decompressed content of an object, in memory or in a file.
pub(super) struct Content {
    storage: Box<dyn Storage>,
    size: u64,
    _reservation: Option<Reservation>,
}

impl Content {
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Writes `length` bytes from `offset` to `output`.
    pub fn copy_range(&mut self, offset: u64, length: u64, output: &mut dyn Write) -> io::Result<()> {
        if offset.saturating_add(length) > self.size {
            return Err(corrupt("a delta refers to data beyond the end of its base"));
        }

        self.storage.seek(SeekFrom::Start(offset))?;
        io::copy(&mut (&mut self.storage).take(length), output).map(drop)
    }

    /// Writes the whole content to `output`.
    pub fn copy_to(&mut self, output: &mut dyn Write) -> io::Result<()> {
        self.copy_range(0, self.size, output)
    }
}
