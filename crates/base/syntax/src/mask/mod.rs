//! Masks secrets in configuration text that messages quote, because messages end up in logs that many people
//! can read.

pub(crate) mod known;
mod messages;

pub(crate) use messages::redact_diagnostic;

use std::borrow::Cow;
use std::ops::Range;

use crate::ast::{Body, Expr, ExprKind, LiteralKind, Stmt};

/// The name suffixes of arguments and headers whose values are secret.
#[rustfmt::skip]
const SECRET_NAMES: [&str; 13] = [
    "password", "secret", "token", "credentials", "authorization", "_key", "-key", "key_pem", "cookie",
    "data_source_name", "data_source_names", "mongodb_uri", "connection_string",
];

/// Additional names of secret URL query parameters.
#[rustfmt::skip]
const QUERY_KEYS: [&str; 13] = [
    "key", "apikey", "accesskey", "sig", "signature", "x-amz-signature", "x-amz-credential",
    "x-goog-signature", "jwt", "pass", "passwd", "pwd",
    "p", // InfluxDB 1.x
];
/// A name that has a secret suffix but is not a secret.
const ROUTING_KEY: &str = "routing_key";
/// The argument for an exporter's whole configuration, which contains passwords.
const CONFIG: &str = "config";
/// The request body of `remote.http` and `import.http`, which often contains credentials.
const BODY: &str = "body";
/// Secret arguments whose names do not match [`SECRET_NAMES`].
const OTHER_SECRET_ARGUMENTS: [&str; 7] =
    ["inline", "global_config", "query_config", "passphrase", "owner_auth", "secret_url", "community"];
/// Common abbreviations of the last word of a secret argument.
const ABBREVIATIONS: [&str; 6] = ["pass", "passwd", "pwd", "pw", "bearer", "apikey"];
/// Names that are also recognized when misspelled, each with its maximum edit distance.
#[rustfmt::skip]
const MISSPELLABLE: [(&str, usize); 13] = [
    ("password", 2), ("passphrase", 2), ("credentials", 2), ("bearer_token", 2), ("data_source_name", 2),
    ("connection_string", 2), ("token", 1), ("secret", 1), ("api_key", 1), ("secret_key", 1),
    ("access_key", 1), ("key_pem", 1), (CONFIG, 1),
];
/// Replaces a secret in a URL, as in Go's `URL.Redacted`.
const PLACEHOLDER: &str = "xxxxx";

/// Replaces each byte of every header value with `x`, keeping line breaks.
///
/// All header values are masked, because only their recipient knows which are secret. This needs the syntax
/// tree, because a single line does not show whether it belongs to headers or parameters. Secret arguments
/// are also masked here, because their values can span several lines.
pub(crate) fn mask_secret_attributes(source: &str) -> Cow<'_, str> {
    let values = secret_ranges(&crate::parse("", source).0.body, source);
    if values.is_empty() {
        return source.into();
    }
    let mut text = source.to_owned();
    for value in values {
        let Some(secret) = source.get(value.clone()) else { continue };
        let mask = |byte| if matches!(byte, b'\n' | b'\r') { char::from(byte) } else { 'x' };
        text.replace_range(value, &secret.bytes().map(mask).collect::<String>());
    }
    text.into()
}

/// Redacts a whole source: the ranges in `secrets`, and values whose names suggest a secret. Each byte
/// becomes an `x`, so that offsets are preserved.
#[must_use]
pub fn redacted(source: &str, secrets: &[Range<usize>]) -> String {
    let mut text = source.to_owned();
    for secret in secrets.iter().filter(|secret| source.get((*secret).clone()).is_some()) {
        text.replace_range(secret.clone(), &"x".repeat(secret.len()));
    }
    let text = mask_secret_attributes(&text).into_owned();
    let lines: Vec<String> = text.split('\n').map(|line| mask_secrets(line, char::len_utf8)).collect();
    lines.join("\n")
}

