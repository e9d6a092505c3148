//! Collects findings, and reports a finding only once if it recurs in several instances of a module.

use std::collections::HashMap;
use std::sync::Arc;

use syntax::{Diagnostic, Diagnostics};

use crate::module::Module;

/// The file, offset and message that identify a finding.
type FindingKey = (Arc<str>, u32, String);

/// Collects findings.
#[derive(Default)]
pub(crate) struct FindingCollector {
    findings: Vec<Finding>,
    index_by_key: HashMap<FindingKey, usize>,
}

struct Finding {
    diagnostic: Diagnostic,
    /// A description of the first module instance with this finding.
    first_location: Option<String>,
    /// The number of module instances with this finding.
    occurrences: usize,
}

impl FindingCollector {
    /// Adds the findings for a block in `module`.
    pub fn add(&mut self, module: &Module, findings: impl IntoIterator<Item = Diagnostic>) {
        for diagnostic in findings {
            let offset = diagnostic.span.start.offset;
            let key = (diagnostic.file.clone(), offset, diagnostic.message.clone());
            let existing = self.index_by_key.get(&key).and_then(|index| self.findings.get_mut(*index));
            match existing {
                Some(existing) => existing.occurrences += 1,
                None => {
                    self.index_by_key.insert(key, self.findings.len());
                    self.findings.push(Finding {
                        diagnostic,
                        first_location: module.location(),
                        occurrences: 1,
                    });
                }
            }
        }
    }

    /// Returns the number of findings added, including duplicates.
    pub fn count(&self) -> usize {
        self.findings.iter().map(|finding| finding.occurrences).sum()
    }

    pub fn has_errors(&self) -> bool {
        self.findings.iter().any(|finding| finding.diagnostic.severity == syntax::Severity::Error)
    }

    /// Returns all findings sorted by position. Findings in modules state where the module is used.
    pub fn finish(self) -> Diagnostics {
        let with_location = |Finding { mut diagnostic, first_location, occurrences }: Finding| {
            match (first_location, occurrences) {
                (Some(first_location), 1) => diagnostic.message += &format!(" ({first_location})"),
                (Some(first_location), occurrences) => {
                    diagnostic.message += &format!(" ({first_location}, and {} more)", occurrences - 1);
                }
                (None, _) => {}
            }
            diagnostic
        };
        let mut findings: Diagnostics = self.findings.into_iter().map(with_location).collect();
        findings.sort_by_position();
        findings
    }
}
