//! Restores the UTF-8 characters that a container runtime has divided between two lines of its log.
//!
//! Runtimes split long lines at a byte count. Lines are decoded here, before a stage or an operator joins
//! them, so the start of a divided character moves to the line that has its end.

use std::borrow::Cow;

use reassembly::CriLine;

/// The first bytes of a character.
#[derive(Clone, Copy, Debug, Default)]
struct CharacterStart {
    bytes: [u8; 3],
    length: u8,
}

/// The incomplete character at the end of the last partial line of each container stream in a file.
#[derive(Debug, Default)]
pub(crate) struct SplitCharacters([CharacterStart; 2]);

impl SplitCharacters {
    /// Decodes a line of a UTF-8 file, including its newline.
    pub fn decode<'a>(&mut self, line: &'a [u8]) -> Cow<'a, str> {
        let valid_prefix = match std::str::from_utf8(line) {
            Ok(text) => return Cow::Borrowed(text),
            Err(_) => line.utf8_chunks().next().map_or("", |chunk| chunk.valid()),
        };
        let Some(cri) = CriLine::parse(valid_prefix) else { return String::from_utf8_lossy(line) };

        let (header, text) = line.split_at(valid_prefix.len() - cri.text.len());
        let text = text.strip_suffix(b"\n").unwrap_or(text);
        let held = &mut self.0[cri.stream as usize];

        // The held bytes are outdated if reading has resumed elsewhere.
        let start = std::mem::take(held);
        let is_continued = matches!(text.first(), Some(0x80..0xc0));
        let start = if is_continued { &start.bytes[..usize::from(start.length)] } else { &[] };
        let mut restored = [header, start, text].concat();

        if cri.is_partial {
            let length = incomplete_suffix_len(&restored);
            let end = restored.len() - length;

            held.bytes[..length].copy_from_slice(&restored[end..]);
            held.length = length as u8;
            restored.truncate(end);
        }
        Cow::Owned(String::from_utf8_lossy(&restored).into_owned())
    }
}

/// Returns the length of the incomplete character at the end of `bytes`, or 0 if there is none.
fn incomplete_suffix_len(bytes: &[u8]) -> usize {
    let suffix = bytes.utf8_chunks().last().map_or(&[][..], |chunk| chunk.invalid());
    let is_incomplete = std::str::from_utf8(suffix).is_err_and(|error| error.error_len().is_none());
    if is_incomplete { suffix.len() } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Decodes a line of a CRI log, and returns the container's output.
    fn decode(characters: &mut SplitCharacters, stream_and_flag: &str, text: &[u8]) -> String {
        let header = format!("2026-01-02T03:04:05Z {stream_and_flag} ");
        let line = [header.as_bytes(), text, b"\n"].concat();
        characters.decode(&line)[header.len()..].trim_end_matches('\n').to_owned()
    }

    #[test]
    fn characters_survive_every_split_of_two_interleaved_streams() {
        let outputs = [("stdout", "aé日本😀b"), ("stderr", "😀ü語aé!")];

        for part_bytes in 1..=8 {
            let mut characters = SplitCharacters::default();
            let mut parts = outputs.map(|(_, text)| text.as_bytes().chunks(part_bytes));
            let mut joined = [String::new(), String::new()];

            for turn in 0..40 {
                let index = turn % 2;
                let Some(part) = parts[index].next() else { continue };
                let flag = if parts[index].len() == 0 { "F" } else { "P" };
                joined[index] += &decode(&mut characters, &format!("{} {flag}", outputs[index].0), part);
            }
            assert_eq!(joined, outputs.map(|(_, text)| text), "parts of {part_bytes} bytes");
        }
    }

    #[test]
    fn other_invalid_bytes_are_replaced() {
        let mut characters = SplitCharacters::default();

        assert_eq!(decode(&mut characters, "stdout F", b"a\xc3"), "a\u{fffd}");
        assert_eq!(decode(&mut characters, "stdout P", b"\xa9b\xff"), "\u{fffd}b\u{fffd}");
        assert_eq!(characters.decode(b"plain \xc3\n"), "plain \u{fffd}\n");
    }
}
