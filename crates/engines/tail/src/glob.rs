//! Finds files by pattern, compatible with Alloy's use of Go's doublestar: `*`, `?`, `[a-z]`, `{a,b}`, and
//! `**` for any number of directories (<https://github.com/bmatcuk/doublestar#patterns>).
//!
//! On Windows, both `/` and `\` are separators, so `\` does not escape characters.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Component, MAIN_SEPARATOR_STR, Path, PathBuf, PrefixComponent};
use std::time::Duration;

use error_kind::{ClassifiedError, ErrorKind};
use parking_lot::Mutex;

use crate::directory_cache::{DirectoryCache, visit_listing};
use crate::listings::{EntryKind, Listings, NameCounts, NamePattern, read_directory};

/// The maximum number of patterns that braces may expand to.
const MAX_PATTERNS: usize = 10_000;
/// The maximum numbers of matched files and of reported errors.
const MAX_FILES: usize = 1_000_000;
const MAX_ERRORS: usize = 10;

/// The target label with the size that a file had while a search ignored it for its age. The content after
/// that offset is new.
pub const IGNORED_BYTES_LABEL: &str = "__ignored_bytes__";

/// A pattern for paths.
#[derive(Debug)]
struct Glob(Vec<Vec<PathSegment>>);

/// One path component of a pattern.
#[derive(Debug)]
enum PathSegment {
    /// A Windows drive or share, such as `C:` or `\\server\share`. It is always the first segment.
    Volume(String),
    Name(String),
    Wildcard(NamePattern),
    /// `**`
    Recursive,
}

/// A file search with its filters.
#[derive(Debug)]
pub struct FileSearch {
    pattern: Glob,
    exclude: Option<Glob>,
    max_age: Duration,
    includes_directories: bool,
    /// For the repeated calls of [`FileSearch::for_each`].
    cache: Mutex<DirectoryCache>,
}

impl FileSearch {
    /// Creates a search for `pattern` that excludes files that match `exclude` or were not modified within
    /// `max_age`. An empty `exclude` and a zero `max_age` exclude nothing.
    ///
    /// # Errors
    /// Fails if a pattern is invalid.
    pub fn new(pattern: &str, exclude: &str, max_age: Duration) -> Result<Self, String> {
        Self::with_excludes(pattern, &[exclude.to_owned()], max_age)
    }

    /// Like [`FileSearch::new`], with any number of exclusions.
    ///
    /// # Errors
    /// Fails if a pattern is invalid.
    pub fn with_excludes(pattern: &str, excludes: &[String], max_age: Duration) -> Result<Self, String> {
        let glob = Glob::new(pattern)?;
        // Alloy matches an exclusion against the path as the pattern spells it, so the names in the working
        // directory's own path must not exclude the files of a relative pattern.
        let start = if leaves_working_directory(pattern) {
            RecursionStart::Root
        } else {
            RecursionStart::WorkingDirectory
        };
        let mut alternatives = Vec::new();
        for exclude in excludes.iter().filter(|exclude| !exclude.is_empty()) {
            alternatives.extend(Glob::parse(exclude, start)?.0);
        }
        let exclude = (!alternatives.is_empty()).then_some(Glob(alternatives));
        Ok(Self { pattern: glob, exclude, max_age, includes_directories: false, cache: Mutex::default() })
    }

    /// Also matches directories and special files.
    #[must_use]
    pub fn with_directories(self) -> Self {
        Self { includes_directories: true, ..self }
    }

    /// Whether the pattern matches a path, which need not exist.
    #[must_use]
    pub fn matches(&self, path: &Path) -> bool {
        self.pattern.matches(path)
    }

    /// Returns the matching files.
    #[must_use]
    pub fn find(&self) -> Matches {
        self.find_with_ignored(&mut Listings::default(), &mut |_, _| {})
    }

    /// Like [`FileSearch::find`], and passes the path and the size of each file that is too old to `ignore`.
    /// The searches of one pass share `listings`.
    pub fn find_with_ignored(&self, listings: &mut Listings, ignore: &mut dyn FnMut(&Path, u64)) -> Matches {
        let mut files = BTreeSet::new();
        let errors = self.walk(self.max_age, listings, &mut |path| _ = files.insert(path.to_owned()), ignore);
        Matches { files, errors }
    }

    /// Visits each matching file, possibly more than once. Returns the read errors, each with its path and
    /// cause.
    pub fn for_each(&self, visit: &mut dyn FnMut(&Path)) -> Vec<ClassifiedError> {
        Listings::with_cache(&mut self.cache.lock(), |listings| self.for_each_in_pass(listings, visit))
    }

