//! Unix domain sockets. On Windows, the types exist so that callers compile, but connecting and binding fail
//! with [`std::io::ErrorKind::Unsupported`].

#[cfg(not(unix))]
mod unsupported;

use std::io;
use std::path::Path;

#[cfg(unix)]
pub use tokio::net::{UnixListener, UnixStream};
#[cfg(not(unix))]
pub use unsupported::{UnixListener, UnixStream};

/// Removes a socket file that no process listens on, such as one left by a crash. Other files are kept.
///
/// # Errors
/// Fails if a stale socket file cannot be removed.
pub fn remove_stale_socket(path: &Path) -> io::Result<()> {
    if is_stale(path) { std::fs::remove_file(path) } else { Ok(()) }
}

#[cfg(unix)]
fn is_stale(path: &Path) -> bool {
    use std::os::unix::fs::FileTypeExt as _;
    std::fs::symlink_metadata(path).is_ok_and(|metadata| metadata.file_type().is_socket())
        && std::os::unix::net::UnixStream::connect(path)
            .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

#[cfg(not(unix))]
fn is_stale(_: &Path) -> bool {
    false
}
