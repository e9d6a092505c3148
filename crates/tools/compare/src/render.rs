//! The text form of a report.

use std::fmt::{self, Display, Formatter};

use crate::agent::Reference;
use crate::coverage::NotCompared;
use crate::diff::{Difference, Example, Report, Summary};
use crate::record::Record;

/// Longer text is cut off. The JSON output has all of it.
const MAX_CHARACTERS: usize = 300;

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.write_summary(f)?;

        if self.equal {
            writeln!(f, "\nNo differences.")?;
        }
        for difference in &self.differences {
            writeln!(f)?;
            difference.write(f, self.reference)?;
        }

        if !self.not_compared.is_empty() {
            writeln!(f, "\nNot compared:")?;
        }
        for gap in &self.not_compared {
            writeln!(f, "  {gap}")?;
        }

        if !self.warnings.is_empty() {
            writeln!(f)?;
        }
        for warning in &self.warnings {
            writeln!(f, "Warning: {}", warning.replace(char::is_control, " "))?;
        }
        Ok(())
    }
}

impl Report {
    fn write_summary(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let heading = format!("ONLY {}", self.reference.to_uppercase());
        let width = heading.len() + 2;
        writeln!(
            f,
            "{:<12}{:>10}{:>11}{heading:>width$}{:>16}",
            "KIND", "EQUAL", "DIFFERENT", "ONLY COLLECTOR"
        )?;

        for (kind, Summary { equal, different, only_alloy, only_collector }) in &self.summary {
            writeln!(f, "{kind:<12}{equal:>10}{different:>11}{only_alloy:>width$}{only_collector:>16}")?;
        }
        Ok(())
    }
}

impl Display for NotCompared {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.description, self.count)?;
        if self.examples.is_empty() {
            return Ok(());
        }

        let examples: Vec<String> = self.examples.iter().map(|name| quoted(name)).collect();
        write!(f, ", such as {}", examples.join(", "))
    }
}

impl Display for Difference {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.write(f, Reference::Alloy.name())
    }
}

impl Difference {
    /// Writes the difference between the program named `reference` and the collector.
    fn write(&self, f: &mut Formatter<'_>, reference: &str) -> fmt::Result {
        let Self { kind, count, fields, .. } = self;
        match self.status {
            "only_alloy" => writeln!(f, "{kind}: {count} only from {reference}")?,
            "only_collector" => writeln!(f, "{kind}: {count} only from the collector")?,
            _ => writeln!(f, "{kind}: {count} with different {}", fields.join(", ").escape_debug())?,
        }

        for example in &self.examples {
            if let Some(record) = example.record() {
                writeln!(f, "  {record}")?;
            }

            let Example { alloy: Some(first), collector: Some(second) } = example else { continue };
            for field in fields {
                let [first, second] = [first, second].map(|record| field_text(record, field));
                writeln!(f, "    {}: {reference} {first}, collector {second}", field.escape_debug())?;
            }
        }
        Ok(())
    }
}

fn field_text(record: &Record, field: &str) -> String {
    match record.fields.get(field) {
        Some(value) => quoted(value),
        None if field == "name" => quoted(&record.name),
        None => "(absent)".to_owned(),
    }
}

impl Display for Record {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let fields =
            self.fields.iter().map(|(name, value)| format!("{}={}", name.escape_debug(), quoted(value)));
        write!(f, "{} {{{}}}", quoted(&self.name), fields.collect::<Vec<_>>().join(", "))
    }
}

/// Quotes text, so that control characters in the data cannot affect the terminal.
fn quoted(text: &str) -> String {
    match text.char_indices().nth(MAX_CHARACTERS) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Counts;

    #[test]
    fn warnings_follow_the_result() {
        let mut report = Report::new(&Counts::new(), &Counts::new(), 3);
        report.warnings.push("a\u{1b}b".to_owned());
        assert!(report.to_string().ends_with("No differences.\n\nWarning: a b\n"), "{report}");
    }

    #[test]
    fn report_shows_both_values_and_escapes_control_characters() {
        let line = Record::new("log line", "\u{1b}[2J");
        let report =
            Report::new(&[(line.clone().with("labels[job]", "a"), 2)].into(), &[(line, 2)].into(), 3);
        let text = report.to_string();
        assert!(text.contains("log line: 2 with different labels[job]"), "{text}");
        assert!(
            text.contains("labels[job]: Alloy \"a\", collector (absent)") && !text.contains('\u{1b}'),
            "{text}"
        );
    }
}
