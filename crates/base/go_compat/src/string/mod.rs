//! Go's string literals, as `strconv` writes and reads them.

mod quote;
mod unquote;

pub use self::quote::{Charset, quote, quote_character, quote_with};
pub use self::unquote::{UnquoteError, split_literal, unescape, unescape_lenient, unquote};

/// The control characters that have an escape of one letter, with that letter.
const LETTER_ESCAPES: [(char, char); 7] =
    [('\u{7}', 'a'), ('\u{8}', 'b'), ('\t', 't'), ('\n', 'n'), ('\u{b}', 'v'), ('\u{c}', 'f'), ('\r', 'r')];
