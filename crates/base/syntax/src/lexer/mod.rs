//! The lexer. It produces one token at a time and inserts statement terminators, independently of the
//! grammar.

mod literals;
mod strings;

use std::sync::Arc;

use crate::ast::BinaryOp;
use crate::diagnostics::Diagnostic;
use crate::fix::Fix;
use crate::position::{Position, Span};
use crate::token::{Token, TokenKind};

pub use literals::string_value;
pub(crate) use literals::{number_value, portable_string};

pub(crate) const BYTE_ORDER_MARK: char = '\u{feff}';

/// The maximum number of errors that the lexer and the parser each record. More would not be displayed.
pub(crate) const MAX_RECORDED_ERRORS: usize = 2000;

/// Returns whether `text` is a single identifier and not a keyword.
#[must_use]
pub fn is_identifier(text: &str) -> bool {
    let mut characters = text.chars();
    characters.next().is_some_and(starts_identifier)
        && characters.all(continues_identifier)
        && !matches!(text, "true" | "false" | "null")
}

fn starts_identifier(character: char) -> bool {
    character == '_' || character.is_alphabetic()
}

fn continues_identifier(character: char) -> bool {
    starts_identifier(character)
        || character.is_ascii_digit()
        || (!character.is_ascii() && character.is_numeric())
}

/// Returns the offset of the first column. Editors do not count a byte order mark.
fn first_line_start(source: &str) -> usize {
    if source.starts_with(BYTE_ORDER_MARK) { BYTE_ORDER_MARK.len_utf8() } else { 0 }
}

/// Reads tokens from source text. Errors are recorded, and lexing always continues.
pub(crate) struct Lexer<'a> {
    source: &'a str,
    file: Arc<str>,
    offset: usize,
    line: u32,
    line_start: usize,
    /// Whether the next line feed ends a statement.
    pending_terminator: bool,
    /// In source order, like `warnings`.
    errors: Vec<Diagnostic>,
    warnings: Vec<Diagnostic>,
}

