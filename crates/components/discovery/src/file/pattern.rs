//! Path patterns with the wildcard syntax of Go's `filepath.Glob`.

use std::collections::BTreeSet;
use std::io;
use std::path::{Component, Path, PathBuf};

use component::ClassifiedError;
use go_compat::glob::{Dialect, Wildcard};

/// A parsed path pattern.
#[derive(Clone, Debug)]
pub(super) struct Pattern {
    text: String,
    /// The directories before the first wildcard, or the parent directory if there is no wildcard.
    base: PathBuf,
    /// The elements below `base`; never empty.
    elements: Vec<Element>,
}

#[derive(Clone, Debug)]
enum Element {
    Literal(String),
    Wildcard(Wildcard),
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
        let mut base = PathBuf::new();
        let mut elements = Vec::new();
        for component in Path::new(text).components() {
            match component.as_os_str().to_str().unwrap_or_default() {
                // On Windows, the root and a prefix such as `\\server\share` contain backslashes.
                element if !matches!(component, Component::Normal(_)) && elements.is_empty() => {
                    base.push(element)
                }
                element if has_wildcards(element) => elements.push(Element::Wildcard(glob(element, text)?)),
                element if elements.is_empty() => base.push(element),
                element => elements.push(Element::Literal(element.to_owned())),
            }
        }
        if elements.is_empty() {
            // `Path::parent` would remove a trailing `.`, but the path is reported as written.
            base = match text.strip_suffix(name) {
                Some(parent) if parent.ends_with("/./") || parent.ends_with("//") => PathBuf::from(parent),
                _ => Path::new(text).parent().map(Path::to_owned).unwrap_or_default(),
            };
            elements.push(Element::Literal(name.to_owned()));
        }
        Ok(Self { text: text.to_owned(), base, elements })
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Returns the directories in which a change can affect the set of matching files. Wildcards expand to
    /// the directories that currently exist.
    pub(super) fn dirs(&self) -> BTreeSet<PathBuf> {
        let mut watched = BTreeSet::new();
        let mut dirs = vec![self.base.clone()];
        for element in &self.elements {
            for dir in &dirs {
                watched.insert(if dir.as_os_str().is_empty() { PathBuf::from(".") } else { dir.clone() });
            }
            dirs = dirs
                .iter()
                .flat_map(|dir| element.matching_entries(dir).unwrap_or_default())
                .filter(|path| path.is_dir())
                .collect();
        }
        watched
    }

    /// Returns the matching files in sorted order, without normalizing their paths. A missing directory is
    /// treated as empty.
    pub(super) fn files(&self) -> Result<Vec<PathBuf>, ClassifiedError> {
        let mut matched = vec![self.base.clone()];
        for element in &self.elements {
            let entries: Result<Vec<_>, ClassifiedError> =
                matched.iter().map(|dir| element.matching_entries(dir)).collect();
            matched = entries?.into_iter().flatten().collect();
        }
        matched.sort_unstable();
        Ok(matched)
    }
}

impl Element {
    /// Returns the matching entries of a directory.
    fn matching_entries(&self, dir: &Path) -> Result<Vec<PathBuf>, ClassifiedError> {
        let matcher = match self {
            // Include dangling symlinks, so that reading them reports the error.
            Self::Literal(name) => {
                let path = dir.join(name);
                return Ok(if std::fs::symlink_metadata(&path).is_ok() { vec![path] } else { Vec::new() });
            }
            Self::Wildcard(matcher) => matcher,
        };
        let dir_path = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
        let entries = match std::fs::read_dir(dir_path) {
            Ok(entries) => entries,
            // A wildcard in an earlier element may have matched a regular file.
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                return Ok(Vec::new());
            }
            Err(error) => {
                return Err(
                    net::classified(error).context(format_args!("cannot list {}", dir_path.display()))
                );
            }
        };
        let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        Ok(names.filter(|name| matcher.is_match(name)).map(|name| dir.join(name)).collect())
    }
}

fn has_wildcards(element: &str) -> bool {
    element.contains(['*', '?', '[', '\\'])
}

fn glob(element: &str, text: &str) -> Result<Wildcard, String> {
    // Released configurations may negate a class with `!`, which `filepath.Glob` reads as a literal.
    Wildcard::new(element, Dialect::Doublestar)
        .map_err(|error| format!("files: {text:?} is not a valid pattern: {error}"))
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
