//! Detects changes to a checkout on disk, which is reused after a restart.
//!
//! `.git/checksum` in the checkout holds the SHA-256 of the paths and contents of all other files. No
//! repository can contain that path. Checkouts of earlier versions have no checksum and are not removed.

use std::io::BufRead as _;
use std::path::Path;
use std::{fs, io};

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

const DIRECTORY: &str = ".git";
const FILE: &str = "checksum";

/// Records the checksum of a new checkout.
pub(super) fn write(checkout: &Path) -> io::Result<()> {
    fs::create_dir_all(checkout.join(DIRECTORY))?;
    fs::write(checkout.join(DIRECTORY).join(FILE), compute(checkout)?)
}

/// Removes a checkout that does not match its checksum, so that it is fetched again.
pub(super) fn remove_if_corrupt(checkout: &Path) -> io::Result<()> {
    let expected = match fs::read(checkout.join(DIRECTORY).join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        expected => expected?,
    };
    if expected != compute(checkout)?.as_bytes() {
        tracing::warn!(directory = %checkout.display(), "the cached checkout is corrupt; fetching it again");
        fs::remove_dir_all(checkout)?;
    }
    Ok(())
}

fn compute(directory: &Path) -> io::Result<String> {
    let mut entries = fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    let mut hash = Sha256::new();
    for entry in entries.iter().filter(|entry| entry.file_name() != DIRECTORY) {
        let file_type = entry.file_type()?;
        let (kind, digest) = if file_type.is_symlink() {
            (2_u8, Sha256::digest(fs::read_link(entry.path())?.as_os_str().as_encoded_bytes()))
        } else if file_type.is_dir() {
            (1, Sha256::digest(compute(&entry.path())?))
        } else {
            (0, hash_file(&entry.path())?.finalize())
        };
        hash.update(entry.file_name().as_encoded_bytes());
        hash.update([0, kind]);
        hash.update(digest);
    }
    Ok(HEXLOWER.encode(&hash.finalize()))
}

/// Hashes a file in pieces, because it may be larger than the memory limit.
fn hash_file(path: &Path) -> io::Result<Sha256> {
    let mut file = io::BufReader::new(fs::File::open(path)?);
    let mut hash = Sha256::new();

    loop {
        let piece = file.fill_buf()?;
        if piece.is_empty() {
            return Ok(hash);
        }

        let length = piece.len();
        hash.update(piece);
        file.consume(length);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a checkout still exists after `change` and a checksum verification.
    fn is_kept_after(change: fn(&Path) -> io::Result<()>) -> bool {
        let root = tempfile::tempdir().unwrap();
        let checkout = root.path().join("commit");
        fs::create_dir_all(checkout.join("lib")).unwrap();
        fs::write(checkout.join("lib/a.alloy"), "value = 15").unwrap();
        write(&checkout).unwrap();
        change(&checkout).unwrap();
        remove_if_corrupt(&checkout).unwrap();
        checkout.exists()
    }

    #[test]
    fn only_modified_checkout_is_removed() {
        assert!(is_kept_after(|_| Ok(())));
        assert!(
            is_kept_after(|checkout| fs::remove_dir_all(checkout.join(DIRECTORY))),
            "a checkout without a checksum must be kept"
        );
        assert!(!is_kept_after(|checkout| fs::write(checkout.join("lib/a.alloy"), "value = 16")));
        assert!(!is_kept_after(|checkout| fs::write(checkout.join("lib/b.alloy"), "")));
        assert!(!is_kept_after(|checkout| fs::remove_file(checkout.join("lib/a.alloy"))));
    }
}