/// Gives all masks in `redacted` the same length. `redacted` is the result of [`redacted`] for `source`, or
/// both are the same part of such texts. Lines are preserved, but offsets are not.
#[must_use]
pub fn with_fixed_masks(source: &str, redacted: &str) -> String {
    let mut output = String::with_capacity(redacted.len());
    let mut position = 0;

    while let Some(distance) = redacted[position..].find('x') {
        let start = position + distance;
        let end = redacted.len() - redacted[start..].trim_start_matches('x').len();
        let run = &redacted[start..end];
        let is_mask = source.get(start..end) != Some(run);

        output.push_str(&redacted[position..start]);
        output.push_str(if is_mask { PLACEHOLDER } else { run });
        position = end;
    }

    output.push_str(&redacted[position..]);
    output
}

/// Returns the ranges of the secret strings in a parsed source, without their quotes.
pub(crate) fn secret_ranges(body: &Body, source: &str) -> Vec<Range<usize>> {
    let mut literals = Vec::new();
    collect_secret_ranges(body, BodyKind::Other, &mut literals);

    // The parser also produces a string for text whose quotes are missing.
    let without_quotes = |literal: Range<usize>| {
        let text = source.get(literal.clone()).unwrap_or_default();
        let Some(quote) = text.chars().next().filter(|first| "\"`'".contains(*first)) else { return literal };
        let is_closed = text.len() > 1 && text.ends_with(quote);
        literal.start + 1..literal.end - usize::from(is_closed)
    };
    literals.into_iter().map(without_quotes).filter(|secret| !secret.is_empty()).collect()
}

/// Returns whether messages must not quote the value of an attribute with this name, even if the name is
/// misspelled. This covers all headers, because only their recipient knows which are secret.
#[must_use]
pub fn may_hold_secret(attribute_name: &str) -> bool {
    attribute_name.trim_end_matches('s').ends_with("header") || may_be_secret_name(attribute_name)
}

/// The kind of body that contains an attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BodyKind {
    /// A `header` block, whose `value` is a header value.
    Header,
    Other,
}

/// Collects the ranges to mask.
fn collect_secret_ranges(body: &Body, kind: BodyKind, values: &mut Vec<Range<usize>>) {
    for statement in &body.statements {
        match statement {
            Stmt::Block(block) => {
                let kind = if block.full_name() == "header" { BodyKind::Header } else { BodyKind::Other };
                collect_secret_ranges(&block.body, kind, values);
            }
            Stmt::Attribute(attribute) => {
                let name = &*attribute.name.name;
                let is_header_value = kind == BodyKind::Header && name == "value";
                let is_secret_rule = name == "replacement" && has_secret_replacement(body);
                if is_header_value
                    || is_secret_rule
                    || may_hold_secret(name)
                    || is_private_key(&attribute.value)
                {
                    collect_literal_ranges(&attribute.value, values);
                } else if name.ends_with("params")
                    && let ExprKind::Object(fields) = &attribute.value.kind
                {
                    let secrets = fields.iter().filter(|field| is_secret_parameter(&field.key.name));
                    secrets.for_each(|field| collect_literal_ranges(&field.value, values));
                }
            }
        }
    }
}

/// Returns whether the `replacement` of a relabeling rule is a secret, because of the label that it sets.
#[must_use]
pub fn is_secret_replacement(target_label: &str, replacement: &str) -> bool {
    // Discovery labels have arbitrary names, which do not indicate secrets.
    let is_secret_label = is_secret_name(target_label) && !target_label.starts_with("__meta_");

    // References such as `${1}` only copy other labels.
    let mut parts = replacement.split('$');
    let prefix = parts.next();
    let after_references = parts.map(|part| {
        let reference = part.strip_prefix('{').unwrap_or(part);
        reference.strip_prefix(|first: char| first.is_ascii_digit()).unwrap_or(reference)
    });
    let has_text =
        prefix.into_iter().chain(after_references).any(|text| text.contains(char::is_alphanumeric));

    is_secret_label && has_text
}

