//! Finds Alloy's positions in a storage directory, and lists those that no component has used.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::{self, DirEntry};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use parking_lot::Mutex;

use crate::checkpoints;
use crate::group::{Group, Inherited, Offset, Offsets, Stored, StoredFile};
use crate::yaml;

/// The name of the collector's own positions files.
const OWN_FILE_NAME: &str = "positions.v1";

/// Alloy's positions. They are read once, and use about as much memory as in Alloy.
#[derive(Debug)]
pub struct Inventory {
    storage: PathBuf,
    /// When the collector last stored a position before this run.
    last_run: Option<SystemTime>,
    /// The storage directory, and the directories that `otelcol.storage.file` components specify.
    directories: Mutex<HashMap<PathBuf, Directory>>,
}

/// The positions below one directory.
#[derive(Debug, Default)]
struct Directory {
    groups: HashMap<String, Arc<Group>>,
    unreadable: Vec<(Arc<StoredFile>, io::Error)>,
}

/// The state of a search through one directory.
#[derive(Default)]
struct Search {
    groups: HashMap<String, Group>,
    unreadable: Vec<(Arc<StoredFile>, io::Error)>,
    last_run: Option<SystemTime>,
}

/// A file with positions that no component has used.
#[derive(Debug, PartialEq, Eq)]
pub struct Unused {
    /// Alloy's file.
    pub file: PathBuf,
    /// The ID of the component that wrote it.
    pub owner: String,
    /// What was not used.
    pub cause: UnusedCause,
}

/// Which positions of a file were not used.
#[derive(Debug, PartialEq, Eq)]
pub enum UnusedCause {
    /// Those of some log files that still exist.
    Logs {
        /// Their number.
        count: usize,
        /// The path and the labels of one of them.
        example: String,
    },
    /// All of its cursors or checkpoints. Single ones remain from logs that have ended.
    All,
    /// All, because reading the file failed with this error.
    Unreadable(String),
}

impl Inventory {
    /// Reads the positions below the storage directory. Call this before any component runs.
    #[must_use]
    pub fn read(storage: &Path) -> Self {
        let search = Search::run(storage);
        Self {
            storage: storage.to_owned(),
            last_run: search.last_run,
            directories: Mutex::new(HashMap::from([(storage.to_owned(), search.finish())])),
        }
    }

    /// Returns the positions for the component `id` that are stored in `directory`, or else in the storage
    /// directory. `is_configured` returns whether a data directory belongs to a running component.
    pub fn inherited(
        &self,
        id: &str,
        directory: Option<&Path>,
        is_configured: impl Fn(&Path) -> bool + Send + Sync + 'static,
    ) -> Inherited {
        let directory = directory.unwrap_or(&self.storage);
        let mut directories = self.directories.lock();
        let found =
            directories.entry(directory.to_owned()).or_insert_with(|| Search::run(directory).finish());
        let Some(group) = found.groups.get(&Group::name(id)) else { return Inherited::default() };

        let storage = self.storage.clone();
        let is_configured = Arc::new(move |id: &str| is_configured(&storage.join(id)));
        Inherited { id: id.into(), group: group.clone(), is_configured: Some(is_configured) }
    }

    /// Lists the files whose positions have not been used so far. It omits those from before the collector's
    /// previous run, because components then resume at their own positions.
    #[must_use]
    pub fn unused(&self) -> Vec<Unused> {
        let mut unused = BTreeMap::new();
        let mut add = |file: &StoredFile, cause: UnusedCause| {
            if file.saved_at <= self.last_run {
                return;
            }
            match unused.get_mut(&file.path) {
                Some(Unused { cause: UnusedCause::Logs { count, .. }, .. }) => *count += 1,
                Some(_) => {}
                None => {
                    let entry = Unused { file: file.path.clone(), owner: file.owner.clone(), cause };
                    unused.insert(file.path.clone(), entry);
                }
            }
        };

        for directory in self.directories.lock().values() {
            for (file, error) in &directory.unreadable {
                add(file, UnusedCause::Unreadable(error.to_string()));
            }
            directory.groups.values().for_each(|group| find_unused(group, &mut add));
        }
        unused.into_values().collect()
    }
}

