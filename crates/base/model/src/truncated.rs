//! Truncates external strings in messages.

use std::fmt;

/// A string whose `Debug` output honors the precision: `{:.40?}` prints 40 characters, whereas it prints all
/// of a `str`.
pub struct Truncated<T>(pub T);

impl<T: AsRef<str>> fmt::Debug for Truncated<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.0.as_ref();
        let end = f.precision().and_then(|max_chars| text.char_indices().nth(max_chars));
        match end {
            Some((offset, _)) => write!(f, "{:?}…", &text[..offset]),
            None => write!(f, "{text:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_truncated() {
        assert_eq!(format!("{:.2?} {:.2?}", Truncated("äöü\n"), Truncated("a\n")), "\"äö\"… \"a\\n\"");
    }
}