fn has_secret_replacement(rule: &Body) -> bool {
    let literal = |name| rule.attribute(name)?.value.string_literal();
    let Some(target_label) = literal("target_label") else { return false };

    // Any literal in a computed replacement can be part of the secret.
    let replacement = literal("replacement");
    is_secret_replacement(&target_label, replacement.as_deref().unwrap_or(PLACEHOLDER))
}

fn is_private_key(value: &Expr) -> bool {
    matches!(&value.kind, ExprKind::Literal(literal) if literal.text.contains("PRIVATE KEY-----"))
}

/// Collects the ranges of string literals, and of single words, which are usually text without its quotes.
fn collect_literal_ranges(value: &Expr, values: &mut Vec<Range<usize>>) {
    match &value.kind {
        ExprKind::Object(fields) => {
            fields.iter().for_each(|field| collect_literal_ranges(&field.value, values))
        }
        ExprKind::Array(items) => items.iter().for_each(|item| collect_literal_ranges(item, values)),
        ExprKind::Binary(binary) => {
            collect_literal_ranges(&binary.left, values);
            collect_literal_ranges(&binary.right, values);
        }
        ExprKind::Literal(literal) if literal.kind == LiteralKind::String => values.push(value.span.range()),
        ExprKind::Identifier(_) => values.push(value.span.range()),
        _ => {}
    }
}

/// Replaces each character of a secret in one line of source text with `x`, so that columns are preserved.
#[must_use]
pub fn masked(line: &str) -> String {
    mask_secrets(line, |_| 1)
}

/// Masks the passwords and the [registered secrets](crate::KnownSecrets) in a string that may contain one or
/// more addresses.
#[must_use]
pub fn mask_passwords(text: &str) -> Cow<'_, str> {
    let text = known::mask_known_secrets(text);
    if !text.contains(['@', '=']) {
        return text;
    }
    let line = format!("\"{}\"", text.replace('"', "'"));
    let secrets = [
        find_url_passwords(&line),
        find_dsn_passwords(&line),
        find_userinfo_secrets(&line),
        find_query_secrets(&line),
    ]
    .concat();
    let ranges: Vec<Range<usize>> =
        secrets.into_iter().map(|secret| secret.start - 1..secret.end - 1).collect();
    mask_ranges(&text, &ranges, |_| 1).into()
}

/// Redacts the credentials and the secret query parameters of every URL in `text`, and the
/// [registered secrets](crate::KnownSecrets). The text can be a single URL or a whole message. Each secret
/// becomes `xxxxx`. Use this for any URL in a log line, an error, a metric label or an API response.
///
/// ```
/// let redacted = syntax::redact_urls("http://me:pw@host/?token=t&db=a");
/// assert_eq!(redacted, "http://me:xxxxx@host/?token=xxxxx&db=a");
/// ```
#[must_use]
pub fn redact_urls(text: &str) -> Cow<'_, str> {
    match known::mask_known_secrets(text) {
        Cow::Borrowed(text) => redact_credentials(text),
        Cow::Owned(masked) => redact_credentials(&masked).into_owned().into(),
    }
}

/// Like [`redact_urls`], but ignores the registered secrets, so that the result depends only on `text`. Use
/// this to identify a server, and never for output.
#[must_use]
pub fn redact_credentials(text: &str) -> Cow<'_, str> {
    if !text.contains("://") {
        return text.into();
    }
    replace_with_placeholders(text, [find_url_passwords(text), find_query_secrets(text)].concat())
}

fn replace_with_placeholders(text: &str, mut secrets: Vec<Range<usize>>) -> Cow<'_, str> {
    secrets.retain(|secret| !secret.is_empty());
    if secrets.is_empty() {
        return text.into();
    }
    secrets.sort_by_key(|secret| secret.start);
    let (mut redacted, mut copied_until) = (String::with_capacity(text.len()), 0);
    for secret in secrets {
        // Ranges overlap if a secret parameter contains another URL.
        if secret.start >= copied_until {
            redacted.push_str(&text[copied_until..secret.start]);
            redacted.push_str(PLACEHOLDER);
        }
        copied_until = copied_until.max(secret.end);
    }
    redacted.push_str(&text[copied_until..]);
    redacted.into()
}

