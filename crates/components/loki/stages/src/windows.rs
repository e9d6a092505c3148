//! `stage.eventlogmessage` and `stage.windowsevent`: parse Windows event messages.

use syntax::Block;

use super::row::Row;
use super::stage::Edit;
use crate::names::{check_names, is_name};

/// Longer section titles are truncated.
const MAX_TITLE_CHARS: usize = 256;

/// Extracts the fields of a Windows event message that has one `name: value` pair per line.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "EventLogMessage::check")]
pub struct EventLogMessage {
    /// Name of the extracted value that contains the event message.
    #[syntax(default = "message".to_owned())]
    pub source: String,
    /// Whether to skip fields whose names are not valid label names. If false, invalid characters are
    /// replaced with `_`.
    pub drop_invalid_labels: bool,
    /// Whether fields overwrite existing extracted values. If false, a conflicting field gets the suffix
    /// `_extracted`.
    pub overwrite_existing: bool,
}

impl EventLogMessage {
    fn check(&self) -> Result<(), String> {
        check_names([self.source.as_str()].into_iter())
    }
}

impl Edit for EventLogMessage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let namer = FieldNamer {
            drop_invalid: self.drop_invalid_labels,
            overwrite_existing: self.overwrite_existing,
            is_valid: is_name,
        };
        let Some(message) = row.text(&self.source) else { return row.value(&self.source).is_none() };
        for (name, value) in message.split("\r\n").filter_map(|line| line.split_once(':')) {
            if let Some(name) = namer.name_for(name, row) {
                row.extract(name, value.trim().to_owned());
            }
        }
        true
    }
}

/// Extracts the description and the sections of fields of a Windows event message.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "WindowsEvent::check")]
pub struct WindowsEvent {
    /// Name of the extracted value that contains the event message.
    #[syntax(default = "message".to_owned())]
    pub source: String,
    /// Whether to skip fields with an empty name. If false, they get the name `_`.
    pub drop_invalid_labels: bool,
    /// Whether fields overwrite existing extracted values. If false, a conflicting field gets the suffix
    /// `_extracted`.
    pub overwrite_existing: bool,
}

impl WindowsEvent {
    fn check(&self) -> Result<(), String> {
        if self.source.is_empty() { Err("source must not be empty".to_owned()) } else { Ok(()) }
    }
}

impl Edit for WindowsEvent {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let namer = FieldNamer {
            drop_invalid: self.drop_invalid_labels,
            overwrite_existing: self.overwrite_existing,
            is_valid: |name| !name.is_empty(),
        };
        let Some(message) = row.text(&self.source) else { return row.value(&self.source).is_none() };
        let strip_whitespace = |text: &str| text.replace(['\t', '\r', '\n'], "").trim().to_owned();
        let mut sections = message.split("\r\n\r\n");
        if let (Some(first), Some(name)) = (sections.next(), namer.name_for("Description", row)) {
            row.extract(name, strip_whitespace(first));
        }
        for (name, value) in sections.flat_map(fields) {
            if let Some(name) = namer.name_for(&name.replace(['\t', '\r', '\n', ' '], ""), row) {
                row.extract(name, strip_whitespace(&value));
            }
        }
        true
    }
}

/// Parses the fields of a section. The first line may be a title, which prefixes the field names. Lines
/// without a name continue the previous field.
fn fields(section: &str) -> Vec<(String, String)> {
    let mut fields: Vec<(String, String)> = Vec::new();
    let (mut title, mut is_continuation) = (String::new(), false);
    for (number, line) in section.split("\r\n").enumerate() {
        match line.split_once(':') {
            Some((name, "")) => {
                if number == 0 {
                    // Every field repeats the title, so its length must be bounded.
                    title = format!("{name:.MAX_TITLE_CHARS$}_");
                }
                is_continuation = false;
            }
            Some((name, value)) => {
                fields.push((format!("{title}{name}"), value.to_owned()));
                is_continuation = true;
            }
            None if is_continuation && !line.is_empty() => {
                if let Some((_, value)) = fields.last_mut() {
                    value.push(',');
                    value.push_str(line);
                }
            }
            None => is_continuation = false,
        }
    }
    fields
}

struct FieldNamer {
    drop_invalid: bool,
    overwrite_existing: bool,
    is_valid: fn(&str) -> bool,
}

impl FieldNamer {
    /// Returns the name to extract a field under, or `None` to skip the field.
    fn name_for(&self, name: &str, row: &Row<'_>) -> Option<String> {
        let mut field_name = name.to_owned();
        if !(self.is_valid)(name) {
            if self.drop_invalid {
                return None;
            }
            let is_valid_char = |(at, char): (usize, char)| {
                char == '_' || char.is_ascii_alphabetic() || (char.is_ascii_digit() && at > 0)
            };
            field_name = name
                .char_indices()
                .map(|(at, char)| if is_valid_char((at, char)) { char } else { '_' })
                .collect();
            if field_name.is_empty() {
                field_name.push('_');
            }
        }
        if !self.overwrite_existing && row.value(&field_name).is_some() {
            field_name.push_str("_extracted");
        }
        Some(field_name)
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::run;

    #[test]
    fn fields_of_events_are_extracted() {
        let stages = |stage: &str| {
            format!(
                "stage.json {{ expressions = {{message = \"\"}} }}\nstage.{stage} {{}}\nstage.label_drop {{ values = [\"app\"] }}\nstage.labels {{ values = {{a = \"Subject_SecurityID\", b = \"Privileges\", c = \"Description\", d = \"app_extracted\", e = \"Two_words\"}} }}"
            )
        };
        let event = r#"{"message":"Special privileges assigned.\r\n\r\nSubject:\r\n\tSecurity ID:\t\tS-1-5-18\r\n\tapp:\tx\r\n\r\nPrivileges:\t\tSeSecurity\r\n\t\t\tSeBackup"}"#;
        let out = run(&stages("windowsevent"), &[event]);
        assert_eq!(
            out.labels(0),
            r#"{a="S-1-5-18", b="SeSecurity,SeBackup", c="Special privileges assigned."}"#
        );
        let out = run(&stages("eventlogmessage"), &[r#"{"message":"Two words: 1\r\napp: x\r\nnone"}"#]);
        assert_eq!(out.labels(0), r#"{d="x", e="1"}"#);
    }

    #[test]
    fn long_section_title_is_truncated() {
        let fields = super::fields(&format!("{}:\r\na:b", "t".repeat(10_000)));
        assert_eq!(fields, [(format!("{}_a", "t".repeat(256)), "b".to_owned())]);
    }
}
