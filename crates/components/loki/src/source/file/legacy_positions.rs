//! Imports positions from Alloy's `positions.yml` in the component's directory, or from a file of Promtail or
//! Grafana Agent static mode (`internal/component/loki/source/internal/positions` in Alloy).

use std::collections::HashMap;
use std::path::Path;
use std::time::SystemTime;

use component::ClassifiedError;
use serde::Deserialize;
use serde_json::Value;

/// The name of Alloy's positions file.
const ALLOY_POSITIONS_FILE: &str = "positions.yml";

/// Logs a message if the legacy positions file is missing on the first start.
fn log_if_missing(dir: &Path, legacy: &str) {
    let is_first_start = !dir.join("positions.v1").exists();
    if is_first_start && !legacy.is_empty() && !Path::new(legacy).exists() {
        tracing::info!(file = legacy, "legacy positions file not found; files are treated as new");
    }
}

/// Positions by path and labels.
#[derive(Debug, Default)]
pub(super) struct ImportedPositions {
    positions: HashMap<(String, String), Option<u64>>,
    /// When Alloy last wrote its positions file.
    saved_at: Option<SystemTime>,
    /// Set if the file was partly or wholly unreadable.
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
    fn may_have_contained(&self, path: &str) -> bool {
        let created = std::fs::metadata(path).and_then(|metadata| metadata.created()).ok();
        created.zip(self.modified).is_none_or(|(created, modified)| created <= modified)
    }
}

#[derive(Deserialize)]
struct PositionsFile<K: std::hash::Hash + Eq> {
    #[serde(default = "HashMap::new")]
    positions: HashMap<K, Value>,
    #[serde(skip)]
    damage: Option<Corruption>,
}

#[derive(Deserialize, Hash, PartialEq, Eq)]
struct Key {
    path: String,
    labels: String,
}

impl ImportedPositions {
    /// Reads Alloy's positions file, or else the legacy file.
    ///
    /// # Errors
    /// A file exists but cannot be read.
    pub fn read(dir: &Path, legacy: &str) -> Result<Self, ClassifiedError> {
        log_if_missing(dir, legacy);
        let mut imported = Self::default();
        if let Some(PositionsFile::<Key> { positions, damage: corruption }) =
            read(&dir.join(ALLOY_POSITIONS_FILE))?
        {
            let entry = |(Key { path, labels }, value)| ((path, labels), parse_offset(&value));
            let metadata = std::fs::metadata(dir.join(ALLOY_POSITIONS_FILE));
            let saved_at = metadata.and_then(|metadata| metadata.modified()).ok();
            imported = Self { positions: positions.into_iter().map(entry).collect(), saved_at, corruption };
        } else if !legacy.is_empty()
            && let Some(PositionsFile::<String> { positions, damage: corruption }) = read(Path::new(legacy))?
        {
            let entry = |(path, value)| ((path, "{}".to_owned()), parse_offset(&value));
            imported =
                Self { positions: positions.into_iter().map(entry).collect(), saved_at: None, corruption };
        }
        Ok(imported)
    }

    /// Returns the position for a path and labels: `None` if there is none, `Some(None)` if it is unreadable.
    /// Falls back to Promtail's positions, which have no labels.
    pub fn get(&self, path: &str, labels: &str) -> Option<Option<u64>> {
        let lookup = |labels: &str| self.positions.get(&(path.to_owned(), labels.to_owned())).copied();
        lookup(labels)
            .or_else(|| lookup("{}"))
            .map(|offset| if self.was_replaced(path) { Some(0) } else { offset })
            .or_else(|| self.corruption.as_ref()?.may_have_contained(path).then_some(None))
    }

    /// Returns whether the file at `path` was created after the positions were saved, as by a rotation. The
    /// saved offset then belongs to the previous file.
    fn was_replaced(&self, path: &str) -> bool {
        let Ok(metadata) = std::fs::metadata(path) else { return false };
        // A restored copy has a new creation time but keeps its modification time and its offsets.
        let (Ok(created), Ok(modified)) = (metadata.created(), metadata.modified()) else { return false };
        self.saved_at.is_some_and(|saved_at| created.min(modified) > saved_at)
    }
}

/// Reads the cursors of non-file sources, such as containers and journals, from Alloy's positions file or
/// else from Promtail's.
///
/// # Errors
/// A file exists but cannot be read.
pub(in crate::source) fn cursors(
    dir: &Path,
    legacy: &str,
) -> Result<HashMap<String, String>, ClassifiedError> {
    log_if_missing(dir, legacy);
    let mut cursors: HashMap<String, String> = HashMap::new();
    let mut add = |key: &str, labels: &str, value: &Value| {
        let Some(key) = key.strip_prefix("cursor-") else { return };
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        // Alloy keeps stale entries with other labels. For timestamps the latest wins; for journal cursors,
        // the one that Alloy itself wrote.
        let is_newer = |current: &String| match (current.parse::<i64>(), value.parse::<i64>()) {
            (Ok(current), Ok(value)) => value > current,
            _ => labels.is_empty(),
        };
        if cursors.get(key).is_none_or(is_newer) {
            cursors.insert(key.to_owned(), value);
        }
    };
    let mut corruption = None;
    if let Some(file) = read::<Key>(&dir.join(ALLOY_POSITIONS_FILE))? {
        file.positions.iter().for_each(|(key, value)| add(&key.path, &key.labels, value));
        corruption = file.damage;
    } else if !legacy.is_empty()
        && let Some(file) = read::<String>(Path::new(legacy))?
    {
        file.positions.iter().for_each(|(key, value)| add(key, "", value));
        corruption = file.damage;
    }
    if let Some(Corruption { message: text, .. }) = corruption {
        tracing::warn!(cause = %text, "logs without a readable position are treated as new");
    }
    Ok(cursors)
}

