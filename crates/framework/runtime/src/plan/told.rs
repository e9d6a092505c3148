//! Collects findings, and reports a finding only once if it recurs in several instances of a module.

use std::collections::HashMap;
use std::sync::Arc;

use syntax::{Diagnostic, Diagnostics};

use crate::module::Module;

/// The file, offset and message that identify a finding.
type Place = (Arc<str>, u32, String);

/// Collects findings.
#[derive(Default)]
pub(crate) struct Told {
    found: Vec<Finding>,
    places: HashMap<Place, usize>,
}

struct Finding {
    diagnostic: Diagnostic,
    /// A description of the first module instance with this finding.
    used: Option<String>,
    /// The number of module instances with this finding.
    uses: usize,
}

impl Told {
    /// Adds the findings for a block in `module`.
    pub fn add(&mut self, module: &Module, found: impl IntoIterator<Item = Diagnostic>) {
        for diagnostic in found {
            let at = diagnostic.span.start.offset;
            let place = (diagnostic.file.clone(), at, diagnostic.message.clone());
            let known = self.places.get(&place).and_then(|index| self.found.get_mut(*index));
            match known {
                Some(known) => known.uses += 1,
                None => {
                    self.places.insert(place, self.found.len());
                    self.found.push(Finding { diagnostic, used: module.place(), uses: 1 });
                }
            }
        }
    }

    /// Returns the number of findings added, including duplicates.
    pub fn count(&self) -> usize {
        self.found.iter().map(|finding| finding.uses).sum()
    }

    pub fn has_errors(&self) -> bool {
        self.found.iter().any(|finding| finding.diagnostic.severity == syntax::Severity::Error)
    }

    /// Returns all findings sorted by position. Findings in modules state where the module is used.
    pub fn finish(self) -> Diagnostics {
        let in_words = |Finding { mut diagnostic, used, uses }: Finding| {
            match (used, uses) {
                (Some(used), 1) => diagnostic.message += &format!(" ({used})"),
                (Some(used), uses) => {
                    diagnostic.message += &format!(" ({used}, and {} more)", uses - 1);
                }
                (None, _) => {}
            }
            diagnostic
        };
        let mut found: Diagnostics = self.found.into_iter().map(in_words).collect();
        found.sort_by_place();
        found
    }
}
