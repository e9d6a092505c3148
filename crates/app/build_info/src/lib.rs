//! Provides the source commit at compile time. It is a macro instead of a build script, so that a new commit
//! recompiles only the target that uses it and not the package's tests.

use std::env::var_os;
use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use proc_macro::TokenStream;

/// Expands to the `(commit, date)` of the sources as `(&str, &str)`, with a date such as `2026-12-19`.
///
/// The values come from git if the sources are a clone, or else from the file `SOURCE`, which `git archive`
/// fills in. If neither is available, both are empty and the build still succeeds.
#[proc_macro]
pub fn of_sources(_: TokenStream) -> TokenStream {
    let root = var_os("CARGO_MANIFEST_DIR").unwrap_or_default();
    let root = Path::new(&root);
    let (commit_and_date, reflog_path) = match commit_from_git(root) {
        Some((commit_and_date, reflog_path)) => (Some(commit_and_date), reflog_path),
        None => (commit_from_archive(root), None),
    };
    let (commit, date) = commit_and_date.unwrap_or_default();
    let mut code = String::from("{");
    if let Some(reflog_path) = reflog_path {
        // Including the file makes it a dependency, so a change recompiles the target. Writing to a string
        // never fails.
        let _ = write!(code, "const _: &[u8] = include_bytes!({reflog_path:?});");
    }
    let _ = write!(code, "({commit:?}, {date:?})}}");
    code.parse().unwrap_or_default()
}

/// Returns the commit of the clone at `root`, and the file in it that changes with every commit. Parent
/// directories are not searched, because they may belong to another project.
fn commit_from_git(root: &Path) -> Option<((String, String), Option<String>)> {
    if !root.join(".git").exists() {
        return None;
    }
    let commit_and_date = parse_commit(&git(root, &["log", "-1", "--format=%H %cs"])?)?;
    // Relative to `root`, or absolute.
    let reflog_path = git(root, &["rev-parse", "--git-path", "logs/HEAD"])
        .map(|path| root.join(path.trim()))
        .filter(|path| path.is_file());
    Some((commit_and_date, reflog_path.and_then(|reflog_path| reflog_path.to_str().map(str::to_owned))))
}

fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").current_dir(root).args(arguments).output().ok()?;
    if !output.status.success() {
        return None;
    }
    String::from_utf8(output.stdout).ok()
}

fn commit_from_archive(root: &Path) -> Option<(String, String)> {
    parse_commit(&std::fs::read_to_string(root.join("crates/app/build_info/SOURCE")).ok()?)
}

/// Parses `096c73c… 2026-12-19`. Returns `None` for a placeholder that was not filled in.
fn parse_commit(text: &str) -> Option<(String, String)> {
    let (commit, date) = text.trim().split_once(' ')?;
    let is_commit = commit.len() >= 40 && commit.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_commit.then(|| (commit.to_owned(), date.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unexpanded_placeholder_yields_no_commit() {
        let commit = "096c73c0000000000000000000000000000000ab";
        assert_eq!(
            parse_commit(&format!("{commit} 2026-12-19\n")),
            Some((commit.to_owned(), "2026-12-19".to_owned()))
        );
        for text in ["$Format:%H %cs$", "", "fatal: not a git repository", "096c73c 2026-12-19"] {
            assert_eq!(parse_commit(text), None, "{text}");
        }
    }

    #[test]
    fn falls_back_to_the_archive_file_without_git() {
        let root = std::env::temp_dir().join(format!("commit-{}", std::process::id()));
        std::fs::create_dir_all(root.join("crates/app/build_info")).unwrap();
        assert_eq!((commit_from_git(&root), commit_from_archive(&root)), (None, None));
        let commit = "a".repeat(40);
        std::fs::write(root.join("crates/app/build_info/SOURCE"), format!("{commit} 2026-12-19\n")).unwrap();
        assert_eq!(commit_from_archive(&root), Some((commit, "2026-12-19".to_owned())));
        std::fs::remove_dir_all(&root).unwrap();
    }
}