fn parse_offset(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.trim().parse().ok())
}

fn read<K: for<'a> Deserialize<'a> + std::hash::Hash + Eq>(
    path: &Path,
) -> Result<Option<PositionsFile<K>>, ClassifiedError> {
    let text = match std::fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => {
            return Err(net::classified(error).context(format_args!("positions file {}", path.display())));
        }
        Ok(text) => String::from_utf8_lossy(&text).into_owned(),
    };
    Ok(syntax::from_yaml(&text).unwrap_or_else(|_: String| {
        let modified = std::fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
        let corruption = Corruption {
            message: format!("positions file {} is corrupt; repair or remove it", path.display()),
            modified,
        };
        Some(PositionsFile { positions: recover_prefix(&text).unwrap_or_default(), damage: Some(corruption) })
    }))
}

/// Recovers the positions from a file that a crash truncated or padded with NUL bytes. An entry spans three
/// lines.
fn recover_prefix<K: for<'a> Deserialize<'a> + std::hash::Hash + Eq>(
    text: &str,
) -> Option<HashMap<K, Value>> {
    let text = text.split('\0').next()?;
    let mut prefixes = text.rmatch_indices('\n').take(3).map(|(end, _)| &text[..end]);
    prefixes.find_map(|text| syntax::from_yaml::<PositionsFile<K>>(text).ok()?).map(|file| file.positions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_of_alloy_and_promtail_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let legacy = dir.path().join("promtail.yaml");
        std::fs::write(&legacy, "positions:\n  /var/log/syslog: \"5678\"\n  /x: 12\n  /y: much\n").unwrap();
        let imported = ImportedPositions::read(dir.path(), legacy.to_str().unwrap()).unwrap();
        assert_eq!(imported.get("/var/log/syslog", "{app=\"a\"}"), Some(Some(5678)));
        assert_eq!((imported.get("/x", "{}"), imported.get("/y", "{}")), (Some(Some(12)), Some(None)));
        // yaml.v2 writes struct keys in this form.
        let alloy = "positions:\n  ? path: /tmp/a.log\n    labels: '{app=\"a\", job=\"b\"}'\n  : \"42\"\n  ? path: cursor-loki.source.journal.x\n    labels: '{}'\n  : s=1;i=2\n";
        std::fs::write(dir.path().join(ALLOY_POSITIONS_FILE), alloy).unwrap();
        let imported = ImportedPositions::read(dir.path(), legacy.to_str().unwrap()).unwrap();
        assert_eq!(imported.get("/tmp/a.log", "{app=\"a\", job=\"b\"}"), Some(Some(42)));
        assert_eq!((imported.get("/tmp/a.log", "{}"), imported.get("/x", "{}")), (None, None));
        assert_eq!(cursors(dir.path(), "").unwrap()["loki.source.journal.x"], "s=1;i=2");
        let newest_cursor = |labels: [&str; 2], values: [&str; 2]| {
            let entry = |at: usize| {
                format!("  ? path: cursor-x\n    labels: '{}'\n  : \"{}\"\n", labels[at], values[at])
            };
            std::fs::write(
                dir.path().join(ALLOY_POSITIONS_FILE),
                format!("positions:\n{}{}", entry(0), entry(1)),
            )
            .unwrap();
            cursors(dir.path(), "").unwrap().remove("x").unwrap()
        };
        assert_eq!(newest_cursor(["{a=\"1\"}", "{a=\"2\"}"], ["17", "9"]), "17");
        assert_eq!(
            (newest_cursor(["", "{}"], ["s=2", "s=1"]), newest_cursor(["{}", ""], ["s=1", "s=2"])),
            ("s=2".into(), "s=2".into())
        );
        std::fs::write(dir.path().join(ALLOY_POSITIONS_FILE), "").unwrap();
        assert_eq!(ImportedPositions::read(dir.path(), "").unwrap().get("/x", "{}"), None);
    }

    #[test]
    fn offset_does_not_apply_to_a_file_created_after_alloy_stopped() {
        let dir = tempfile::tempdir().unwrap();
        let (log, positions) = (dir.path().join("0.log"), dir.path().join(ALLOY_POSITIONS_FILE));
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
        let offset = || ImportedPositions::read(dir.path(), "").unwrap().get(path, "{}");
        assert_eq!(offset(), Some(Some(4)));

        set_age(&positions, 1);
        let has_creation_time = std::fs::metadata(&log).unwrap().created().is_ok();
        assert_eq!(offset(), Some(Some(if has_creation_time { 0 } else { 4 })));

        set_age(&log, 2);
        assert_eq!(offset(), Some(Some(4)), "a restored copy keeps its offset");
    }

    #[test]
    fn corrupt_file_keeps_its_readable_positions() {
        let dir = tempfile::tempdir().unwrap();
        let valid_prefix = "positions:\n  ? path: /a\n    labels: '{}'\n  : \"42\"\n";
        for (text, expected_a) in [
            (format!("{valid_prefix}  ? path: /b\n    labels: '{{"), Some(42)),
            (format!("{valid_prefix}\0\0\0"), Some(42)),
            ("\0".repeat(100), None),
            ("positions: [".to_owned(), None),
        ] {
            std::fs::write(dir.path().join(ALLOY_POSITIONS_FILE), &text).unwrap();
            let imported = ImportedPositions::read(dir.path(), "").unwrap();
            assert_eq!(imported.get("/a", "{}"), Some(expected_a), "{text:?}");
            assert_eq!(imported.get("/b", "{}"), Some(None), "on_positions_file_error must apply: {text:?}");
            assert!(imported.corruption.unwrap().message.contains("positions.yml is corrupt"));
            assert!(cursors(dir.path(), "").unwrap().is_empty());
        }
    }
}
