//! Lists mounted file systems and reads their usage, tolerating mounts that hang.

use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::fs::StatFs;

/// Type prefixes of network and FUSE file systems, on which `statfs` can block for a long time.
const REMOTE_TYPES: [&str; 9] = ["nfs", "cifs", "smb", "fuse", "ceph", "gluster", "9p", "afs", "lustre"];

/// File system types that serve `statfs` from memory, without I/O.
const NON_BLOCKING_TYPES: [&str; 8] =
    ["ext2", "ext3", "ext4", "tmpfs", "ramfs", "rootfs", "erofs", "squashfs"];

/// A mounted file system.
#[derive(Debug, PartialEq)]
pub struct Mount {
    /// The device number, such as `8:1`.
    pub device_number: String,
    pub device: String,
    pub mount_point: String,
    pub fs_type: String,
    pub is_read_only: bool,
    /// Whether `statfs` cannot block: this file system and all those above it are of a `NON_BLOCKING_TYPES`
    /// type.
    is_non_blocking: bool,
}

impl Mount {
    /// Parses a whole mount table.
    pub fn parse_table(table: &str, root: &Path) -> Vec<Self> {
        let mut mounts: Vec<Self> = table.lines().filter_map(|line| Self::parse(line, root)).collect();
        let may_block = mounts.iter().filter(|mount| !NON_BLOCKING_TYPES.contains(&&*mount.fs_type));
        let may_block: HashSet<PathBuf> = may_block.map(|mount| PathBuf::from(&mount.mount_point)).collect();
        for mount in &mut mounts {
            mount.is_non_blocking =
                !Path::new(&mount.mount_point).ancestors().any(|dir| may_block.contains(dir));
        }
        mounts
    }

    /// Parses a line such as `36 35 98:0 / /mnt rw,noatime shared:1 - ext4 /dev/sda1 rw`
    /// (<https://man7.org/linux/man-pages/man5/proc_pid_mountinfo.5.html>).
    pub fn parse(line: &str, root: &Path) -> Option<Self> {
        let (mount_fields, fs_fields) = line.split_once(" - ")?;
        let mut mount_fields = mount_fields.split(' ').skip(2);
        let device_number = mount_fields.next()?.to_owned();
        let mut mount_fields = mount_fields.skip(1);
        let (mount_point, options) = (unescape(mount_fields.next()?), mount_fields.next()?);
        let mut fs_fields = fs_fields.splitn(3, ' ');
        let (fs_type, device, super_options) =
            (fs_fields.next()?, fs_fields.next()?, fs_fields.next().unwrap_or_default());
        // In a container, the host's root is mounted at `root`, so strip that prefix.
        let mount_point = match Path::new(&mount_point).strip_prefix(root) {
            Ok(rest) => format!("/{}", rest.display()),
            Err(_) => mount_point,
        };
        let mut options = options.split(',').chain(super_options.split(','));
        let is_read_only = options.any(|option| ["ro", "emergency_ro"].contains(&option));
        Some(Self {
            device_number,
            device: unescape(device),
            mount_point,
            fs_type: fs_type.to_owned(),
            is_read_only,
            is_non_blocking: false,
        })
    }
}

/// The result of `statfs`.
pub type StatfsResult = Result<StatFs, String>;

/// Converts a block count of `state` to bytes. Its unit is `f_frsize`. `f_bsize` is the preferred size of a
/// transfer, which can be much larger, as on virtiofs.
pub fn blocks_to_bytes(blocks: u64, state: &StatFs) -> f64 {
    blocks as f64 * state.f_frsize as f64
}

/// A job for a worker thread: mount points with their indexes, and the channel for the results.
type StatfsJob = (Vec<(usize, PathBuf)>, mpsc::Sender<(usize, StatfsResult)>);

/// Calls `statfs` on mount points with a timeout.
pub struct StatfsRunner {
    timeout: Duration,
    /// Mount points on which a `statfs` call is still running.
    in_flight: Arc<Mutex<HashSet<PathBuf>>>,
    /// An idle worker thread. It is reused because spawning one takes longer than most calls.
    idle: Mutex<Option<mpsc::Sender<StatfsJob>>>,
}

impl StatfsRunner {
    /// Creates an instance whose `timeout` applies to all mount points together.
    pub fn with_timeout(timeout: Duration) -> Self {
        Self { timeout, in_flight: Arc::default(), idle: Mutex::default() }
    }

