//! File functions on Windows.

use std::fs::{DirBuilder, DirEntry, File, Metadata, OpenOptions};
use std::io;
use std::os::windows::fs::{FileExt as _, OpenOptionsExt as _, symlink_dir, symlink_file};
use std::path::Path;

use super::{Space, Stat};

/// The `CreateFileW` flag that is required to open a directory.
const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
const ERROR_DISK_FULL: i32 = 112;

/// The Unix permissions of new files.
pub trait OpenOptionsExt {
    /// Has no effect on Windows.
    fn mode(&mut self, mode: u32) -> &mut Self;
}

impl OpenOptionsExt for OpenOptions {
    fn mode(&mut self, _: u32) -> &mut Self {
        self
    }
}

/// The Unix permissions of new directories.
pub trait DirBuilderExt {
    /// Has no effect on Windows.
    fn mode(&mut self, mode: u32) -> &mut Self;
}

impl DirBuilderExt for DirBuilder {
    fn mode(&mut self, _: u32) -> &mut Self {
        self
    }
}

/// Positional I/O. Unlike on Unix, these methods move the file's cursor.
pub trait FileExt {
    /// Reads at `offset` and returns the number of bytes read.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Fills `buffer` with the bytes at `offset`.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is too short.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Writes all of `buffer` at `offset`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    fn write_all_at(&self, buffer: &[u8], offset: u64) -> io::Result<()>;
}

impl FileExt for File {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.seek_read(buffer, offset)
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let mut done = 0;
        while done < buffer.len() {
            match self.seek_read(&mut buffer[done..], offset + done as u64)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => done += count,
            }
        }
        Ok(())
    }

    fn write_all_at(&self, buffer: &[u8], offset: u64) -> io::Result<()> {
        let mut done = 0;
        while done < buffer.len() {
            match self.seek_write(&buffer[done..], offset + done as u64)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                count => done += count,
            }
        }
        Ok(())
    }
}

pub(super) fn stat(path: &Path) -> io::Result<Stat> {
    // The file index is only available from a handle. A handle without access rights does not conflict with
    // the sharing mode of other processes.
    fstat(&OpenOptions::new().access_mode(0).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)?)
}

pub(super) fn fstat(file: &File) -> io::Result<Stat> {
    let information = winapi_util::file::information(file)?;
    Ok(Stat {
        metadata: file.metadata()?,
        dev: information.volume_serial_number(),
        ino: information.file_index(),
        nlink: information.number_of_links(),
    })
}

pub(super) fn entry_ino(entry: &DirEntry) -> Option<u64> {
    stat(&entry.path()).ok().map(|stat| stat.ino)
}

pub(super) fn mode(_: &Metadata) -> Option<u32> {
    None
}

pub(super) fn set_mode(_: &Path, _: u32) -> io::Result<()> {
    Ok(())
}

pub(super) fn symlink(original: &Path, link: &Path) -> io::Result<()> {
    // A relative target is resolved from the directory of the link.
    let is_directory = link.parent().is_some_and(|directory| directory.join(original).is_dir());
    if is_directory { symlink_dir(original, link) } else { symlink_file(original, link) }
}

pub(super) fn sync_directory(_: &Path) -> io::Result<()> {
    Ok(())
}

pub(super) fn space(path: &Path) -> io::Result<Space> {
    let volume = fs4::statvfs(path)?;
    Ok(Space { total: volume.total_space(), available: volume.available_space(), is_in_memory: false })
}

pub(super) fn storage_full_error() -> io::Error {
    io::Error::from_raw_os_error(ERROR_DISK_FULL)
}
