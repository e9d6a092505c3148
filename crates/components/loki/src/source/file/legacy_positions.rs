//! Imports positions from Alloy's `positions.yml` files, or from a file of Promtail or Grafana Agent static
//! mode.

use std::collections::HashMap;
use std::hash::Hash;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use alloy_positions::yaml::{self, Key, PositionsFile};
use alloy_positions::{Inherited, Inventory, Offset};
use component::{ClassifiedError, Setup};
use serde::de::DeserializeOwned;

/// The labels of a position that applies to all targets with its path, as those of Promtail do.
const NO_LABELS: &str = "{}";

/// Logs a message if the legacy positions file is missing on the first start.
fn log_if_missing(dir: &Path, legacy: &str) {
    let is_first_start = !dir.join("positions.v1").exists();
    if is_first_start && !legacy.is_empty() && !Path::new(legacy).exists() {
        tracing::info!(file = legacy, "legacy positions file not found; files are treated as new");
    }
}

/// The positions of other programs for a component.
pub(super) struct ImportedPositions {
    alloy: Inherited,
    /// Promtail's positions, by path or by the key of a cursor. They apply only if Alloy has no file.
    legacy: HashMap<String, serde_json::Value>,
    /// Set if the component's file was partly or wholly unreadable.
    pub corruption: Option<Corruption>,
}

/// Describes a corrupt positions file.
#[derive(Debug)]
pub(super) struct Corruption {
    pub message: String,
    /// The file's modification time. It cannot have held positions of files created later.
    modified: Option<SystemTime>,
}

impl Corruption {
    fn of(path: &Path) -> Self {
        Self {
            message: format!("positions file {} is corrupt; repair or remove it", path.display()),
            modified: std::fs::metadata(path).and_then(|metadata| metadata.modified()).ok(),
        }
    }

    fn may_have_contained(&self, path: &str) -> bool {
        let created = std::fs::metadata(path).and_then(|metadata| metadata.created()).ok();
        created.zip(self.modified).is_none_or(|(created, modified)| created <= modified)
    }
}

impl ImportedPositions {
    /// Finds Alloy's positions, and reads the legacy file if the component has none of Alloy.
    ///
    /// # Errors
    /// A file exists but cannot be read.
    pub fn read(setup: &Setup, legacy: &str) -> Result<Self, ClassifiedError> {
        log_if_missing(setup.data_path(), legacy);
        let inherited = |inventory: Arc<Inventory>| {
            let component = setup.clone();
            inventory.inherited(setup.id(), None, move |path| component.is_configured(path))
        };
        let alloy = setup.services().get().map(inherited).unwrap_or_default();
        let mut imported = Self { alloy, legacy: HashMap::new(), corruption: None };

        let own_file = setup.data_path().join(yaml::FILE_NAME);
        if let Some(file) = read::<Key>(&own_file)? {
            imported.corruption = file.is_corrupt.then(|| Corruption::of(&own_file));
        } else if !legacy.is_empty()
            && let Some(file) = read::<String>(Path::new(legacy))?
        {
            imported.corruption = file.is_corrupt.then(|| Corruption::of(Path::new(legacy)));
            imported.legacy = file.positions;
        }
        Ok(imported)
    }

    /// Returns the offset for a path and labels.
    pub fn offset(&self, path: &str, labels: &str) -> Option<Offset> {
        let alloy = self.alloy.offset(path, labels).or_else(|| self.alloy.offset(path, NO_LABELS));
        alloy
            .or_else(|| self.legacy.get(path).map(Offset::from))
            .or_else(|| self.corruption.as_ref()?.may_have_contained(path).then_some(Offset::Unreadable))
    }
}

/// The cursors of other programs for sources that are not files, such as containers and journals.
pub(in crate::source) struct ImportedCursors {
    alloy: Inherited,
    cursors: HashMap<String, String>,
}

impl ImportedCursors {
    /// Like [`ImportedPositions::read`].
    ///
    /// # Errors
    /// A file exists but cannot be read.
    pub fn read(setup: &Setup, legacy: &str) -> Result<Self, ClassifiedError> {
        let ImportedPositions { alloy, legacy, corruption } = ImportedPositions::read(setup, legacy)?;
        if let Some(Corruption { message, .. }) = corruption {
            tracing::warn!(cause = %message, "logs without a readable position are treated as new");
        }

        let cursor = |(key, value): (String, serde_json::Value)| {
            Some((key.strip_prefix(yaml::CURSOR_PREFIX)?.to_owned(), yaml::cursor(&value)))
        };
        Ok(Self { alloy, cursors: legacy.into_iter().filter_map(cursor).collect() })
    }

    /// Returns the cursors by key: those of the legacy file, and Alloy's for the log `key`.
    pub fn for_log(&mut self, key: &str) -> &HashMap<String, String> {
        self.cursors.extend(self.alloy.cursor(key).map(|cursor| (key.to_owned(), cursor.clone())));
        &self.cursors
    }
}

fn read<K: DeserializeOwned + Hash + Eq>(path: &Path) -> Result<Option<PositionsFile<K>>, ClassifiedError> {
    yaml::read(path)
        .map_err(|error| net::classified(error).context(format_args!("positions file {}", path.display())))
}

#[cfg(test)]
mod tests {
    use component::Services;

    use super::*;

    /// Returns a component whose directory is the storage directory itself.
    fn setup(dir: &Path) -> Setup {
        Setup::detached("", dir, Services::default().with(Inventory::read(dir)))
    }

