//! Build information: the version, commit and commit date.

use std::sync::LazyLock;

/// The version in `User-Agent`, cluster membership and `constants.version`.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The commit and its date, or empty strings if unknown. Packagers without git or an archive's `SOURCE` set
/// `COLLECTOR_BUILD_COMMIT` and `COLLECTOR_BUILD_DATE` at build time.
const COMMIT_AND_DATE: (&str, &str) =
    match (option_env!("COLLECTOR_BUILD_COMMIT"), option_env!("COLLECTOR_BUILD_DATE")) {
        // An empty value counts as unset, because a Dockerfile cannot omit a variable.
        (Some(commit), Some(date)) if !commit.is_empty() => (commit, date),
        (Some(commit), None) if !commit.is_empty() => (commit, ""),
        _ => build_info::of_sources!(),
    };

/// The full commit hash, for `alloy_build_info`.
pub const COMMIT: &str = COMMIT_AND_DATE.0;
/// Its date, as `2026-12-19`.
pub const DATE: &str = COMMIT_AND_DATE.1;

/// What `--version` prints after the program's name.
pub static VERSION_LINE: LazyLock<String> = LazyLock::new(|| version_line(COMMIT, DATE));

fn version_line(commit: &str, date: &str) -> String {
    let parts: Vec<&str> = [commit, date].into_iter().filter(|part| !part.is_empty()).collect();
    if parts.is_empty() { VERSION.to_owned() } else { format!("{VERSION} ({})", parts.join(" ")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_build_details_are_omitted() {
        assert_eq!(version_line("", ""), VERSION);
        assert_eq!(version_line("abc", ""), format!("{VERSION} (abc)"));
        assert_eq!(version_line("abc", "2026-12-19"), format!("{VERSION} (abc 2026-12-19)"));
    }
}
