//! The `textfile` collector, which exposes metrics that other programs write to files.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use component::exporter::{Family, Page, text};
use go_compat::glob::PathPattern;

use super::super::host::{Host, names};
use crate::text::parse;

/// The maximum file size. A larger file is almost certainly an error.
const MAX_BYTES: u64 = 64 << 20;

/// Reads the `*.prom` files in the directories that match a pattern. An unreadable file is logged and does
/// not affect the others.
pub fn textfile(pattern: &str, _: &mut Host, out: &mut Page) -> io::Result<()> {
    let mut has_failed = false;
    let mut mtimes = Vec::new();
    let (mut family_indexes, mut merged) = (HashMap::new(), Vec::new());
    let mut paths = Vec::new();
    for dir in directories(pattern) {
        match names(&dir) {
            Ok(files) => {
                paths.extend(files.iter().filter(|name| name.ends_with(".prom")).map(|name| dir.join(name)));
            }
            Err(error) => {
                has_failed = true;
                tracing::warn!(dir = %dir.display(), %error, "failed to read the textfile directory");
            }
        }
    }
    for path in paths {
        match read(&path) {
            Ok((families, mtime)) => {
                families
                    .into_iter()
                    .for_each(|family| merge_family(family, &path, &mut family_indexes, &mut merged));
                mtimes.push((path.to_string_lossy().into_owned(), mtime));
            }
            Err(error) => {
                has_failed = true;
                tracing::warn!(file = %path.display(), %error, "failed to read a textfile");
            }
        }
    }
    out.append(&text(&merged));
    if !mtimes.is_empty() {
        let family =
            out.gauge("node_textfile_mtime_seconds", "Unix time at which the file was last modified.");
        mtimes.iter().for_each(|(file, mtime)| family.add(&[("file", file)], *mtime));
    }
    let help = "Whether a file could not be read.";
    out.gauge("node_textfile_scrape_error", help).add_unlabeled(f64::from(u8::from(has_failed)));
    Ok(())
}

/// Expands a glob pattern. An existing directory is used literally, and so is a pattern that is invalid or
/// has no matches, so that reading it reports an error.
fn directories(pattern: &str) -> Vec<PathBuf> {
    if pattern.is_empty() {
        return Vec::new();
    }
    let literal = PathBuf::from(pattern);
    if literal.is_dir() {
        return vec![literal];
    }

    let mut paths = PathPattern::new(&literal).map(|pattern| pattern.expand().paths).unwrap_or_default();
    paths.retain(|path| path.exists());
    if paths.is_empty() { vec![literal] } else { paths }
}

fn read(path: &Path) -> Result<(Vec<Family>, f64), String> {
    let metadata = fs::metadata(path).map_err(|error| error.to_string())?;
    // Opening a FIFO would block until it has a writer.
    if !metadata.is_file() {
        return Err("not a regular file".to_owned());
    }
    if metadata.len() > MAX_BYTES {
        return Err(format!("the file is larger than {MAX_BYTES} bytes"));
    }
    let bytes = fs::read(path).map_err(|error| error.to_string())?;
    let (text, _, has_invalid_bytes) = encoding_rs::UTF_8.decode(&bytes);
    // As in node_exporter, comments and help texts may use any encoding, but samples must be valid text.
    let is_invalid =
        |line: &str| !line.trim_start().starts_with('#') && line.contains(char::REPLACEMENT_CHARACTER);
    if has_invalid_bytes && let Some(index) = text.lines().position(is_invalid) {
        return Err(format!("line {}: invalid UTF-8", index + 1));
    }
    let families = parse(&text)?;
    if families.iter().flat_map(|family| &family.metrics).any(|metric| metric.timestamp.is_some()) {
        return Err("timestamps are not supported".to_owned());
    }
    let modified = metadata.modified().ok().and_then(|mtime| mtime.duration_since(UNIX_EPOCH).ok());
    Ok((families, modified.unwrap_or_default().as_secs() as f64))
}

