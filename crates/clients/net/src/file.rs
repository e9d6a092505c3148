//! Reads text files that are used repeatedly and can be replaced at any time. A file is reread when its stamp
//! changes, and its text encoding is normalized.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use error_kind::{ClassifiedError, ErrorKind};
use parking_lot::Mutex;
use syntax::Secret;

/// The maximum file size. Secrets, certificates and keys are far smaller, so a larger file indicates a wrong
/// path.
const MAX_FILE: u64 = 4 << 20;
/// Maximum number of entries in [`REPORTED_EMPTY`].
const MAX_REPORTED: usize = 1024;

/// The empty credential files that have been logged. Many clients can share a file, and some read it for
/// every request.
static REPORTED_EMPTY: Mutex<BTreeMap<PathBuf, FileStamp>> = Mutex::new(BTreeMap::new());

/// File metadata that changes when the file is written or replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileStamp {
    modified: Option<SystemTime>,
    len: u64,
    /// The inode number, which detects a replacement with the same size and time, as when Kubernetes swaps
    /// symlinks.
    inode: u64,
}

impl FileStamp {
    /// Returns the file's current stamp, following symlinks.
    pub(crate) fn read(path: &Path) -> Result<Self, ClassifiedError> {
        std::fs::metadata(path)
            .map(|metadata| Self::from(&metadata))
            .map_err(|error| read_error(path, &error))
    }
}

impl From<&Metadata> for FileStamp {
    fn from(metadata: &Metadata) -> Self {
        #[cfg(unix)]
        let inode = std::os::unix::fs::MetadataExt::ino(metadata);
        #[cfg(not(unix))]
        let inode = 0;
        Self { modified: metadata.modified().ok(), len: metadata.len(), inode }
    }
}

/// Reads the text of a whole file, up to 4 MiB.
pub(crate) fn read(path: &Path) -> Result<(FileStamp, String), ClassifiedError> {
    let file = File::open(path).map_err(|error| read_error(path, &error))?;
    let stamp = file
        .metadata()
        .map(|metadata| FileStamp::from(&metadata))
        .map_err(|error| read_error(path, &error))?;
    let mut content = Vec::new();
    file.take(MAX_FILE + 1).read_to_end(&mut content).map_err(|error| read_error(path, &error))?;
    if content.len() as u64 > MAX_FILE {
        return Err(format!("{} is larger than {MAX_FILE} bytes", path.display()).into());
    }
    let text = syntax::decode_text(&content).map_err(|error| format!("{} {error}", path.display()))?;
    Ok((stamp, text.into_owned()))
}

/// Reads a secret: the text without surrounding white space. Logs a warning once for each version of the
/// file that is empty.
pub(crate) fn read_secret(path: &Path) -> Result<(FileStamp, Secret), ClassifiedError> {
    let (stamp, text) = read(path)?;
    let secret = Secret::new(text.trim());
    if secret.is_empty() && is_unreported(path, stamp) {
        tracing::warn!(
            path = %path.display(),
            "credential file is empty, so authentication will fail; write the credential to the file"
        );
    }
    Ok((stamp, secret))
}

fn is_unreported(path: &Path, stamp: FileStamp) -> bool {
    let mut reported = REPORTED_EMPTY.lock();
    if reported.len() >= MAX_REPORTED && !reported.contains_key(path) {
        reported.pop_first();
    }
    reported.insert(path.to_owned(), stamp) != Some(stamp)
}

fn read_error(path: &Path, error: &std::io::Error) -> ClassifiedError {
    ErrorKind::of_io(error).error(format!("cannot read {}: {error}", path.display()))
}

/// A secret in a file.
#[derive(Debug)]
pub(crate) struct SecretFile {
    path: PathBuf,
    cached: Mutex<Option<(FileStamp, Secret)>>,
}

impl SecretFile {
    pub(crate) fn new(path: &str) -> Self {
        Self { path: path.into(), cached: Mutex::new(None) }
    }

    /// Returns the content without surrounding whitespace. Costs one `stat` if the file is unchanged.
    pub(crate) fn secret(&self) -> Result<Secret, ClassifiedError> {
        let stamp = FileStamp::read(&self.path)?;
        let mut cached = self.cached.lock();
        if let Some((_, secret)) = cached.as_ref().filter(|(cached_stamp, _)| *cached_stamp == stamp) {
            return Ok(secret.clone());
        }
        let (stamp, secret) = read_secret(&self.path)?;
        *cached = Some((stamp, secret.clone()));
        Ok(secret)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_reread_when_file_changes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        let file = SecretFile::new(path.to_str().unwrap());
        assert!(file.secret().unwrap_err().message.contains("cannot read"));
        std::fs::write(&path, " one\n").unwrap();
        assert_eq!(file.secret().unwrap().expose(), "one");
        std::fs::write(dir.path().join("next"), "two").unwrap();
        std::fs::rename(dir.path().join("next"), &path).unwrap();
        assert_eq!(file.secret().unwrap().expose(), "two");
        std::fs::write(&path, "three!").unwrap();
        assert_eq!(file.secret().unwrap().expose(), "three!");
    }

    #[test]
    fn secret_is_independent_of_text_encoding() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        let utf16 = "\u{feff}s3cret\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        for encoded in [&b"s3cret"[..], b"s3cret\r\n", b"\xef\xbb\xbfs3cret\r\n", &utf16] {
            std::fs::write(&path, encoded).unwrap();
            assert_eq!(read_secret(&path).unwrap().1.expose(), "s3cret", "{encoded:x?}");
        }
        std::fs::write(&path, b"hunter2\xff").unwrap();
        let error = read_secret(&path).unwrap_err().message;
        assert!(
            error.contains("token is neither UTF-8 nor UTF-16 text") && !error.contains("hunter2"),
            "{error}"
        );
    }

    #[test]
    fn rejects_oversized_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("big");
        File::create(&path).unwrap().set_len(MAX_FILE + 1).unwrap();
        assert!(read(&path).unwrap_err().message.contains("larger than"));
    }

    /// Counts warnings.
    struct WarningCounter(std::sync::Arc<Mutex<usize>>);

    impl tracing::Subscriber for WarningCounter {
        fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
            *metadata.level() == tracing::Level::WARN
        }
        fn event(&self, _: &tracing::Event<'_>) {
            *self.0.lock() += 1;
        }
        fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::Id {
            tracing::Id::from_u64(1)
        }
        fn record(&self, _: &tracing::Id, _: &tracing::span::Record<'_>) {}
        fn record_follows_from(&self, _: &tracing::Id, _: &tracing::Id) {}
        fn enter(&self, _: &tracing::Id) {}
        fn exit(&self, _: &tracing::Id) {}
    }

    #[test]
    fn empty_credential_file_is_logged_once_per_version() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("token");
        let warnings = std::sync::Arc::default();
        let _subscriber = tracing::subscriber::set_default(WarningCounter(std::sync::Arc::clone(&warnings)));
        for (content, expected) in [("", 1), ("token", 1), (" \r\n", 2)] {
            std::fs::write(&path, content).unwrap();
            read_secret(&path).unwrap();
            SecretFile::new(path.to_str().unwrap()).secret().unwrap();
            assert_eq!(*warnings.lock(), expected, "{content:?}");
        }
    }
}
