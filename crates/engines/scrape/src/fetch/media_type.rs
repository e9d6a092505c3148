//! Parses media types like Go's `mime.ParseMediaType`, because Prometheus uses the fallback format whenever
//! that function fails.

/// Returns the media type of a `Content-Type` header without its parameters, or `None` if the type or a
/// parameter is malformed.
///
/// Callers must compare the result case-insensitively.
pub(crate) fn parse(header: &str) -> Option<&str> {
    let (media_type, mut rest) = header.split_at(header.find(';').unwrap_or(header.len()));
    let media_type = media_type.trim();
    validate(media_type)?;

    let mut params: Vec<(String, String)> = Vec::new();
    while !rest.trim_start().is_empty() {
        let Some((name, value, after)) = parse_param(rest) else {
            // A single trailing semicolon is allowed.
            return (rest.trim() == ";").then_some(media_type);
        };

        if params.iter().any(|existing| existing.0 == name && existing.1 != value) {
            return None;
        }
        params.push((name, value));
        rest = after;
    }

    Some(media_type)
}

fn validate(media_type: &str) -> Option<()> {
    let (kind, rest) = split_token(media_type);
    let subtype = rest.strip_prefix('/');
    let valid = !kind.is_empty()
        && (rest.is_empty()
            || subtype.is_some_and(|subtype| !subtype.is_empty() && split_token(subtype).1.is_empty()));
    valid.then_some(())
}

/// Parses a parameter that starts with its semicolon. Returns its lowercase name, its value and the remaining
/// text.
fn parse_param(text: &str) -> Option<(String, String, &str)> {
    let (name, rest) = split_token(text.trim_start().strip_prefix(';')?.trim_start());
    let rest = rest.trim_start().strip_prefix('=')?.trim_start();
    let (value, after) = value(rest)?;
    if name.is_empty() {
        return None;
    }
    Some((name.to_lowercase(), value, after))
}

fn value(text: &str) -> Option<(String, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let (value, rest) = split_token(text);
        return if value.is_empty() { None } else { Some((value.to_owned(), rest)) };
    };

    let mut value = String::new();
    let mut chars = quoted.char_indices().peekable();
    while let Some((at, char)) = chars.next() {
        match char {
            '"' => return Some((value, &quoted[at + 1..])),
            '\r' | '\n' => return None,
            '\\' => value.push(chars.next_if(|(_, next)| is_special(*next)).map_or('\\', |(_, next)| next)),
            _ => value.push(char),
        }
    }
    None
}

/// Splits the text into its leading token and the rest.
fn split_token(text: &str) -> (&str, &str) {
    text.split_at(text.find(|char: char| !char.is_ascii_graphic() || is_special(char)).unwrap_or(text.len()))
}

fn is_special(char: char) -> bool {
    r#"()<>@,;:\"/[]?="#.contains(char)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn media_types_are_parsed_like_go() {
        let good = [
            "text/plain",
            " text/plain ",
            "text",
            "text/plain;",
            "text/plain; ",
            "text/plain;version=0.0.4",
            "text/plain; version=0.0.4; charset=utf-8; escaping=allow-utf-8",
            "text/plain; Version = 0.0.4 ;a=\"b;c\\\"\" ",
            "text/plain; a=\"\"",
            "text/plain; a=b; A=b",
            "text/plain; a=b;",
        ];
        for header in good {
            assert_eq!(parse(header), Some(header.split(';').next().unwrap().trim()), "{header:?}");
        }
        let bad = [
            "",
            ";",
            "/plain",
            "text/",
            "text/plain/x",
            "text plain",
            "text/plain, text/html",
            "text/plain; version",
            "text/plain; version=",
            "text/plain; =1",
            "text/plain; ;",
            "text/plain; a=b; a=c",
            "text/plain; a=\"b",
            "text/plain; a=b c",
            "text/plain; ü=1",
        ];
        for header in bad {
            assert_eq!(parse(header), None, "{header:?}");
        }
    }
}
