//! The HotSpot attach protocol (`attachListener_posix.cpp` in OpenJDK), and file access in a JVM's mount
//! namespace. The JVM controls that file system, so no symbolic link in it is followed.

use std::fs::{self, File, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use rustix::fs::{AtFlags, Mode, OFlags};
use rustix::process::{Pid, Signal};

use super::attach_flag::{is_disabled_by_options, is_disabled_in_counters};
use super::socket::connect_as;

/// The time limit for the JVM to open its socket, and for each write.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The first call reads the symbols of all libraries, which takes long in a JVM with little CPU time.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
const SOCKET_POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_RESPONSE_BYTES: u64 = 1024;
/// The performance counters of a JVM take 32 KiB by default, and at most this much.
const MAX_COUNTER_BYTES: u64 = 2 << 20;
/// The maximum number of loaded copies of async-profiler that are tracked.
const MAX_PROFILERS: usize = 8;
/// The bit of `SIGQUIT` in a signal mask.
const SIGQUIT_BIT: u64 = 1 << 2;

/// A running HotSpot JVM.
pub(super) struct Jvm {
    pid: u32,
    /// The process ID in the JVM's own namespace.
    inner_pid: u32,
    user: u32,
    group: u32,
    root: File,
    tmp: File,
    /// The paths of the copies of async-profiler that the JVM has loaded.
    pub profilers: Vec<String>,
}

impl Jvm {
    /// Returns `None` if the process has exited.
    ///
    /// # Errors
    /// Fails if the process is inaccessible, is not a JVM, or would be terminated by the attach signal.
    pub fn open(pid: u32) -> io::Result<Option<Self>> {
        let maps = match fs::read(format!("/proc/{pid}/maps")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && fs::exists("/proc/self")? => {
                return Ok(None);
            }
            Ok(maps) if maps.is_empty() => return Ok(None),
            result => result?,
        };
        let maps = String::from_utf8_lossy(&maps);
        if !maps.contains("/libjvm.so") || maps.contains("/libj9vm") {
            return Err(io::Error::other(
                "it is not a HotSpot JVM; filter the targets with discovery.relabel",
            ));
        }
        let status = fs::read(format!("/proc/{pid}/status"))?;
        let status = String::from_utf8_lossy(&status);
        let field = |name: &str| {
            status
                .lines()
                .find_map(|line| line.strip_prefix(name))
                .unwrap_or_default()
                .split_ascii_whitespace()
        };
        let caught = field("SigCgt:").next().and_then(|mask| u64::from_str_radix(mask, 16).ok());
        let effective = |name: &str| field(name).nth(1).and_then(|id| id.parse::<u32>().ok());
        let (Some(user), Some(group)) = (effective("Uid:"), effective("Gid:")) else {
            return Err(io::Error::other("its status in /proc has no user"));
        };
        let inner_pid = field("NSpid:").next_back().and_then(|id| id.parse().ok()).unwrap_or(pid);
        let root = File::open(format!("/proc/{pid}/root"))?;
        let tmp = open_directory(&root, "tmp").map_err(|error| with_path("/tmp", &error))?;
        let jvm = Self { pid, inner_pid, user, group, root, tmp, profilers: loaded_profilers(&maps) };
        // With `-Xrs`, the JVM does not handle the signal, but opens its socket at startup.
        if caught.is_none_or(|mask| mask & SIGQUIT_BIT == 0) && jvm.connect().is_err() {
            return Err(io::Error::other("the JVM is still starting, or its attach mechanism is disabled"));
        }
        Ok(Some(jvm))
    }

    /// Copies a library to `directory` in the JVM's file system, and returns its path there. The name depends
    /// only on the contents, so that a JVM never loads two copies.
    pub fn install(&self, directory: &str, library: &[u8]) -> io::Result<String> {
        let name = format!("libasyncProfiler-{:016x}.so", xxhash_rust::xxh3::xxh3_64(library));
        let path = format!("{}/{name}", directory.trim_end_matches('/'));
        self.write_library(directory, &name, library).map_err(|error| with_path(&path, &error))?;
        Ok(path)
    }

    fn write_library(&self, directory: &str, name: &str, library: &[u8]) -> io::Result<()> {
        let mut parent = self.root.try_clone()?;
        for child in directory.split('/').filter(|child| !child.is_empty()) {
            let is_new = rustix::fs::mkdirat(&parent, child, Mode::RWXU).is_ok();
            parent = open_directory(&parent, child)?;
            if is_new {
                parent.set_permissions(Permissions::from_mode(0o755))?;
            }
        }
        // A file that another user can modify would let that user run code in the JVM.
        if let Ok(existing) = open_file(&parent, name, rustix::process::geteuid().as_raw())
            && existing
                .metadata()
                .is_ok_and(|file| file.len() == library.len() as u64 && file.mode() & 0o777 == 0o555)
        {
            return Ok(());
        }
        let temporary = format!("{name}.{}", self.pid);
        let _ = rustix::fs::unlinkat(&parent, temporary.as_str(), AtFlags::empty());
        let mut file = create_file(&parent, &temporary)?;
        file.write_all(library)?;
        file.set_permissions(Permissions::from_mode(0o555))?;
        rustix::fs::renameat(&parent, temporary.as_str(), &parent, name).map_err(io::Error::from)
    }

    /// Opens a file that the JVM wrote to its `/tmp`, and deletes it.
    pub fn take_file(&self, name: &str) -> io::Result<File> {
        let file = open_file(&self.tmp, name, self.user);
        self.remove_file(name);
        file
    }

    /// Deletes the files in the JVM's `/tmp` that start with `prefix` and have not changed for `age`.
    pub fn remove_old_files(&self, prefix: &str, age: Duration) {
        let entries = fs::read_dir(format!("/proc/self/fd/{}", self.tmp.as_raw_fd()));
        for entry in entries.into_iter().flatten().flatten() {
            if let Ok(name) = entry.file_name().into_string()
                && name.starts_with(prefix)
                && let Ok(modified) = entry.metadata().and_then(|file| file.modified())
                && modified.elapsed().is_ok_and(|elapsed| elapsed >= age)
            {
                self.remove_file(&name);
            }
        }
    }

    fn remove_file(&self, name: &str) {
        let _ = rustix::fs::unlinkat(&self.tmp, name, AtFlags::empty());
    }

    /// Loads a native agent, or calls it again if it is loaded.
    pub fn load_agent(&self, library: &str, options: &str) -> io::Result<()> {
        let mut stream = self.connect().or_else(|_| self.start_listener())?;
        stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        // The protocol version, the command and its three arguments. `true` means that the path is absolute.
        stream.write_all(["1", "load", library, "true", options, ""].join("\0").as_bytes())?;
        let mut response = Vec::new();
        stream.take(MAX_RESPONSE_BYTES).read_to_end(&mut response)?;
        let response = String::from_utf8_lossy(&response);
        if is_success(&response) {
            return Ok(());
        }
        Err(io::Error::other(format!("the JVM responded with {:?}", response.trim())))
    }

    fn connect(&self) -> io::Result<UnixStream> {
        connect_as(&self.tmp, &format!(".java_pid{}", self.inner_pid), self.user, self.group)
    }

    /// The JVM opens its socket when it receives `SIGQUIT` while a trigger file of its user exists.
    fn start_listener(&self) -> io::Result<UnixStream> {
        // The process may have exited, and its ID may now belong to a program that the signal would
        // terminate.
        Self::open(self.pid)?.ok_or_else(|| io::Error::other("the process has exited"))?;
        // Such a JVM would respond to each signal with a thread dump in its output.
        if self.is_attaching_disabled()? {
            return Err(io::Error::other(
                "its attach mechanism is disabled; remove -XX:+DisableAttachMechanism",
            ));
        }
        let trigger = format!(".attach_pid{}", self.inner_pid);
        self.remove_file(&trigger);
        let file = create_file(&self.tmp, &trigger).map_err(|error| with_path("/tmp", &error))?;
        let result =
            std::os::unix::fs::fchown(&file, Some(self.user), None).and_then(|()| self.signal_and_connect());
        self.remove_file(&trigger);
        result
    }

    fn is_attaching_disabled(&self) -> io::Result<bool> {
        if let Some(is_disabled) =
            self.read_counters().and_then(|counters| is_disabled_in_counters(&counters))
        {
            return Ok(is_disabled);
        }

        let command_line = fs::read(format!("/proc/{}/cmdline", self.pid))?;
        let environment = fs::read(format!("/proc/{}/environ", self.pid))?;
        Ok(is_disabled_by_options(&command_line, &environment))
    }

    /// Reads `/tmp/hsperfdata_USER/PID`, which does not exist with `-XX:-UsePerfData`.
    fn read_counters(&self) -> Option<Vec<u8>> {
        // The name of the user is known only inside the container, so the directory is taken from the maps.
        let maps = fs::read(format!("/proc/{}/maps", self.pid)).ok()?;
        let maps = String::from_utf8_lossy(&maps);
        let name = maps.split('/').find(|name| name.starts_with("hsperfdata_"))?;

        let directory = open_directory(&self.tmp, name).ok()?;
        let file = open_file(&directory, &self.inner_pid.to_string(), self.user).ok()?;
        let mut counters = Vec::new();
        file.take(MAX_COUNTER_BYTES).read_to_end(&mut counters).ok()?;
        Some(counters)
    }

    fn signal_and_connect(&self) -> io::Result<UnixStream> {
        let pid = Pid::from_raw(self.pid.cast_signed()).ok_or(io::ErrorKind::InvalidInput)?;
        rustix::process::kill_process(pid, Signal::QUIT)?;
        let deadline = Instant::now() + TIMEOUT;
        loop {
            std::thread::sleep(SOCKET_POLL_INTERVAL);
            match self.connect() {
                Err(_) if Instant::now() < deadline => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    return Err(io::Error::other(
                        "the JVM did not open its attach socket; remove -XX:+DisableAttachMechanism and make \
                         its /tmp writable",
                    ));
                }
                result => return result,
            }
        }
    }
}

