//! Diagnostics for configurations, each with a location, a message and optional help. `excerpt` renders the
//! source excerpts.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use error_kind::{ClassifiedError, ErrorKind, Mistake};

use crate::fix::Fix;
use crate::position::{Position, Span};

/// The severity of a diagnostic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// The configuration needs no change, but part of it has no effect.
    Note,
    /// The configuration loads but should be changed.
    Warning,
    /// The configuration does not load.
    Error,
}

impl Severity {
    /// Returns `note`, `warning` or `error`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Note => "note",
            Self::Warning => "warning",
            Self::Error => "error",
        }
    }
}

/// An error, warning or note about source text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// The severity of a diagnostic.
    pub severity: Severity,
    /// The file name, or empty if the value has no source.
    pub file: Arc<str>,
    /// The offending text. A start on line 0 means that there is no location.
    pub span: Span,
    /// The cause, in the terms of the configuration.
    pub message: String,
    /// The remedy, with the corrected text if that is known and not secret.
    pub help: Option<String>,
    /// The edits that carry out `help`, if they are known.
    pub fix: Option<Fix>,
    /// The kind of the error that the message reports, such as a file that cannot be read or a [`Mistake`].
    pub error_kind: ErrorKind,
    /// The name of the required attribute or block, if the message reports that it is missing.
    pub missing_field: Option<Box<str>>,
}

impl Diagnostic {
    /// An error.
    pub fn error(file: &Arc<str>, span: Span, message: impl Into<String>) -> Self {
        let message = message.into();
        Self {
            severity: Severity::Error,
            file: file.clone(),
            span,
            message,
            help: None,
            fix: None,
            error_kind: ErrorKind::Other,
            missing_field: None,
        }
    }

    /// Creates an error that reports a run-time error and keeps its kind.
    pub fn caused_by(file: &Arc<str>, span: Span, cause: ClassifiedError) -> Self {
        Self { error_kind: cause.kind, ..Self::error(file, span, cause.message) }
    }

    /// A warning.
    pub fn warning(file: &Arc<str>, span: Span, message: impl Into<String>) -> Self {
        Self { severity: Severity::Warning, ..Self::error(file, span, message) }
    }

    /// Sets the help text.
    #[must_use]
    pub fn with_help(mut self, help: Option<impl Into<String>>) -> Self {
        self.help = help.map(Into::into);
        self
    }

    /// Sets the help text, unless there already is one.
    #[must_use]
    pub fn or_help(mut self, help: impl FnOnce() -> String) -> Self {
        self.help.get_or_insert_with(help);
        self
    }

    /// Sets the mistake that the message reports. Does nothing without one.
    #[must_use]
    pub fn with_mistake(mut self, mistake: impl Into<Option<Mistake>>) -> Self {
        if let Some(mistake) = mistake.into() {
            self.error_kind = ErrorKind::Configuration(mistake);
        }
        self
    }

    /// Returns the mistake that the message reports, if it has a specific correction.
    #[must_use]
    pub const fn mistake(&self) -> Option<Mistake> {
        match self.error_kind {
            ErrorKind::Configuration(mistake) => Some(mistake),
            _ => None,
        }
    }

    /// Sets the fix.
    #[must_use]
    pub fn with_fix(mut self, fix: Fix) -> Self {
        self.fix = Some(fix);
        self
    }

    /// Proposes to replace `span` with `text`, as both the help and the fix. Does nothing without a text.
    #[must_use]
    pub fn with_replacement(self, span: Span, text: Option<&str>) -> Self {
        let Some(text) = text else { return self };
        let help = format!("did you mean `{}`?", crate::mask::masked(text));
        self.with_help(Some(help)).with_fix(Fix::replace(span, text))
    }

    /// The first byte of the offending text.
    #[must_use]
    pub fn start(&self) -> Position {
        self.span.start
    }
}

/// Formats as `file:line:col: message`, omitting unknown parts.
impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.location_prefix(), self.message)
    }
}

impl Diagnostic {
    fn location_prefix(&self) -> String {
        match (self.file.is_empty(), self.span.start.line) {
            (true, 0) => String::new(),
            (false, 0) => format!("{}: ", self.file),
            (true, _) => format!("{}: ", self.span.start),
            (false, _) => format!("{}:{}: ", self.file, self.span.start),
        }
    }
}

impl std::error::Error for Diagnostic {}

/// A list of diagnostics in display order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diagnostics(Vec<Diagnostic>);

impl Diagnostics {
    /// Creates an empty list.
    #[must_use]
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Appends a diagnostic.
    pub fn push(&mut self, diagnostic: Diagnostic) {
        self.0.push(diagnostic);
    }

