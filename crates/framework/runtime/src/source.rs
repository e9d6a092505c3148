//! The source of a configuration: a file, a directory whose `*.alloy` files form one unit, or a string.
//!
//! Reading checks the size and encoding. [`crate::plan`] parses the source, and [`crate::watching`] detects
//! changes.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use component::ErrorKind;
use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};
use syntax::{Diagnostic, Diagnostics, MAX_SOURCE_BYTES, Sources, Span, source_from_bytes};

use crate::source_map::{self, OriginalLine, SourceMap};

/// The maximum number of files in a directory. It is far above any real configuration, and makes a wrong
/// directory fail quickly.
const MAX_FILES: usize = 4096;
/// The extension of configuration files in a directory.
const EXTENSION: &str = "alloy";

/// The warning for skipped files that look like part of the configuration.
const NOT_LOADED: &str = "this file is not loaded because its name does not end in .alloy (lowercase)";

/// The name of standard input in diagnostics.
const STDIN_NAME: &str = "<stdin>";

/// The content of a configuration and its origin, from which it can be reread.
#[derive(Clone, Debug)]
pub struct Source {
    origin: Origin,
    /// The file names as they appear in diagnostics, in load order.
    names: Vec<String>,
    texts: Sources,
    hash: String,
    /// Warnings from locating and converting the files.
    warnings: Diagnostics,
    /// The converter that produced the text, and that is applied again on each reread.
    converter: Option<Arc<dyn SourceConverter>>,
    map: Arc<SourceMap>,
}

/// The result of a [`SourceConverter`].
#[derive(Clone, Debug, Default)]
pub struct Conversion {
    /// The configuration.
    pub text: String,
    /// The origin of each line of `text`.
    pub origins: Vec<OriginalLine>,
    /// The warnings, each with its own location.
    pub warnings: Vec<String>,
}

/// Converts a file in another program's format to the configuration language.
pub trait SourceConverter: std::fmt::Debug + Send + Sync {
    /// Converts the text of a file. May block the thread.
    ///
    /// # Errors
    /// Returns the reason if the text cannot be converted.
    fn convert(&self, text: &str) -> Result<Conversion, String>;
}

#[derive(Clone, Debug)]
enum Origin {
    /// A string or a pipe, which cannot be reread.
    Once,
    File(PathBuf),
    Directory(PathBuf),
    /// Content from a component, which stores related files in this directory.
    Component(PathBuf),
}

/// An error from reading a configuration.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// An I/O error.
    #[error("could not read the configuration {}: {error}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
    /// The directory contains no configuration files.
    #[error("the directory {} contains no *.alloy files; specify a file or a directory that contains some{hint}", path.display())]
    Empty {
        /// The directory.
        path: PathBuf,
        /// A hint about a file that may have been intended.
        hint: String,
    },
    /// A directory with too many files.
    #[error("the directory {} contains more than {MAX_FILES} *.alloy files", path.display())]
    TooMany {
        /// The directory.
        path: PathBuf,
    },
    /// The configuration exceeds the size limit.
    #[error("the configuration {} is larger than {MAX_SOURCE_BYTES} bytes", path.display())]
    TooLarge {
        /// The file or directory.
        path: PathBuf,
    },
    /// The content is not valid UTF-8.
    #[error("{0}")]
    Encoding(Diagnostics),
    /// A [`SourceConverter`] rejected the file.
    #[error("could not convert the configuration {name}: {reason}")]
    Conversion {
        /// The file's name.
        name: String,
        /// The converter's error.
        reason: String,
    },
}

impl SourceError {
    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            Self::Io { error, .. } => ErrorKind::of_io(error),
            _ => ErrorKind::Other,
        }
    }
}

impl Source {
    /// Reads a file, or the top-level `*.alloy` files of a directory in name order, as one unit. A pipe, or
    /// `-` for standard input, is read once and cached. Blocks the thread.
    ///
    /// # Errors
    /// Fails if the source is unreadable, too large or not UTF-8, or if a directory has no files to load.
    pub fn read(path: &Path) -> Result<Self, SourceError> {
        if path.as_os_str() == "-" {
            return Self::read_stdin(io::stdin().lock());
        }
        let kind = fs::metadata(path).map_err(|error| io_error(path, error))?.file_type();
        let DirectoryListing { files, skipped } = if kind.is_dir() {
            list_files(path)?
        } else {
            DirectoryListing { files: vec![path.to_owned()], skipped: vec![] }
        };
        let mut remaining = MAX_SOURCE_BYTES;
        let mut texts = Vec::with_capacity(files.len());
        for file in files {
            let text = read_file(&file, remaining)?
                .ok_or_else(|| SourceError::TooLarge { path: path.to_owned() })?;
            remaining -= text.len();
            texts.push((file.display().to_string(), text));
        }
        let origin = match kind {
            directory if directory.is_dir() => Origin::Directory(path.to_owned()),
            file if file.is_file() => Origin::File(path.to_owned()),
            _ => Origin::Once,
        };
        let warnings = skipped.iter().map(|path| {
            let warning =
                Diagnostic::warning(&path.display().to_string().into(), Span::default(), NOT_LOADED);
            warning.with_help(Some("rename it to end in .alloy"))
        });
        Ok(Self { warnings: warnings.collect(), ..Self::new(origin, texts) })
    }

