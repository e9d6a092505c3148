//! Maps positions in the result of a conversion to the lines of the user's own files.

use std::sync::Arc;

use syntax::{Diagnostic, Diagnostics, Position, Span};

/// A line of a file in another program's format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OriginalLine {
    /// The name of an included file, or `None` for the converted file itself.
    pub included_file: Option<Arc<str>>,
    /// The 1-based line, or 0 if it is unknown.
    pub line: u32,
}

/// The origin of each line of a converted file. The default maps nothing.
#[derive(Debug, Default)]
pub(crate) struct SourceMap(Option<ConvertedFile>);

#[derive(Debug)]
struct ConvertedFile {
    original_name: Arc<str>,
    generated_name: String,
    lines: Vec<OriginalLine>,
}

/// Returns the name of a file's conversion. It differs from the file's own name, so that a generated line is
/// never cited or quoted as one of the user's.
pub(crate) fn generated_name(original_name: &str) -> String {
    format!("{original_name} (converted)")
}

impl SourceMap {
    /// Creates a map from the origin of each generated line.
    pub fn new(original_name: &str, lines: Vec<OriginalLine>) -> Self {
        let generated_name = generated_name(original_name);

        Self(Some(ConvertedFile { original_name: original_name.into(), generated_name, lines }))
    }

    /// Returns the user's file and line for a generated line, or `None` if `file` is not generated.
    pub fn locate(&self, file: &str, line: u32) -> Option<(Arc<str>, u32)> {
        let converted = self.0.as_ref().filter(|converted| converted.generated_name == file)?;

        let origin = line.checked_sub(1).and_then(|index| converted.lines.get(index as usize));
        let OriginalLine { included_file, line } = origin.cloned().unwrap_or_default();
        Some((included_file.unwrap_or_else(|| converted.original_name.clone()), line))
    }

    /// Moves a diagnostic about generated text to the user's line, and returns any other unchanged.
    pub fn relocate(&self, diagnostic: Diagnostic) -> Diagnostic {
        let Some((file, line)) = self.locate(&diagnostic.file, diagnostic.start().line) else {
            return diagnostic;
        };

        // The generated offset stays, because it orders diagnostics and distinguishes them across reloads.
        let start = Position { line, column: 1, ..diagnostic.start() };
        Diagnostic { file, span: Span::empty(start), fix: None, ..diagnostic }
    }

    /// Applies [`Self::relocate`] to each diagnostic.
    pub fn relocate_all(&self, diagnostics: Diagnostics) -> Diagnostics {
        diagnostics.into_iter().map(|diagnostic| self.relocate(diagnostic)).collect()
    }
}