impl<'a> Lexer<'a> {
    /// Creates a lexer. The source must be shorter than 4 GiB, which [`crate::parse`] ensures.
    pub fn new(file: Arc<str>, source: &'a str) -> Self {
        let start = first_line_start(source);
        Self {
            source,
            file,
            offset: start,
            line: 1,
            line_start: start,
            pending_terminator: false,
            errors: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// Returns the errors and the warnings.
    pub fn finish(mut self) -> (Vec<Diagnostic>, Vec<Diagnostic>) {
        self.report_forbidden_characters();
        (self.errors, self.warnings)
    }

    /// Reports NULs and stray byte order marks, which are invalid even in strings and comments.
    fn report_forbidden_characters(&mut self) {
        let (mut line, mut line_start) = (1, first_line_start(self.source));
        for (offset, character) in self.source.char_indices() {
            let message = match character {
                '\n' => {
                    (line, line_start) = (line + 1, offset + 1);
                    continue;
                }
                '\0' => "illegal character NUL",
                BYTE_ORDER_MARK if offset > 0 => "illegal byte order mark",
                _ => continue,
            };
            let start = position(offset, line, line_start);
            let end = position(offset + character.len_utf8(), line, line_start);
            let span = Span::new(start, end);
            self.error(span, message, "remove this invisible character", Some(Fix::remove(span)));
        }
    }

    fn rest(&self) -> &'a str {
        self.source.get(self.offset..).unwrap_or_default()
    }

    fn next_char(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn position(&self) -> Position {
        position(self.offset, self.line, self.line_start)
    }

    /// Consumes one character.
    fn bump(&mut self) -> Option<char> {
        let character = self.next_char()?;
        self.offset += character.len_utf8();
        if character == '\n' {
            self.line += 1;
            self.line_start = self.offset;
        }
        Some(character)
    }

    fn bump_while(&mut self, accept: impl Fn(char) -> bool) {
        while self.next_char().is_some_and(&accept) {
            self.bump();
        }
    }

    /// Consumes `expected` if it is the next character.
    fn eat(&mut self, expected: char) -> bool {
        let found = self.next_char() == Some(expected);
        if found {
            self.bump();
        }
        found
    }

    fn span_from(&self, start: Position) -> Span {
        Span::new(start, self.position())
    }

    fn error(&mut self, span: Span, message: impl Into<String>, help: &str, fix: Option<Fix>) {
        if self.errors.len() < MAX_RECORDED_ERRORS {
            let error = Diagnostic::error(&self.file, span, message).with_help(Some(help));
            self.errors.push(Diagnostic { fix, ..error });
        }
    }

    /// Returns whether an error starts at or after `offset`.
    pub fn has_error_from(&self, offset: u32) -> bool {
        self.errors.last().is_some_and(|error| error.span.start.offset >= offset)
    }

    /// Returns the next token that is not a comment, without consuming it.
    pub fn peek(&mut self) -> Token {
        let [next] = self.peek_many();
        next
    }

    /// Like [`Lexer::peek`], for several tokens.
    pub fn peek_many<const N: usize>(&mut self) -> [Token; N] {
        let start = self.position();
        let pending_terminator = self.pending_terminator;

        let tokens = std::array::from_fn(|_| {
            loop {
                let token = self.next_token();
                if token.kind != TokenKind::Comment {
                    return token;
                }
            }
        });

        self.rewind(start);
        self.pending_terminator = pending_terminator;
        tokens
    }

    /// Returns to `start`, and consumes `length` bytes as if they were a string.
    pub fn skip_text(&mut self, start: Position, length: usize) -> Span {
        self.rewind(start);
        self.bump_to(self.offset + length);
        self.pending_terminator = true;
        self.span_from(start)
    }

    /// Returns to an earlier position, and discards the diagnostics from there on.
    fn rewind(&mut self, position: Position) {
        self.offset = position.offset as usize;
        self.line = position.line;
        self.line_start = self.offset + 1 - position.column as usize;

        for diagnostics in [&mut self.errors, &mut self.warnings] {
            while diagnostics.last().is_some_and(|last| last.span.start.offset >= position.offset) {
                diagnostics.pop();
            }
        }
    }

    /// Returns the next token. At the end of the input, it always returns [`TokenKind::Eof`].
    pub fn next_token(&mut self) -> Token {
        self.skip_whitespace();
        let start = self.position();
        let kind = match self.next_char() {
            None => self.end_of_file(),
            Some('\n') => {
                self.bump();
                self.terminator()
            }
            Some('/') if self.rest().starts_with("//") || self.rest().starts_with("/*") => {
                self.comment(start)
            }
            Some('#') => self.comment(start),
            Some(character) => {
                let kind = self.lex_token(character, start);
                self.pending_terminator = kind.ends_statement();
                kind
            }
        };
        // A terminator has an empty span at the end of its line, so that it does not span two lines.
        let end = if kind == TokenKind::Terminator { start } else { self.position() };
        Token { kind, span: Span::new(start, end) }
    }

    fn skip_whitespace(&mut self) {
        let pending = self.pending_terminator;
        while let Some(character) = self.next_char() {
            match character {
                ' ' | '\t' | '\r' => drop(self.bump()),
                '\n' if !pending => drop(self.bump()),
                _ if is_unusual_space(character) => self.unusual_space(character),
                _ => return,
            }
        }
    }

    /// Reports and skips a space that was copied from a web page or a document.
    fn unusual_space(&mut self, character: char) {
        let start = self.position();
        self.bump();

        let span = self.span_from(start);
        let message = format!("this is not a normal space, but U+{:04X}", u32::from(character));
        let fix = Fix::replace(span, if character.is_whitespace() { " " } else { "" });
        self.error(span, message, "use a normal space", Some(fix));
    }

    fn end_of_file(&mut self) -> TokenKind {
        if self.pending_terminator { self.terminator() } else { TokenKind::Eof }
    }

    fn terminator(&mut self) -> TokenKind {
        self.pending_terminator = false;
        TokenKind::Terminator
    }

    /// Lexes a comment, or first emits the pending terminator if the comment ends the line.
    fn comment(&mut self, start: Position) -> TokenKind {
        if self.pending_terminator && comments_end_line(self.rest()) {
            return self.terminator();
        }
        self.pending_terminator = false;
        if self.rest().starts_with("/*") {
            match self.rest().get(2..).and_then(|rest| rest.find("*/")) {
                Some(length) => self.bump_to(self.offset + 2 + length + 2),
                None => {
                    self.bump_to(self.source.len());
                    let help = "end it with `*/`; if this is part of a path, put the path in double quotes";
                    self.error(
                        Span::empty(start),
                        "the comment that starts with `/*` is not closed",
                        help,
                        None,
                    );
                }
            }
            return TokenKind::Comment;
        }
        let is_hash_comment = self.next_char() == Some('#');
        let length = self.rest().find('\n').unwrap_or(self.rest().len());
        let text = self.rest().get(..length).unwrap_or_default().trim_end_matches('\r');
        self.bump_to(self.offset + text.len());
        if is_hash_comment {
            let span = Span::new(start, self.position());
            let message = "comments that begin with # are not portable; use //";
            let fix = Fix::replace_range(span.range().start..span.range().start + 1, "//");

            // A comment is free text, in which secrets cannot be recognized, so the help does not quote it.
            let help = Some("use //, which Alloy also accepts");
            self.warnings.push(Diagnostic::warning(&self.file, span, message).with_help(help).with_fix(fix));
        }
        TokenKind::Comment
    }

    fn bump_to(&mut self, offset: usize) {
        while self.offset < offset && self.bump().is_some() {}
    }

    fn lex_token(&mut self, first: char, start: Position) -> TokenKind {
        match first {
            _ if starts_identifier(first) => self.identifier(),
            '0'..='9' => self.number(start),
            '.' if self.rest().chars().nth(1).is_some_and(|next| next.is_ascii_digit()) => self.number(start),
            '"' | '\'' | '`' => self.string(start),
            _ if strings::CURLY_QUOTES.contains(&first) => self.curly_string(start),
            _ => self.operator(first, start),
        }
    }

    fn identifier(&mut self) -> TokenKind {
        let start = self.offset;
        self.bump_while(continues_identifier);
        match self.source.get(start..self.offset).unwrap_or_default() {
            "true" | "false" => TokenKind::Bool,
            "null" => TokenKind::Null,
            _ => TokenKind::Identifier,
        }
    }

    fn operator(&mut self, first: char, start: Position) -> TokenKind {
        use BinaryOp as Op;
        self.bump();
        match first {
            '|' => self.double_char_operator(start, '|', Op::Or),
            '&' => self.double_char_operator(start, '&', Op::And),
            '!' => self.with_equals(TokenKind::Not, Op::NotEqual),
            '=' => self.with_equals(TokenKind::Assign, Op::Equal),
            '<' => self.with_equals(TokenKind::Binary(Op::Less), Op::LessOrEqual),
            '>' => self.with_equals(TokenKind::Binary(Op::Greater), Op::GreaterOrEqual),
            '+' => TokenKind::Binary(Op::Add),
            '-' => TokenKind::Binary(Op::Subtract),
            '*' => TokenKind::Binary(Op::Multiply),
            '/' => TokenKind::Binary(Op::Divide),
            '%' => TokenKind::Binary(Op::Modulo),
            '^' => TokenKind::Binary(Op::Power),
            '{' => TokenKind::LeftBrace,
            '}' => TokenKind::RightBrace,
            '(' => TokenKind::LeftParen,
            ')' => TokenKind::RightParen,
            '[' => TokenKind::LeftBracket,
            ']' => TokenKind::RightBracket,
            ',' => TokenKind::Comma,
            ':' => TokenKind::Colon,
            ';' => TokenKind::Semicolon,
            '.' => TokenKind::Dot,
            '\0' | BYTE_ORDER_MARK => TokenKind::Illegal,
            other => {
                self.illegal_character(start, other);
                TokenKind::Illegal
            }
        }
    }

    fn illegal_character(&mut self, start: Position, character: char) {
        let (message, help) = match character {
            '?' => (
                "the language has no conditional operator".to_owned(),
                "use `coalesce(value, fallback)`, or select from an object: `{ a = 1, b = 2 }[key]`",
            ),
            '$' => (
                "variables are not expanded with `$`".to_owned(),
                "read an environment variable with `sys.env(\"NAME\")`, and join strings with `+`",
            ),
            _ => (
                format!("{} is not allowed outside a string", describe_char(character)),
                "put text in double quotes, or remove the character",
            ),
        };
        self.error(self.span_from(start), message, help, None);
    }

    fn double_char_operator(&mut self, start: Position, character: char, operator: BinaryOp) -> TokenKind {
        if !self.eat(character) {
            let span = self.span_from(start);
            let help = format!("use `{}`", operator.as_str());
            let fix = Fix::replace(span, operator.as_str());
            self.error(span, format!("`{character}` is not an operator"), &help, Some(fix));
        }
        TokenKind::Binary(operator)
    }

    fn with_equals(&mut self, without_equals: TokenKind, operator: BinaryOp) -> TokenKind {
        if self.eat('=') { TokenKind::Binary(operator) } else { without_equals }
    }
}

/// Describes a character for messages, with its code unless it is printable ASCII.
fn describe_char(character: char) -> String {
    let code = u32::from(character);
    match character {
        _ if character.is_ascii_graphic() => format!("`{character}`"),
        _ if character.is_control() => format!("U+{code:04X}"),
        _ => format!("`{character}` (U+{code:04X})"),
    }
}

/// Returns whether a character is a space outside ASCII, including the one of zero width.
fn is_unusual_space(character: char) -> bool {
    !character.is_ascii() && (character.is_whitespace() || character == '\u{200b}')
}

/// The source is shorter than `u32::MAX`, so the conversions are lossless.
fn position(offset: usize, line: u32, line_start: usize) -> Position {
    let to_u32 = |value: usize| u32::try_from(value).unwrap_or(u32::MAX);
    Position { offset: to_u32(offset), line, column: to_u32(offset - line_start + 1) }
}

/// Returns whether the rest of the line contains only comments and whitespace. `text` starts with a comment.
fn comments_end_line(mut text: &str) -> bool {
    loop {
        text = text.trim_start_matches([' ', '\t', '\r']);
        if text.is_empty() || text.starts_with(['\n', '#']) || text.starts_with("//") {
            return true;
        }
        let Some(inner) = text.strip_prefix("/*") else { return false };
        let Some((comment, rest)) = inner.split_once("*/") else { return true };
        if comment.contains('\n') {
            return true;
        }
        text = rest;
    }
}