    /// Returns the state of each mount.
    ///
    /// Each remote file system gets its own thread, and the other mounts that could block share one. A mount
    /// whose call hangs is skipped until that call returns.
    pub fn stat_all(&self, mounts: &[Mount], root: &Path) -> Vec<StatfsResult> {
        let paths = mounts.iter().map(|mount| root.join(mount.mount_point.trim_start_matches('/')));
        let mut stat_all: Vec<StatfsResult> =
            mounts.iter().map(|_| Err("mountpoint timeout".to_owned())).collect();
        let (mut local, mut groups) = (Vec::new(), Vec::new());
        for (index, path) in paths.enumerate() {
            if self.in_flight.lock().contains(&path) {
                continue;
            }
            if mounts[index].is_non_blocking {
                stat_all[index] = stat_filesystem(&path);
            } else if REMOTE_TYPES.iter().any(|kind| mounts[index].fs_type.starts_with(kind)) {
                groups.push(vec![(index, path)]);
            } else {
                local.push((index, path));
            }
        }
        groups.push(local);
        let (sender, results) = mpsc::channel();
        let mut workers = Vec::new();
        for group in groups.into_iter().filter(|group| !group.is_empty()) {
            let idle_worker = self.idle.lock().take();
            workers.push(self.dispatch((group, sender.clone()), idle_worker));
        }
        drop(sender);
        let deadline = Instant::now() + self.timeout;
        let recv_error = loop {
            match results.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok((index, state)) => stat_all[index] = state,
                Err(recv_error) => break recv_error,
            }
        };
        // All workers have finished, so keep one for the next scrape.
        if recv_error == mpsc::RecvTimeoutError::Disconnected {
            *self.idle.lock() = workers.pop();
        }
        stat_all
    }

    /// Sends a job to the idle worker, or to a new one. Returns that worker's channel.
    fn dispatch(&self, mut job: StatfsJob, idle: Option<mpsc::Sender<StatfsJob>>) -> mpsc::Sender<StatfsJob> {
        if let Some(idle) = idle {
            match idle.send(job) {
                Ok(()) => return idle,
                Err(mpsc::SendError(returned)) => job = returned,
            }
        }
        let (sender, jobs) = mpsc::channel::<StatfsJob>();
        let in_flight = self.in_flight.clone();
        std::thread::spawn(move || {
            jobs.into_iter().for_each(|(group, results)| run_job(group, &in_flight, &results));
        });
        let _ = sender.send(job); // Cannot fail: the new thread holds the receiver.
        sender
    }
}

/// Calls `statfs` on each mount point in turn, until the result channel is closed.
fn run_job(
    group: Vec<(usize, PathBuf)>,
    in_flight: &Mutex<HashSet<PathBuf>>,
    results: &mpsc::Sender<(usize, StatfsResult)>,
) {
    for (index, path) in group {
        in_flight.lock().insert(path.clone());
        let state = stat_filesystem(&path);
        in_flight.lock().remove(&path);
        if results.send((index, state)).is_err() {
            return;
        }
    }
}

fn stat_filesystem(path: &Path) -> StatfsResult {
    rustix::fs::statfs(path).map_err(|error| describe_os_error(&error.into()))
}

/// Formats an OS error in lower case, without the error number.
fn describe_os_error(error: &io::Error) -> String {
    let text = error.to_string().to_lowercase();
    text.split(" (os error").next().unwrap_or_default().to_owned()
}

/// Decodes the octal escapes in a mount table, such as `\040` for a space.
fn unescape(text: &str) -> String {
    [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")]
        .iter()
        .fold(text.to_owned(), |text, (code, replacement)| text.replace(code, replacement))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_on_or_below_remote_file_systems_may_block() {
        let mounts = [
            ("/", "ext4"),
            ("/net", "nfs4"),
            ("/net/a", "tmpfs"),
            ("/netto", "tmpfs"),
            ("/b", "ext4"),
            ("/b", "fuse"),
        ];
        let table = mounts.map(|(point, kind)| format!("1 1 8:1 / {point} rw - {kind} x rw\n")).concat();
        let non_blocking =
            Mount::parse_table(&table, Path::new("/")).into_iter().filter(|mount| mount.is_non_blocking);
        assert_eq!(non_blocking.map(|mount| mount.mount_point).collect::<Vec<_>>(), ["/", "/netto"]);
    }

    #[test]
    fn mount_points_are_relative_to_the_host_root() {
        let line =
            "36 35 98:0 / /host/my\\040disk rw,noatime shared:1 master:2 - ext4 /dev/sda1 ro,errors=continue";
        let mount = Mount::parse(line, Path::new("/host")).unwrap();
        let expected = Mount {
            device_number: "98:0".to_owned(),
            device: "/dev/sda1".to_owned(),
            mount_point: "/my disk".to_owned(),
            fs_type: "ext4".to_owned(),
            is_read_only: true,
            is_non_blocking: false,
        };
        assert_eq!(mount, expected);
        assert_eq!(
            Mount::parse("36 35 98:0 / /host rw - ext4 /dev/sda1 rw", Path::new("/host"))
                .unwrap()
                .mount_point,
            "/"
        );
        assert_eq!(
            Mount::parse("36 35 98:0 / / rw - ext4 /dev/sda1 rw", Path::new("/")).unwrap().mount_point,
            "/"
        );
    }
}
