//! The results, errors and findings of loading a configuration.

use component::ErrorKind;
use syntax::{Diagnostic, Diagnostics, Severity, Sources};

use crate::source::SourceError;

/// The `color` argument for text that is not written to a terminal.
const NO_COLOR: bool = false;

/// The result of a successful load.
#[derive(Clone, Debug, Default)]
pub struct LoadReport {
    /// Problems that did not prevent the load.
    pub warnings: Findings,
    /// How many components the configuration has.
    pub components: usize,
}

/// An error from loading a configuration.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The configuration could not be read. The previous one keeps running.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// The configuration is invalid, or one of its changes cannot run. The previous one keeps running.
    #[error("{0}")]
    Rejected(Findings),
    /// The configuration is running, but a module or the `http` block keeps its last good version, or a
    /// component has yet to apply its arguments.
    #[error("{0}")]
    Degraded(Findings),
    /// A changed file no longer has any components, as can happen after a full disk or a failed template. The
    /// previous configuration keeps running.
    #[error("{file} no longer has any components; if this is intended, send SIGHUP or POST /-/reload")]
    Emptied {
        /// The name of the file.
        file: String,
    },
    /// A reload was requested before any load.
    #[error("no configuration has been loaded yet")]
    NothingLoaded,
    /// The controller was shut down.
    #[error("the controller was shut down")]
    Stopped,
}

/// Diagnostics with their source texts. `Display` shows the first one, and [`Findings::render`] shows all.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The diagnostics, in display order.
    pub diagnostics: Diagnostics,
    /// The source texts that the diagnostics refer to.
    pub sources: Sources,
}

impl Findings {
    /// Renders every finding with a source excerpt. Returns an empty string if there are none.
    #[must_use]
    pub fn render(&self, color: bool) -> String {
        self.diagnostics.render(&self.sources, color)
    }

    /// Returns the text of [`Self::render`] without color.
    #[must_use]
    pub fn render_plain(&self) -> String {
        self.render(NO_COLOR)
    }
}

/// Writes a diagnostic as one log record, at the level that corresponds to its severity.
pub fn log_diagnostic(diagnostic: &Diagnostic) {
    let text = diagnostic.to_string();
    let help = diagnostic.help.as_deref();

    match diagnostic.severity {
        Severity::Error => tracing::error!(error = text, help, "configuration error"),
        Severity::Warning => tracing::warn!(warning = text, help, "configuration warning"),
        Severity::Note => tracing::info!(note = text, help, "configuration note"),
    }
}

/// Logs the warnings about a configuration that a reload has applied, with or without errors. `trigger` is
/// the signal or HTTP path that triggered the reload.
pub fn log_reload_warnings(outcome: &Result<LoadReport, LoadError>, config: &str, trigger: Option<&str>) {
    let (Ok(LoadReport { warnings: findings, .. }) | Err(LoadError::Degraded(findings))) = outcome else {
        return;
    };

    for warning in findings.diagnostics.iter().filter(|found| found.severity != Severity::Error) {
        let help = warning.help.as_deref();
        tracing::warn!(trigger, config, warning = warning.to_string(), help, "configuration warning");
    }
}

/// Formats the first error, or the first warning if there are no errors, and the number of other findings.
impl std::fmt::Display for Findings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (mut errors_first, warnings) = self.diagnostics.clone().split();
        errors_first.extend(warnings);
        errors_first.fmt(f)
    }
}

impl LoadError {
    /// Renders the error for a terminal, with a source excerpt for each finding.
    #[must_use]
    pub fn render(&self, color: bool) -> String {
        match self {
            Self::Rejected(findings) | Self::Degraded(findings) => findings.render(color),
            other => format!("Error: {other}\n"),
        }
    }

    /// Returns the text of [`Self::render`] without color.
    #[must_use]
    pub fn render_plain(&self) -> String {
        self.render(NO_COLOR)
    }

    /// Returns the kind of the run-time error that made the load fail, if one did.
    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            Self::Source(error) => error.kind(),
            Self::Rejected(findings) | Self::Degraded(findings) => findings.diagnostics.error_kind(),
            Self::Emptied { .. } | Self::NothingLoaded | Self::Stopped => ErrorKind::Other,
        }
    }

    /// Whether the new configuration is running despite the error.
    #[must_use]
    pub const fn is_applied(&self) -> bool {
        matches!(self, Self::Degraded(_))
    }
}
