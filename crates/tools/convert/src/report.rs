//! The errors and warnings of a conversion, located in the user's own files.

use runtime::OriginalLine;

use crate::catalog::{Catalog, Families};
use crate::origins::Origins;
use crate::unmapped::{self, Treatment};
use crate::yaml::{Node, Section, Value};

/// The advice for a setting that the converter does not know.
pub(crate) const NO_EQUIVALENT: &str = "the collector has no equivalent, so check its spelling or remove it";

/// The errors and warnings of a conversion.
pub struct Report {
    /// The components that the result is checked against.
    pub(crate) catalog: Catalog,
    pub(crate) lines: Vec<String>,
    has_errors: bool,
    /// The included files in order. Their lines are numbered as if they followed the main file.
    included_files: Vec<IncludedFile>,
    /// The source lines of the written blocks.
    pub(crate) origins: Origins,
}

struct IncludedFile {
    name: String,
    /// The number of lines in the files before it.
    preceding_lines: usize,
}

impl Report {
    /// Creates an empty report for a conversion to the components of `families`.
    pub fn new(families: Families) -> Self {
        Self {
            catalog: Catalog(families),
            lines: Vec::new(),
            has_errors: false,
            included_files: Vec::new(),
            origins: Origins::default(),
        }
    }

    /// Returns the errors and warnings in the order in which they were found. Each starts with `(Error)`,
    /// `(Warning: changes data)` or `(Warning)`.
    pub fn lines(&self) -> &[String] {
        &self.lines
    }

    /// Returns whether a setting cannot be honored.
    pub const fn has_errors(&self) -> bool {
        self.has_errors
    }

    /// Attributes the line numbers above `preceding_lines` to an included file.
    pub(crate) fn add_included_file(&mut self, name: String, preceding_lines: usize) {
        self.included_files.push(IncludedFile { name, preceding_lines });
    }

    /// Returns the line of the user's files that each line of the conversion's `result` comes from.
    pub fn origins_of(&self, result: &str) -> Vec<OriginalLine> {
        self.origins.by_line(result).into_iter().map(|line| self.original_line(line)).collect()
    }

    fn original_line(&self, line: usize) -> OriginalLine {
        let file = self.included_files.iter().rfind(|file| file.preceding_lines < line);
        let line = line - file.map_or(0, |file| file.preceding_lines);

        OriginalLine {
            included_file: file.map(|file| file.name.as_str().into()),
            line: u32::try_from(line).unwrap_or(0),
        }
    }

    /// Prefixes a message with its location. Line 0 is unknown.
    fn locate(&self, line: usize, message: &str) -> String {
        match self.original_line(line) {
            OriginalLine { included_file: Some(file), line } => format!("{file}: line {line}: {message}"),
            OriginalLine { line: 0, .. } => message.to_owned(),
            OriginalLine { line, .. } => format!("line {line}: {message}"),
        }
    }

    /// Reports a setting that no argument corresponds to. It is an error unless it is known to be harmless.
    pub(crate) fn unsupported(&mut self, setting: &str, line: usize) {
        match unmapped::treatment(setting) {
            Some(Treatment::Omit(reason)) => self.warn_omitted(setting, line, reason),
            Some(Treatment::Reject(advice)) => self.reject(setting, line, advice),
            None => self.reject(setting, line, NO_EQUIVALENT),
        }
    }

    /// Reports a setting that cannot be honored, with the reason or an alternative.
    pub(crate) fn reject(&mut self, setting: &str, line: usize, advice: &str) {
        self.error_at(line, &format!("{setting} cannot be converted; {advice}"));
    }

    /// Reports the unconsumed keys of a section.
    pub(crate) fn unsupported_keys(&mut self, location: &str, unsupported_keys: Section) {
        for (key, node) in unsupported_keys.0 {
            self.unsupported_key(location, &key, &node);
        }
    }

