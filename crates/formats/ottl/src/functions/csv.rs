//! Splits one CSV row into fields.

use crate::error::RunError;

/// Returns the fields of a row. An unquoted line break continues the current field, and empty lines are
/// skipped. `is_lazy` allows quotes anywhere.
pub(super) fn fields(row: &str, delimiter: &str, is_lazy: bool) -> Result<Vec<String>, RunError> {
    let row = row.strip_suffix('\r').unwrap_or(row).replace("\r\n", "\n");
    let mut rest = row.trim_start_matches('\n');
    if rest.is_empty() {
        return Err("the row is empty".into());
    }
    let (mut fields, mut field) = (Vec::new(), String::new());
    loop {
        rest = match rest.strip_prefix('"') {
            Some(quoted) => read_quoted(quoted, delimiter, is_lazy, &mut field)?,
            None => read_unquoted(rest, delimiter, is_lazy, &mut field)?,
        };
        if let Some(after) = rest.strip_prefix(delimiter) {
            fields.push(std::mem::take(&mut field));
            rest = after;
            continue;
        }
        rest = rest.trim_start_matches('\n');
        if rest.is_empty() {
            fields.push(field);
            return Ok(fields);
        }
        field.push('\n');
    }
}

fn is_field_end(text: &str, delimiter: &str) -> bool {
    text.is_empty() || text.starts_with('\n') || text.starts_with(delimiter)
}

/// Appends the text before the next delimiter or line break to `field`, and returns the remaining input.
fn read_unquoted<'t>(
    text: &'t str,
    delimiter: &str,
    is_lazy: bool,
    field: &mut String,
) -> Result<&'t str, RunError> {
    let end = text.find(|next: char| next == '\n' || delimiter.starts_with(next));
    let (part, rest) = text.split_at(end.unwrap_or(text.len()));
    if part.contains('"') && !is_lazy {
        return Err("unexpected quote in an unquoted field".into());
    }
    field.push_str(part);
    Ok(rest)
}

/// Appends the text before the closing quote to `field`, and returns the input after that quote.
fn read_quoted<'t>(
    mut text: &'t str,
    delimiter: &str,
    is_lazy: bool,
    field: &mut String,
) -> Result<&'t str, RunError> {
    while let Some((part, after)) = text.split_once('"') {
        field.push_str(part);
        if is_field_end(after, delimiter) {
            return Ok(after);
        }
        text = match after.strip_prefix('"') {
            Some(rest) => rest,
            None if is_lazy => after,
            None => return Err("unexpected characters after a closing quote".into()),
        };
        field.push('"');
    }
    if !is_lazy {
        return Err("unterminated quote".into());
    }
    field.push_str(text);
    Ok("")
}
