//! The collector's persistent random ID. It is stored in the same file as Alloy's, so that a collector that
//! replaces Alloy keeps its identity.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

/// The file in the storage directory. Alloy uses the same one (`internal/alloyseed`).
const FILE: &str = "alloy_seed.json";

/// Returns the ID stored in `storage`, creating one if there is none.
pub(super) fn load_or_create(storage: &Path) -> String {
    let path = storage.join(FILE);
    let stored =
        || serde_json::from_slice::<Value>(&fs::read(&path).ok()?).ok()?["UID"].as_str().map(str::to_owned);
    if let Some(stored) = stored().filter(|id| !id.is_empty()) {
        return stored;
    }
    let id = uuid::Uuid::new_v4().to_string();
    let created = jiff::Timestamp::now().to_string();
    let seed = json!({ "UID": id, "created_at": created, "version": env!("CARGO_PKG_VERSION") });
    let written = fs::create_dir_all(storage).and_then(|()| fs::write(&path, seed.to_string()));
    if let Err(error) = written {
        let (file, error) = (path.display().to_string(), error.to_string());
        tracing::warn!(
            file,
            error,
            "failed to persist the collector ID; servers will see a new collector after each restart"
        );
    }
    id
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_is_persisted_and_alloy_id_is_reused() {
        let dir = tempfile::tempdir().unwrap();
        let id = load_or_create(dir.path());
        assert_eq!((id.len(), load_or_create(dir.path())), (36, id));
        fs::write(dir.path().join(FILE), r#"{"UID":"of-alloy","created_at":"2026-01-01T00:00:00Z"}"#)
            .unwrap();
        assert_eq!(load_or_create(dir.path()), "of-alloy");
    }
}