    fn cursor(dir: &Path, key: &str) -> Option<String> {
        ImportedCursors::read(&setup(dir), "").unwrap().for_log(key).get(key).cloned()
    }

    #[test]
    fn positions_of_alloy_and_promtail_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let legacy = dir.path().join("promtail.yaml");
        std::fs::write(&legacy, "positions:\n  /var/log/syslog: \"5678\"\n  /x: 12\n  /y: much\n").unwrap();
        let imported = ImportedPositions::read(&setup(dir.path()), legacy.to_str().unwrap()).unwrap();
        assert_eq!(imported.offset("/var/log/syslog", "{app=\"a\"}"), Some(Offset::Bytes(5678)));
        assert_eq!(
            (imported.offset("/x", "{}"), imported.offset("/y", "{}")),
            (Some(Offset::Bytes(12)), Some(Offset::Unreadable))
        );
        // yaml.v2 writes struct keys in this form.
        let alloy = "positions:\n  ? path: /tmp/a.log\n    labels: '{app=\"a\", job=\"b\"}'\n  : \"42\"\n  ? path: cursor-loki.source.journal.x\n    labels: '{}'\n  : s=1;i=2\n";
        std::fs::write(dir.path().join(yaml::FILE_NAME), alloy).unwrap();
        let imported = ImportedPositions::read(&setup(dir.path()), legacy.to_str().unwrap()).unwrap();
        assert_eq!(imported.offset("/tmp/a.log", "{app=\"a\", job=\"b\"}"), Some(Offset::Bytes(42)));
        assert_eq!((imported.offset("/tmp/a.log", "{}"), imported.offset("/x", "{}")), (None, None));
        assert_eq!(cursor(dir.path(), "loki.source.journal.x").unwrap(), "s=1;i=2");
        let newest_cursor = |labels: [&str; 2], values: [&str; 2]| {
            let entry = |at: usize| {
                format!("  ? path: cursor-x\n    labels: '{}'\n  : \"{}\"\n", labels[at], values[at])
            };
            std::fs::write(dir.path().join(yaml::FILE_NAME), format!("positions:\n{}{}", entry(0), entry(1)))
                .unwrap();
            cursor(dir.path(), "x").unwrap()
        };
        assert_eq!(newest_cursor(["{a=\"1\"}", "{a=\"2\"}"], ["17", "9"]), "17");
        assert_eq!(
            (newest_cursor(["", "{}"], ["s=2", "s=1"]), newest_cursor(["{}", ""], ["s=1", "s=2"])),
            ("s=2".into(), "s=2".into())
        );
        std::fs::write(dir.path().join(yaml::FILE_NAME), "").unwrap();
        assert_eq!(ImportedPositions::read(&setup(dir.path()), "").unwrap().offset("/x", "{}"), None);
    }

    #[test]
    fn offset_does_not_apply_to_a_file_created_after_alloy_stopped() {
        let dir = tempfile::tempdir().unwrap();
        let (log, positions) = (dir.path().join("0.log"), dir.path().join(yaml::FILE_NAME));
        let path = log.to_str().unwrap();
        std::fs::write(&log, "one\ntwo\n").unwrap();
        std::fs::write(
            &positions,
            format!("positions:\n  ? path: '{path}'\n    labels: '{{}}'\n  : \"4\"\n"),
        )
        .unwrap();
        let set_age = |file: &Path, hours: u64| {
            let time = SystemTime::now() - std::time::Duration::from_secs(hours * 3600);
            std::fs::File::options().write(true).open(file).unwrap().set_modified(time).unwrap();
        };
        let offset = || ImportedPositions::read(&setup(dir.path()), "").unwrap().offset(path, "{}");
        assert_eq!(offset(), Some(Offset::Bytes(4)));

        set_age(&positions, 1);
        let has_creation_time = std::fs::metadata(&log).unwrap().created().is_ok();
        assert_eq!(offset(), Some(Offset::Bytes(if has_creation_time { 0 } else { 4 })));

        set_age(&log, 2);
        assert_eq!(offset(), Some(Offset::Bytes(4)), "a restored copy keeps its offset");
    }

    #[test]
    fn corrupt_file_keeps_its_readable_positions() {
        let dir = tempfile::tempdir().unwrap();
        let valid_prefix = "positions:\n  ? path: /a\n    labels: '{}'\n  : \"42\"\n";
        for (text, expected_a) in [
            (format!("{valid_prefix}  ? path: /b\n    labels: '{{"), Offset::Bytes(42)),
            (format!("{valid_prefix}\0\0\0"), Offset::Bytes(42)),
            ("\0".repeat(100), Offset::Unreadable),
            ("positions: [".to_owned(), Offset::Unreadable),
        ] {
            std::fs::write(dir.path().join(yaml::FILE_NAME), &text).unwrap();
            let imported = ImportedPositions::read(&setup(dir.path()), "").unwrap();
            assert_eq!(imported.offset("/a", "{}"), Some(expected_a), "{text:?}");
            assert_eq!(
                imported.offset("/b", "{}"),
                Some(Offset::Unreadable),
                "on_positions_file_error must apply: {text:?}"
            );
            assert!(imported.corruption.unwrap().message.contains("positions.yml is corrupt"));
            assert_eq!(cursor(dir.path(), "x"), None);
        }
    }
}
