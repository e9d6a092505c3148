//! Collects the license texts of the linked crates, which their licenses require in a binary distribution.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::crates::Crate;
use crate::run;

const INTRODUCTION: &str = "\
The collector binary contains the Rust standard library (MIT OR Apache-2.0), musl (MIT, Copyright Rich Felker
et al.), the LLVM runtime libraries (Apache-2.0 WITH LLVM-exception), and the following crates. The license
files that the crates publish follow the list. The bundled zstd library is used under its BSD license.
The web UI contains idiomorph (0BSD).
";

/// The prefixes of license file names, in lower case.
const PREFIXES: [&str; 6] = ["license", "licence", "unlicense", "copying", "copyright", "notice"];

pub fn write(crates: &[Crate], path: &Path) -> Result<()> {
    let metadata = run::output(run::cargo().args(["metadata", "--locked", "--format-version", "1"]))?;
    Ok(fs::write(path, render(crates, &serde_json::from_str(&metadata)?)?)?)
}

fn render(crates: &[Crate], metadata: &Value) -> Result<String> {
    let packages = metadata["packages"].as_array().context("cargo metadata printed no packages")?;
    let external = crates.iter().filter(|linked| !linked.in_workspace);
    let external: BTreeSet<_> =
        external.map(|linked| (&linked.name, &linked.version, &linked.license)).collect();
    let mut output = format!("{INTRODUCTION}\n");
    // Many crates have identical files, so each text appears once.
    let mut users_by_text: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (name, version, license) in external {
        let package = packages
            .iter()
            .find(|package| {
                package["name"] == **name && package["version"] == **version && !package["source"].is_null()
            })
            .with_context(|| format!("cargo metadata does not list {name} {version}"))?;
        writeln!(output, "{name} {version}: {license}")?;
        if let Some(repository) = package["repository"].as_str() {
            writeln!(output, "  {repository}")?;
        }
        let directory = package["manifest_path"].as_str().and_then(|manifest| Path::new(manifest).parent());
        let texts = read_licenses(directory.with_context(|| format!("{name} has no manifest path"))?)?;
        if texts.is_empty() {
            for author in package["authors"].as_array().into_iter().flatten().filter_map(Value::as_str) {
                writeln!(output, "  Author: {author}")?;
            }
        }
        for text in texts {
            users_by_text.entry(text).or_default().insert(format!("{name} {version}"));
        }
    }
    let mut sections: Vec<_> = users_by_text.into_iter().map(|(text, users)| (users, text)).collect();
    sections.sort();
    for (users, text) in sections {
        writeln!(output, "\n{}\n{}\n\n{text}", "=".repeat(80), Vec::from_iter(users).join("\n"))?;
    }
    Ok(output)
}

/// Reads the license files below `directory`. Subdirectories hold those of bundled C libraries.
fn read_licenses(directory: &Path) -> Result<Vec<String>> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(directory).with_context(|| format!("cannot read {}", directory.display()))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_lowercase();
        if entry.file_type()?.is_dir() {
            texts.extend(read_licenses(&entry.path())?);
        } else if (PREFIXES.iter().any(|prefix| name.starts_with(prefix)) || directory.ends_with("LICENSES"))
            && !name.ends_with(".rs")
        {
            let text = String::from_utf8_lossy(&fs::read(entry.path())?).replace("\r\n", "\n");
            texts.push(text.trim_start_matches('\u{feff}').trim_matches('\n').to_owned());
        }
    }
    Ok(texts)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::crates::parse;
    use super::*;

    #[test]
    fn lists_external_crates_and_each_text_once() {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in [
            ("a/LICENSE-MIT", "shared text\n"),
            ("a/src/license.rs", "source code"),
            ("b/License.md", "\u{feff}shared text\r\n"),
            ("b/vendor/zlib/COPYING", "bundled text"),
            ("c/Cargo.toml", ""),
            ("unlinked/LICENSE", "unlinked text"),
        ] {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let packages = ["a", "b", "c", "unlinked"].map(|name| {
            let manifest = root.path().join(name).join("Cargo.toml");
            json!({"name": name, "version": "1.0.0", "source": "registry", "authors": ["Team"], "manifest_path": manifest})
        });
        let tree = "0|app v1.0.0 (/src)|MIT|\n1|b v1.0.0|MIT/ISC|\n2|a v1.0.0|MIT|\n1|a v1.0.0|MIT|\n1|c v1.0.0|ISC|";

        let output = render(&parse(tree).unwrap(), &json!({"packages": packages})).unwrap();

        let rule = "=".repeat(80);
        let expected = format!(
            "{INTRODUCTION}\na 1.0.0: MIT\nb 1.0.0: MIT OR ISC\nc 1.0.0: ISC\n  Author: Team\n\
             \n{rule}\na 1.0.0\nb 1.0.0\n\nshared text\n\n{rule}\nb 1.0.0\n\nbundled text\n"
        );
        assert_eq!(output, expected);
    }
}