    /// Like [`FileSearch::for_each`], for one of many searches that share `listings`.
    pub fn for_each_in_pass(
        &self,
        listings: &mut Listings,
        visit: &mut dyn FnMut(&Path),
    ) -> Vec<ClassifiedError> {
        self.walk(self.max_age, listings, visit, &mut |_, _| {})
    }

    /// Like [`FileSearch::for_each`], but also visits the files that exceed the maximum age.
    pub fn for_each_of_any_age(&self, visit: &mut dyn FnMut(&Path)) -> Vec<ClassifiedError> {
        self.walk(Duration::ZERO, &mut Listings::default(), visit, &mut |_, _| {})
    }

    fn walk(
        &self,
        max_age: Duration,
        listings: &mut Listings,
        visit: &mut dyn FnMut(&Path),
        ignore: &mut dyn FnMut(&Path, u64),
    ) -> Vec<ClassifiedError> {
        let mut walk =
            Walk { search: self, max_age, listings, visit, ignore, match_count: 0, errors: Vec::new() };
        for parts in &self.pattern.0 {
            walk.walk(Path::new(MAIN_SEPARATOR_STR), parts, &mut Vec::new());
        }
        walk.errors
    }
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct Matches {
    /// Regular files, and other entries after [`FileSearch::with_directories`].
    pub files: BTreeSet<PathBuf>,
    /// The read errors, each with its path and cause.
    pub errors: Vec<ClassifiedError>,
}

/// Where a leading `**` starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RecursionStart {
    WorkingDirectory,
    Root,
}

impl Glob {
    /// Parses a pattern. A relative pattern starts at the working directory.
    fn new(pattern: &str) -> Result<Self, String> {
        Self::parse(pattern, RecursionStart::WorkingDirectory)
    }

    fn parse(pattern: &str, start: RecursionStart) -> Result<Self, String> {
        let invalid = |error: &str| format!("pattern {pattern:?}: {error}");
        let mut patterns = Vec::new();
        expand(&normalize(pattern), &mut patterns).map_err(invalid)?;
        for expanded in &mut patterns {
            if start == RecursionStart::Root && Path::new(expanded.as_str()).starts_with("**") {
                expanded.insert(0, '/');
            }
        }
        let parts = patterns.iter().map(|pattern| parts(pattern).map_err(|error| invalid(&error)));
        parts.collect::<Result<_, _>>().map(Self)
    }

    /// Returns whether a path matches.
    fn matches(&self, path: &Path) -> bool {
        let names: Vec<&str> = path
            .components()
            .filter(|component| *component != Component::RootDir)
            .filter_map(|component| component.as_os_str().to_str())
            .collect();
        self.0.iter().any(|parts| parts_match(parts, &names))
    }
}

/// Converts a pattern to the syntax that the parser expects: `/` separates and `\` escapes.
fn normalize(pattern: &str) -> String {
    if cfg!(windows) { normalize_windows(pattern) } else { pattern.to_owned() }
}

/// Replaces backslashes, and removes the verbatim prefix `\\?\`, which is not valid with slashes.
fn normalize_windows(pattern: &str) -> String {
    let pattern = pattern.replace('\\', "/");
    match pattern.strip_prefix("//?/") {
        Some(rest) => rest.strip_prefix("UNC/").map_or_else(|| rest.to_owned(), |share| format!("//{share}")),
        None => pattern,
    }
}

/// Returns whether a pattern can match files outside the working directory.
fn leaves_working_directory(pattern: &str) -> bool {
    let mut patterns = Vec::new();
    expand(&normalize(pattern), &mut patterns).is_ok()
        && patterns.iter().any(|pattern| {
            Path::new(pattern)
                .components()
                .any(|part| matches!(part, Component::RootDir | Component::ParentDir))
        })
}

/// Splits a pattern into components from the root. `..` removes the previous component, as in Go's
/// `filepath.Abs`.
fn parts(pattern: &str) -> Result<Vec<PathSegment>, String> {
    let mut parts = Vec::new();
    if !Path::new(pattern).has_root() {
        // The names in the working directory's path are literal, even if they contain pattern characters.
        let current = std::env::current_dir().map_err(|error| error.to_string())?;
        parts.extend(current.components().filter_map(|component| match component {
            Component::Prefix(prefix) => Some(PathSegment::volume(prefix)),
            Component::Normal(name) => Some(PathSegment::Name(name.to_string_lossy().into_owned())),
            _ => None,
        }));
    }
    for component in Path::new(pattern).components() {
        match component {
            Component::Normal(name) => parts.push(PathSegment::new(&name.to_string_lossy())?),
            Component::Prefix(prefix) => parts = vec![PathSegment::volume(prefix)],
            Component::ParentDir => drop(parts.pop_if(|last| !matches!(last, PathSegment::Volume(_)))),
            _ => {}
        }
    }
    Ok(parts)
}

