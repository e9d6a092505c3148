//! Path patterns with the wildcard syntax of Go's `filepath.Glob`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use component::ClassifiedError;
use go_compat::glob::{PathPattern, has_wildcards};

/// A parsed path pattern.
#[derive(Clone, Debug)]
pub(super) struct Pattern {
    text: String,
    paths: PathPattern,
}

/// The supported file extensions, matched case-insensitively.
const EXTENSIONS: [&str; 3] = ["json", "yml", "yaml"];

/// Whether a file name has a supported extension.
pub(super) fn has_supported_extension(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, extension)| {
        EXTENSIONS.iter().any(|supported| supported.eq_ignore_ascii_case(extension))
    })
}

impl Pattern {
    /// Parses a pattern.
    ///
    /// # Errors
    /// Fails if the pattern is invalid, has no file name or has an unsupported extension.
    pub(super) fn new(text: &str) -> Result<Self, String> {
        let name =
            Path::new(text).file_name().and_then(|name| name.to_str()).filter(|_| !text.ends_with('/'));
        let name = name.ok_or_else(|| format!("files: {text:?} has no file name"))?;
        // If the extension contains a wildcard, each matching file is checked when it is read.
        let extension = name.rsplit_once('.').map_or(name, |(_, extension)| extension);
        if !has_supported_extension(name) && !has_wildcards(extension) {
            return Err(format!(
                "files: {text:?} must end in .json, .yml or .yaml, because the extension determines the \
                 format"
            ));
        }
        let paths = PathPattern::new(Path::new(text))
            .map_err(|error| format!("files: {text:?} is not a valid pattern: {error}"))?;
        Ok(Self { text: text.to_owned(), paths })
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Returns the directories in which a change can affect the set of matching files. Wildcards expand to
    /// the directories that currently exist.
    pub(super) fn dirs(&self) -> BTreeSet<PathBuf> {
        // The first one is watched even if it is missing, because it may be created.
        let mut searched = self.paths.expand().searched.into_iter();
        let base = searched.next();

        base.into_iter().chain(searched.filter(|path| path.is_dir())).collect()
    }

    /// Returns the matching files in sorted order, without normalizing their paths. A missing directory is
    /// treated as empty.
    pub(super) fn files(&self) -> Result<Vec<PathBuf>, ClassifiedError> {
        let expansion = self.paths.expand();

        match expansion.errors.into_iter().next() {
            Some((dir, error)) => {
                Err(net::classified(error).context(format_args!("cannot list {}", dir.display())))
            }
            None => Ok(expansion.paths),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_same_paths_as_alloy() {
        for valid in [
            "a.json",
            "/x/y.yml",
            "/x/*.yaml",
            "x-*-y.YML",
            "./*.json",
            "/x/a?.json",
            "/x/[ab].json",
            "/x.y/a.b.json",
            "a.Json",
            "/*/a.json",
            "*/a.json",
            "a*b*.json",
            "/x/*.y*ml",
            "/x/*",
        ] {
            assert!(Pattern::new(valid).is_ok(), "{valid}");
        }
        for (invalid, cause) in [
            ("", "has no file name"),
            ("/x/", "has no file name"),
            ("a", "must end in .json, .yml or .yaml"),
            ("a.txt", "must end in .json, .yml or .yaml"),
            ("/x/[a.json", "is not a valid pattern: "),
        ] {
            let error = Pattern::new(invalid).unwrap_err();
            assert!(error.contains(cause) && error.contains(&format!("{invalid:?}")), "{error}");
        }
    }

    #[test]
    fn lists_matching_files_in_sorted_order() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["b.json", "a.json", ".hidden.json", "c.yml", "{x}.json", "ab.json"] {
            std::fs::write(dir.path().join(name), "").unwrap();
        }
        let matched = |name: &str| {
            let pattern = Pattern::new(&format!("{}/./{name}", dir.path().display())).unwrap();
            let files = pattern.files().unwrap();
            assert!(files.iter().all(|file| file.starts_with(dir.path())));
            files
                .iter()
                .map(|file| file.file_name().unwrap().to_str().unwrap().to_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(matched("*.json"), [".hidden.json", "a.json", "ab.json", "b.json", "{x}.json"]);
        assert_eq!(matched("[ab].json"), ["a.json", "b.json"]);
        assert_eq!(matched("[^a].json"), ["b.json"]);
        assert_eq!(matched("[!a].json"), ["a.json"], "as in Go, `!` is a literal");
        assert_eq!(matched("a?.json"), ["ab.json"]);
        assert_eq!(matched("{x}*.json"), ["{x}.json"]);
        assert_eq!(matched("c.yml"), ["c.yml"]);
        assert_eq!(matched("*a*b*.json"), ["ab.json"]);
        assert!(matched("d.yml").is_empty());
        assert!(Pattern::new("/no/such/folder/*.json").unwrap().files().unwrap().is_empty());
    }

    #[test]
    fn wildcards_match_directories() {
        let root = tempfile::tempdir().unwrap();
        for dir in ["b", "a/in", "c"] {
            std::fs::create_dir_all(root.path().join(dir)).unwrap();
        }
        for file in ["a/x.json", "b/x.json", "a/in/x.json", "x.json"] {
            std::fs::write(root.path().join(file), "").unwrap();
        }
        let relative_paths = |paths: Vec<PathBuf>| {
            paths
                .iter()
                .map(|path| path.strip_prefix(root.path()).unwrap().display().to_string())
                .collect::<Vec<_>>()
        };
        let pattern = |text: &str| Pattern::new(&format!("{}/{text}", root.path().display())).unwrap();
        assert_eq!(relative_paths(pattern("*/x.json").files().unwrap()), ["a/x.json", "b/x.json"]);
        assert_eq!(relative_paths(pattern("*/in/*.json").files().unwrap()), ["a/in/x.json"]);
        assert_eq!(relative_paths(pattern("*/x.json").dirs().into_iter().collect()), ["", "a", "b", "c"]);
        assert_eq!(relative_paths(pattern("a/x.json").dirs().into_iter().collect()), ["a"]);
    }

    #[cfg(unix)]
    #[test]
    fn path_without_wildcards_is_reported_as_written() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("a.json"), "").unwrap();

        for separator in ["/", "/./", "//"] {
            let text = format!("{}{separator}a.json", dir.path().display());
            let files = Pattern::new(&text).unwrap().files().unwrap();

            // The text becomes `__meta_filepath`, and a comparison of paths would ignore the difference.
            assert_eq!(files.iter().map(|file| file.to_str().unwrap()).collect::<Vec<_>>(), [text]);
        }
    }
}
