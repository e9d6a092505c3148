//! Reads the files that match a set of patterns. This blocks, possibly on a network file system.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use component::Target;

use super::pattern::{Pattern, has_supported_extension};

/// The maximum file size, enough for about half a million targets.
const MAX_FILE: u64 = 64 << 20;

/// The result of a scan.
pub(super) struct ScanResult {
    /// Each matching file, with its content or the read error.
    pub(super) files: Vec<(PathBuf, Result<TargetFile, String>)>,
    /// Errors from listing directories.
    pub(super) errors: Vec<String>,
    /// Patterns that match nothing.
    pub(super) unmatched_patterns: Vec<String>,
}

pub(super) struct TargetFile {
    pub(super) targets: Vec<Target>,
    pub(super) modified: Option<SystemTime>,
}

pub(super) fn scan(patterns: &[Pattern]) -> ScanResult {
    let mut paths = BTreeSet::new();
    let mut errors = Vec::new();
    let mut unmatched_patterns = Vec::new();
    for pattern in patterns {
        match pattern.files() {
            Ok(files) if files.is_empty() => unmatched_patterns.push(pattern.text().to_owned()),
            Ok(files) => paths.extend(files),
            Err(error) => errors.push(error),
        }
    }
    let files = paths
        .into_iter()
        .map(|path| (path.clone(), read(&path).map_err(|error| format!("{}: {error}", path.display()))));
    ScanResult { files: files.collect(), errors, unmatched_patterns }
}

fn read(path: &Path) -> Result<TargetFile, String> {
    let name = path.to_string_lossy();
    if !has_supported_extension(&name) {
        return Err("the file name must end in .json, .yml or .yaml".to_owned());
    }
    let file = File::open(path).map_err(|error| error.to_string())?;
    let modified = file.metadata().and_then(|metadata| metadata.modified()).ok();
    let mut text = Vec::new();
    file.take(MAX_FILE + 1).read_to_end(&mut text).map_err(|error| error.to_string())?;
    if text.len() as u64 > MAX_FILE {
        return Err(format!("the file is larger than {MAX_FILE} bytes"));
    }
    let path_label = ("__meta_filepath", &*name);
    let is_json = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
    let targets = if is_json {
        target_groups::from_json(&text, path_label)?
    } else {
        target_groups::from_yaml(&text, path_label)?
    };
    Ok(TargetFile { targets, modified })
}