    /// Converts the text now and on every reread. The hash remains that of the original file. As in Alloy, a
    /// directory is not converted, because only its `*.alloy` files are read.
    ///
    /// # Errors
    /// Fails if the converter rejects the text.
    pub fn converted(mut self, converter: Arc<dyn SourceConverter>) -> Result<Self, SourceError> {
        if matches!(self.origin, Origin::Directory(_)) {
            return Ok(self);
        }
        let name: Arc<str> = self.names.first().map_or("", String::as_str).into();
        let original = self.texts.get(&name).unwrap_or_default();

        let Conversion { text, origins, warnings } = converter
            .convert(original)
            .map_err(|reason| SourceError::Conversion { name: name.to_string(), reason })?;

        let as_warning = |message| Diagnostic::warning(&name, Span::default(), message);
        self.warnings.extend(warnings.into_iter().map(as_warning));

        let generated_name = source_map::generated_name(&name);
        self.texts = Sources::from_iter([(generated_name.as_str(), text)]);
        self.names = vec![generated_name];
        self.map = Arc::new(SourceMap::new(&name, origins));
        self.converter = Some(converter);
        Ok(self)
    }

    /// Reads the path of an import. Pipes are rejected, because imports are reread and a pipe may never end.
    ///
    /// # Errors
    /// See [`Source::read`].
    pub fn read_imported(path: &Path) -> Result<Self, SourceError> {
        let kind = fs::metadata(path).map_err(|error| io_error(path, error))?;
        if !kind.is_file() && !kind.is_dir() {
            return Err(io_error(path, io::Error::other("it is neither a file nor a directory")));
        }
        Self::read(path)
    }

    fn read_stdin(input: impl io::Read) -> Result<Self, SourceError> {
        let path = Path::new(STDIN_NAME);
        let text = read_text(path, input, MAX_SOURCE_BYTES)?
            .ok_or_else(|| SourceError::TooLarge { path: path.to_owned() })?;
        Ok(Self::text(STDIN_NAME, text))
    }

    /// Creates a source from a string, with the name to use in diagnostics. Rereading yields the same
    /// content.
    #[must_use]
    pub fn text(name: impl Into<String>, text: impl Into<String>) -> Self {
        Self::new(Origin::Once, vec![(name.into(), text.into())])
    }

    /// Creates a source that is never loaded, and therefore needs no hash.
    pub(crate) fn unhashed(texts: Vec<(String, String)>) -> Self {
        Self::with_hash(Origin::Once, String::new(), texts)
    }

    fn new(origin: Origin, texts: Vec<(String, String)>) -> Self {
        Self::with_hash(origin, hash(&texts), texts)
    }

    fn with_hash(origin: Origin, hash: String, texts: Vec<(String, String)>) -> Self {
        let names = texts.iter().map(|(name, _)| name.clone()).collect();
        Self {
            origin,
            names,
            texts: texts.into_iter().collect(),
            hash,
            warnings: Diagnostics::new(),
            converter: None,
            map: Arc::default(),
        }
    }

    /// Creates a source from the content that a component provides.
    pub(crate) fn from_module_source(module_source: &component::ModuleSourceData) -> Self {
        let origin = Origin::Component(module_source.directory.clone().into());
        Self::new(origin, module_source.files.clone())
    }

    /// Rereads the source from its origin. Blocks the thread.
    ///
    /// # Errors
    /// See [`Source::read`] and [`Source::converted`].
    pub fn reread(&self) -> Result<Self, SourceError> {
        let Some(path) = self.path() else { return Ok(self.clone()) };
        let source = Self::read(path)?;
        match &self.converter {
            Some(converter) => source.converted(Arc::clone(converter)),
            None => Ok(source),
        }
    }

