//! Lints Python scripts with Ruff and mypy, shell scripts with ShellCheck, and Go programs with
//! `gofmt` and `go vet`.
//!
//! The check reads the working tree and not Git, because a checkout may have no history.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::{run, tools};

/// The scripts that predate this check, one path per line. Do not add to the list.
const EXEMPT: &str = include_str!("exempt.txt");

/// The Go programs that are modules of their own. Other Go files are fixtures of tests.
const GO_MODULES: &[&str] = &["benches/signals/load"];

/// Directories with the output of builds and runs.
const OUTPUT_DIRECTORIES: &[&str] = &["corpus", "data-alloy", "data-collector", "node_modules", "target"];
/// The hidden directories that belong to the repository. Others hold the state of editors and tools.
const HIDDEN_SOURCE_DIRECTORIES: &[&str] = &[".ci", ".config", ".github"];
/// Files that identify a cache and a Python environment, whatever the name of their directory.
const OUTPUT_MARKERS: &[&str] = &["CACHEDIR.TAG", "pyvenv.cfg"];

/// Enough for the interpreter in a script's first line.
const HEAD_BYTES: u64 = 128;

/// Ruff's default rules, for the Python of `.python-version`.
const RUFF_ARGUMENTS: &[&str] = &["check", "--quiet", "--isolated", "--no-cache", "--target-version=py315"];
const MYPY_ARGUMENTS: &[&str] = &["--config-file=.config/mypy.ini", "--no-error-summary"];
const SHELLCHECK_ARGUMENTS: &[&str] = &["--norc", "--external-sources", "--source-path=SCRIPTDIR"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Language {
    Python,
    Shell,
}

/// Scripts by their paths relative to the workspace's root.
type Scripts = BTreeMap<PathBuf, Language>;

/// Lints every script that is not exempt.
///
/// # Errors
/// Fails if a linter is missing or reports a problem.
pub fn check() -> Result<()> {
    let mut scripts = find(&run::root())?;
    for path in EXEMPT.lines() {
        scripts.remove(Path::new(path));
    }

    let python = paths_in(&scripts, Language::Python);
    lint("ruff", RUFF_ARGUMENTS, &python)?;

    // Each directory is a separate program, and several have modules of the same name.
    for program in group_by_directory(&python).values() {
        lint("mypy", MYPY_ARGUMENTS, program)?;
    }

    lint("shellcheck", SHELLCHECK_ARGUMENTS, &paths_in(&scripts, Language::Shell))?;

    GO_MODULES.iter().try_for_each(|module| lint_go(&run::root().join(module)))
}

fn lint_go(module: &Path) -> Result<()> {
    let unformatted = run::output(Command::new("gofmt").arg("-l").arg(module))?;
    ensure!(unformatted.trim().is_empty(), "run `gofmt -w` on these files:\n{unformatted}");

    run::succeed(Command::new("go").args(["vet", "."]).current_dir(module))
}

fn lint(linter: &str, arguments: &[&str], paths: &[&Path]) -> Result<()> {
    // Without a path, Ruff would check the exempt scripts too.
    if paths.is_empty() {
        return Ok(());
    }

    run::succeed(tools::command(linter)?.args(arguments).args(paths))
}

fn paths_in(scripts: &Scripts, language: Language) -> Vec<&Path> {
    scripts.iter().filter(|(_, other)| **other == language).map(|(path, _)| path.as_path()).collect()
}

fn group_by_directory<'a>(paths: &[&'a Path]) -> BTreeMap<Option<&'a Path>, Vec<&'a Path>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for &path in paths {
        groups.entry(path.parent()).or_default().push(path);
    }
    groups
}

/// Returns the scripts below `root`. Does not follow symbolic links.
fn find(root: &Path) -> Result<Scripts> {
    let mut scripts = Scripts::new();
    let mut pending = vec![root.to_owned()];

    while let Some(directory) = pending.pop() {
        let entries =
            fs::read_dir(&directory).with_context(|| format!("cannot read {}", directory.display()))?;

        for entry in entries {
            let entry = entry?;
            let path = entry.path();
            let kind = entry.file_type()?;

            if kind.is_dir() && is_source_directory(&path) {
                pending.push(path);
            } else if kind.is_file()
                && let Some(language) = language_of(&path)
            {
                scripts.insert(path.strip_prefix(root)?.to_owned(), language);
            }
        }
    }
    Ok(scripts)
}

fn is_source_directory(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    if name.starts_with('.') {
        return HIDDEN_SOURCE_DIRECTORIES.contains(&name);
    }

    let is_output = OUTPUT_DIRECTORIES.contains(&name)
        || path == run::target_dir().as_path()
        || OUTPUT_MARKERS.iter().any(|marker| path.join(marker).exists());
    !is_output
}

/// Recognizes a script by its extension or, if it has none, by its interpreter.
fn language_of(path: &Path) -> Option<Language> {
    if let Some(extension) = path.extension() {
        return match extension.to_str()? {
            "py" => Some(Language::Python),
            "sh" | "bash" => Some(Language::Shell),
            _ => None,
        };
    }

    let mut head = Vec::new();
    File::open(path).ok()?.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    let text = String::from_utf8_lossy(&head);
    let interpreter = text.lines().next()?.strip_prefix("#!")?;

    interpreter.split(['/', ' ']).find_map(|word| match word {
        "python" | "python3" => Some(Language::Python),
        "sh" | "bash" => Some(Language::Shell),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scripts_among(files: &[(&str, &str)]) -> Scripts {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        find(root.path()).unwrap()
    }

    #[test]
    fn scripts_are_recognized_by_extension_or_interpreter() {
        let scripts = scripts_among(&[
            (".ci/run", "#!/usr/bin/env bash\n"),
            ("a/main.py", ""),
            ("a/report", "#!/usr/bin/env python3\n"),
            ("b/common.sh", ""),
            ("b/lib.rs", "#![allow(unused)]\n"),
            ("b/notes", "run it with sh\n"),
            ("b/postinst", "#!/bin/sh -e\n"),
        ]);

        assert_eq!(paths_in(&scripts, Language::Python), ["a/main.py", "a/report"].map(Path::new));
        assert_eq!(
            paths_in(&scripts, Language::Shell),
            [".ci/run", "b/common.sh", "b/postinst"].map(Path::new)
        );
    }

    #[test]
    fn output_and_environments_are_not_searched() {
        let scripts = scripts_among(&[
            (".git/hooks/check.sh", ""),
            ("env/lib/site.py", ""),
            ("env/pyvenv.cfg", ""),
            ("fuzz/target/build.sh", ""),
        ]);

        assert_eq!(scripts, Scripts::new());
    }

    #[test]
    fn modules_of_the_same_name_are_checked_separately() {
        let paths = ["a/main.py", "a/mocks.py", "b/main.py"].map(Path::new);

        let sizes: Vec<usize> = group_by_directory(&paths).values().map(Vec::len).collect();
        assert_eq!(sizes, [2, 1]);
    }

    #[test]
    fn every_exempt_script_exists() {
        let root = run::root();

        let missing: Vec<&str> = EXEMPT.lines().filter(|path| !root.join(path).is_file()).collect();
        assert!(missing.is_empty(), "remove these from xtask/src/scripts/exempt.txt: {missing:?}");
    }
}
