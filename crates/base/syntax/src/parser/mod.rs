//! The parser. It always recovers from errors, so that all of them are reported at once and an editor has a
//! tree for incomplete text.
//!
//! Recovery continues as if the proposed correction had been made, so that one mistake causes one error. It
//! starts only where the text cannot be valid, and so never changes the meaning of a valid file.

mod block;
mod expression;
mod header;
mod list;
mod report;
mod statement;
mod value;

use std::sync::Arc;

use crate::ast::{Body, Comment, File, Ident};
use crate::diagnostics::{Diagnostic, Diagnostics, Severity};
use crate::fix::Fix;
use crate::foreign::ForeignFormat;
use crate::lexer::{Lexer, MAX_RECORDED_ERRORS};
use crate::position::{Position, Span};
use crate::source::check_length;
use crate::token::{Token, TokenKind};

/// The maximum nesting depth of blocks, brackets and operators. Handwritten configurations stay below 20, and
/// the limit keeps the parser's recursion within a 2 MiB thread stack.
pub(crate) const MAX_DEPTH: usize = 128;

/// The maximum height of an expression tree, including chains such as `a + b + …`, so that code can traverse
/// it recursively.
pub(crate) const MAX_HEIGHT: usize = 512;

/// Parses a file. This never fails: invalid statements are corrected in the tree or omitted from it, and all
/// errors are returned as diagnostics. `#` comments, single-quoted strings and CR-only line endings, which
/// Alloy rejects, are accepted with a warning.
#[must_use]
pub fn parse(file_name: &str, source: &str) -> (File, Diagnostics) {
    let file: Arc<str> = file_name.into();
    if let Err(diagnostics) = check_length(&file, source.len()) {
        return (File { body: Body::empty(file.clone()), name: file, comments: Vec::new() }, diagnostics);
    }
    if source.contains('\r') && !source.contains('\n') {
        return parse_with_cr_line_endings(file, source);
    }

    let mut parsed = Parser::new(file.clone(), source, BlockEnd::Brace).file();
    if !parsed.is_balanced {
        // Braces alone would blame the outermost block for a `}` that is missing anywhere inside it.
        let by_indentation = Parser::new(file, source, BlockEnd::BraceOrIndentation).file();
        if by_indentation.is_balanced && by_indentation.diagnostics.has_errors() {
            parsed = by_indentation;
        }
    }

    let Parsed { file, diagnostics, .. } = parsed;
    match diagnostics.has_errors().then(|| ForeignFormat::detect(source)).flatten() {
        Some(foreign) => (file, foreign_format_error(diagnostics, foreign, source)),
        None => (file, diagnostics),
    }
}

/// Parses a file with CR-only line endings, as on classic Mac OS. All statements would otherwise be on one
/// line or inside a comment.
fn parse_with_cr_line_endings(file: Arc<str>, source: &str) -> (File, Diagnostics) {
    let (parsed, mut diagnostics) = parse(&file, &source.replace('\r', "\n"));
    let warning = Diagnostic::warning(
        &file,
        Span::default(),
        "lines end with a bare carriage return, which Alloy does not treat as a line ending",
    );
    diagnostics.push(warning.with_help(Some("save the file with line feeds (LF, as on Linux)")));
    (parsed, diagnostics)
}

/// Replaces the errors for each line with a single error that names the file's format.
fn foreign_format_error(diagnostics: Diagnostics, foreign: ForeignFormat, source: &str) -> Diagnostics {
    let Some(first) = diagnostics.into_iter().find(|diagnostic| diagnostic.severity == Severity::Error)
    else {
        return Diagnostics::new();
    };

    // Binary data gets no excerpt.
    let span = if foreign == ForeignFormat::Binary { Span::default() } else { first.span };
    Diagnostic::error(&first.file, span, foreign.message()).with_help(Some(foreign.help(source))).into()
}

/// What ends a block or an object.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BlockEnd {
    /// Only its `}`, as the language defines.
    Brace,
    /// Also a line that is not indented enough, which locates a missing `}`.
    BraceOrIndentation,
}

/// The result of one pass over a file.
struct Parsed {
    file: File,
    diagnostics: Diagnostics,
    /// Whether every block ended before the file did, and every `}` had a block to end.
    is_balanced: bool,
}

/// A bracket that has not been closed yet.
struct OpenBracket {
    closing: TokenKind,
    line: u32,
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    source: &'a str,
    file: Arc<str>,
    /// The next token that is not a comment.
    token: Token,
    /// The end of the previous token that is not a terminator.
    previous_end: Position,
    /// The column of the first token on the line of `token`.
    indent: u32,
    comments: Vec<Comment>,
    /// The errors in the order of their detection. [`report`] keeps one for each line.
    errors: Vec<Diagnostic>,
    depth: usize,
    open_brackets: Vec<OpenBracket>,
    block_end: BlockEnd,
    is_balanced: bool,
}

