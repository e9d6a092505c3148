//! Checks out the files of a commit.

use std::fs;
use std::path::Path;

use super::pack::{Id, Kind, Objects};

/// The maximum nesting depth of directories.
const MAX_DEPTH: usize = 64;

/// Checks out a commit into `dir`. If `keep` is given, removes the checkouts of all commits not in it.
pub(super) fn check_out(
    objects: &Objects,
    commit: &str,
    dir: &Path,
    keep: Option<Vec<String>>,
) -> Result<(), String> {
    let with_path = |error: std::io::Error| format!("{}: {error}", dir.display());
    let id = parse_id(commit).ok_or("the server returned an invalid commit ID")?;
    let text =
        objects.get(&id, Kind::Commit).ok_or_else(|| format!("the repository has no commit {commit}"))?;
    // `tree <id>` is the first line.
    let tree =
        text.strip_prefix(b"tree ").and_then(|rest| parse_id(std::str::from_utf8(rest.get(..40)?).ok()?));
    let parent = dir.parent().unwrap_or(dir);
    fs::create_dir_all(parent).map_err(with_path)?;
    for existing in fs::read_dir(parent).map_err(with_path)?.flatten() {
        let name = existing.file_name().to_string_lossy().into_owned();
        let is_commit = parse_id(name.trim_end_matches(".next")).is_some();
        if is_commit && keep.as_ref().is_some_and(|keep| !keep.contains(&name)) {
            fs::remove_dir_all(existing.path()).map_err(with_path)?;
        }
    }
    let staging_dir = dir.with_extension("next");
    write(objects, &tree.ok_or("the commit has no tree")?, &staging_dir, 0)?;
    super::checksum::write(&staging_dir).map_err(with_path)?;
    fs::rename(staging_dir, dir).map_err(with_path)
}

fn write(objects: &Objects, tree: &Id, dir: &Path, depth: usize) -> Result<(), String> {
    let with_path = |error: std::io::Error| format!("{}: {error}", dir.display());
    let mut rest = objects.get(tree, Kind::Tree).ok_or("the packfile is missing a directory")?;
    fs::create_dir_all(dir).map_err(with_path)?;
    while let Some((Entry { mode, name, id }, after)) = entry(rest) {
        rest = after;
        let name = std::str::from_utf8(name).map_err(|_| "a file name is not valid UTF-8")?;
        if name.contains(['/', '\0']) || ["", ".", "..", ".git"].contains(&&*name.to_lowercase()) {
            return Err(format!("the repository contains an unsafe file name: {name:?}"));
        }
        match mode {
            b"40000" if depth < MAX_DEPTH => write(objects, id, &dir.join(name), depth + 1)?,
            b"100644" | b"100755" | b"100664" => {
                let data = objects.get(id, Kind::Blob).ok_or("the packfile is missing a file")?;
                fs::write(dir.join(name), data).map_err(with_path)?;
            }
            // Symbolic links could point outside the checkout, and submodules are not fetched.
            _ => tracing::debug!(name, "skipping a symbolic link or submodule"),
        }
    }
    Ok(())
}

/// An entry of a tree object.
struct Entry<'a> {
    mode: &'a [u8],
    name: &'a [u8],
    id: &'a Id,
}

/// Parses the next entry and returns it with the remaining data.
fn entry(rest: &[u8]) -> Option<(Entry<'_>, &[u8])> {
    let space = rest.iter().position(|byte| *byte == b' ')?;
    let end = space + rest.get(space..)?.iter().position(|byte| *byte == 0)?;
    let id = rest.get(end + 1..end + 21)?.try_into().ok()?;
    Some((Entry { mode: &rest[..space], name: &rest[space + 1..end], id }, &rest[end + 21..]))
}

fn parse_id(hex: &str) -> Option<Id> {
    let mut id = [0; 20];
    if hex.len() != 40 || !hex.is_ascii() {
        return None;
    }
    for (index, byte) in id.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&hex[2 * index..2 * index + 2], 16).ok()?;
    }
    Some(id)
}
