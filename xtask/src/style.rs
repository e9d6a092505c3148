//! Style checks that no lint covers: every source file has a module comment, a limited length and a
//! descriptive name.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

use crate::run;

/// The maximum number of lines per file. Exceptions are listed in [`LONG_FILES`].
const MAX_LINES: usize = 700;
/// Files that may be longer, each with its reason.
const LONG_FILES: &[&str] = &[];
/// File names that are too generic.
const GENERIC_NAMES: &[&str] = &["util", "utils", "common", "manager", "helpers", "misc"];

/// The maximum width of a comment line. rustfmt wraps only code.
const MAX_COMMENT_WIDTH: usize = 110;
/// Obsolete project terms and their standard replacements (docs/development/glossary.md).
const OBSOLETE_TERMS: &[(&str, &str)] =
    &[("fleet", "cluster"), ("taker", "new owner"), ("adopter", "backlog receiver"), ("heir", "successor")];
/// Files in which an obsolete term is part of a released format.
const OBSOLETE_TERM_EXEMPTIONS: &[&str] =
    &["crates/app/loadtest/src/scenario/file/mod.rs", "xtask/src/style.rs"];

/// Checks every Rust file that is kept in the repository.
///
/// # Errors
/// Lists every finding.
pub fn check() -> Result<()> {
    let mut violations = Vec::new();
    let mut list = std::process::Command::new("git");
    let listed = run::output(list.current_dir(run::root()).args(["ls-files", "*.rs", "*.md"]))?;
    for name in listed.lines() {
        // A file may be deleted and not yet committed.
        let Ok(text) = fs::read_to_string(run::root().join(name)) else { continue };
        if name.ends_with(".rs") {
            violations.extend(check_source(&PathBuf::from(name), &text));
        }
        if !OBSOLETE_TERM_EXEMPTIONS.contains(&name) {
            violations.extend(obsolete_terms(name, &text));
        }
    }
    if violations.is_empty() {
        return Ok(());
    }
    bail!("style violations:\n  {}", violations.join("\n  "))
}

fn check_source(name: &Path, source: &str) -> Vec<String> {
    let mut violations = Vec::new();
    let path = name.display();
    let generated = source.starts_with("// @generated") || source.contains("// @generated");
    if !source.starts_with("//!") && !generated {
        violations.push(format!("{path}: missing `//!` module comment"));
    }
    let lines = source.lines().count();
    if lines > MAX_LINES && !generated && !LONG_FILES.contains(&path.to_string().as_str()) {
        violations.push(format!("{path}: {lines} lines is too long; split the file"));
    }
    let stem = name.file_stem().unwrap_or_default().to_string_lossy();
    if GENERIC_NAMES.contains(&&*stem) {
        violations.push(format!("{path}: the file name `{stem}` is too generic"));
    }
    let long = long_comment(source).filter(|_| !source.starts_with("// @generated"));
    violations
        .extend(long.map(|line| format!("{path}: a comment is wider than {MAX_COMMENT_WIDTH}: {line}")));
    violations
}

/// Returns the first overlong comment line, ignoring code, tables and URLs, which cannot be wrapped.
fn long_comment(source: &str) -> Option<&str> {
    let mut in_code = false;
    source.lines().find(|line| {
        let Some(text) = line.trim_start().strip_prefix("//") else { return false };
        let text = text.trim_start_matches(['/', '!', ' ']);
        in_code ^= text.starts_with("```");
        let is_unwrappable = in_code || text.starts_with('|') || text.contains("://");
        !is_unwrappable && line.chars().count() > MAX_COMMENT_WIDTH
    })
}

/// Words that the glossary has replaced.
fn obsolete_terms(name: &str, text: &str) -> Vec<String> {
    let words: std::collections::BTreeSet<String> =
        text.split(|letter: char| !letter.is_ascii_alphanumeric()).map(str::to_ascii_lowercase).collect();
    let is_used = |old: &str| words.contains(old) || words.contains(&format!("{old}s"));
    let found = OBSOLETE_TERMS.iter().filter(|(old, _)| is_used(old));
    found.map(|(old, term)| format!("{name}: obsolete term {old:?}; use {term:?}")).collect()
}

#[cfg(test)]
mod checks {
    use super::*;

    #[test]
    fn each_style_violation_is_detected() {
        assert!(check_source(Path::new("a.rs"), "//! Says it.\n").is_empty());
        assert_eq!(check_source(Path::new("a.rs"), "fn main() {}\n").len(), 1);
        assert_eq!(check_source(Path::new("util.rs"), "//! x\n").len(), 1);
        assert_eq!(check_source(Path::new("a.rs"), &format!("//! x\n{}", "\n".repeat(MAX_LINES))).len(), 1);
        assert_eq!(
            check_source(Path::new("a.rs"), &format!("//! {}\n", "x".repeat(MAX_COMMENT_WIDTH))).len(),
            1
        );
        assert_eq!(obsolete_terms("a.md", "Two Fleets, and fleeting ones.").len(), 1);
    }

    #[test]
    fn workspace_passes_style_checks() {
        check().unwrap();
    }
}
