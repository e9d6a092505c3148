//! Imports positions from Alloy's `positions.yml` in the component's directory, or from a file of Promtail or
//! Grafana Agent static mode (`internal/component/loki/source/internal/positions` in Alloy).

use std::collections::HashMap;
use std::path::Path;
use std::time::SystemTime;

use serde::Deserialize;
use serde_json::Value;

/// The name of Alloy's positions file.
const NAME: &str = "positions.yml";

/// Logs a message if the legacy positions file is missing on the first start.
fn tell_if_missing(folder: &Path, legacy: &str) {
    let is_first = !folder.join("positions.v1").exists();
    if is_first && !legacy.is_empty() && !Path::new(legacy).exists() {
        tracing::info!(file = legacy, "legacy positions file not found; files are treated as new");
    }
}

/// Positions by path and labels.
#[derive(Debug, Default)]
pub(super) struct Before {
    positions: HashMap<(String, String), Option<u64>>,
    /// Set if the file was partly or wholly unreadable.
    pub damage: Option<Damage>,
}

/// Describes a corrupt positions file.
#[derive(Debug)]
pub(super) struct Damage {
    pub text: String,
    /// The file's modification time. It cannot have held positions of files created later.
    written: Option<SystemTime>,
}

impl Damage {
    fn may_have_had(&self, path: &str) -> bool {
        let created = std::fs::metadata(path).and_then(|found| found.created()).ok();
        created.zip(self.written).is_none_or(|(created, written)| created <= written)
    }
}

#[derive(Deserialize)]
struct File<K: std::hash::Hash + Eq> {
    #[serde(default = "HashMap::new")]
    positions: HashMap<K, Value>,
    #[serde(skip)]
    damage: Option<Damage>,
}

#[derive(Deserialize, Hash, PartialEq, Eq)]
struct Key {
    path: String,
    labels: String,
}

impl Before {
    /// Reads Alloy's positions file, or else the legacy file.
    ///
    /// # Errors
    /// A file exists but cannot be read.
    pub fn read(folder: &Path, legacy: &str) -> Result<Self, String> {
        tell_if_missing(folder, legacy);
        let mut before = Self::default();
        if let Some(File::<Key> { positions, damage }) = read(&folder.join(NAME))? {
            let entry = |(Key { path, labels }, value)| ((path, labels), number(&value));
            before = Self { positions: positions.into_iter().map(entry).collect(), damage };
        } else if !legacy.is_empty()
            && let Some(File::<String> { positions, damage }) = read(Path::new(legacy))?
        {
            let entry = |(path, value)| ((path, "{}".to_owned()), number(&value));
            before = Self { positions: positions.into_iter().map(entry).collect(), damage };
        }
        Ok(before)
    }

    /// Returns the position for a path and labels: `None` if there is none, `Some(None)` if it is unreadable.
    /// Falls back to Promtail's positions, which have no labels.
    pub fn get(&self, path: &str, labels: &str) -> Option<Option<u64>> {
        let found = |labels: &str| self.positions.get(&(path.to_owned(), labels.to_owned())).copied();
        found(labels)
            .or_else(|| found("{}"))
            .or_else(|| self.damage.as_ref()?.may_have_had(path).then_some(None))
    }
}

/// Reads the cursors of non-file sources, such as containers and journals, from Alloy's positions file or
/// else from Promtail's.
///
/// # Errors
/// A file exists but cannot be read.
pub(in crate::source) fn cursors(folder: &Path, legacy: &str) -> Result<HashMap<String, String>, String> {
    tell_if_missing(folder, legacy);
    let mut cursors: HashMap<String, String> = HashMap::new();
    let mut add = |key: &str, labels: &str, value: &Value| {
        let Some(key) = key.strip_prefix("cursor-") else { return };
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        // Alloy keeps stale entries with other labels. For timestamps the latest wins; for journal cursors,
        // the one that Alloy itself wrote.
        let is_newer = |known: &String| match (known.parse::<i64>(), value.parse::<i64>()) {
            (Ok(known), Ok(value)) => value > known,
            _ => labels.is_empty(),
        };
        if cursors.get(key).is_none_or(is_newer) {
            cursors.insert(key.to_owned(), value);
        }
    };
    let mut damage = None;
    if let Some(file) = read::<Key>(&folder.join(NAME))? {
        file.positions.iter().for_each(|(key, value)| add(&key.path, &key.labels, value));
        damage = file.damage;
    } else if !legacy.is_empty()
        && let Some(file) = read::<String>(Path::new(legacy))?
    {
        file.positions.iter().for_each(|(key, value)| add(key, "", value));
        damage = file.damage;
    }
    if let Some(Damage { text, .. }) = damage {
        tracing::warn!(cause = %text, "logs without a readable position are treated as new");
    }
    Ok(cursors)
}

fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.trim().parse().ok())
}

fn read<K: for<'a> Deserialize<'a> + std::hash::Hash + Eq>(path: &Path) -> Result<Option<File<K>>, String> {
    let text = match std::fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(format!("positions file {}: {error}", path.display())),
        Ok(text) => String::from_utf8_lossy(&text).into_owned(),
    };
    Ok(syntax::from_yaml(&text).unwrap_or_else(|_: String| {
        let written = std::fs::metadata(path).and_then(|found| found.modified()).ok();
        let damage = Damage {
            text: format!("positions file {} is corrupt; repair or remove it", path.display()),
            written,
        };
        Some(File { positions: beginning(&text).unwrap_or_default(), damage: Some(damage) })
    }))
}

/// Recovers the positions from a file that a crash truncated or padded with NUL bytes. An entry spans three
/// lines.
fn beginning<K: for<'a> Deserialize<'a> + std::hash::Hash + Eq>(text: &str) -> Option<HashMap<K, Value>> {
    let text = text.split('\0').next()?;
    let mut shorter = text.rmatch_indices('\n').take(3).map(|(end, _)| &text[..end]);
    shorter.find_map(|text| syntax::from_yaml::<File<K>>(text).ok()?).map(|file| file.positions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_of_alloy_and_promtail_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let legacy = folder.path().join("promtail.yaml");
        std::fs::write(&legacy, "positions:\n  /var/log/syslog: \"5678\"\n  /x: 12\n  /y: much\n").unwrap();
        let before = Before::read(folder.path(), legacy.to_str().unwrap()).unwrap();
        assert_eq!(before.get("/var/log/syslog", "{app=\"a\"}"), Some(Some(5678)));
        assert_eq!((before.get("/x", "{}"), before.get("/y", "{}")), (Some(Some(12)), Some(None)));
        // yaml.v2 writes struct keys in this form.
        let alloy = "positions:\n  ? path: /tmp/a.log\n    labels: '{app=\"a\", job=\"b\"}'\n  : \"42\"\n  ? path: cursor-loki.source.journal.x\n    labels: '{}'\n  : s=1;i=2\n";
        std::fs::write(folder.path().join(NAME), alloy).unwrap();
        let before = Before::read(folder.path(), legacy.to_str().unwrap()).unwrap();
        assert_eq!(before.get("/tmp/a.log", "{app=\"a\", job=\"b\"}"), Some(Some(42)));
        assert_eq!((before.get("/tmp/a.log", "{}"), before.get("/x", "{}")), (None, None));
        assert_eq!(cursors(folder.path(), "").unwrap()["loki.source.journal.x"], "s=1;i=2");
        let several = |labels: [&str; 2], values: [&str; 2]| {
            let entry = |at: usize| {
                format!("  ? path: cursor-x\n    labels: '{}'\n  : \"{}\"\n", labels[at], values[at])
            };
            std::fs::write(folder.path().join(NAME), format!("positions:\n{}{}", entry(0), entry(1)))
                .unwrap();
            cursors(folder.path(), "").unwrap().remove("x").unwrap()
        };
        assert_eq!(several(["{a=\"1\"}", "{a=\"2\"}"], ["17", "9"]), "17");
        assert_eq!(
            (several(["", "{}"], ["s=2", "s=1"]), several(["{}", ""], ["s=1", "s=2"])),
            ("s=2".into(), "s=2".into())
        );
        std::fs::write(folder.path().join(NAME), "").unwrap();
        assert_eq!(Before::read(folder.path(), "").unwrap().get("/x", "{}"), None);
    }

    #[test]
    fn corrupt_file_keeps_its_readable_positions() {
        let folder = tempfile::tempdir().unwrap();
        let whole = "positions:\n  ? path: /a\n    labels: '{}'\n  : \"42\"\n";
        for (text, of_a) in [
            (format!("{whole}  ? path: /b\n    labels: '{{"), Some(42)),
            (format!("{whole}\0\0\0"), Some(42)),
            ("\0".repeat(100), None),
            ("positions: [".to_owned(), None),
        ] {
            std::fs::write(folder.path().join(NAME), &text).unwrap();
            let before = Before::read(folder.path(), "").unwrap();
            assert_eq!(before.get("/a", "{}"), Some(of_a), "{text:?}");
            assert_eq!(before.get("/b", "{}"), Some(None), "on_positions_file_error must apply: {text:?}");
            assert!(before.damage.unwrap().text.contains("positions.yml is corrupt"));
            assert!(cursors(folder.path(), "").unwrap().is_empty());
        }
    }
}