impl<'a> Parser<'a> {
    fn new(file: Arc<str>, source: &'a str, block_end: BlockEnd) -> Self {
        let mut parser = Self {
            lexer: Lexer::new(file.clone(), source),
            source,
            file,
            token: Token { kind: TokenKind::Eof, span: Span::default() },
            previous_end: Position::default(),
            indent: 1,
            comments: Vec::new(),
            errors: Vec::new(),
            depth: 0,
            open_brackets: Vec::new(),
            block_end,
            is_balanced: true,
        };
        parser.advance();
        parser
    }

    fn file(mut self) -> Parsed {
        let statements = self.statements(None);
        let span = Span::new(Position { offset: 0, line: 1, column: 1 }, self.token.span.end);
        let body = Body { file: self.file.clone(), statements, span };

        // An invalid token is the cause of the parser's errors on its line, so it comes first.
        let (mut errors, warnings) = self.lexer.finish();
        errors.extend(self.errors);
        let diagnostics = report::assemble(errors, warnings, self.source, &body);

        let file = File { name: self.file, body, comments: self.comments };
        Parsed { file, diagnostics, is_balanced: self.is_balanced }
    }

    /// Advances to the next token that is not a comment, and returns the consumed token.
    fn advance(&mut self) -> Token {
        let consumed = self.token;
        if consumed.kind != TokenKind::Terminator {
            self.previous_end = consumed.span.end;
        }

        self.token = self.lexer.next_token();
        while self.at(TokenKind::Comment) {
            let text = self.text(self.token).replace('\r', "");
            self.comments.push(Comment { span: self.token.span, text: text.into() });
            self.token = self.lexer.next_token();
        }

        if self.starts_line() {
            self.indent = self.token.span.start.column;
        }
        consumed
    }

    /// Consumes the next token as an identifier, regardless of its kind.
    fn ident(&mut self) -> Ident {
        let token = self.advance();
        Ident { name: self.text(token).into(), span: token.span }
    }

    /// Consumes `length` bytes from `start` as plain text, and discards what the lexer found in them.
    fn skip_text(&mut self, start: Position, length: usize) -> Span {
        while self.comments.last().is_some_and(|comment| comment.span.start >= start) {
            self.comments.pop();
        }

        let span = self.lexer.skip_text(start, length);
        self.token = Token { kind: TokenKind::String, span };
        self.advance();
        span
    }

    fn at(&self, kind: TokenKind) -> bool {
        self.token.kind == kind
    }

    /// Returns whether the next token is the first on its line.
    fn starts_line(&self) -> bool {
        self.token.span.start.line > self.previous_end.line
    }

    fn text(&self, token: Token) -> &'a str {
        self.source.get(token.span.range()).unwrap_or_default()
    }

    /// Returns the source from a position to the end of the file.
    fn text_from(&self, position: Position) -> &'a str {
        self.source.get(position.offset as usize..).unwrap_or_default()
    }

    fn has_errors(&self) -> bool {
        !self.errors.is_empty() || self.lexer.has_error_from(0)
    }

    /// Records an error whose correction is not known.
    fn error(&mut self, span: Span, message: impl Into<String>, help: impl Into<String>) {
        self.record(Diagnostic::error(&self.file, span, message).with_help(Some(help)));
    }

    /// Records an error with its correction. [`report`] appends the corrected line to `help`.
    fn error_with_fix(&mut self, span: Span, message: impl Into<String>, help: impl Into<String>, fix: Fix) {
        self.record(Diagnostic::error(&self.file, span, message).with_help(Some(help)).with_fix(fix));
    }

    /// Records that the next token is not the `expected` one.
    fn unexpected(&mut self, expected: &str, help: &str) {
        let message = format!("expected {expected}, found {}", self.token.kind.describe());
        self.error(self.token.span, message, help);
    }

    fn record(&mut self, error: Diagnostic) {
        if self.errors.len() < MAX_RECORDED_ERRORS {
            self.errors.push(error);
        }
    }

    /// Runs `parse` one level deeper, or skips the nested input if the depth limit is reached.
    fn nested<T>(&mut self, fallback: impl FnOnce(&Self) -> T, parse: impl FnOnce(&mut Self) -> T) -> T {
        if self.depth >= MAX_DEPTH {
            let fallback = fallback(self);
            self.skip_too_deep();
            return fallback;
        }

        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    fn skip_too_deep(&mut self) {
        let message = format!("nested too deeply: more than {MAX_DEPTH} levels");
        self.error(self.token.span, message, "check for brackets that are not closed");
        self.skip_until(|_| false);
    }

    /// Skips to the end of the line, to the end of the enclosing brackets, or to a token that `stop` accepts.
    /// Nested brackets are skipped as a whole.
    fn skip_until(&mut self, stop: fn(TokenKind) -> bool) {
        let first = self.token;
        let mut depth = 0_usize;
        while !self.at(TokenKind::Eof) {
            let kind = self.token.kind;
            let ends_line = kind == TokenKind::Terminator || self.starts_line() && self.token != first;
            if depth == 0 && (ends_line || kind.is_closing_bracket() || stop(kind)) {
                return;
            }

            if kind.is_opening_bracket() {
                depth += 1;
            } else if kind.is_closing_bracket() {
                depth -= 1;
            }
            self.advance();
        }
    }
}