impl PathSegment {
    fn new(text: &str) -> Result<Self, String> {
        if text == "**" {
            return Ok(Self::Recursive);
        }
        if !text.contains(['*', '?', '[', '\\']) {
            return Ok(Self::Name(text.to_owned()));
        }
        NamePattern::new(text).map(Self::Wildcard).map_err(str::to_owned)
    }

    fn volume(prefix: PrefixComponent<'_>) -> Self {
        Self::Volume(prefix.as_os_str().to_string_lossy().replace('/', "\\"))
    }

    fn matches_name(&self, name: &str) -> bool {
        match self {
            Self::Volume(expected) => expected.eq_ignore_ascii_case(name),
            Self::Name(expected) => expected == name,
            Self::Wildcard(pattern) => pattern.is_match(name),
            Self::Recursive => true,
        }
    }
}

fn parts_match(parts: &[PathSegment], names: &[&str]) -> bool {
    match (parts, names) {
        ([], []) => true,
        ([PathSegment::Recursive, rest @ ..], _) => {
            parts_match(rest, names)
                || names.split_first().is_some_and(|(_, names)| parts_match(parts, names))
        }
        ([part, rest @ ..], [name, names @ ..]) => part.matches_name(name) && parts_match(rest, names),
        _ => false,
    }
}

/// Expands the braces of a pattern.
fn expand(pattern: &str, out: &mut Vec<String>) -> Result<(), &'static str> {
    let Some((before, alternatives, after)) = split_braces(pattern)? else {
        out.push(pattern.to_owned());
        return if out.len() > MAX_PATTERNS { Err("the braces expand to too many patterns") } else { Ok(()) };
    };
    alternatives.into_iter().try_for_each(|alternative| expand(&format!("{before}{alternative}{after}"), out))
}

/// Splits a pattern at its first braces into the prefix, the alternatives and the suffix.
#[expect(clippy::type_complexity, reason = "used once")]
fn split_braces(pattern: &str) -> Result<Option<(&str, Vec<&str>, &str)>, &'static str> {
    let (mut open, mut depth, mut from) = (None, 0, 0);
    let mut alternatives = Vec::new();
    let mut chars = pattern.char_indices();
    while let Some((at, char)) = chars.next() {
        match char {
            '\\' => drop(chars.next()),
            '{' => {
                depth += 1;
                if depth == 1 {
                    open = Some(at);
                    from = at + 1;
                }
            }
            ',' if depth == 1 => {
                alternatives.push(&pattern[from..at]);
                from = at + 1;
            }
            '}' if depth > 0 => {
                depth -= 1;
                if depth == 0 {
                    alternatives.push(&pattern[from..at]);
                    return Ok(Some((
                        &pattern[..open.unwrap_or_default()],
                        alternatives,
                        &pattern[at + 1..],
                    )));
                }
            }
            _ => {}
        }
    }
    if depth == 0 { Ok(None) } else { Err("unclosed {") }
}

/// A running search.
struct Walk<'a> {
    search: &'a FileSearch,
    max_age: Duration,
    listings: &'a mut Listings,
    visit: &'a mut dyn FnMut(&Path),
    /// Receives the path and the size of each file that exceeds `max_age`.
    ignore: &'a mut dyn FnMut(&Path, u64),
    match_count: usize,
    errors: Vec<ClassifiedError>,
}