/// Masks the secrets in a line. `width` returns the number of `x`s for a character.
fn mask_secrets(line: &str, width: fn(char) -> usize) -> String {
    mask_ranges(line, &find_line_secrets(line), width)
}

fn find_line_secrets(line: &str) -> Vec<Range<usize>> {
    let embedded = [
        find_url_passwords(line),
        find_dsn_passwords(line),
        find_userinfo_secrets(line),
        find_query_secrets(line),
    ];
    [embedded.concat(), find_named_secrets(line)].concat()
}

fn mask_ranges(line: &str, secrets: &[Range<usize>], width: fn(char) -> usize) -> String {
    let mut output = String::with_capacity(line.len());
    for (index, character) in line.char_indices() {
        if secrets.iter().any(|secret| secret.contains(&index)) {
            output.extend(std::iter::repeat_n('x', width(character)));
        } else {
            output.push(character);
        }
    }
    output
}

/// Finds `"user:THIS@host:1"`. In a URL, the userinfo may contain any characters or consist of only the
/// secret.
fn find_userinfo_secrets(line: &str) -> Vec<Range<usize>> {
    let mut secrets = Vec::new();
    let mut position = 0;
    while let Some(open) = line[position..].find(['"', '`']).map(|offset| position + offset) {
        let quote = if line[open..].starts_with('`') { '`' } else { '"' };
        let end = end_of_literal(line, open + 1, quote);
        let text = &line[open + 1..end];
        let (start, is_url) = text.find("://").map_or((0, false), |offset| (offset + 3, true));
        let authority = text[start..].split(['/', '?', '#']).next().unwrap_or_default();
        let userinfo = authority.rsplit_once('@').map(|(userinfo, _)| userinfo);
        let is_userinfo = |userinfo: &&str| {
            is_url || userinfo.contains(':') && !userinfo.contains([' ', '(', '\\', '|', '"'])
        };
        if let Some(userinfo) = userinfo.filter(is_userinfo) {
            secrets.push(userinfo_secret_range(userinfo, open + 1 + start));
        }
        position = (end + 1).min(line.len());
    }
    secrets
}

/// The range of the secret in `userinfo`, which begins at `start`. Without a real password, the user name is
/// a token.
fn userinfo_secret_range(userinfo: &str, start: usize) -> Range<usize> {
    match userinfo.split_once(':') {
        Some((user, "" | "x-oauth-basic")) => start..start + user.len(),
        Some((user, _)) => start + user.len() + 1..start + userinfo.len(),
        None => start..start + userinfo.len(),
    }
}

/// `http://user:THIS@host` and `http://THIS@host`.
fn find_url_passwords(line: &str) -> Vec<Range<usize>> {
    let password_range = |(scheme, separator): (usize, &str)| {
        let start = scheme + separator.len();
        let authority = line[start..].split(['/', '?', '#', '"', '`', ' ', '\t', '\r', '\n']).next()?;
        let (userinfo, _) = authority.rsplit_once('@')?;
        Some(userinfo_secret_range(userinfo, start))
    };
    line.match_indices("://").filter_map(password_range).collect()
}

/// `"host=db password=THIS"`, and `"user:THIS@tcp(host)/"` of MySQL.
fn find_dsn_passwords(line: &str) -> Vec<Range<usize>> {
    let key_value_passwords = line.match_indices("password=").map(|(offset, name)| {
        let start = offset + name.len();
        let end = line[start..].find([' ', '&', ';', '"', '`']).map_or(line.len(), |end| start + end);
        start..end
    });
    let mysql_passwords =
        ["@tcp(", "@unix("].into_iter().flat_map(|end| line.match_indices(end)).filter_map(|(end, _)| {
            let start = line[..end].rfind(['"', '`', ' ', ',']).map_or(0, |quote| quote + 1);
            let colon = line[start..end].find(':')?;
            Some(start + colon + 1..end)
        });
    key_value_passwords.chain(mysql_passwords).collect()
}