    /// Reports an unconsumed key, unless it sets nothing.
    pub(crate) fn unsupported_key(&mut self, location: &str, key: &str, node: &Node) {
        if !node.is_null() {
            self.unsupported(format!("{location} {key}").trim_start(), node.line);
        } else if let Some((name, _)) = key.split_once(':') {
            // YAML reads `{password:text}` as a key without a value. The text may be a secret.
            self.reject(format!("{location} {name}").trim_start(), node.line, "add a space after its colon");
        }
    }

    /// Removes unsupported keys, and reports each with its replacement.
    pub(crate) fn suggest_replacements(
        &mut self,
        location: &str,
        section: &mut Section,
        replacements: &[(&str, &str)],
    ) {
        for (key, replacement) in replacements {
            let Some(node) = section.take(key) else { continue };
            self.reject(format!("{location} {key}").trim_start(), node.line, replacement);
        }
    }

    /// Removes keys that do not affect the data, with a warning.
    pub(crate) fn ignore_keys(&mut self, location: &str, section: &mut Section, keys: &[&str]) {
        for (key, node) in section.take_all(keys).0 {
            self.warn_omitted(&format!("{location} {key}"), node.line, "it would have no effect");
        }
    }

    /// Returns a node as a section, and reports an error if it is not a mapping.
    pub(crate) fn section(&mut self, location: &str, node: Node) -> Section {
        if node.as_expression().is_some() {
            let advice =
                "it determines the structure of the result, so replace the substitution with its content";
            self.reject(location, node.line, advice);
        } else if !matches!(node.value, Value::Map(_)) && !node.is_null() {
            self.reject(location, node.line, "it must be a mapping");
        }

        node.section()
    }

    /// Removes and returns a nested section, and reports an error if it is not a mapping.
    pub(crate) fn take_section(&mut self, location: &str, parent: &mut Section, key: &str) -> Section {
        match parent.take(key) {
            Some(node) => self.section(format!("{location} {key}").trim_start(), node),
            None => Section::default(),
        }
    }

    /// Returns the text of a value that must be known during the conversion, or reports an error.
    pub(crate) fn literal(&mut self, setting: &str, node: Node) -> Option<String> {
        let line = node.line;
        let text = node.text();
        if text.is_none() {
            self.reject(setting, line, "it must be a literal value, without a substitution");
        }
        text
    }

    /// Reports an error: the result does not behave like the source.
    pub(crate) fn error(&mut self, text: String) {
        self.has_errors = true;
        self.add(format!("(Error) {text}"));
    }

    /// Reports an error at a line.
    pub(crate) fn error_at(&mut self, line: usize, message: &str) {
        self.error(self.locate(line, message));
    }

    /// Warns about an omitted setting that does not affect the data, and names the alternative.
    pub(crate) fn warn_omitted(&mut self, setting: &str, line: usize, alternative: &str) {
        self.warn_at(line, &format!("{setting} is omitted: {alternative}"));
    }

    /// Suggests a manual addition where the output behaves differently than the source.
    pub(crate) fn suggest_addition(&mut self, line: usize, difference: &str, location: &str, addition: &str) {
        let message = format!("{difference}: to keep the original behavior, give {location} `{addition}`");
        self.warn_data_change(line, &message);
    }

    /// Warns that the result can send other data than the source.
    pub(crate) fn warn_data_change(&mut self, line: usize, message: &str) {
        self.add(format!("(Warning: changes data) {}", self.locate(line, message)));
    }

    /// Warns at a line about a difference that does not affect the data.
    pub(crate) fn warn_at(&mut self, line: usize, message: &str) {
        self.warn(&self.locate(line, message));
    }

    /// Warns about a difference that does not affect the data.
    pub(crate) fn warn(&mut self, text: &str) {
        self.add(format!("(Warning) {text}"));
    }

    fn add(&mut self, line: String) {
        if !self.lines.contains(&line) {
            self.lines.push(line);
        }
    }
}
