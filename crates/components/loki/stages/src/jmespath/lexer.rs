//! Splits an expression into tokens.

use serde_json::Value as Json;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    Symbol(&'static str),
    Name(String),
    QuotedName(String),
    Variable(String),
    Number(i64),
    Literal(Json),
    End,
}

/// If one symbol is a prefix of another, the longer one comes first.
const SYMBOLS: &[&str] = &[
    "[?", "[]", "||", "&&", "<=", ">=", "==", "!=", "//", ".", "*", ",", ":", "{", "}", "[", "]", "(", ")",
    "@", "$", "+", "-", "%", "/", "|", "&", "<", ">", "=", "!", "\u{2212}", "\u{d7}", "\u{f7}",
];

pub(super) fn tokenize(text: &str) -> Result<Vec<Token>, String> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_ascii_start();
    while let Some(first) = rest.chars().next() {
        let (token, length) = next_token(rest, first)?;
        tokens.push(token);
        rest = rest[length..].trim_ascii_start();
    }
    Ok(tokens)
}

/// Returns the token at the start of `text`, and its length.
fn next_token(text: &str, first: char) -> Result<(Token, usize), String> {
    let tail = &text.as_bytes()[1..];
    let word = 1 + tail.iter().take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_').count();
    let number = 1 + tail.iter().take_while(|byte| byte.is_ascii_digit()).count();
    match first {
        'a'..='z' | 'A'..='Z' | '_' => Ok((Token::Name(text[..word].to_owned()), word)),
        '$' if word > 1 => Ok((Token::Variable(text[..word].to_owned()), word)),
        '0'..='9' | '-' if first != '-' || number > 1 => {
            let value = text[..number].parse::<i64>().map_err(|error| error.to_string())?;
            Ok((Token::Number(value), number))
        }
        '"' | '\'' | '`' => quoted(text, first),
        _ => {
            let symbol = SYMBOLS.iter().copied().find(|symbol| text.starts_with(*symbol));
            let symbol = symbol.ok_or_else(|| format!("unexpected character {first:?}"))?;
            Ok((Token::Symbol(symbol), symbol.len()))
        }
    }
}

fn quoted(text: &str, quote: char) -> Result<(Token, usize), String> {
    let mut content = String::new();
    let mut chars = text.char_indices().skip(1);
    while let Some((index, char)) = chars.next() {
        if char == quote {
            let token = match quote {
                '"' => serde_json::from_str(&text[..=index]).map(Token::QuotedName),
                '`' => serde_json::from_str(&content).map(Token::Literal),
                _ => Ok(Token::Literal(Json::String(content))),
            };
            return Ok((token.map_err(|error| format!("invalid JSON: {error}"))?, index + 1));
        }
        if char == '\\'
            && let Some((_, escaped)) = chars.next()
        {
            let is_escape = escaped == quote || (quote == '\'' && escaped == '\\');
            if !is_escape {
                content.push('\\');
            }
            content.push(escaped);
        } else {
            content.push(char);
        }
    }
    Err(format!("missing closing {quote}"))
}
