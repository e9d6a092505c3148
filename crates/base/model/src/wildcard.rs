//! Wildcard patterns for file names. As in Go, `?` and classes match characters, not bytes.

use std::iter::Peekable;
use std::ops::RangeInclusive;
use std::str::Chars;

/// A pattern with `*`, `?`, classes such as `[a-z]`, `[!a]` and `[^a]`, and `\` escapes.
#[derive(Clone, Debug)]
pub struct Wildcard(Vec<Token>);

#[derive(Clone, Debug)]
enum Token {
    Star,
    Any,
    Literal(char),
    Class { is_negated: bool, ranges: Vec<RangeInclusive<char>> },
}

impl Wildcard {
    /// Parses a pattern for one path element.
    ///
    /// # Errors
    /// Fails if a class is invalid or the pattern ends with a backslash.
    pub fn new(pattern: &str) -> Result<Self, &'static str> {
        let mut chars = pattern.chars().peekable();
        let mut tokens = Vec::new();
        while let Some(character) = chars.next() {
            tokens.push(match character {
                '*' => Token::Star,
                '?' => Token::Any,
                '[' => parse_class(&mut chars)?,
                other => Token::Literal(unescape(other, &mut chars)?),
            });
        }
        Ok(Self(tokens))
    }

    /// Returns whether the whole name matches.
    #[must_use]
    pub fn is_match(&self, name: &str) -> bool {
        let (mut index, mut rest) = (0, name.chars());
        // The position after the last `*`. On a mismatch, that `*` consumes one more character.
        let mut retry: Option<(usize, Chars<'_>)> = None;
        loop {
            let token = self.0.get(index);
            index += 1;
            if matches!(token, Some(Token::Star)) {
                retry = Some((index, rest.clone()));
                continue;
            }
            match (token, rest.next()) {
                (None, None) => return true,
                (Some(token), Some(character)) if token.matches(character) => {}
                _ => {
                    let Some((retry_index, retry_rest)) = &mut retry else { return false };
                    if retry_rest.next().is_none() {
                        return false;
                    }
                    index = *retry_index;
                    rest.clone_from(retry_rest);
                }
            }
        }
    }
}

impl Token {
    fn matches(&self, character: char) -> bool {
        match self {
            Self::Star | Self::Any => true,
            Self::Literal(expected) => *expected == character,
            Self::Class { is_negated, ranges } => {
                ranges.iter().any(|range| range.contains(&character)) != *is_negated
            }
        }
    }
}

fn unescape(character: char, chars: &mut Peekable<Chars<'_>>) -> Result<char, &'static str> {
    if character == '\\' { chars.next().ok_or("dangling '\\'") } else { Ok(character) }
}

/// Parses a class after its `[`. A leading `]` and a leading or trailing `-` are literal.
fn parse_class(chars: &mut Peekable<Chars<'_>>) -> Result<Token, &'static str> {
    const UNCLOSED: &str = "unclosed character class; missing ']'";
    let is_negated = chars.next_if(|next| matches!(*next, '!' | '^')).is_some();
    let mut ranges = Vec::new();
    loop {
        let first = chars.next().ok_or(UNCLOSED)?;
        if first == ']' && !ranges.is_empty() {
            return Ok(Token::Class { is_negated, ranges });
        }
        let start = unescape(first, chars)?;
        if chars.next_if_eq(&'-').is_none() {
            ranges.push(start..=start);
        } else if let Some(last) = chars.next_if(|next| *next != ']') {
            let end = unescape(last, chars)?;
            if end < start {
                return Err("invalid range; its end precedes its start");
            }
            ranges.push(start..=end);
        } else {
            ranges.extend([start..=start, '-'..='-']);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Wildcard;

    #[test]
    fn wildcards_match_characters() {
        for (pattern, matching, other) in [
            ("?.log", "é.log", "ab.log"),
            ("[!a].log", "é.log", "a.log"),
            ("[^a-c]", "é", "b"),
            ("[à-ü]", "é", "e"),
            ("[]a-]", "-", "b"),
            ("[\\]]", "]", "\\"),
            ("\\*{a}", "*{a}", "xa"),
            ("*a**b", "xaxbab", "xaxba"),
            ("a*", "a", ""),
        ] {
            let wildcard = Wildcard::new(pattern).unwrap();
            assert!(wildcard.is_match(matching) && !wildcard.is_match(other), "{pattern}");
        }
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        for pattern in ["[a", "[]", "[a-", "[z-a]", "a\\"] {
            assert!(Wildcard::new(pattern).is_err(), "{pattern}");
        }
    }
}
