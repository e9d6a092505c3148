//! The patterns of `gobwas/glob`, without separators.

use std::iter::Peekable;
use std::str::Chars;

use regex::Regex;

/// Compiles a glob with `*`, `?`, `[a-z]`, `[!a]` and `{this,that}` into an anchored regular expression.
/// Returns `None` if the glob is invalid.
///
/// Unlike in `gobwas/glob`, the text before and after a `*` cannot overlap, so `ab*b` does not match `ab`,
/// and `?` and classes always match a whole character.
#[must_use]
pub fn gobwas_regex(glob: &str) -> Option<Regex> {
    let mut source = String::from(r"\A(?s:");
    let mut open_braces = 0;
    let mut chars = glob.chars().peekable();

    while let Some(character) = chars.next() {
        match character {
            '*' => source.push_str(".*"),
            '?' => source.push('.'),
            '{' => {
                open_braces += 1;
                source.push_str("(?:");
            }
            ',' if open_braces > 0 => source.push('|'),
            '}' if open_braces > 0 => {
                open_braces -= 1;
                source.push(')');
            }
            '[' => push_class(&mut chars, &mut source)?,
            '\\' => push_literal(chars.next()?, &mut source),
            other => push_literal(other, &mut source),
        }
    }

    source.push_str(r")\z");
    if open_braces == 0 { Regex::new(&source).ok() } else { None }
}

/// Translates a class after its `[`.
fn push_class(chars: &mut Peekable<Chars<'_>>, source: &mut String) -> Option<()> {
    source.push_str(if chars.next_if_eq(&'!').is_some() { "[^" } else { "[" });
    loop {
        match chars.next()? {
            ']' => break,
            '-' => source.push('-'),
            '\\' => push_literal(chars.next()?, source),
            other => push_literal(other, source),
        }
    }
    source.push(']');
    Some(())
}

fn push_literal(character: char, source: &mut String) {
    source.push_str(&regex::escape(character.encode_utf8(&mut [0; 4])));
}