    /// Returns the file or directory, or `None` for a string or a pipe.
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        match &self.origin {
            Origin::Once | Origin::Component(_) => None,
            Origin::File(path) | Origin::Directory(path) => Some(path),
        }
    }

    /// Returns the configuration's directory for the `module_path` variable, or `.` for a string or a pipe.
    #[must_use]
    pub fn directory(&self) -> &Path {
        let directory = match &self.origin {
            Origin::Directory(path) | Origin::Component(path) => Some(path.as_path()),
            Origin::File(path) => path.parent(),
            Origin::Once => None,
        };
        directory.filter(|path| !path.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    /// Returns the texts by file name, for rendering excerpts.
    #[must_use]
    pub const fn texts(&self) -> &Sources {
        &self.texts
    }

    /// Returns the hexadecimal SHA-256 of a single file's text, or of all names and texts if there are
    /// several.
    #[must_use]
    pub fn hash(&self) -> &str {
        &self.hash
    }

    /// Moves diagnostics about the result of a conversion to the lines of the user's own files. Those from
    /// loading and validation are already there.
    #[must_use]
    pub fn relocate(&self, diagnostics: Diagnostics) -> Diagnostics {
        self.map.relocate_all(diagnostics)
    }

    pub(crate) const fn map(&self) -> &Arc<SourceMap> {
        &self.map
    }

    /// Returns the warnings from locating and converting the files.
    pub(crate) const fn warnings(&self) -> &Diagnostics {
        &self.warnings
    }

    /// Iterates over the names and texts in load order.
    pub(crate) fn files(&self) -> impl Iterator<Item = (&str, &str)> {
        self.names.iter().filter_map(|name| Some((name.as_str(), self.texts.get(name)?)))
    }
}

fn io_error(path: &Path, error: io::Error) -> SourceError {
    SourceError::Io { path: path.to_owned(), error }
}

/// The files of a directory.
pub struct DirectoryListing {
    /// The configuration files, sorted.
    pub files: Vec<PathBuf>,
    /// The files that look like configuration files but have a misspelled extension.
    pub skipped: Vec<PathBuf>,
}

/// Lists the configuration files in a directory. Hidden files are skipped, because Kubernetes and editors
/// create them for their own use.
///
/// # Errors
/// Fails if the directory cannot be read or contains no configuration files or too many.
pub fn list_files(directory: &Path) -> Result<DirectoryListing, SourceError> {
    let (mut files, mut skipped) = (Vec::new(), Vec::new());
    for entry in fs::read_dir(directory).map_err(|error| io_error(directory, error))? {
        let path = entry.map_err(|error| io_error(directory, error))?.path();
        let hidden = path.file_name().is_none_or(|name| name.as_encoded_bytes().starts_with(b"."));
        // `is_file` follows symlinks, which the files of a ConfigMap are.
        if hidden || !path.is_file() {
            continue;
        }
        if path.extension().is_some_and(|extension| extension == EXTENSION) {
            files.push(path);
        } else if is_misnamed(&path) {
            skipped.push(path);
        }
        if files.len() > MAX_FILES {
            return Err(SourceError::TooMany { path: directory.to_owned() });
        }
    }
    files.sort();
    skipped.sort();
    if files.is_empty() {
        let hint = skipped
            .first()
            .map(|path| format!("; {} does not end in .alloy", path.display()))
            .unwrap_or_default();
        return Err(SourceError::Empty { path: directory.to_owned(), hint });
    }
    Ok(DirectoryListing { files, skipped })
}

/// Matches `a.ALLOY`, and `a.alloy.txt`, which Windows editors create while hiding the second extension.
fn is_misnamed(path: &Path) -> bool {
    let name = path.file_name().map(|name| name.to_string_lossy().to_lowercase()).unwrap_or_default();
    name.ends_with(".alloy") || name.ends_with(".alloy.txt")
}

/// Reads a file's text, or returns `None` if it exceeds `limit` bytes.
fn read_file(path: &Path, limit: usize) -> Result<Option<String>, SourceError> {
    read_text(path, fs::File::open(path).map_err(|error| io_error(path, error))?, limit)
}

fn read_text(path: &Path, input: impl io::Read, limit: usize) -> Result<Option<String>, SourceError> {
    let mut bytes = Vec::new();
    input.take(limit as u64 + 1).read_to_end(&mut bytes).map_err(|error| io_error(path, error))?;
    if bytes.len() > limit {
        return Ok(None);
    }
    let text = source_from_bytes(&path.display().to_string(), &bytes).map_err(SourceError::Encoding)?;
    Ok(Some(text.into_owned()))
}

fn hash(texts: &[(String, String)]) -> String {
    let mut hasher = Sha256::new();
    match texts {
        // Match the output of `sha256sum`, so that users can compare the two.
        [(_, text)] => hasher.update(text),
        files => {
            for (name, text) in files {
                // Lengths keep ("ab", "c") and ("a", "bc") apart.
                hasher.update((name.len() as u64).to_be_bytes());
                hasher.update(name);
                hasher.update((text.len() as u64).to_be_bytes());
                hasher.update(text);
            }
        }
    }
    HEXLOWER.encode(&hasher.finalize())
}

/// Returns the hexadecimal SHA-256 of `text`.
pub(crate) fn sha256(text: impl AsRef<[u8]>) -> String {
    HEXLOWER.encode(&Sha256::digest(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(source: &Source) -> Vec<String> {
        source
            .files()
            .map(|(name, _)| Path::new(name).file_name().unwrap().to_string_lossy().into_owned())
            .collect()
    }

    #[test]
    fn a_file_is_read_and_hashed_like_sha256sum() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("c.alloy");
        fs::write(&path, "abc").unwrap();
        let source = Source::read(&path).unwrap();
        assert_eq!(source.hash(), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
        assert_eq!(source.texts().get(&path.display().to_string()), Some("abc"));
        assert_eq!(source.directory(), dir.path());
    }

    #[test]
    fn standard_input_is_read_once() {
        let source = Source::read_stdin(&b"abc"[..]).unwrap();
        assert_eq!((source.path(), source.texts().get("<stdin>")), (None, Some("abc")));
        assert_eq!(source.reread().unwrap().hash(), source.hash());
    }

    #[test]
    fn directory_loads_sorted_visible_top_level_files() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["b.alloy", "a.alloy", ".hidden.alloy", "notes.txt"] {
            fs::write(dir.path().join(name), name).unwrap();
        }
        fs::create_dir(dir.path().join("sub.alloy")).unwrap();
        let source = Source::read(dir.path()).unwrap();
        assert_eq!(names(&source), ["a.alloy", "b.alloy"]);
        assert_eq!(source.directory(), dir.path());
    }

    #[test]
    fn files_with_a_misspelled_extension_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["b.ALLOY", "c.alloy.txt", "notes.txt", "old.alloy.bak"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let error = Source::read(dir.path()).unwrap_err().to_string();
        assert!(error.contains("b.ALLOY does not end in .alloy"), "{error}");
        fs::write(dir.path().join("a.alloy"), "").unwrap();
        let source = Source::read(dir.path()).unwrap();
        let messages: Vec<String> = source.warnings().iter().map(ToString::to_string).collect();
        assert_eq!((messages.len(), names(&source)), (2, vec!["a.alloy".to_owned()]), "{messages:?}");
        assert!(
            messages[0].contains("b.ALLOY: this file is not loaded") && messages[1].contains("c.alloy.txt"),
            "{messages:?}"
        );
    }

    #[test]
    fn empty_directory_and_missing_file_errors_name_the_path() {
        let dir = tempfile::tempdir().unwrap();
        let empty = Source::read(dir.path()).unwrap_err().to_string();
        assert!(
            empty.contains("contains no *.alloy files") && empty.contains(&dir.path().display().to_string()),
            "{empty}"
        );
        let missing = Source::read(&dir.path().join("gone.alloy")).unwrap_err().to_string();
        assert!(missing.contains("gone.alloy") && missing.contains("No such file"), "{missing}");
    }

    #[test]
    fn reads_utf16_and_reports_position_of_invalid_bytes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("c.alloy");
        fs::write(&path, b"\xff\xfea\0").unwrap();
        assert_eq!(Source::read(&path).unwrap().files().map(|(_, text)| text).collect::<Vec<_>>(), ["a"]);
        fs::write(&path, b"a = \"\xc3\x28\"").unwrap();
        let error = Source::read(&path).unwrap_err().to_string();
        assert!(error.contains("c.alloy:1:6"), "{error}");
    }

    #[test]
    fn oversized_file_is_rejected_without_reading_it_all() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("big.alloy");
        fs::File::create(&path).unwrap().set_len(MAX_SOURCE_BYTES as u64 * 1000).unwrap();
        let error = Source::read(&path).unwrap_err();
        assert!(matches!(error, SourceError::TooLarge { .. }), "{error}");
    }

    #[test]
    fn directory_hash_separates_names_from_contents() {
        let pair = |a: &str, b: &str| (a.to_owned(), b.to_owned());
        assert_ne!(hash(&[pair("a", "x"), pair("b", "")]), hash(&[pair("a", ""), pair("b", "x")]));
        assert_ne!(hash(&[pair("a", "bc"), pair("d", "")]), hash(&[pair("ab", "c"), pair("d", "")]));
    }

    #[test]
    fn reread_sees_file_changes_and_keeps_string_sources() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("c.alloy");
        fs::write(&path, "a").unwrap();
        let source = Source::read(&path).unwrap();
        fs::write(&path, "b").unwrap();
        assert_ne!(source.reread().unwrap().hash(), source.hash());
        let text = Source::text("t", "a");
        assert_eq!(text.reread().unwrap().hash(), text.hash());
    }
}
