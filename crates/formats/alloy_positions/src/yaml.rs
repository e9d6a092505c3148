//! The positions files of `loki.source.*` (`internal/component/loki/source/internal/positions` in Alloy), of
//! Promtail and of Grafana Agent static mode.

use std::collections::HashMap;
use std::hash::Hash;
use std::io;
use std::path::Path;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The name of Alloy's positions file.
pub const FILE_NAME: &str = "positions.yml";
/// The prefix of the keys of sources that are not files.
pub const CURSOR_PREFIX: &str = "cursor-";

/// A positions file. Alloy's keys are of the type [`Key`], and Promtail's are paths.
#[derive(Debug, Deserialize)]
pub struct PositionsFile<K: Hash + Eq> {
    /// The offsets of files, and the cursors of other sources.
    #[serde(default = "HashMap::new", deserialize_with = "nullable", bound = "K: Deserialize<'de>")]
    pub positions: HashMap<K, Value>,
    /// Whether the file was partly or wholly unreadable.
    #[serde(skip)]
    pub is_corrupt: bool,
}

/// Deserializes null as the default value.
fn nullable<'de, D: serde::Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Identifies one of Alloy's positions.
#[derive(Clone, Debug, Deserialize, Hash, PartialEq, Eq)]
pub struct Key {
    /// The path of a file, or the name of a cursor after [`CURSOR_PREFIX`].
    pub path: String,
    /// The labels of the target, such as `{job="a"}`.
    pub labels: String,
}

impl Key {
    /// Removes the labels that have an empty value. Alloy stores them, but the collector's targets have none.
    pub(crate) fn without_empty_labels(self) -> Self {
        let Some(mut rest) = self.labels.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) else {
            return self;
        };
        let mut kept = Vec::new();
        while let Some((name, quoted)) = rest.split_once("=\"") {
            let mut is_escaped = false;
            let is_end = |char| {
                let is_end = char == '"' && !is_escaped;
                is_escaped = char == '\\' && !is_escaped;
                is_end
            };
            let Some((value, next)) = quoted.split_once(is_end) else { return self };

            kept.extend((!value.is_empty()).then(|| format!("{name}=\"{value}\"")));
            rest = next.trim_start_matches(", ");
        }
        Self { labels: format!("{{{}}}", kept.join(", ")), ..self }
    }
}

/// Returns the cursor in a position.
#[must_use]
pub fn cursor(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Reads a positions file. Returns `None` if it is missing or empty.
///
/// # Errors
/// The file exists but cannot be read.
pub fn read<K: DeserializeOwned + Hash + Eq>(path: &Path) -> io::Result<Option<PositionsFile<K>>> {
    match std::fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => Ok(parse(&String::from_utf8_lossy(&bytes?))),
    }
}

fn parse<K: DeserializeOwned + Hash + Eq>(text: &str) -> Option<PositionsFile<K>> {
    syntax::from_yaml(text).unwrap_or_else(|_: String| {
        Some(PositionsFile { positions: recover_prefix(text).unwrap_or_default(), is_corrupt: true })
    })
}

/// Recovers the positions from a file that a crash truncated or padded with NUL bytes. An entry spans three
/// lines.
fn recover_prefix<K: DeserializeOwned + Hash + Eq>(text: &str) -> Option<HashMap<K, Value>> {
    let text = text.split('\0').next()?;
    let mut prefixes = text.rmatch_indices('\n').take(3).map(|(end, _)| &text[..end]);
    prefixes.find_map(|text| syntax::from_yaml::<PositionsFile<K>>(text).ok()?).map(|file| file.positions)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_empty_labels_are_removed() {
        for (labels, expected) in [
            (r#"{a="", b="1", c=""}"#, r#"{b="1"}"#),
            (r#"{a=""}"#, "{}"),
            (r#"{a="x\", b=\"", c="\\", d=""}"#, r#"{a="x\", b=\"", c="\\"}"#),
            ("", ""),
        ] {
            let key = Key { path: String::new(), labels: labels.to_owned() };
            assert_eq!(key.without_empty_labels().labels, expected);
        }
    }

    proptest! {
        #[test]
        fn a_truncated_entry_leaves_the_earlier_ones(rest in "[a-z{}' :\\n]{0,12}") {
            let text = format!("positions:\n  ? path: /a\n    labels: '{{}}'\n  : \"42\"\n\0{rest}");
            let file = parse::<Key>(&text).unwrap();
            prop_assert_eq!(Vec::from_iter(file.positions.values().map(cursor)), ["42"]);
        }
    }
}
