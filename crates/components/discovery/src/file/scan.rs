//! Reads the files that match a set of patterns. This blocks, possibly on a network file system.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use component::ClassifiedError;
use target_groups::{Document, JsonParser, MAX_DOCUMENT_BYTES};

use super::pattern::{Pattern, has_supported_extension};

/// The number of bytes per read.
const READ_BYTES: usize = 64 << 10;
/// The approximate memory for parsing YAML, as a multiple of the file size.
const YAML_MEMORY_FACTOR: usize = 3;

/// The result of a scan.
pub(super) struct ScanResult {
    /// Each matching file, with its content or the read error.
    pub(super) files: Vec<(PathBuf, Result<TargetFile, ClassifiedError>)>,
    /// Errors from listing directories.
    pub(super) errors: Vec<ClassifiedError>,
    /// Patterns that match nothing.
    pub(super) unmatched_patterns: Vec<String>,
}

pub(super) struct TargetFile {
    pub(super) document: Document,
    pub(super) modified: Option<SystemTime>,
}

/// Reads the files. Groups that are unchanged since `previous` share their targets with it.
pub(super) fn scan(patterns: &[Pattern], previous: &BTreeMap<PathBuf, Arc<Document>>) -> ScanResult {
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
    let files = paths.into_iter().map(|path| {
        let content = read(&path, previous.get(&path).cloned().unwrap_or_default());
        let content = content.map_err(|error| error.context(path.display()));
        (path, content)
    });
    ScanResult { files: files.collect(), errors, unmatched_patterns }
}

fn read(path: &Path, previous: Arc<Document>) -> Result<TargetFile, ClassifiedError> {
    let name = path.to_string_lossy();
    if !has_supported_extension(&name) {
        return Err("the file name must end in .json, .yml or .yaml".into());
    }
    let file = File::open(path).map_err(net::classified)?;
    let modified = file.metadata().and_then(|metadata| metadata.modified()).ok();
    let path_label = ("__meta_filepath", &*name);
    let is_json = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
    let document = if is_json {
        let mut parser = JsonParser::new(path_label, previous, memory::budget())?;
        read_parts(file, |part| parser.write(part))?;
        parser.finish()?
    } else {
        let mut reservation = memory::budget().reserve(0).map_err(|error| error.to_string())?;
        let mut text = Vec::new();
        read_parts(file, |part| {
            let bytes = reservation.bytes() + YAML_MEMORY_FACTOR * part.len();
            reservation.resize(bytes).map_err(|error| error.to_string())?;
            text.extend_from_slice(part);
            Ok(())
        })?;
        Document::from(target_groups::from_yaml(&text, path_label)?)
    };
    Ok(TargetFile { document, modified })
}

/// Passes the content of a file to `consume` in parts.
fn read_parts(
    mut file: File,
    mut consume: impl FnMut(&[u8]) -> Result<(), String>,
) -> Result<(), ClassifiedError> {
    let mut buffer = vec![0; READ_BYTES];
    let mut total = 0;
    loop {
        let length = match file.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(length) => length,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => return Err(net::classified(error)),
        };
        total += length;
        if total > MAX_DOCUMENT_BYTES {
            return Err(format!(
                "the file is larger than {MAX_DOCUMENT_BYTES} bytes; split it into several files"
            )
            .into());
        }
        consume(&buffer[..length])?;
    }
}