/// Finds `password = "THIS"` and `{ "Authorization" = "THIS" }`. Names of variables and files are not
/// secrets.
fn find_named_secrets(line: &str) -> Vec<Range<usize>> {
    let mut secrets = Vec::new();
    let mut position = 0;
    // Tracks the last word, whether the name before the last `=` is secret, and the bracket depth after it.
    let (mut word, mut is_secret, mut depth) = (0..0, false, 0);
    while let Some(character) = line[position..].chars().next() {
        let start = position;
        position += character.len_utf8();
        match character {
            '"' | '`' | '\'' => {
                let text = position..end_of_literal(line, position, character);
                position = (text.end + 1).min(line.len());
                if is_secret && !is_env_argument(&line[..start]) {
                    secrets.push(text.clone());
                }
                word = text;
            }
            '=' => {
                let name = line[word.clone()].to_ascii_lowercase();
                (is_secret, depth) = (may_be_secret_name(&name), 0);
            }
            '(' | '[' => depth += 1,
            ')' | ']' => depth -= 1,
            ',' if depth == 0 => is_secret = false,
            _ if character.is_alphanumeric() || "_-.".contains(character) => {
                word = if word.end == start { word.start..position } else { start..position };
            }
            _ => {}
        }
    }
    secrets
}

/// Returns whether the value of an argument, header or parameter with this name is a secret.
#[must_use]
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_key = name.rsplit_once("_param_").is_some_and(|(_, parameter)| QUERY_KEYS.contains(&parameter));
    SECRET_NAMES.iter().any(|secret| name.ends_with(secret)) && name != ROUTING_KEY
        || name == CONFIG
        || name == BODY
        || is_key
}

/// Like [`is_secret_name`], for source text that may be invalid: also matches misspelled names.
fn may_be_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let last_word = name.rsplit('_').next().unwrap_or_default();
    let is_misspelled = |(known, limit): &(&str, usize)| {
        // `gitleaks_config` is a path, so `config` is compared with the whole name only.
        let candidate = if known.contains('_') || *known == CONFIG { name.as_str() } else { last_word };
        // A plural such as `max_tokens` is another word.
        let is_plural = candidate.strip_suffix('s') == Some(*known);
        !is_plural
            && candidate.len().abs_diff(known.len()) <= *limit
            && strsim::osa_distance(candidate, known) <= *limit
    };
    is_secret_name(&name)
        || OTHER_SECRET_ARGUMENTS.contains(&&*name)
        || ABBREVIATIONS.contains(&last_word)
        || MISSPELLABLE.iter().any(is_misspelled)
}

/// Returns whether a URL query parameter with this name is a secret. In a query, `config` is only a name.
#[must_use]
pub fn is_secret_parameter(name: &str) -> bool {
    is_secret_name(name) && ![CONFIG, BODY].contains(&name)
        || QUERY_KEYS.iter().any(|key| name.eq_ignore_ascii_case(key))
}

/// `"http://host/path?api_key=THIS&x=1"`
fn find_query_secrets(line: &str) -> Vec<Range<usize>> {
    let first_apostrophe = line.find('\'');
    let secret_value_range = |(offset, _): (usize, &str)| {
        let is_in_name = |character: char| character.is_ascii_alphanumeric() || "_-.".contains(character);
        let (name, rest) =
            line[offset + 1..].split_at(line[offset + 1..].find(|character| !is_in_name(character))?);
        let rest = rest.strip_prefix('=').filter(|_| is_secret_parameter(name) || name == CONFIG)?;
        // An apostrophe is valid in a query, so it ends the value only if it can be a closing quote.
        let may_be_quoted = first_apostrophe.is_some_and(|apostrophe| apostrophe < offset);
        let ends_value = |character: char| {
            character.is_ascii_whitespace()
                || "&#\"`".contains(character)
                || character == '\'' && may_be_quoted
        };
        // Trailing punctuation belongs to the message around the URL.
        let secret_value_range = rest.split(ends_value).next()?.trim_end_matches([':', ',', ')']);
        let start = offset + 1 + name.len() + 1;
        Some(start..start + secret_value_range.len())
    };
    line.match_indices(['?', '&']).filter_map(secret_value_range).collect()
}

