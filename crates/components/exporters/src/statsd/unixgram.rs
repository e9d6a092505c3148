//! The Unix datagram socket.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use tokio::net::UnixDatagram;

/// A Unix socket whose file is removed on drop.
pub struct OwnedUnixSocket {
    socket: UnixDatagram,
    path: PathBuf,
}

impl OwnedUnixSocket {
    pub fn open(path: &Path, mode: u32) -> io::Result<Self> {
        let is_socket = fs::metadata(path).is_ok_and(|metadata| metadata.file_type().is_socket());
        // A socket without a listener was left behind by a killed process.
        let is_stale = |error: io::Error| error.kind() == ErrorKind::ConnectionRefused;
        if is_socket && std::os::unix::net::UnixDatagram::unbound()?.connect(path).is_err_and(is_stale) {
            fs::remove_file(path)?;
        }
        let socket = UnixDatagram::bind(path)?;
        fs::set_permissions(path, fs::Permissions::from_mode(mode))?;
        Ok(Self { socket, path: path.to_owned() })
    }

    pub async fn recv(&self, buffer: &mut [u8]) -> io::Result<usize> {
        self.socket.recv(buffer).await
    }
}

impl Drop for OwnedUnixSocket {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path); // It may already be gone.
    }
}
