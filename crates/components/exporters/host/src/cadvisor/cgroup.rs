//! Reads the files of cgroup v1 (<https://docs.kernel.org/admin-guide/cgroup-v1/index.html>) and cgroup v2
//! (<https://docs.kernel.org/admin-guide/cgroup-v2.html>).

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// The cgroup v1 controllers that are read. Each has its own hierarchy.
const CONTROLLERS: [&str; 7] = ["cpu", "cpuacct", "memory", "blkio", "pids", "hugetlb", "devices"];

/// All cgroups of the machine.
#[derive(Clone, Debug)]
pub struct CgroupTree {
    root: PathBuf,
    /// Whether this is the unified hierarchy of cgroup v2.
    pub is_unified: bool,
}

impl CgroupTree {
    /// Opens the cgroups mounted at `root`, usually `/sys/fs/cgroup`.
    pub fn open(root: &Path) -> Result<Self, String> {
        let is_unified = root.join("cgroup.controllers").exists();
        if !is_unified && !CONTROLLERS.iter().any(|controller| root.join(controller).exists()) {
            return Err(format!("{}: no cgroup hierarchy is mounted at this path", root.display()));
        }
        Ok(Self { root: root.to_owned(), is_unified })
    }

    /// Lists all cgroups, root first. The `.mount` units of systemd are skipped because they have no useful
    /// data.
    pub fn names(&self) -> io::Result<Vec<String>> {
        let mut names = BTreeSet::from(["/".to_owned()]);
        let roots: Vec<PathBuf> = if self.is_unified {
            vec![self.root.clone()]
        } else {
            CONTROLLERS.iter().map(|controller| self.root.join(controller)).collect()
        };
        for root in roots {
            match collect_descendants(&root, "", &mut names) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(names.into_iter().collect())
    }

    pub fn cgroup<'a>(&'a self, name: &'a str) -> Cgroup<'a> {
        Cgroup { tree: self, name }
    }
}

fn collect_descendants(dir: &Path, name: &str, names: &mut BTreeSet<String>) -> io::Result<()> {
    for entry in fs::read_dir(dir)?.flatten() {
        let Ok(dir_name) = entry.file_name().into_string() else { continue };
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) && !dir_name.ends_with(".mount") {
            let name = format!("{name}/{dir_name}");
            match collect_descendants(&entry.path(), &name, names) {
                // The cgroup was removed in the meantime.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                result => result?,
            }
            names.insert(name);
        }
    }
    Ok(())
}

/// A cgroup.
#[derive(Clone, Copy, Debug)]
pub struct Cgroup<'a> {
    pub tree: &'a CgroupTree,
    /// The cgroup's path, starting with `/`.
    pub name: &'a str,
}

impl Cgroup<'_> {
    pub fn is_root(&self) -> bool {
        self.name == "/"
    }

    /// Returns the cgroup's directory in each hierarchy.
    pub fn dirs(&self) -> Vec<PathBuf> {
        let controllers = if self.tree.is_unified { &[""][..] } else { &CONTROLLERS };
        controllers.iter().map(|controller| self.dir(controller)).collect()
    }

    fn dir(&self, controller: &str) -> PathBuf {
        let root =
            if self.tree.is_unified { self.tree.root.clone() } else { self.tree.root.join(controller) };
        root.join(self.name.trim_start_matches('/'))
    }

    /// Returns whether the cgroup exists in a controller's hierarchy.
    pub fn exists_in(&self, controller: &str) -> bool {
        self.dir(controller).exists()
    }

    /// Reads a controller's file. Returns `None` if it cannot be read.
    pub fn read_text(&self, controller: &str, file: &str) -> Option<String> {
        fs::read_to_string(self.dir(controller).join(file)).ok()
    }

    /// Reads a file that holds one number. `max` is infinity.
    pub fn read_number(&self, controller: &str, file: &str) -> Option<f64> {
        number(self.read_text(controller, file)?.trim())
    }

    /// Reads a file with one name and number per line.
    pub fn read_fields(&self, controller: &str, file: &str) -> Option<Fields> {
        let text = self.read_text(controller, file)?;
        let line = |line: &str| {
            line.split_once(' ').and_then(|(name, value)| Some((name.to_owned(), number(value)?)))
        };
        Some(Fields(text.lines().filter_map(line).collect()))
    }

    /// Returns the IDs of the cgroup's processes, excluding those of child cgroups.
    pub fn processes(&self) -> Vec<String> {
        let text = self.read_text("cpu", "cgroup.procs").unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }
}

/// Numbers by name.
#[derive(Debug, Default)]
pub struct Fields(pub HashMap<String, f64>);

impl Fields {
    /// Returns a field's value, or 0 if it is missing.
    pub fn value(&self, name: &str) -> f64 {
        self.0.get(name).copied().unwrap_or_default()
    }
}

fn number(text: &str) -> Option<f64> {
    if text == "max" { Some(f64::INFINITY) } else { text.parse().ok() }
}