/// Returns whether the literal that follows `before` is the name of an environment variable.
fn is_env_argument(before: &str) -> bool {
    before.trim_end().strip_suffix('(').is_some_and(|call| call.trim_end().ends_with("env"))
}

/// Returns the offset of a literal's closing quote, or the end of the line.
fn end_of_literal(line: &str, start: usize, quote: char) -> usize {
    let mut is_escaped = false;
    for (index, character) in line[start..].char_indices() {
        if character == quote && !is_escaped {
            return start + index;
        }
        is_escaped = character == '\\' && quote != '`' && !is_escaped;
    }
    line.len()
}

#[cfg(test)]
mod tests {
    use super::{mask_passwords, mask_secret_attributes, masked, redact_urls, redacted};

    #[test]
    fn masks_header_values_on_all_lines() {
        let text =
            "a {\n\theaders = {\n\t\t\"X-Key\" = \"éa\",\n\t\ty = [\"b\", env(\"C\")],\n\t}\n\tn = \"d\"\n}";
        let expected =
            "a {\n\theaders = {\n\t\t\"X-Key\" = \"xxx\",\n\t\ty = [\"x\", env(\"C\")],\n\t}\n\tn = \"d\"\n}";
        assert_eq!(mask_secret_attributes(text), expected);
        assert_eq!(
            mask_secret_attributes("proxy_connect_header = {\"x\" = \"1\"}"),
            "proxy_connect_header = {\"x\" = \"x\"}"
        );
    }

    #[test]
    fn masks_secret_params() {
        let text = "params = {\nkey = [\"ab\"],\nmodule = [\"m\"],\n}\nkey = \"env\"";
        assert_eq!(mask_secret_attributes(text), text.replace("ab", "xx"));
    }

    #[test]
    fn masking_preserves_columns() {
        for (line, expected) in [
            ("\tpassword = \"hunter2\"", "\tpassword = \"xxxxxxx\""),
            ("\trouting_key = \"traceID\"", "\trouting_key = \"traceID\""),
            ("  \"Authorization\" = \"Bearer é\",", "  \"Authorization\" = \"xxxxxxxx\","),
            ("url = \"http://me:hunter2@host:80/a@b\"", "url = \"http://me:xxxxxxx@host:80/a@b\""),
            ("[\"ftp://a:b:c@d@h\", \"http://x:y@z\"]", "[\"ftp://a:xxxxx@h\", \"http://x:x@z\"]"),
            (
                "headers = { \"Authorization\" = \"Bearer x\", \"X\" = \"1\" }",
                "headers = { \"Authorization\" = \"xxxxxxxx\", \"X\" = \"1\" }",
            ),
            (
                "password = coalesce(sys.env(\"P\"), \"a\\\"b\")",
                "password = coalesce(sys.env(\"P\"), \"xxxx\")",
            ),
            ("\"me:hun:ter@tcp(db:3306)/\",", "\"me:xxxxxxx@tcp(db:3306)/\","),
            ("\"host=db password=hunter2 user=me\"", "\"host=db password=xxxxxxx user=me\""),
            ("proxy_url = \"me:hunter2@proxy:3128\"", "proxy_url = \"me:xxxxxxx@proxy:3128\""),
            ("url = \"https://me:it's a@host/\"", "url = \"https://me:xxxxxx@host/\""),
            ("url = \"redis://hunter2@host\"", "url = \"redis://xxxxxxx@host\""),
            ("url = \"http://a/b?api_key=k1&x=2\"", "url = \"http://a/b?api_key=xx&x=2\""),
            ("config = \"modules: {}\"", "config = \"xxxxxxxxxxx\""),
            ("data_source_names = [\"ab\", \"c\"]", "data_source_names = [\"xx\", \"x\"]"),
            ("key_pem = `-----BEGIN PRIVATE KEY-----", "key_pem = `xxxxxxxxxxxxxxxxxxxxxxxxxxx"),
        ] {
            assert_eq!(masked(line), expected);
        }
    }