impl Walk<'_> {
    /// Matches `parts` under `dir`. `ancestors` lists the directories entered through `**`, to detect
    /// symbolic link cycles.
    fn walk(&mut self, dir: &Path, parts: &[PathSegment], ancestors: &mut Vec<(u64, u64)>) {
        let Some((part, rest)) = parts.split_first() else { return };
        match part {
            PathSegment::Volume(volume) => {
                self.enter(
                    Path::new(&format!("{volume}{MAIN_SEPARATOR_STR}")),
                    EntryKind::Unknown,
                    rest,
                    ancestors,
                );
            }
            PathSegment::Name(name) => self.enter(&dir.join(name), EntryKind::Unknown, rest, ancestors),
            PathSegment::Wildcard(pattern) => self.candidates(dir, pattern, &mut |walk, name, kind| {
                if pattern.is_match(name) {
                    walk.enter(&dir.join(name), kind, rest, ancestors);
                }
            }),
            PathSegment::Recursive => {
                let Ok(metadata) = platform::fs::stat(dir) else { return };
                let current = (metadata.dev(), metadata.ino());
                if ancestors.contains(&current) {
                    return;
                }
                ancestors.push(current);
                if !rest.is_empty() {
                    self.walk(dir, rest, &mut Vec::new());
                } else if self.search.includes_directories {
                    self.enter(dir, EntryKind::Unknown, rest, ancestors);
                }
                self.entries(dir, &mut |walk, name, kind| {
                    let path = dir.join(name);
                    if kind == EntryKind::Unknown && path.is_dir() {
                        walk.walk(&path, parts, ancestors);
                    } else if rest.is_empty() {
                        walk.enter(&path, kind, rest, ancestors);
                    }
                });
                ancestors.pop();
            }
        }
    }

    /// Continues the search at `path`.
    fn enter(&mut self, path: &Path, kind: EntryKind, rest: &[PathSegment], ancestors: &mut Vec<(u64, u64)>) {
        if !rest.is_empty() {
            return self.walk(path, rest, ancestors);
        }
        let FileSearch { exclude, includes_directories, .. } = self.search;
        let max_age = self.max_age;
        if self.match_count >= MAX_FILES || exclude.as_ref().is_some_and(|exclude| exclude.matches(path)) {
            return;
        }
        if kind == EntryKind::Unknown || !max_age.is_zero() {
            // A file without a modification time counts as new.
            let age = |metadata: &fs::Metadata| metadata.modified().ok()?.elapsed().ok();
            match fs::metadata(path) {
                Ok(metadata) if !metadata.is_file() && !includes_directories => return,
                Ok(metadata) if !max_age.is_zero() && age(&metadata) > Some(max_age) => {
                    return (self.ignore)(path, metadata.len());
                }
                Ok(_) => {}
                Err(error) => return self.record_error(path, &error),
            }
        }
        self.match_count += 1;
        (self.visit)(path);
    }

    /// Visits at least those names in a directory that match `pattern`.
    fn candidates(
        &mut self,
        dir: &Path,
        pattern: &NamePattern,
        visit: &mut dyn FnMut(&mut Self, &str, EntryKind),
    ) {
        let Some(listing) = self.listings.get(dir) else {
            let counts = self.entries(dir, visit);
            return self.listings.record_visit(dir, counts);
        };

        for (name, kind) in listing.candidates(pattern) {
            visit(self, name, *kind);
        }
        self.record_skipped_names(dir, listing.counts);
    }

    /// Visits the names in a directory, each with its kind.
    fn entries(&mut self, dir: &Path, visit: &mut dyn FnMut(&mut Self, &str, EntryKind)) -> NameCounts {
        if let Some(listing) = self.listings.cached(dir) {
            return visit_listing(&listing, &mut |name, kind| visit(self, name, kind));
        }

        let result = read_directory(dir, &mut |name, kind| visit(self, name, kind));
        let counts = result.inspect_err(|error| self.record_error(dir, error)).unwrap_or_default();

        self.record_skipped_names(dir, counts);
        counts
    }

    fn record_skipped_names(&mut self, dir: &Path, NameCounts { non_utf8, .. }: NameCounts) {
        if non_utf8 > 0 && self.errors.len() < MAX_ERRORS {
            self.errors
                .push(format!("{}: skipped {non_utf8} names that are not valid UTF-8", dir.display()).into());
        }
    }

    fn record_error(&mut self, path: &Path, error: &io::Error) {
        let is_missing = matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory);
        if !is_missing && self.errors.len() < MAX_ERRORS {
            self.errors.push(ErrorKind::of_io(error).error(format!("{}: {error}", path.display())));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn patterns_match_like_doublestar() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        for file in ["a.log", ".b.log", "x/c.log", "x/y/d.log", "x/y/e.txt", "z/[f].log"] {
            fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
            fs::write(root.join(file), "").unwrap();
        }
        std::os::unix::fs::symlink(&root, root.join("x/circle")).unwrap();
        std::os::unix::fs::symlink(root.join("nothing"), root.join("dangling.log")).unwrap();
        let find = |pattern: &str| -> Vec<String> {
            let search =
                FileSearch::new(&format!("{}/{pattern}", root.display()), "", Duration::ZERO).unwrap();
            let matches = search.find();
            assert!(matches.errors.is_empty(), "{matches:?}");
            assert!(matches.files.iter().all(|path| search.pattern.matches(path)), "{pattern}: {matches:?}");
            let relative = |path: &PathBuf| path.strip_prefix(&root).unwrap().display().to_string();
            matches.files.iter().map(relative).filter(|path| !path.contains("circle")).collect()
        };
        assert_eq!(find("*.log"), [".b.log", "a.log"]);
        assert_eq!(find("**/*.log"), [".b.log", "a.log", "x/c.log", "x/y/d.log", "z/[f].log"]);
        assert_eq!(find("x/y/.././*.log"), ["x/c.log"]);
        assert_eq!(FileSearch::new("../tail/Cargo.*", "", Duration::ZERO).unwrap().find().files.len(), 1);
        assert_eq!(find("x/**"), ["x/c.log", "x/y/d.log", "x/y/e.txt"]);
        assert_eq!(find("{x/y,z}/*.{log,txt}"), ["x/y/d.log", "x/y/e.txt", "z/[f].log"]);
        assert_eq!(find("[a-c].lo?"), ["a.log"]);
        assert_eq!(find("z/\\[f\\].log"), ["z/[f].log"]);
        assert_eq!(find("a.log"), ["a.log"]);
        assert_eq!(find("a.log/*"), [""; 0]);
        assert_eq!(find("missing/*/x"), [""; 0]);
    }

    #[test]
    fn excluded_and_old_files_are_skipped() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        for name in ["a.log", "b.log", "c.log.gz", "old.log"] {
            fs::write(path(name), "").unwrap();
        }
        let old = std::time::SystemTime::now() - Duration::from_secs(100);
        fs::File::open(path("old.log")).unwrap().set_modified(old).unwrap();
        let [all_pattern, compressed] = ["*", "*.{gz,zip}"].map(|name| path(name).display().to_string());
        let find = |exclude: &str, max_age| {
            let matches =
                FileSearch::new(&all_pattern, exclude, Duration::from_secs(max_age)).unwrap().find();
            matches.files.len()
        };
        assert_eq!([find("", 0), find(&compressed, 0), find(&compressed, 50), find("", 500)], [4, 3, 2, 4]);
    }

    #[test]
    fn exclusion_with_leading_stars_applies_in_any_directory() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["app.log", "debug.log", "trace.log"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let pattern = dir.path().join("*.log").display().to_string();
        for (exclude, expected) in [("**/debug.log", 2), ("{**/debug.log,**/t*}", 1), ("debug.log", 3)] {
            let matches = FileSearch::new(&pattern, exclude, Duration::ZERO).unwrap().find();
            assert_eq!(matches.files.len(), expected, "{exclude}");
        }
    }

    #[test]
    fn working_directory_does_not_match_an_exclusion() {
        let current = std::env::current_dir().unwrap();
        let exclude = format!("**/{}/**", current.file_name().unwrap().to_str().unwrap());
        let count = |exclude: &str| {
            FileSearch::new("Cargo.toml", exclude, Duration::ZERO).unwrap().find().files.len()
        };
        assert_eq!([count(&exclude), count("**/*.toml")], [1, 0]);
    }

    #[test]
    fn windows_patterns_are_converted_to_slashes() {
        for (pattern, expected) in [
            (r"C:\logs\{a,b}\*.log", "C:/logs/{a,b}/*.log"),
            (r"\\server\share/**\*.log", "//server/share/**/*.log"),
            (r"\\?\C:\logs\?.log", "C:/logs/?.log"),
            (r"\\?\UNC\server\share\a.log", "//server/share/a.log"),
        ] {
            assert_eq!(normalize_windows(pattern), expected);
        }
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        assert!(Glob::new("/a/{b").unwrap_err().contains("unclosed {"));
        assert!(Glob::new("/a/[b").unwrap_err().contains("/a/[b"));
        assert!(Glob::new(&"{a,b}".repeat(20)).unwrap_err().contains("too many"));
    }

    proptest! {
        #[test]
        fn arbitrary_patterns_do_not_panic(pattern in "[a/*?{},\\[\\]\\\\!-]{0,20}", path in "/[a/]{0,8}") {
            if let Ok(glob) = Glob::new(&pattern) {
                let _ = glob.matches(Path::new(&path));
            }
        }
    }
}
