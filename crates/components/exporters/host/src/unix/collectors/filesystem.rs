//! The `filesystem` collector.

use std::collections::HashSet;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use component::exporter::Page;
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::fs::StatFs;

use super::super::arguments;
use super::super::filter::Filter;
use super::super::host::Host;
use crate::mounts::{Mount, StatfsResult, StatfsRunner, blocks_to_bytes};

/// The maximum number of file systems whose `options` file is kept open.
const MAX_WATCHED: usize = 32;

pub struct Filesystem {
    mount_points: Filter,
    types: Filter,
    statfs: StatfsRunner,
    /// The mount table as last read, and the mounts in it that pass the filters.
    table: String,
    mounts: Vec<Mount>,
    /// Whether no attempt has been made yet to watch this version of the table.
    needs_watcher: bool,
    watcher: Option<MountWatcher>,
    /// The `statfs` results of the previous scrape.
    statfs_results: Vec<StatfsResult>,
}

/// Detects changes to the mount table without reading it, which is expensive for the kernel.
struct MountWatcher {
    table: File,
    /// The `options` file of each writable ext4 file system. Only this file reveals a switch to
    /// `emergency_ro` after an error.
    options: Vec<File>,
}

impl MountWatcher {
    /// Starts watching for changes. Returns `None` if change notifications are unavailable or there are too
    /// many file systems.
    fn new(table: &str, mounts: &[Mount], host: &Host) -> Option<Self> {
        host.uevent_seqnum?;
        let table = File::open(host.proc.join(table)).ok()?;
        let options = |mount: &Mount| {
            let device = std::fs::read_link(host.sys.join("dev/block").join(&mount.device_number)).ok()?;
            File::open(host.proc.join("fs/ext4").join(device.file_name()?).join("options")).ok()
        };
        let mut seen = HashSet::new();
        let writable_ext_mounts =
            mounts.iter().filter(|mount| mount.fs_type.starts_with("ext") && !mount.is_read_only);
        let writable_ext_mounts: Vec<&Mount> =
            writable_ext_mounts.filter(|mount| seen.insert(&mount.device_number)).collect();
        let is_procfs = rustix::fs::fstatfs(&table).ok()?.f_type == rustix::fs::PROC_SUPER_MAGIC;
        if !is_procfs || writable_ext_mounts.len() > MAX_WATCHED {
            return None;
        }
        Some(Self { table, options: writable_ext_mounts.into_iter().map(options).collect::<Option<_>>()? })
    }

    /// Returns whether the mounts are unchanged
    /// (<https://man7.org/linux/man-pages/man5/proc_pid_mounts.5.html>).
    fn is_unchanged(&self) -> bool {
        let mut text = [0; 2048];
        let is_healthy = |options: &File| {
            let length = options.read_at(&mut text, 0);
            length.is_ok_and(|length| memchr::memmem::find(&text[..length], b"emergency_ro").is_none())
        };
        rustix::event::poll(&mut [PollFd::new(&self.table, PollFlags::PRI)], Some(&Timespec::default()))
            == Ok(0)
            && self.options.iter().all(is_healthy)
    }
}

impl Filesystem {
    pub fn new(arguments: &arguments::Filesystem) -> Result<Self, String> {
        Ok(Self {
            mount_points: Filter::new(
                "filesystem > mount_points_exclude",
                "",
                &arguments.mount_points_exclude,
            )?,
            types: Filter::new("filesystem > fs_types_exclude", "", &arguments.fs_types_exclude)?,
            statfs: StatfsRunner::with_timeout(arguments.mount_timeout),
            table: String::new(),
            mounts: Vec::new(),
            needs_watcher: false,
            watcher: None,
            statfs_results: Vec::new(),
        })
    }

    pub fn collect(&mut self, host: &mut Host, out: &mut Page) -> io::Result<()> {
        let is_unchanged = self.watcher.as_ref().is_some_and(MountWatcher::is_unchanged);
        if !is_unchanged {
            self.needs_watcher |= self.watcher.take().is_some();
            self.read_mount_table(host)?;
        }
        let mut statfs_results = self.statfs.stat_all(&self.mounts, &host.root);
        // There is no notification when a file system turns read-only by itself or its mount point moves.
        let signature = |state: &StatfsResult| {
            state.as_ref().ok().map(|state| (state.f_type, state.f_flags, state.f_blocks))
        };
        if is_unchanged
            && !statfs_results.iter().map(signature).eq(self.statfs_results.iter().map(signature))
            && self.read_mount_table(host)?
        {
            statfs_results = self.statfs.stat_all(&self.mounts, &host.root);
        }
        write_metrics(&self.mounts, &statfs_results, out);
        self.statfs_results = statfs_results;
        Ok(())
    }

