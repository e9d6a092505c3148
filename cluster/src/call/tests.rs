//! Compares the calls of all crates with [`KINDS`] and with the documented protocol.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::kinds::KINDS;

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Adds the kind of each implementation below `path` that is not part of a test.
fn find_implemented_kinds(path: &Path, kinds: &mut Vec<String>) {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return;
    }

    if path.is_dir() {
        fs::read_dir(path).unwrap().for_each(|entry| find_implemented_kinds(&entry.unwrap().path(), kinds));
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        let source = fs::read_to_string(path).unwrap();
        let mut lines = source.lines().take_while(|line| *line != "mod tests {").map(str::trim);

        while lines.any(|line| line.starts_with("impl") && line.contains("PeerCall for ")) {
            let kind =
                lines.find(|line| line.starts_with("const KIND")).and_then(|line| line.split('"').nth(1));
            kinds.push(
                kind.unwrap_or_else(|| panic!("{}: KIND must be a literal", path.display())).to_owned(),
            );
        }
    }
}

#[test]
fn every_kind_has_one_implementation() {
    let mut kinds = Vec::new();
    for directory in ["cluster", "crates", "src"] {
        find_implemented_kinds(&repository().join(directory), &mut kinds);
    }
    kinds.sort();

    assert_eq!(kinds, KINDS);
}

#[test]
fn every_kind_has_one_row_in_the_documented_protocol() {
    let page = fs::read_to_string(repository().join("docs/development/formats.md")).unwrap();
    let section = page.lines().skip_while(|line| *line != "### Peer requests").skip(1);

    let rows = section.take_while(|line| !line.starts_with('#')).filter_map(|line| line.strip_prefix("| `"));
    let mut kinds: Vec<_> = rows.filter_map(|row| row.split(['`', '<']).next()).map(str::trim_end).collect();
    kinds.sort_unstable();

    assert_eq!(kinds, KINDS);
}