fn find_unused(group: &Group, add: &mut impl FnMut(&StoredFile, UnusedCause)) {
    // Alloy keeps the entries of a file's earlier labels, and has one for each link to a file.
    let identity = |path: &str| platform::fs::stat(Path::new(path)).ok().map(|file| (file.dev(), file.ino()));
    let is_used = |offsets: &Offsets| offsets.is_used.load(Ordering::Relaxed);
    let used = group.offsets.iter().filter(|(_, offsets)| is_used(offsets));
    let resumed: HashSet<_> = used.filter_map(|(key, _)| identity(&key.path)).collect();

    for (key, offsets) in &group.offsets {
        let Some(latest) = offsets.stored.iter().max_by_key(|stored| stored.file.saved_at) else { continue };
        if latest.value != Offset::Bytes(0)
            && identity(&key.path).is_some_and(|file| !resumed.contains(&file))
        {
            add(
                &latest.file,
                UnusedCause::Logs { count: 1, example: format!("{} {}", key.path, key.labels) },
            );
        }
    }

    let with_cursors = group.cursors.values().flatten().map(|stored| &stored.file);
    for file in with_cursors.chain(group.checkpoints.iter().map(|stored| &stored.file)) {
        if !file.is_resumed.load(Ordering::Relaxed) {
            add(file, UnusedCause::All);
        }
    }
}

impl Search {
    fn run(root: &Path) -> Self {
        let mut search = Self::default();
        // Each directory with its path below the root, which is the ID of a component or a module.
        let mut pending = vec![(root.to_owned(), String::new())];

        while let Some((directory, id)) = pending.pop() {
            for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
                let Ok(name) = entry.file_name().into_string() else { continue };
                if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    search.visit_file(&entry, &name, &id);
                } else if is_id_segment(&name) {
                    pending.push((entry.path(), if id.is_empty() { name } else { format!("{id}/{name}") }));
                }
            }
        }
        search
    }

    fn visit_file(&mut self, entry: &DirEntry, name: &str, id: &str) {
        let saved_at = || entry.metadata().and_then(|metadata| metadata.modified()).ok();
        let receiver = checkpoints::owner(name);
        if name == OWN_FILE_NAME {
            self.last_run = self.last_run.max(saved_at());
        }
        if receiver.is_none() && name != yaml::FILE_NAME {
            return;
        }

        let owner = receiver.clone().unwrap_or_else(|| id.to_owned());
        let group = self.groups.entry(Group::name(&owner)).or_default();
        let file = StoredFile {
            path: entry.path(),
            owner,
            saved_at: saved_at(),
            is_resumed: AtomicBool::new(false),
        };
        let file = Arc::new(file);

        let result = if receiver.is_some() {
            checkpoints::read(&file.path).map(|checkpoints| {
                group
                    .checkpoints
                    .extend(checkpoints.into_iter().map(|value| Stored { file: file.clone(), value }));
            })
        } else {
            yaml::read(&file.path).map(|read| {
                let positions = read.into_iter().flat_map(|read| read.positions);
                positions.for_each(|(key, value)| group.add(&file, key, &value));
            })
        };
        self.unreadable.extend(result.err().map(|error| (file, error)));
    }

    fn finish(self) -> Directory {
        let groups = self.groups.into_iter().map(|(name, group)| (name, Arc::new(group)));
        Directory { groups: groups.collect(), unreadable: self.unreadable }
    }
}

