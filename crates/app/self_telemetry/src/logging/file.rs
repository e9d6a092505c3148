//! A log file with size-based rotation and one backup.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

pub(super) struct LogFile {
    path: PathBuf,
    file: File,
    bytes: u64,
    max_bytes: u64,
}

impl LogFile {
    /// Opens or creates the file for appending.
    pub fn open(path: &Path, max_bytes: u64) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(path)?;
        Ok(Self { path: path.to_owned(), bytes: file.metadata()?.len(), file, max_bytes })
    }

    /// Appends `line`, after rotating the file if it is full.
    pub fn append(&mut self, line: &str) -> io::Result<()> {
        if self.bytes >= self.max_bytes {
            // On Windows, a reader can prevent the rename. The line is still written, and the next one
            // retries the rotation.
            drop(self.rotate());
        }
        self.bytes += line.len() as u64;
        self.file.write_all(line.as_bytes())
    }

    fn rotate(&mut self) -> io::Result<()> {
        match fs::rename(&self.path, self.path.with_added_extension("1")) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        *self = Self::open(&self.path, self.max_bytes)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_counts_existing_content_and_keeps_one_backup() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.log");
        fs::write(&path, "0\n").unwrap();
        let mut file = LogFile::open(&path, 4).unwrap();
        (1..5).for_each(|number| file.append(&format!("{number}\n")).unwrap());
        assert_eq!(fs::read_to_string(&path).unwrap(), "4\n");
        assert_eq!(fs::read_to_string(dir.path().join("a.log.1")).unwrap(), "2\n3\n");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}
