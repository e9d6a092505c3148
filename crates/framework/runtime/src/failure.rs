//! The failure of a block during a load, and how several are reported.

use std::sync::Arc;

use syntax::{Diagnostic, Diagnostics, Severity};

use crate::graph::Node;
use crate::plan::FindingCollector;

/// The step at which a block has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailedStep {
    /// Its arguments are invalid.
    Arguments,
    /// It references a component that was not built. The cause is reported for that component.
    Dependency,
    /// Its component could not be built.
    Build,
    /// Its running component rejected the arguments, or failed.
    Update,
    /// Its running component has not processed the arguments in time.
    Confirmation,
}

/// A block that does not run with the arguments that it has in the configuration.
pub(crate) struct Failure {
    pub node: Arc<Node>,
    pub step: FailedStep,
    /// The message for health and logs.
    pub reason: String,
    /// Only warnings if a variable is unset, and possibly empty for [`FailedStep::Dependency`].
    pub findings: Diagnostics,
}

/// Returns the findings of `failures`. `severity` can replace that of a failure's findings.
pub(crate) fn report<'a>(
    failures: impl IntoIterator<Item = &'a Failure>,
    severity: impl Fn(&Failure) -> Option<Severity>,
) -> Diagnostics {
    let mut collector = FindingCollector::default();
    for failure in failures {
        let severity = severity(failure);
        let findings = failure.findings.iter().cloned();
        collector.add(
            &failure.node.scope,
            findings.map(|found| Diagnostic { severity: severity.unwrap_or(found.severity), ..found }),
        );
    }
    collector.finish()
}
