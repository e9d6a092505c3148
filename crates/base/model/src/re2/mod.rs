//! Translates regular expressions from the RE2 syntax of Go's `regexp` package to that of the `regex` crate,
//! so that patterns written for Prometheus or Alloy keep their meaning.
//!
//! This covers ASCII-only `\d \w \s \b`, `\Q..\E`, octal escapes, `[[]`, the absence of set operations in
//! `[a&&b]`, and literal braces that do not form a repetition. Invalid patterns get the same error messages
//! as in Go. Both engines use leftmost-first matching, so only the syntax needs translating. Matching is up
//! to the caller (see `relabel`).
//!
//! There is one known leniency: a script or category name is accepted if either table has it, regardless of
//! the Unicode version that introduced it.

mod class;
mod escape;
mod parser;
mod template;

use regex::{Regex, RegexBuilder};

pub use template::Template;

/// The maximum size of a compiled program, far above that of any handwritten pattern. Go's limit is 128 MiB.
const MAX_PROGRAM_BYTES: usize = 32 << 20;

/// The maximum nesting depth of groups. Go allows 1000 tree levels, of which a group takes two or three.
const MAX_NESTING: usize = 300;

/// The maximum nesting depth of the translated pattern. Translation wraps each construct in at most two
/// groups.
const MAX_TRANSLATED_NESTING: u32 = 3 * MAX_NESTING as u32 + 10;

/// The kind of a syntax error, with the messages of Go's `regexp/syntax`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SyntaxErrorKind {
    /// A range ends before it begins, or a class name is unknown.
    #[error("invalid character class range")]
    CharRange,
    /// An unknown escape, including backreferences.
    #[error("invalid escape sequence")]
    Escape,
    /// A group name is unterminated or contains characters other than letters, digits and `_`.
    #[error("invalid named capture")]
    NamedCapture,
    /// `(?` is followed by unsupported flags or syntax, including look-around.
    #[error("invalid or unsupported Perl syntax")]
    PerlSyntax,
    /// `a**`
    #[error("invalid nested repetition operator")]
    RepeatOperator,
    /// More than 1000 repetitions, or the upper bound below the lower.
    #[error("invalid repeat count")]
    RepeatCount,
    /// `[` without `]`.
    #[error("missing closing ]")]
    MissingBracket,
    /// `(` without `)`.
    #[error("missing closing )")]
    MissingParen,
    /// A repetition operator has no operand.
    #[error("missing argument to repetition operator")]
    MissingArgument,
    /// The pattern ends with `\`.
    #[error("trailing backslash at end of expression")]
    TrailingBackslash,
    /// `)` without `(`.
    #[error("unexpected )")]
    UnexpectedParen,
    /// Groups are nested more than 300 levels deep.
    #[error("expression nests too deeply")]
    NestingDepth,
    /// The compiled program would be larger than 32 MiB.
    #[error("expression too large")]
    TooLarge,
}

/// The error for an invalid pattern.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("error parsing regexp: {kind}: `{part}`")]
pub struct SyntaxError {
    /// The kind of error.
    pub kind: SyntaxErrorKind,
    /// The invalid part of the pattern.
    pub part: Box<str>,
}

impl SyntaxError {
    fn new(kind: SyntaxErrorKind, part: &str) -> Self {
        Self { kind, part: part.into() }
    }
}

/// A pattern in the dialect of the `regex` crate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Translation {
    /// The translated pattern. Its groups keep their numbers but have no names, because Go allows names that
    /// `regex` does not.
    pub pattern: String,
    /// The name of each group by number; `[0]`, the whole match, has none.
    pub group_names: Vec<Option<Box<str>>>,
}

impl Translation {
    /// Compiles the pattern.
    ///
    /// # Errors
    /// Returns [`SyntaxErrorKind::TooLarge`] if the program would exceed 32 MiB.
    pub fn compile(&self) -> Result<Regex, SyntaxError> {
        RegexBuilder::new(&self.pattern)
            .size_limit(MAX_PROGRAM_BYTES)
            .nest_limit(MAX_TRANSLATED_NESTING)
            .build()
            .map_err(|_| SyntaxError::new(SyntaxErrorKind::TooLarge, &self.pattern))
    }

    /// Returns the syntax tree, for analyzing what the pattern can match.
    ///
    /// # Errors
    /// Returns [`SyntaxErrorKind::TooLarge`] if `regex_syntax` rejects the pattern, which should not happen
    /// after translation.
    pub(crate) fn hir(&self) -> Result<regex_syntax::hir::Hir, SyntaxError> {
        let mut parser = regex_syntax::ParserBuilder::new().nest_limit(MAX_TRANSLATED_NESTING).build();
        parser.parse(&self.pattern).map_err(|_| SyntaxError::new(SyntaxErrorKind::TooLarge, &self.pattern))
    }
}

/// Translates a pattern with the syntax of Go's `regexp.Compile`.
///
/// # Errors
/// Returns [`SyntaxError`] if Go would reject the pattern.
pub fn translate(pattern: &str) -> Result<Translation, SyntaxError> {
    parser::Parser::new(pattern).run()
}

/// Translates a pattern as Prometheus compiles relabel rules and matchers: it must match the whole text, and
/// a dot matches newlines.
///
/// # Errors
/// Returns [`SyntaxError`] if Go would reject the pattern.
pub fn translate_anchored(pattern: &str) -> Result<Translation, SyntaxError> {
    // Wrap the pattern textually as Prometheus does, because that determines the meaning of unbalanced
    // parentheses.
    translate(&format!("^(?s:{pattern})$"))
}