/// Returns whether a directory can be that of a component or a module. This keeps the search out of queues.
fn is_id_segment(name: &str) -> bool {
    name.starts_with("foreach_") || name == "remotecfg" || name.find('.').is_some_and(|at| at > 0)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn item(digit: &str) -> String {
        format!("foreach.e/foreach_{}_1/loki.source.file.f", digit.repeat(64))
    }

    /// Writes a positions file, which is dated in the future so that it is newer than any log.
    fn store(storage: &Path, id: &str, hours: u64, entries: &[(&str, &str)]) {
        let entry = |(path, value): &(&str, &str)| {
            format!("  ? path: '{path}'\n    labels: '{{}}'\n  : \"{value}\"\n")
        };
        let file = storage.join(id).join(yaml::FILE_NAME);
        fs::create_dir_all(storage.join(id)).unwrap();
        fs::write(&file, format!("positions:\n{}", String::from_iter(entries.iter().map(entry)))).unwrap();
        let time = SystemTime::now() + Duration::from_secs(hours * 3600);
        fs::File::options().write(true).open(file).unwrap().set_modified(time).unwrap();
    }

    #[test]
    fn an_item_inherits_the_latest_position_that_no_running_item_owns() {
        let storage = tempfile::tempdir().unwrap();
        for (digit, hours, offset) in [("a", 1, "10"), ("b", 2, "20"), ("c", 3, "30")] {
            store(storage.path(), &item(digit), hours, &[("/log", offset), ("cursor-pod", offset)]);
        }
        let inventory = Inventory::read(storage.path());
        let inherited = |id: &str| {
            let running = storage.path().join(item("c"));
            inventory.inherited(id, None, move |path| path == running)
        };

        assert_eq!(inherited(&item("d")).offset("/log", "{}"), Some(Offset::Bytes(20)));
        assert_eq!(inherited(&item("d")).cursor("pod").unwrap(), "20");
        assert_eq!(inherited(&item("a")).offset("/log", "{}"), Some(Offset::Bytes(10)));
        assert_eq!(inherited(&item("d")).offset("/log", "{a=\"b\"}"), None);
        assert_eq!(inherited("foreach.e/foreach_d_1/loki.source.file.f").offset("/log", "{}"), None);
    }

    #[test]
    fn only_unused_positions_of_existing_logs_are_listed() {
        let storage = tempfile::tempdir().unwrap();
        let log = storage.path().join("log");
        fs::write(&log, "line\n").unwrap();
        let log = log.to_str().unwrap();
        store(storage.path(), "loki.source.file.a", 1, &[(log, "5"), ("/deleted", "5")]);
        store(storage.path(), "m.n/loki.source.docker.b", 1, &[("cursor-1", "5"), ("cursor-2", "5")]);
        let causes =
            |inventory: &Inventory| Vec::from_iter(inventory.unused().into_iter().map(|it| it.cause));

        let inventory = Inventory::read(storage.path());
        assert_eq!(
            causes(&inventory),
            [UnusedCause::Logs { count: 1, example: format!("{log} {{}}") }, UnusedCause::All]
        );
        assert!(inventory.inherited("loki.source.file.a", None, |_| false).offset(log, "{}").is_some());
        assert!(inventory.inherited("m.n/loki.source.docker.b", None, |_| false).cursor("1").is_some());
        assert_eq!(causes(&inventory), []);

        let own = fs::File::create(storage.path().join("loki.source.file.a").join(OWN_FILE_NAME)).unwrap();
        own.set_modified(SystemTime::now() + Duration::from_secs(7200)).unwrap();
        assert_eq!(causes(&Inventory::read(storage.path())), [], "the collector has run since");
    }

    #[test]
    fn a_corrupt_database_is_listed() {
        let storage = tempfile::tempdir().unwrap();
        fs::write(storage.path().join("receiver_filelog_m.n~002Fotelcol.receiver.filelog.f"), "text")
            .unwrap();

        let [unused] = &Inventory::read(storage.path()).unused()[..] else { panic!() };
        assert_eq!(unused.owner, "m.n/otelcol.receiver.filelog.f");
        assert!(matches!(unused.cause, UnusedCause::Unreadable(_)));
    }

    #[cfg(unix)]
    #[test]
    fn position_of_a_link_to_a_resumed_file_is_not_listed() {
        let storage = tempfile::tempdir().unwrap();
        let paths = ["log", "symbolic", "hard"].map(|name| storage.path().join(name));
        let [log, symbolic, hard] = paths.each_ref().map(|path| path.to_str().unwrap());
        fs::write(log, "line\n").unwrap();
        std::os::unix::fs::symlink(log, symbolic).unwrap();
        fs::hard_link(log, hard).unwrap();
        store(storage.path(), "loki.source.file.a", 1, &[(log, "5"), (symbolic, "5"), (hard, "5")]);

        let inventory = Inventory::read(storage.path());
        assert!(inventory.inherited("loki.source.file.a", None, |_| false).offset(log, "{}").is_some());
        assert_eq!(inventory.unused(), []);
    }

    #[test]
    fn position_with_an_empty_label_is_inherited() {
        let storage = tempfile::tempdir().unwrap();
        let text = "positions:\n  ? path: /log\n    labels: '{env=\"\", job=\"j\"}'\n  : \"5\"\n";
        fs::write(storage.path().join(yaml::FILE_NAME), text).unwrap();

        let inherited = Inventory::read(storage.path()).inherited("", None, |_| false);
        assert_eq!(inherited.offset("/log", "{job=\"j\"}"), Some(Offset::Bytes(5)));
    }
}