fn loaded_profilers(maps: &str) -> Vec<String> {
    let paths = maps.lines().filter_map(|line| line.find('/').map(|start| &line[start..]));
    let mut paths: Vec<&str> = paths
        .filter(|path| path.rsplit('/').next().is_some_and(|name| name.starts_with("libasyncProfiler")))
        .map(|path| path.trim_end_matches(" (deleted)"))
        .collect();
    paths.dedup();
    paths.into_iter().take(MAX_PROFILERS).map(str::to_owned).collect()
}

/// The first line is the status of the command. The second is the agent's result, which Java 9 and later
/// prefix, or an error message.
fn is_success(response: &str) -> bool {
    let mut lines = response.lines();
    lines.next() == Some("0") && matches!(lines.next(), None | Some("0" | "return code: 0"))
}

fn with_path(path: &str, error: &io::Error) -> io::Error {
    io::Error::new(
        error.kind(),
        format!("{path} in its file system must be writable and not a link: {error}"),
    )
}

fn open_directory(parent: &File, name: &str) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(File::from(rustix::fs::openat(parent, name, flags, Mode::empty())?))
}

fn create_file(parent: &File, name: &str) -> io::Result<File> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    Ok(File::from(rustix::fs::openat(parent, name, flags, Mode::RUSR)?))
}

