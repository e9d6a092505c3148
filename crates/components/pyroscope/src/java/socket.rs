//! Connects to a JVM's attach socket as another user.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::os::unix::net::UnixStream;

use rustix::fs::{Mode, OFlags};
use rustix::process::{Gid, Uid, getegid, geteuid};
use rustix::thread::{set_thread_res_gid, set_thread_res_uid};

/// Connects to the socket `name` in `directory` with these user and group IDs. Java 8 and JVMs in a user
/// namespace reject every other user, including root.
pub(super) fn connect_as(directory: &File, name: &str, user: u32, group: u32) -> io::Result<UnixStream> {
    // The target controls the directory. A symbolic link could lead to a socket of the host.
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let socket = File::from(rustix::fs::openat(directory, name, flags, Mode::empty())?);
    let metadata = socket.metadata()?;
    if !metadata.file_type().is_socket() || metadata.uid() != user {
        return Err(io::Error::other(format!("/tmp/{name} is not a socket of the process's user")));
    }
    let path = format!("/proc/self/fd/{}", socket.as_raw_fd());
    if (geteuid().as_raw(), getegid().as_raw()) == (user, group) {
        return UnixStream::connect(path);
    }
    // Credentials belong to a thread, and this one exits after it has connected.
    let thread = std::thread::Builder::new().spawn(move || -> io::Result<UnixStream> {
        set_thread_res_gid(None::<Gid>, Gid::from_raw(group), None::<Gid>)?;
        set_thread_res_uid(None::<Uid>, Uid::from_raw(user), None::<Uid>)?;
        UnixStream::connect(path)
    })?;
    thread.join().map_err(|_| io::Error::other("the connecting thread panicked"))?
}