    /// Returns the combined kind of the run-time errors that the diagnostics report.
    #[must_use]
    pub fn error_kind(&self) -> ErrorKind {
        ErrorKind::combine(self.0.iter().map(|diagnostic| diagnostic.error_kind))
    }

    /// Returns whether there are no diagnostics.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of diagnostics.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether any diagnostic is an error.
    #[must_use]
    pub fn has_errors(&self) -> bool {
        self.0.iter().any(|diagnostic| diagnostic.severity == Severity::Error)
    }

    /// Iterates over the diagnostics in order.
    pub fn iter(&self) -> std::slice::Iter<'_, Diagnostic> {
        self.0.iter()
    }

    /// Splits into errors and all other diagnostics, each in order.
    #[must_use]
    pub fn split(self) -> (Self, Self) {
        let (errors, warnings) = self.0.into_iter().partition(|d| d.severity == Severity::Error);
        (Self(errors), Self(warnings))
    }

    /// Sorts by position within each file and removes duplicates. Files are ordered by their first
    /// diagnostic.
    pub fn sort_by_position(&mut self) {
        let mut order: BTreeMap<Arc<str>, usize> = BTreeMap::new();
        for diagnostic in &self.0 {
            let next = order.len();
            order.entry(diagnostic.file.clone()).or_insert(next);
        }
        self.0.sort_by_key(|diagnostic| (order.get(&diagnostic.file).copied(), diagnostic.span.start.offset));
        self.0.dedup();
    }

    /// Returns `Ok(value)` if there is no error.
    ///
    /// # Errors
    /// Returns all diagnostics if any of them is an error.
    pub fn into_result<T>(self, value: T) -> Result<T, Self> {
        if self.has_errors() { Err(self) } else { Ok(value) }
    }

    /// Renders every diagnostic with a source excerpt that has one line of context on each side, separated by
    /// blank lines. Files that are not in `sources` get no excerpt.
    #[must_use]
    pub fn render(&self, sources: &Sources, color: bool) -> String {
        crate::excerpt::render(self, sources, color)
    }
}

/// Formats the first diagnostic and the number of others.
impl fmt::Display for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_slice() {
            [] => f.write_str("no errors"),
            [only] => only.fmt(f),
            [first, rest @ ..] => write!(f, "{first} (and {} more diagnostics)", rest.len()),
        }
    }
}

impl std::error::Error for Diagnostics {}

impl From<Diagnostic> for Diagnostics {
    fn from(diagnostic: Diagnostic) -> Self {
        Self(vec![diagnostic])
    }
}

impl Extend<Diagnostic> for Diagnostics {
    fn extend<I: IntoIterator<Item = Diagnostic>>(&mut self, iter: I) {
        self.0.extend(iter);
    }
}

impl FromIterator<Diagnostic> for Diagnostics {
    fn from_iter<I: IntoIterator<Item = Diagnostic>>(iter: I) -> Self {
        Self(iter.into_iter().collect())
    }
}

impl IntoIterator for Diagnostics {
    type Item = Diagnostic;
    type IntoIter = std::vec::IntoIter<Diagnostic>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a> IntoIterator for &'a Diagnostics {
    type Item = &'a Diagnostic;
    type IntoIter = std::slice::Iter<'a, Diagnostic>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

/// Source texts by file name, for rendering excerpts.
#[derive(Clone, Debug, Default)]
pub struct Sources(BTreeMap<Arc<str>, Arc<str>>);

impl Sources {
    /// Creates an empty set.
    #[must_use]
    pub const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Adds or replaces a file's text.
    pub fn insert(&mut self, name: impl Into<Arc<str>>, text: impl Into<Arc<str>>) {
        self.0.insert(name.into(), text.into());
    }

    /// A file's text.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|text| &**text)
    }

    /// All files, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, text)| (&**name, &**text))
    }
}

impl Extend<(Arc<str>, Arc<str>)> for Sources {
    fn extend<I: IntoIterator<Item = (Arc<str>, Arc<str>)>>(&mut self, files: I) {
        self.0.extend(files);
    }
}

impl IntoIterator for Sources {
    type Item = (Arc<str>, Arc<str>);
    type IntoIter = std::collections::btree_map::IntoIter<Arc<str>, Arc<str>>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<N: Into<Arc<str>>, T: Into<Arc<str>>> FromIterator<(N, T)> for Sources {
    fn from_iter<I: IntoIterator<Item = (N, T)>>(iter: I) -> Self {
        Self(iter.into_iter().map(|(name, text)| (name.into(), text.into())).collect())
    }
}