/// Opens a regular file that belongs to `owner`.
fn open_file(parent: &File, name: &str, owner: u32) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::openat(parent, name, flags, Mode::empty())?);
    let metadata = file.metadata()?;
    if !metadata.is_file() || metadata.uid() != owner {
        return Err(io::Error::other(format!("{name} is not a regular file of user {owner}")));
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_of_all_java_versions_are_classified() {
        assert!(["0\n0\n", "0\nreturn code: 0\n"].into_iter().all(is_success));
        assert!(
            !["", "-1\n", "0\nreturn code: 200\n", "0\nx.so was not loaded.\n"].into_iter().any(is_success)
        );
    }

    #[test]
    fn symbolic_links_are_not_followed() {
        let directory = tempfile::tempdir().unwrap();
        let (parent, user) = (File::open(directory.path()).unwrap(), rustix::process::geteuid().as_raw());
        create_file(&parent, "file").unwrap();
        std::os::unix::fs::symlink("file", directory.path().join("link")).unwrap();
        std::os::unix::fs::symlink(".", directory.path().join("loop")).unwrap();
        assert!(open_file(&parent, "file", user).is_ok() && open_file(&parent, "file", user + 1).is_err());
        assert!(open_file(&parent, "link", user).is_err() && create_file(&parent, "link").is_err());
        assert!(open_directory(&parent, "loop").is_err());
    }
}
