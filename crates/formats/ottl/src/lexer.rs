//! The lexer, which splits a statement into tokens.

use crate::error::CompileError;

/// A token.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Token<'t> {
    /// A name or keyword.
    Word(&'t str),
    /// A string literal, including its quotes.
    Text(&'t str),
    /// An integer literal.
    Int(&'t str),
    /// A floating-point literal.
    Double(&'t str),
    /// The digits after `0x`.
    Bytes(&'t str),
    /// An operator or punctuation.
    Symbol(&'static str),
    /// The end of the input.
    End,
}

impl std::fmt::Display for Token<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Word(text) | Self::Text(text) | Self::Int(text) | Self::Double(text) => {
                write!(f, "`{text:.40}`")
            }
            Self::Bytes(digits) => write!(f, "`0x{digits:.40}`"),
            Self::Symbol(symbol) => write!(f, "`{symbol}`"),
            Self::End => f.write_str("end of input"),
        }
    }
}

/// The operators and punctuation, longest first.
const SYMBOLS: [&str; 21] = [
    "==", "!=", ">=", "<=", "=>", ">", "<", "+", "-", "*", "/", "=", "(", ")", "[", "]", "{", "}", ":", ",",
    ".",
];

/// Returns the tokens with their byte offsets. The last token is [`Token::End`].
pub(crate) fn tokens(text: &str) -> Result<Vec<(usize, Token<'_>)>, CompileError> {
    let mut result = Vec::new();
    let mut rest = text.trim_ascii_start();
    while !rest.is_empty() {
        let at = text.len() - rest.len();
        let (token, len) = next(rest).map_err(|message| CompileError::new(at, message))?;
        result.push((at, token));
        rest = rest[len..].trim_ascii_start();
    }
    result.push((text.len(), Token::End));
    Ok(result)
}

/// Returns the first token and its length.
fn next(text: &str) -> Result<(Token<'_>, usize), String> {
    let count = |from: usize, predicate: fn(&u8) -> bool| {
        text.as_bytes()[from..].iter().take_while(|b| predicate(b)).count()
    };
    let first = text.as_bytes()[0];
    if first == b'"' {
        let (literal, _) = go_compat::string::split_literal(text).ok_or("unterminated string literal")?;
        return Ok((Token::Text(literal), literal.len()));
    }
    if first.is_ascii_alphabetic() {
        let len = count(0, |byte| byte.is_ascii_alphanumeric() || *byte == b'_');
        return Ok((Token::Word(&text[..len]), len));
    }
    if text.starts_with("0x") && count(2, u8::is_ascii_hexdigit) > 0 {
        let len = 2 + count(2, u8::is_ascii_hexdigit);
        return Ok((Token::Bytes(&text[2..len]), len));
    }
    let integer_digits = count(0, u8::is_ascii_digit);
    let has_dot = text.as_bytes().get(integer_digits) == Some(&b'.');
    let fraction = if has_dot { count(integer_digits + 1, u8::is_ascii_digit) } else { 0 };
    if has_dot && integer_digits + fraction > 0 {
        let mut len = integer_digits + 1 + fraction;
        if matches!(text.as_bytes().get(len), Some(b'e' | b'E')) {
            let sign_len = usize::from(matches!(text.as_bytes().get(len + 1), Some(b'+' | b'-')));
            let digits = if len + 1 + sign_len <= text.len() {
                count(len + 1 + sign_len, u8::is_ascii_digit)
            } else {
                0
            };
            len += if digits > 0 { 1 + sign_len + digits } else { 0 };
        }
        return Ok((Token::Double(&text[..len]), len));
    }
    if integer_digits > 0 {
        return Ok((Token::Int(&text[..integer_digits]), integer_digits));
    }
    match SYMBOLS.iter().find(|symbol| text.starts_with(**symbol)) {
        Some(symbol) => Ok((Token::Symbol(symbol), symbol.len())),
        None if first == b'\'' => Err("strings must use double quotes".to_owned()),
        None => Err(format!("unexpected character {:?}", text.chars().next().unwrap_or_default())),
    }
}

/// Decodes a string literal with Go's escapes.
pub(crate) fn unquote(quoted: &str) -> Result<String, String> {
    go_compat::string::unescape(&quoted[1..quoted.len() - 1]).map_err(|error| error.to_string())
}
