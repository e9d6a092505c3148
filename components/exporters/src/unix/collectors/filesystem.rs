//! How full file systems are.

use std::collections::HashSet;
use std::io;

use component::exporter::Page;
use rustix::fs::StatFs;

use super::super::arguments;
use super::super::filter::Filter;
use super::super::host::Host;
use crate::mounts::{Asked, Mount, State};

pub struct Filesystem {
    mount_points: Filter,
    types: Filter,
    asked: Asked,
    /// The table of mounts as it was last read, and those of them that are shown.
    table: String,
    mounts: Vec<Mount>,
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
            asked: Asked::within(arguments.mount_timeout),
            table: String::new(),
            mounts: Vec::new(),
        })
    }

    pub fn collect(&mut self, host: &mut Host, out: &mut Page) -> io::Result<()> {
        // What process 1 sees, as this one may be in a container.
        let text = host.proc("1/mountinfo").or_else(|_| host.proc("self/mountinfo"))?;
        if text != self.table {
            let mut seen = HashSet::new();
            self.mounts = Mount::all(&text, &host.root);
            self.mounts.retain(|mount| {
                let is_new = seen.insert((mount.device.clone(), mount.point.clone(), mount.kind.clone()));
                is_new && self.mount_points.shows(&mount.point) && self.types.shows(&mount.kind)
            });
            self.table = text;
        }
        show(&self.mounts, &self.asked.states(&self.mounts, &host.root), out);
        Ok(())
    }
}

fn show(mounts: &[Mount], states: &[State], out: &mut Page) {
    let flag = |is_so| f64::from(u8::from(is_so));
    let mut all = |name: &str, help: &str, value: &dyn Fn(&Mount, &State) -> Option<f64>| {
        let family = out.gauge(format_args!("node_filesystem_{name}"), help);
        for (mount, state) in mounts.iter().zip(states) {
            if let Some(value) = value(mount, state) {
                let labels = [
                    ("device", &*mount.device),
                    ("mountpoint", &mount.point),
                    ("fstype", &mount.kind),
                    ("device_error", state.as_ref().err().map_or("", |error| error)),
                ];
                family.add(&labels, value);
            }
        }
    };
    all("device_error", "Whether a file system does not say how full it is.", &|_, state| {
        Some(flag(state.is_err()))
    });
    all("readonly", "Whether a file system can't be written to.", &|mount, _| Some(flag(mount.is_read_only)));
    type Part = fn(&StatFs) -> f64;
    let parts: [(&str, &str, Part); 5] = [
        ("size_bytes", "Size of a file system.", |state| state.f_blocks as f64 * state.f_bsize as f64),
        ("free_bytes", "Free space of a file system.", |state| state.f_bfree as f64 * state.f_bsize as f64),
        ("avail_bytes", "Free space that others than root may use.", |state| {
            state.f_bavail as f64 * state.f_bsize as f64
        }),
        ("files", "How many files a file system can have.", |state| state.f_files as f64),
        ("files_free", "How many more files there can be.", |state| state.f_ffree as f64),
    ];
    for (name, help, part) in parts {
        all(name, help, &|_, state| state.as_ref().ok().map(part));
    }
}
