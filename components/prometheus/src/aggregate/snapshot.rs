//! The file that keeps the state of a component without clustering across a restart.
//!
//! It contains the aggregator's snapshot, followed by the snapshot's XXH3 hash as a little-endian u64.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use xxhash_rust::xxh3::xxh3_64;

const FILE_NAME: &str = "aggregate.state";

/// Writes a snapshot. An incomplete file fails its checksum.
pub(super) fn save(directory: &Path, snapshot: &[u8]) -> io::Result<()> {
    std::fs::create_dir_all(directory)?;
    let mut file = File::create(directory.join(FILE_NAME))?;
    file.write_all(snapshot)?;
    file.write_all(&xxh3_64(snapshot).to_le_bytes())?;
    file.sync_all()
}

/// Deletes the file and returns its snapshot, if there is one. The deletion must be durable first: restoring
/// the snapshot again after a crash would set totals back, which `rate()` reads as a large increase.
pub(super) fn take(directory: &Path) -> io::Result<Option<Vec<u8>>> {
    let path = directory.join(FILE_NAME);
    let mut bytes = match std::fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        result => result?,
    };
    std::fs::remove_file(&path)?;
    platform::fs::sync_directory(directory)?;
    let checksum = bytes.split_off(bytes.len().saturating_sub(8));
    if checksum != xxh3_64(&bytes).to_le_bytes() {
        return Err(io::Error::other("the checksum does not match"));
    }
    Ok(Some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_is_read_once_and_verified() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        save(directory, b"state").unwrap();
        assert_eq!(take(directory).unwrap(), Some(b"state".to_vec()));
        assert_eq!(take(directory).unwrap(), None);
        std::fs::write(directory.join(FILE_NAME), b"a truncated state").unwrap();
        assert!(take(directory).is_err());
        assert_eq!(take(directory).unwrap(), None);
    }
}
