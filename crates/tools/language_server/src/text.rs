//! The text of a document, and the conversion between byte offsets and the positions of the protocol, which
//! count UTF-16 code units.

use std::ops::Range;

use gen_lsp_types::{Position, TextEdit};
use syntax::Fix;

/// A text with the offsets of its lines.
pub(crate) struct Text {
    content: String,
    /// The offset of each line. Lines end with LF, CRLF or CR.
    line_starts: Vec<usize>,
}

impl Text {
    pub fn new(content: String) -> Self {
        let bytes = content.as_bytes();
        let mut line_starts = vec![0];
        for (offset, byte) in bytes.iter().enumerate() {
            if *byte == b'\n' || *byte == b'\r' && bytes.get(offset + 1) != Some(&b'\n') {
                line_starts.push(offset + 1);
            }
        }
        Self { content, line_starts }
    }

    pub fn as_str(&self) -> &str {
        &self.content
    }

    /// Returns the offset of a position. A position after the end of its line means the end of that line.
    pub fn offset(&self, position: Position) -> usize {
        let Some(&start) = self.line_starts.get(position.line as usize) else { return self.content.len() };

        let mut units = 0;
        for (index, character) in self.content[start..].char_indices() {
            units += character.len_utf16();
            if units > position.character as usize || character == '\r' || character == '\n' {
                return start + index;
            }
        }
        self.content.len()
    }

    /// Returns the position of an offset.
    pub fn position(&self, offset: usize) -> Position {
        let offset = self.content.floor_char_boundary(offset);
        let line = self.line_starts.partition_point(|start| *start <= offset) - 1;

        let before = self.content[self.line_starts[line]..offset].trim_end_matches('\r');
        let units = if before.is_ascii() { before.len() } else { before.encode_utf16().count() };
        Position::new(line as u32, units as u32)
    }

    pub fn range(&self, offsets: Range<usize>) -> gen_lsp_types::Range {
        gen_lsp_types::Range::new(self.position(offsets.start), self.position(offsets.end))
    }

    /// Returns the edits of a fix for this text.
    pub fn edits(&self, fix: &Fix) -> Vec<TextEdit> {
        let edits = fix.edits(&self.content).into_iter();
        edits.map(|edit| TextEdit::new(self.range(edit.range), edit.text)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_count_utf16_units_on_lines_with_any_ending() {
        let text = Text::new("\u{feff}a\r\né😀b\rc\n".to_owned());
        for (character, line, column) in [('a', 0, 1), ('é', 1, 0), ('b', 1, 3), ('c', 2, 0)] {
            let offset = text.as_str().find(character).unwrap();
            assert_eq!(text.position(offset), Position::new(line, column));
            assert_eq!(text.offset(Position::new(line, column)), offset);
        }
    }

    #[test]
    fn invalid_positions_are_clamped() {
        let text = Text::new("😀\r\nb".to_owned());
        assert_eq!(text.offset(Position::new(0, 1)), 0, "inside a surrogate pair");
        assert_eq!(text.offset(Position::new(0, 99)), 4);
        assert_eq!(text.offset(Position::new(9, 0)), 7);
        assert_eq!(text.position(5), Position::new(0, 2), "between CR and LF");
        assert_eq!(text.position(99), Position::new(1, 1));
    }
}
