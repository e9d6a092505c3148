//! Truncates external strings in messages.

use std::fmt;

/// A string whose `Debug` output honors the precision: `{:.40?}` prints 40 characters, whereas it prints all
/// of a `str`.
pub struct Short<T>(pub T);

impl<T: AsRef<str>> fmt::Debug for Short<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.0.as_ref();
        let end = f.precision().and_then(|most| text.char_indices().nth(most));
        match end {
            Some((at, _)) => write!(f, "{:?}…", &text[..at]),
            None => write!(f, "{text:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_truncated() {
        assert_eq!(format!("{:.2?} {:.2?}", Short("äöü\n"), Short("a\n")), "\"äö\"… \"a\\n\"");
    }
}
