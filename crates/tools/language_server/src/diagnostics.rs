//! Validates a document, and converts the findings to diagnostics and quick fixes.

use std::collections::HashMap;

use gen_lsp_types::{CodeAction, CodeActionKind, DiagnosticSeverity, Range, Uri, WorkspaceEdit};
use runtime::Isolation;
use syntax::ast::File;
use syntax::{Diagnostic, Severity, Sources};

use crate::Options;
use crate::neighbors::{self, Neighbor};
use crate::text::Text;

/// The file name of the document in messages.
pub(crate) const DOCUMENT_NAME: &str = "this file";
/// The file name of the stubs for its neighbors.
const NEIGHBORS_NAME: &str = "another file";

/// The maximum number of diagnostics for one document.
const MAX_DIAGNOSTICS: usize = 500;

/// The prefixes of the components whose validation is known to depend only on their arguments. Others, such
/// as exporters, may read a configuration file or an environment variable to validate their arguments.
const PURELY_VALIDATED: [&str; 12] = [
    "discovery.kubernetes",
    "discovery.relabel",
    "local.",
    "loki.process",
    "loki.relabel",
    "loki.write",
    "otelcol.processor.batch",
    "otelcol.processor.filter",
    "otelcol.processor.transform",
    "prometheus.relabel",
    "prometheus.remote_write",
    "prometheus.scrape",
];

/// A document as the parser sees it.
pub(crate) struct Parsed {
    pub file: File,
    pub has_syntax_errors: bool,
}

impl Parsed {
    pub fn new(text: &Text) -> Self {
        let (file, diagnostics) = syntax::parse(DOCUMENT_NAME, text.as_str());
        Self { file, has_syntax_errors: diagnostics.has_errors() }
    }
}

/// Returns the findings in a document, errors first.
pub(crate) fn validate(
    text: &Text,
    parsed: &Parsed,
    neighbors: &[&Neighbor],
    options: Options,
) -> Vec<Diagnostic> {
    let files = vec![
        (DOCUMENT_NAME.to_owned(), text.as_str().to_owned()),
        (NEIGHBORS_NAME.to_owned(), neighbors::stubs(neighbors, &parsed.file.body)),
    ];
    let isolation = Isolation { has_pure_validation };

    let mut diagnostics = runtime::validate_isolated(files, options.families, options.stability, isolation);
    if !parsed.has_syntax_errors {
        let sources = Sources::from_iter([(DOCUMENT_NAME, text.as_str())]);
        let neighbors: Vec<&File> = neighbors.iter().map(|neighbor| &neighbor.file).collect();
        diagnostics = config_lint::review_file(diagnostics, &parsed.file, &neighbors).redacted(&sources);
    }

    // A warning without a location is about the whole configuration, such as its having no components. That
    // is normal for a module or a new file.
    let (errors, others) = diagnostics.split();
    let located = others.into_iter().filter(|finding| finding.start().line > 0);
    let own = errors.into_iter().chain(located).filter(|finding| &*finding.file == DOCUMENT_NAME);
    own.take(MAX_DIAGNOSTICS).collect()
}

fn has_pure_validation(component: &str) -> bool {
    PURELY_VALIDATED.iter().any(|prefix| component.starts_with(prefix))
}

/// Converts a finding to the diagnostic of the protocol.
pub(crate) fn to_protocol(finding: &Diagnostic, text: &Text) -> gen_lsp_types::Diagnostic {
    let severity = match finding.severity {
        Severity::Error => DiagnosticSeverity::Error,
        Severity::Warning => DiagnosticSeverity::Warning,
        Severity::Note => DiagnosticSeverity::Hint,
    };
    let message = match &finding.help {
        Some(help) => format!("{}\nhelp: {help}", finding.message),
        None => finding.message.clone(),
    };

    gen_lsp_types::Diagnostic {
        range: text.range(finding.span.range()),
        severity: Some(severity),
        source: Some("collector".to_owned()),
        message: message.into(),
        ..gen_lsp_types::Diagnostic::default()
    }
}

/// Returns the fixes of the findings on the lines of `range`.
pub(crate) fn quick_fixes(findings: &[Diagnostic], text: &Text, uri: &Uri, range: Range) -> Vec<CodeAction> {
    let mut actions = Vec::new();
    for finding in findings {
        let Some(fix) = &finding.fix else { continue };
        let diagnostic = to_protocol(finding, text);
        if diagnostic.range.end.line < range.start.line || diagnostic.range.start.line > range.end.line {
            continue;
        }

        let changes = HashMap::from([(uri.clone(), text.edits(fix))]);
        actions.push(CodeAction {
            title: finding.help.as_ref().unwrap_or(&finding.message).clone(),
            kind: Some(CodeActionKind::QuickFix),
            diagnostics: Some(vec![diagnostic]),
            edit: Some(WorkspaceEdit { changes: Some(changes), ..WorkspaceEdit::default() }),
            is_preferred: Some(true),
            ..CodeAction::default()
        });
    }
    actions
}
