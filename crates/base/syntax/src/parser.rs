//! The parser (`spec/language.md` §1.2). It always recovers from errors, so that all of them are reported at
//! once.

mod expression;
mod list;
mod statement;

use std::sync::Arc;

use crate::ast::{Body, Comment, File};
use crate::diagnostics::{Diagnostic, Diagnostics, Severity};
use crate::foreign::ForeignFormat;
use crate::lexer::Lexer;
use crate::position::{Position, Span};
use crate::source::check_length;
use crate::token::{Token, TokenKind};

/// The maximum nesting depth of blocks, brackets and operators. Handwritten configurations stay below 20, and
/// the limit keeps the parser's recursion within a 2 MiB thread stack.
pub(crate) const MAX_DEPTH: usize = 128;

/// The maximum height of an expression tree, including chains such as `a + b + …`, so that code can traverse
/// it recursively.
pub(crate) const MAX_HEIGHT: usize = 512;

/// The maximum number of diagnostics. A file with more is probably not a configuration.
const MAX_DIAGNOSTICS: usize = 1000;

/// Parses a file. This never fails: invalid statements are omitted from the tree, and all errors are returned
/// as diagnostics. `#` comments, single-quoted strings and CR-only line endings, which Alloy rejects, are
/// accepted with a warning.
#[must_use]
pub fn parse(file_name: &str, source: &str) -> (File, Diagnostics) {
    let file: Arc<str> = file_name.into();
    if let Err(diagnostics) = check_length(&file, source.len()) {
        return (File { body: Body::empty(file.clone()), name: file, comments: Vec::new() }, diagnostics);
    }
    if source.contains('\r') && !source.contains('\n') {
        return parse_with_cr_line_endings(file, source);
    }
    let (parsed, diagnostics) = Parser::new(file, source).file();
    match ForeignFormat::detect(source).filter(|_| diagnostics.has_errors()) {
        Some(foreign) => (parsed, foreign_format_error(diagnostics, foreign, source)),
        None => (parsed, diagnostics),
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
    let error = Diagnostic { span, message: foreign.message().to_owned(), ..first };
    error.with_help(foreign.help(source)).into()
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    file: Arc<str>,
    /// The next token that is not a comment.
    token: Token,
    /// The end of the previous token.
    previous_end: Position,
    comments: Vec<Comment>,
    errors: Diagnostics,
    /// Later errors on the same line are mostly consequences of the first.
    last_error_line: u32,
    depth: usize,
}

impl<'a> Parser<'a> {
    fn new(file: Arc<str>, source: &'a str) -> Self {
        let lexer = Lexer::new(file.clone(), source);
        let token = Token { kind: TokenKind::Eof, span: Span::default() };
        let mut parser = Self {
            lexer,
            file,
            token,
            previous_end: Position { offset: 0, line: 1, column: 1 },
            comments: Vec::new(),
            errors: Diagnostics::new(),
            last_error_line: 0,
            depth: 0,
        };
        parser.advance();
        parser
    }

    fn file(mut self) -> (File, Diagnostics) {
        let start = self.previous_end;
        let statements = self.statements(TokenKind::Eof);
        let span = Span::new(start, self.token.span.end);
        let body = Body { file: self.file.clone(), statements, span };
        let mut diagnostics: Diagnostics = self.lexer.diagnostics.into_iter().chain(self.errors).collect();
        diagnostics.sort_by_position();
        (File { name: self.file, body, comments: self.comments }, limit_diagnostics(diagnostics))
    }

    /// Advances to the next token that is not a comment.
    fn advance(&mut self) -> Token {
        let consumed = self.token;
        self.previous_end = consumed.span.end.max(self.previous_end);
        loop {
            self.token = self.lexer.next_token();
            if self.token.kind != TokenKind::Comment {
                return consumed;
            }
            let text = self.lexer.text(self.token).replace('\r', "");
            self.comments.push(Comment { span: self.token.span, text: text.into() });
        }
    }

    fn at(&self, kind: TokenKind) -> bool {
        self.token.kind == kind
    }

    fn text(&self, token: Token) -> &'a str {
        self.lexer.text(token)
    }

    /// Consumes the next token, which should be `kind`. It never consumes an unexpected terminator, so that
    /// the next statement is parsed despite errors in this one.
    fn expect(&mut self, kind: TokenKind) -> Token {
        if !self.at(kind) {
            self.error_here(format!("expected {}, got {}", kind.as_str(), self.token.kind.as_str()));
            if self.at(TokenKind::Terminator) {
                return self.token;
            }
        }
        self.advance()
    }

    /// Records an error at the next token, unless its line already has one.
    fn error_here(&mut self, message: impl Into<String>) {
        let line = self.token.span.start.line;
        if self.last_error_line != line {
            self.last_error_line = line;
            self.error(self.token.span, message);
        }
    }

    /// Runs `parse` and attaches `help` to the first error that it records, if any.
    fn with_help<T>(
        &mut self,
        help: impl FnOnce() -> Option<String>,
        parse: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let before = self.errors.len();
        let parsed = parse(self);
        self.errors.set_help(before, help);
        parsed
    }

    fn error(&mut self, span: Span, message: impl Into<String>) {
        self.errors.push(Diagnostic::error(&self.file, span, message));
    }

    /// Runs `parse` one level deeper, or skips the nested input if the depth limit is reached.
    fn nested<T>(&mut self, fallback: impl FnOnce(&Self) -> T, parse: impl FnOnce(&mut Self) -> T) -> T {
        if self.depth >= MAX_DEPTH {
            self.error_here(format!("nested too deeply: more than {MAX_DEPTH} levels"));
            let fallback = fallback(self);
            self.skip_balanced();
            return fallback;
        }
        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    /// Skips to the end of the statement or the enclosing brackets, skipping nested brackets as a whole.
    fn skip_balanced(&mut self) {
        let mut depth = 0_usize;
        while !self.at(TokenKind::Eof) {
            match self.token.kind {
                TokenKind::LeftBrace | TokenKind::LeftBracket | TokenKind::LeftParen => depth += 1,
                TokenKind::RightBrace | TokenKind::RightBracket | TokenKind::RightParen if depth == 0 => {
                    return;
                }
                TokenKind::RightBrace | TokenKind::RightBracket | TokenKind::RightParen => depth -= 1,
                TokenKind::Terminator if depth == 0 => return,
                _ => {}
            }
            self.advance();
        }
    }

    fn skip_until(&mut self, stop: impl Fn(TokenKind) -> bool) {
        while !self.at(TokenKind::Eof) && !stop(self.token.kind) {
            self.advance();
        }
    }
}

fn limit_diagnostics(diagnostics: Diagnostics) -> Diagnostics {
    let excess = diagnostics.len().saturating_sub(MAX_DIAGNOSTICS);
    if excess == 0 {
        return diagnostics;
    }
    // Errors take priority over warnings.
    let (errors, warnings) = diagnostics.split();
    errors.into_iter().chain(warnings).take(MAX_DIAGNOSTICS).collect()
}