/// Merges a family into the result, because several files may define the same metric.
fn merge_family(
    mut family: Family,
    path: &Path,
    family_indexes: &mut HashMap<String, usize>,
    out: &mut Vec<Family>,
) {
    if let Some(index) = family_indexes.get(&*family.name) {
        out[*index].metrics.append(&mut family.metrics);
        return;
    }
    family.help.get_or_insert_with(|| format!("Metric read from {}", path.display()).into());
    family_indexes.insert(family.name.clone().into_owned(), out.len());
    out.push(family);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_merged_and_invalid_ones_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("a.prom", "# HELP backup_ok One.\n# TYPE backup_ok gauge\nbackup_ok{db=\"a\"} 1\n"),
            ("b.prom", "backup_ok{db=\"b\"} 0\n"),
            ("c.prom", "broken{ 1\n"),
            ("d.prom", "late 1 1395066363000\n"),
            ("e.txt", "other 1\n"),
        ] {
            fs::write(dir.path().join(name), text).unwrap();
        }
        rustix::fs::mkfifoat(rustix::fs::CWD, dir.path().join("f.prom"), 0o600.into()).unwrap();
        let mut out = Page::default();
        textfile(dir.path().to_str().unwrap(), &mut Host::new("", "", "", ""), &mut out).unwrap();
        let text = out.finish();
        assert!(text.contains("backup_ok{db=\"a\"} 1\nbackup_ok{db=\"b\"} 0\n"), "{text}");
        assert!(
            text.contains("node_textfile_scrape_error 1")
                && !text.contains("late")
                && !text.contains("other")
        );
        assert_eq!(text.matches("node_textfile_mtime_seconds{").count(), 2);
    }

    #[test]
    fn byte_order_mark_and_crlf_do_not_change_the_metrics() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.prom");
        let metrics = |content: &[u8]| {
            fs::write(&path, content).unwrap();
            text(&read(&path).unwrap().0)
        };

        for clean in ["# HELP ok Café.\n# TYPE ok gauge\n\nok{db=\"é\"} 1\n", "ok 1\n"] {
            let crlf = clean.replace('\n', "\r\n");
            let marked = format!("\u{feff}{crlf}");
            let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            for content in
                [crlf.into_bytes(), format!("\u{feff}{clean}").into_bytes(), marked.into_bytes(), utf16]
            {
                assert_eq!(metrics(&content), metrics(clean.as_bytes()), "{content:?}");
            }
        }
    }

    #[test]
    fn only_samples_must_be_utf8() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.prom");
        fs::write(&path, b" # caf\xe9\n# HELP orders Caf\xe9 orders.\norders 1\n").unwrap();
        assert_eq!(read(&path).unwrap().0.len(), 1);
        fs::write(&path, b"# Orders\norders{shop=\"caf\xe9\"} 1\n").unwrap();
        assert_eq!(read(&path).err().as_deref(), Some("line 2: invalid UTF-8"));
    }

    #[test]
    fn directory_may_be_a_glob_pattern() {
        let root = tempfile::tempdir().unwrap();
        for (index, name) in ["job1", "job2", "other", "x[1]"].into_iter().enumerate() {
            let dir = root.path().join(name).join("out");
            fs::create_dir_all(&dir).unwrap();
            fs::write(dir.join("a.prom"), format!("metric_{index} 1\n")).unwrap();
        }
        for (pattern, expected) in [
            ("job*/out", vec![0, 1]),
            ("job[2-9]/o?t", vec![1]),
            ("[^jx]*/out", vec![2]),
            ("x[1]/out", vec![3]),
            ("x\\[*/out", vec![3]),
            ("missing*", vec![]),
            ("job[", vec![]),
        ] {
            let mut out = Page::default();
            let path = root.path().join(pattern);
            textfile(path.to_str().unwrap(), &mut Host::new("", "", "", ""), &mut out).unwrap();
            let text = out.finish();
            let found: Vec<i32> =
                (0..4).filter(|index| text.contains(&format!("metric_{index} 1"))).collect();
            assert_eq!(found, expected, "{pattern}");
            assert_eq!(text.contains("node_textfile_scrape_error 1"), found.is_empty(), "{pattern}");
        }
    }
}
