//! Formats a document as `collector fmt` does, but keeps its line endings and its byte order mark, which the
//! editor controls.

use gen_lsp_types::TextEdit;

use crate::text::Text;

/// Returns the edits that format a text, or `None` if it has syntax errors.
pub(crate) fn format(text: &Text) -> Option<Vec<TextEdit>> {
    let content = text.as_str().trim_start_matches('\u{feff}');
    let mut formatted = syntax::format("", content).ok()?;
    if content.contains("\r\n") {
        formatted = formatted.replace("\r\n", "\n").replace('\n', "\r\n");
    }
    if formatted == content {
        return Some(Vec::new());
    }

    let end = text.as_str().len();
    Some(vec![TextEdit::new(text.range(end - content.len()..end), formatted)])
}
