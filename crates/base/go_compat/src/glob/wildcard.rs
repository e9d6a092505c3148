//! Patterns for a single name. As in Go, `?` and classes match characters, not bytes.

use std::iter::Peekable;
use std::ops::RangeInclusive;
use std::str::Chars;

/// The syntax of a [`Wildcard`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// `filepath.Match`: `*`, `?`, classes such as `[a-z]` and `[^a]`, and `\` escapes. Unlike in Go, a
    /// class may start or end with a literal `-`, and a reversed range is an error.
    Filepath,
    /// One path element of `bmatcuk/doublestar`, which adds `[!a]`, and a literal `]` at a class's start.
    Doublestar,
    /// Only `*` and `?` are special.
    Simple,
}

/// A compiled pattern. It does not treat path separators specially.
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
    /// Parses a pattern.
    ///
    /// # Errors
    /// Fails if a class is invalid or the pattern ends with a backslash.
    pub fn new(pattern: &str, dialect: Dialect) -> Result<Self, &'static str> {
        let mut chars = pattern.chars().peekable();
        let mut tokens = Vec::new();
        while let Some(character) = chars.next() {
            tokens.push(match character {
                '*' => Token::Star,
                '?' => Token::Any,
                other if dialect == Dialect::Simple => Token::Literal(other),
                '[' => parse_class(&mut chars, dialect)?,
                other => Token::Literal(unescape(other, &mut chars)?),
            });
        }
        Ok(Self(tokens))
    }

    /// Returns whether the whole name matches.
    #[must_use]
    pub fn is_match(&self, name: &str) -> bool {
        let mut index = 0;
        let mut rest = name.chars();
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

/// Parses a class after its `[`.
fn parse_class(chars: &mut Peekable<Chars<'_>>, dialect: Dialect) -> Result<Token, &'static str> {
    const UNCLOSED: &str = "unclosed character class; missing ']'";

    let is_doublestar = dialect == Dialect::Doublestar;
    let is_negated = chars.next_if(|next| *next == '^' || is_doublestar && *next == '!').is_some();
    if !is_doublestar && chars.peek() == Some(&']') {
        return Err("empty character class");
    }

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