    /// Reads the mount table and returns whether it has changed.
    fn read_mount_table(&mut self, host: &mut Host) -> io::Result<bool> {
        let mut read_mount_table = |table| host.proc(table).map(|text| (table, text));
        // Prefer the mounts of process 1, because this process may be in a container.
        let (table, text) =
            read_mount_table("1/mountinfo").or_else(|_| read_mount_table("self/mountinfo"))?;
        if text == self.table {
            // Start one watch per stable table. Read the table again afterwards, because the watch would miss
            // a change just before it started.
            if std::mem::take(&mut self.needs_watcher) {
                let watcher = MountWatcher::new(table, &self.mounts, host);
                let is_current = watcher.is_some() && host.proc(table).is_ok_and(|current| current == text);
                self.watcher = if is_current { watcher } else { None };
            }
            return Ok(false);
        }
        let mut seen = HashSet::new();
        self.mounts = Mount::parse_table(&text, &host.root);
        self.mounts.retain(|mount| {
            let needs_watcher =
                seen.insert((mount.device.clone(), mount.mount_point.clone(), mount.fs_type.clone()));
            needs_watcher
                && self.mount_points.matches(&mount.mount_point)
                && self.types.matches(&mount.fs_type)
        });
        (self.table, self.watcher, self.needs_watcher) = (text, None, true);
        Ok(true)
    }
}

fn write_metrics(mounts: &[Mount], statfs_results: &[StatfsResult], out: &mut Page) {
    let flag = |flag_value| f64::from(u8::from(flag_value));
    let mut write_gauge = |name: &str, help: &str, value: &dyn Fn(&Mount, &StatfsResult) -> Option<f64>| {
        let family = out.gauge(format_args!("node_filesystem_{name}"), help);
        for (mount, state) in mounts.iter().zip(statfs_results) {
            if let Some(value) = value(mount, state) {
                let labels = [
                    ("device", &*mount.device),
                    ("mountpoint", &mount.mount_point),
                    ("fstype", &mount.fs_type),
                    ("device_error", state.as_ref().err().map_or("", |error| error)),
                ];
                family.add(&labels, value);
            }
        }
    };
    write_gauge("device_error", "Whether reading the file system's statistics failed.", &|_, state| {
        Some(flag(state.is_err()))
    });
    write_gauge("readonly", "Whether the file system is read-only.", &|mount, _| {
        Some(flag(mount.is_read_only))
    });
    type StatField = fn(&StatFs) -> f64;
    let gauges: [(&str, &str, StatField); 5] = [
        ("size_bytes", "Size of the file system in bytes.", |state| blocks_to_bytes(state.f_blocks, state)),
        ("free_bytes", "Free space of the file system in bytes.", |state| {
            blocks_to_bytes(state.f_bfree, state)
        }),
        ("avail_bytes", "Space available to non-root users, in bytes.", |state| {
            blocks_to_bytes(state.f_bavail, state)
        }),
        ("files", "Total number of inodes.", |state| state.f_files as f64),
        ("files_free", "Number of free inodes.", |state| state.f_ffree as f64),
    ];
    for (name, help, field) in gauges {
        write_gauge(name, help, &|_, state| state.as_ref().ok().map(field));
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;
    use std::path::Path;

    use super::*;
    use crate::unix::tests::values::assert_all_samples;

    /// The fields are described in statfs(2) and statvfs(3). virtiofs has these two block sizes.
    #[test]
    fn each_sample_has_the_value_of_its_statfs_field() {
        let mut state = rustix::fs::statfs("/").unwrap();
        state.f_bsize = 1 << 20;
        state.f_frsize = 4096;
        state.f_blocks = 1000;
        state.f_bfree = 300;
        state.f_bavail = 250;
        state.f_files = 70;
        state.f_ffree = 60;
        let table = "31 1 0:40 / /data ro - virtiofs share rw\n32 1 0:41 / /lost rw - nfs4 server:/a rw";

        let mut out = Page::default();
        let results = [Ok(state), Err("stale file handle".to_owned())];
        write_metrics(&Mount::parse_table(table, Path::new("/")), &results, &mut out);

        let data = r#"{device="share",mountpoint="/data",fstype="virtiofs",device_error=""}"#;
        let lost =
            r#"{device="server:/a",mountpoint="/lost",fstype="nfs4",device_error="stale file handle"}"#;
        let expected = format!(
            "node_filesystem_size_bytes{data} 4096000\n\
             node_filesystem_free_bytes{data} 1228800\n\
             node_filesystem_avail_bytes{data} 1024000\n\
             node_filesystem_files{data} 70\n\
             node_filesystem_files_free{data} 60\n\
             node_filesystem_readonly{data} 1\n\
             node_filesystem_device_error{data} 0\n\
             node_filesystem_readonly{lost} 0\n\
             node_filesystem_device_error{lost} 1"
        );
        assert_all_samples(&out.finish(), &expected);
    }

    #[test]
    fn watcher_detects_emergency_read_only_state() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        for path in ["dev/block", "fs/ext4/vda1"] {
            fs::create_dir_all(root.join(path)).unwrap();
        }
        symlink("../../block/vda/vda1", root.join("dev/block/254:1")).unwrap();
        let options = root.join("fs/ext4/vda1/options");
        fs::write(&options, "rw\nerrors=remount-ro\n").unwrap();
        // The table must be in procfs. Unlike the real table, this file never signals a change.
        symlink("/proc/version", root.join("mountinfo")).unwrap();

        let path = root.to_str().unwrap();
        let mut host = Host::new(path, path, "/", "");
        host.uevent_seqnum = Some(1);
        let mounts = Mount::parse_table("31 1 254:1 / /data rw - ext4 /dev/vda1 rw", &host.root);
        let watcher = MountWatcher::new("mountinfo", &mounts, &host).unwrap();
        assert!(watcher.is_unchanged());

        fs::write(&options, "rw\nerrors=remount-ro\nemergency_ro\n").unwrap();
        assert!(!watcher.is_unchanged());
    }
}
