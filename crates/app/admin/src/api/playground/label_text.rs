//! The text form of an example: one `name="value"` per line, or a series as Prometheus prints it.

use aggregate::Selector;
use model::relabel::{NameScheme, is_valid_label_name};
use model::{Labels, LabelsBuilder};
use syntax::quoted;

/// The number of lines that are read. A Kubernetes pod has about a hundred labels.
const MAX_LINES: usize = 1_000;

/// Formats labels so that [`parse`] reads them back.
pub(crate) fn format(labels: &Labels) -> String {
    labels.iter().map(|(name, value)| format_pair(name, value) + "\n").collect()
}

/// Formats a label as on a metrics page, where a name is quoted only if it must be.
pub(super) fn format_pair(name: &str, value: &str) -> String {
    if is_valid_label_name(name, NameScheme::Legacy) {
        format!("{name}={}", quoted(value))
    } else {
        format!("{}={}", quoted(name), quoted(value))
    }
}

/// Reads labels. Quotes are optional, and a line that is not a label yet is skipped.
pub(super) fn parse(text: &str) -> Labels {
    let mut labels = LabelsBuilder::default();

    for line in text.trim_start_matches('\u{feff}').lines().take(MAX_LINES).map(str::trim) {
        if let Some(series) = parse_series(line) {
            for (name, _, value) in series.matchers() {
                labels.set(name, value);
            }
            continue;
        }

        // A quoted name may contain `=`.
        let name_end = if line.starts_with('"') { line.find("\"=").map(|quote| quote + 1) } else { None };
        let Some(name_end) = name_end.or_else(|| line.find('=')) else { continue };

        let name = unquote(&line[..name_end]);
        if !name.is_empty() {
            labels.set(&name, &unquote(&line[name_end + 1..]));
        }
    }

    labels.build()
}

/// Reads `name{a="b", c="d"} 1`, in which only the labels are required.
fn parse_series(line: &str) -> Option<Selector> {
    let with_braces = line.rfind('}').and_then(|end| Selector::parse(&line[..=end]).ok());
    with_braces.or_else(|| {
        Selector::parse(&format!("{{{line}}}")).ok().filter(|series| series.matchers().count() > 1)
    })
}

fn unquote(text: &str) -> String {
    // Lines that are copied from a configuration end in a comma.
    let text = text.trim().trim_end_matches(',');

    if text.len() > 1 && text.starts_with('"') && text.ends_with('"') {
        String::from_utf8_lossy(&syntax::string_value(text)).into_owned()
    } else {
        text.to_owned()
    }
}
