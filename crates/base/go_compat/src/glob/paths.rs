//! Expands a pattern over directories, like `filepath.Glob`.

use std::io;
use std::path::{Component, Path, PathBuf};

use super::wildcard::{Dialect, Wildcard};

/// A path whose elements can have the wildcards of [`Dialect::Filepath`].
#[derive(Clone, Debug)]
pub struct PathPattern {
    /// The directories before the first wildcard, or the parent directory if there is no wildcard.
    base: PathBuf,
    /// The elements below `base`.
    elements: Vec<Element>,
}

#[derive(Clone, Debug)]
enum Element {
    Literal(PathBuf),
    Wildcard(Wildcard),
}

/// The result of [`PathPattern::expand`].
#[derive(Debug, Default)]
pub struct Expansion {
    /// The matches in sorted order, including dangling symbolic links.
    pub paths: Vec<PathBuf>,
    /// The paths whose entries determine the matches.
    pub searched: Vec<PathBuf>,
    /// The directories that could not be listed, which Go ignores. A missing directory is not an error.
    pub errors: Vec<(PathBuf, io::Error)>,
}

impl PathPattern {
    /// Parses a pattern.
    ///
    /// # Errors
    /// Fails if an element is not a valid [`Wildcard`].
    pub fn new(pattern: &Path) -> Result<Self, &'static str> {
        let mut base = PathBuf::new();
        let mut elements = Vec::new();

        for component in pattern.components() {
            let text = component.as_os_str().to_string_lossy();
            // On Windows, the root and a prefix such as `\\server\share` contain backslashes.
            if matches!(component, Component::Normal(_)) && has_wildcards(&text) {
                elements.push(Element::Wildcard(Wildcard::new(&text, Dialect::Filepath)?));
            } else if elements.is_empty() {
                base.push(component);
            } else {
                elements.push(Element::Literal(component.as_os_str().into()));
            }
        }

        if elements.is_empty()
            && let Some(name) = pattern.file_name()
        {
            // As in Go, a path without wildcards keeps separators such as `//` and `/./`.
            let written =
                pattern.to_str().zip(name.to_str()).and_then(|(path, name)| path.strip_suffix(name));
            base.pop();
            base = written.map_or(base, PathBuf::from);
            elements.push(Element::Literal(name.into()));
        }
        Ok(Self { base, elements })
    }

    /// Searches the file system. Blocks the thread.
    #[must_use]
    pub fn expand(&self) -> Expansion {
        let mut expansion = Expansion { paths: vec![self.base.clone()], ..Expansion::default() };

        for element in &self.elements {
            for parent in std::mem::take(&mut expansion.paths) {
                let directory = if parent.as_os_str().is_empty() { Path::new(".") } else { &parent };
                match element.names_in(directory) {
                    Ok(names) => expansion.paths.extend(names.iter().map(|name| parent.join(name))),
                    // An earlier element may have matched a regular file.
                    Err(error)
                        if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                    }
                    Err(error) => expansion.errors.push((directory.to_owned(), error)),
                }
                expansion.searched.push(directory.to_owned());
            }
        }

        expansion.paths.sort_unstable();
        expansion
    }
}

impl Element {
    /// Returns the matching entries of a directory.
    fn names_in(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        match self {
            Self::Literal(name) => {
                Ok(Vec::from_iter(directory.join(name).symlink_metadata().is_ok().then(|| name.clone())))
            }
            Self::Wildcard(wildcard) => {
                let names = directory.read_dir()?.flatten().map(|entry| entry.file_name());
                Ok(names
                    .filter(|name| wildcard.is_match(&name.to_string_lossy()))
                    .map(PathBuf::from)
                    .collect())
            }
        }
    }
}

/// Whether a text has a character that is special in [`Dialect::Filepath`].
#[must_use]
pub fn has_wildcards(text: &str) -> bool {
    text.contains(['*', '?', '[', '\\'])
}
