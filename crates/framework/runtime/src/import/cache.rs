//! Caches the last accepted content on disk, so that a start without network access runs the same definitions
//! as before.
//!
//! The file is a JSON object with the fields `arguments` (see [`key`]), `directory`, `files` (pairs of name
//! and text) and `sha256`, the hash of the JSON array of the other three. Earlier versions omit `sha256`.

use std::fs;
use std::io;
use std::path::Path;

use component::{ErasedArguments, ModuleSourceData};
use platform::atomic_file::{self, Durability};
use serde_json::{Value as Json, json};

/// The name of the cache file in the import component's data directory.
const CACHE_FILE: &str = "definitions.json";
/// The name of the last file that was found to be corrupt.
const CORRUPT_FILE: &str = "definitions.corrupt";

/// Returns a hash that identifies the arguments, excluding their secrets.
pub(crate) fn key(arguments: &dyn ErasedArguments) -> String {
    let text: String = arguments.to_body().iter().map(ToString::to_string).collect();
    crate::source::sha256(text)
}

/// Writes accepted content and the key of the arguments that it was fetched with. The content may contain
/// secrets, so only the owner can read the file.
pub(crate) fn write(dir: &Path, source: &ModuleSourceData, key: &str) -> io::Result<()> {
    let text =
        json!({ "directory": source.directory, "files": source.files, "arguments": key, "sha256": checksum(source, key) }).to_string();
    atomic_file::replace(&dir.join(CACHE_FILE), text.as_bytes(), Durability::PowerLoss)
}

/// Reads the last accepted content and its key, if the cache is intact. A corrupt file is logged and
/// renamed, so that it is reported once and can still be inspected.
pub(crate) fn read(dir: &Path) -> Option<(ModuleSourceData, String)> {
    let path = dir.join(CACHE_FILE);
    let file = path.display();
    let bytes = match fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        Err(error) => {
            tracing::warn!(%file, %error, "failed to read the cached configuration; waiting for its source");
            return None;
        }
    };
    let decoded = decode(&bytes).inspect_err(|error| {
        tracing::warn!(%file, error, "the cached configuration is corrupt; waiting for its source");
        // If this fails, the only effect is that the next load logs the warning again.
        let _ = fs::rename(&path, dir.join(CORRUPT_FILE));
    });
    decoded.ok()
}

fn decode(bytes: &[u8]) -> Result<(ModuleSourceData, String), &'static str> {
    let stored: Json =
        serde_json::from_slice(bytes).map_err(|_| "the file is truncated or not valid JSON")?;
    let (source, key) = parse_fields(&stored).ok_or("a field is missing or has the wrong type")?;
    let is_intact = match stored.get("sha256") {
        Some(expected) => *expected == checksum(&source, &key),
        // Earlier versions wrote exactly three fields. A fourth is a checksum with a corrupt name.
        None => stored.as_object().is_some_and(|fields| fields.len() == 3),
    };
    if is_intact { Ok((source, key)) } else { Err("the checksum does not match") }
}

fn parse_fields(stored: &Json) -> Option<(ModuleSourceData, String)> {
    let text = |value: &Json| value.as_str().map(str::to_owned);
    let files = stored["files"].as_array()?.iter().map(|file| Some((text(&file[0])?, text(&file[1])?)));
    let source = ModuleSourceData {
        files: files.collect::<Option<_>>()?,
        directory: text(&stored["directory"])?,
        ..ModuleSourceData::default()
    };
    Some((source, text(&stored["arguments"])?))
}

fn checksum(source: &ModuleSourceData, key: &str) -> String {
    crate::source::sha256(json!([key, source.directory, source.files]).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source() -> ModuleSourceData {
        ModuleSourceData {
            files: vec![("a".to_owned(), "value = 15\n\"".to_owned())],
            directory: "http://host".to_owned(),
            ..ModuleSourceData::default()
        }
    }

    fn write_sample() -> (tempfile::TempDir, Vec<u8>) {
        let directory = tempfile::tempdir().unwrap();
        write(directory.path(), &source(), "k").unwrap();
        let bytes = fs::read(directory.path().join(CACHE_FILE)).unwrap();
        (directory, bytes)
    }

    #[test]
    fn cache_round_trips_and_corrupt_file_is_ignored() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(read(directory.path()), None);
        write(directory.path(), &source(), "k").unwrap();
        assert_eq!(read(directory.path()), Some((source(), "k".to_owned())));
        fs::write(directory.path().join(CACHE_FILE), "{\"files\": [").unwrap();
        assert_eq!(read(directory.path()), None);
    }

    #[test]
    fn every_flipped_bit_and_every_truncation_is_detected() {
        let (_directory, bytes) = write_sample();
        for index in 0..bytes.len() {
            assert!(decode(&bytes[..index]).is_err(), "truncated to {index} bytes");
            for bit in 0..8 {
                let mut flipped = bytes.clone();
                flipped[index] ^= 1 << bit;
                assert!(decode(&flipped).is_err(), "bit {bit} of byte {index}");
            }
        }
    }

    #[test]
    fn altered_cache_is_ignored_and_renamed() {
        let (directory, bytes) = write_sample();
        let altered = String::from_utf8(bytes).unwrap().replace("value = 15", "value = 16");
        fs::write(directory.path().join(CACHE_FILE), &altered).unwrap();
        assert_eq!(read(directory.path()), None);
        assert!(!directory.path().join(CACHE_FILE).exists());
        assert_eq!(fs::read_to_string(directory.path().join(CORRUPT_FILE)).unwrap(), altered);
    }

    #[test]
    fn a_cache_without_a_checksum_is_read() {
        let previous_format =
            br#"{"arguments":"k","directory":"http://host","files":[["a","value = 15\n\""]]}"#;
        assert_eq!(decode(previous_format), Ok((source(), "k".to_owned())));
    }
}