    #[test]
    fn redaction_preserves_byte_offsets() {
        let text = "password = \"größe\"\nurl = \"http://a\"";
        assert_eq!(redacted(text, &[]), "password = \"xxxxxxx\"\nurl = \"http://a\"");
        assert_eq!(mask_passwords("http://me:hunter2@es:9200"), "http://me:xxxxxxx@es:9200");
        assert_eq!(mask_passwords("me@example.com"), "me@example.com");
    }

    #[test]
    fn non_secret_values_are_not_masked() {
        for line in [
            "bearer_token_file = \"/var/run/token\"",
            "password = local.file.x.content",
            "url = \"http://host:80/a:b@c\"",
            "token_url = \"https://host/\"",
            "secret =",
            "password = \"",
            "'",
            "://",
            "",
        ] {
            assert_eq!(masked(line), line);
        }
    }

    #[test]
    fn urls_are_redacted_alone_and_in_messages() {
        for (text, expected) in [
            ("http://h/write?token=hunter2", "http://h/write?token=xxxxx"),
            ("http://h/write?db=a&u=me&p=hun'ter2#f", "http://h/write?db=a&u=me&p=xxxxx#f"),
            ("https://h/?X-Amz-Signature=é&n=1", "https://h/?X-Amz-Signature=xxxxx&n=1"),
            ("http://hunter2@h/", "http://xxxxx@h/"),
            ("http://hunter2:@h/", "http://xxxxx:@h/"),
            ("https://hunter2:x-oauth-basic@h/", "https://xxxxx:x-oauth-basic@h/"),
            ("http://me:hun'ter2@h/a@b", "http://me:xxxxx@h/a@b"),
            ("http://h/?token=http://a:b@c/d&n=1", "http://h/?token=xxxxx&n=1"),
            (
                "http://a/?key=1: 503 (http://t@b?sig=2)",
                "http://a/?key=xxxxx: 503 (http://xxxxx@b?sig=xxxxx)",
            ),
            ("GET 'http://h/?token=hunter2' failed", "GET 'http://h/?token=xxxxx' failed"),
        ] {
            assert_eq!(redact_urls(text), expected);
            assert_eq!(redact_urls(expected), expected);
            assert!(!mask_passwords(text).contains("ter2") && !redacted(text, &[]).contains("ter2"));
        }
        for text in ["http://h/a?db=1&token=", "http://h rejected me@example.org", "://", "http://h?"] {
            assert_eq!(redact_urls(text), text);
        }
    }

    #[test]
    fn values_of_misspelled_secret_arguments_are_masked() {
        for name in
            ["bearer_tokn", "baerer_token", "pasword", "redis_passwd", "client_secrt", "api_kye", "confg"]
        {
            assert_eq!(masked(&format!("{name} = \"ab\"")), format!("{name} = \"xx\""));
        }
        for name in ["max_tokens", "password_file", "bearer_token_file", "keys", "gitleaks_config", "ca_pem"]
        {
            let line = format!("{name} = \"ab\"");
            assert_eq!(masked(&line), line);
        }
    }

    #[test]
    fn multiline_secrets_are_masked_on_every_line() {
        let text =
            "a {\n\tconfig = `a:\n b: c` + \"d\"\n\tkey = `PRIVATE KEY-----\nab`\n\tuse_token = true\n}";
        let expected =
            "a {\n\tconfig = `xx\nxxxxx` + \"x\"\n\tkey = `xxxxxxxxxxxxxxxx\nxx`\n\tuse_token = true\n}";
        assert_eq!(mask_secret_attributes(text), expected);
    }
}
