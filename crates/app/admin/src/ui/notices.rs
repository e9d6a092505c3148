//! Lists the settings that have no effect, on the overview and on component pages.

use node_state::numbers::count;
use runtime::Notice;
use syntax::{Diagnostic, Diagnostics, Severity};

use super::page::{self, Inline, Line, Part};

/// The maximum number of listed settings. `collector validate` prints all of them.
const MAX_NOTICES: usize = 20;

/// Returns the section of a component's page, or `None` if all its settings take effect.
pub(super) fn component_section(notices: &Diagnostics) -> Option<Part> {
    section(notices.iter().map(|diagnostic| (diagnostic, None)).collect())
}

/// Returns the section of the overview, or `None` if all settings take effect.
pub(super) fn overview_section(notices: &[Notice]) -> Option<Part> {
    let subject = |notice: &Notice| {
        if notice.is_component { page::component(&notice.id) } else { Inline::Code(notice.id.to_string()) }
    };
    section(notices.iter().map(|notice| (&notice.diagnostic, Some(subject(notice)))).collect())
}

/// Returns the overview's headline hint, or `None` if there are only notes, which need no action.
pub(super) fn hint(notices: &[Notice]) -> Option<Line> {
    let warnings = notices.iter().filter(|notice| notice.diagnostic.severity == Severity::Warning).count();
    let settings = count(warnings, "setting");
    (warnings > 0)
        .then(|| page::text(format!("The configuration has {settings} without the intended effect.")))
}

/// Lists warnings before notes, each with an optional subject.
fn section(mut entries: Vec<(&Diagnostic, Option<Inline>)>) -> Option<Part> {
    if entries.is_empty() {
        return None;
    }
    entries.sort_by_key(|(diagnostic, _)| diagnostic.severity == Severity::Note);
    let omitted = entries.len().saturating_sub(MAX_NOTICES);
    let mut rows: Vec<(String, Line)> =
        entries.into_iter().take(MAX_NOTICES).map(|(diagnostic, subject)| row(diagnostic, subject)).collect();
    if omitted > 0 {
        rows.push((format!("{omitted} more"), page::text("Run collector validate to list all of them.")));
    }
    Some(Part::Section("Settings without effect", vec![Part::List("notices", rows)]))
}

fn row(diagnostic: &Diagnostic, subject: Option<Inline>) -> (String, Line) {
    let mut line = Line::new();
    if let Some(subject) = subject {
        line.extend([subject, Inline::Text(", ".to_owned())]);
    }
    line.push(Inline::Code(format!("{}:{}", diagnostic.file, diagnostic.start().line)));
    line.push(Inline::Text(format!(": {}", diagnostic.message)));
    line.extend(
        diagnostic.help.iter().map(|help| Inline::Muted(format!(" ({})", help.trim_end_matches('.')))),
    );
    let severity = if diagnostic.severity == Severity::Note { "Note" } else { "Warning" };
    (severity.to_owned(), line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_listed_first_and_hinted_at() {
        let notice = |severity| Notice {
            id: "tracing".into(),
            is_component: false,
            diagnostic: Diagnostic {
                severity,
                ..Diagnostic::warning(&"f".into(), syntax::Span::default(), "m")
            },
        };
        let notices = [notice(Severity::Note), notice(Severity::Warning)];
        assert!(overview_section(&[]).is_none());
        assert!(hint(&notices[..1]).is_none() && hint(&notices).is_some());
        let Some(Part::Section(_, parts)) = overview_section(&notices) else { panic!("no section") };
        let [Part::List(_, rows)] = parts.as_slice() else { panic!("no list") };
        assert_eq!(
            rows.iter().map(|(severity, _)| severity.as_str()).collect::<Vec<_>>(),
            ["Warning", "Note"]
        );
    }
}
