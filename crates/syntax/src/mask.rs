//! Hides secrets that are written into a configuration, where a message quotes its lines: messages go to
//! logs, and logs go to many people.

use std::borrow::Cow;
use std::ops::Range;

use crate::ast::{Body, Expr, ExprKind, Stmt};

/// How the names of arguments and headers end whose text is a secret.
#[rustfmt::skip]
const SECRET_NAMES: [&str; 13] = [
    "password", "secret", "token", "credentials", "authorization", "_key", "-key", "key_pem", "cookie",
    "data_source_name", "data_source_names", "mongodb_uri", "connection_string",
];

/// What keys are also called in the query of a URL.
const QUERY_KEYS: [&str; 4] = ["key", "apikey", "sig", "signature"];
/// One that ends so and is none.
const ROUTING_KEY: &str = "routing_key";
/// Exporters' whole configurations, which have passwords in them.
const CONFIG: &str = "config";

/// The text, with an `x` for each byte of what is written as values of headers: which of them are secrets
/// only their receiver knows. It is not seen from a line alone whether it belongs to them, or to parameters.
pub(crate) fn without_headers(source: &str) -> Cow<'_, str> {
    if !source.contains("header") && !source.contains("params") {
        return source.into();
    }
    let mut values = Vec::new();
    headers_in(&crate::parse("", source).0.body, false, &mut values);
    let mut text = source.to_owned();
    for value in values {
        let hidden = "x".repeat(value.len());
        text.replace_range(value, &hidden);
    }
    text.into()
}

/// A whole source without its secrets: those at the given places, and what looks like one by its name. Each
/// byte becomes an `x`, so that places stay.
#[must_use]
pub fn redacted(source: &str, secrets: &[Range<usize>]) -> String {
    let mut text = source.to_owned();
    for secret in secrets.iter().filter(|secret| source.get((*secret).clone()).is_some()) {
        text.replace_range(secret.clone(), &"x".repeat(secret.len()));
    }
    let text = without_headers(&text).into_owned();
    let lines: Vec<String> = text.split('\n').map(|line| hidden(line, char::len_utf8)).collect();
    lines.join("\n")
}

/// `is_header`: the body is that of a block `header`, whose `value` is one.
fn headers_in(body: &Body, is_header: bool, values: &mut Vec<Range<usize>>) {
    for statement in &body.statements {
        match statement {
            Stmt::Block(block) => headers_in(&block.body, block.full_name() == "header", values),
            Stmt::Attribute(attribute) => {
                let name = &*attribute.name.name;
                if name.trim_end_matches('s').ends_with("header") || is_header && name == "value" {
                    literals_in(&attribute.value, values);
                } else if name.ends_with("params")
                    && let ExprKind::Object(fields) = &attribute.value.kind
                {
                    let secrets = fields.iter().filter(|field| names_secret_parameter(&field.key.name));
                    secrets.for_each(|field| literals_in(&field.value, values));
                }
            }
        }
    }
}

/// Texts between their quotes.
fn literals_in(value: &Expr, values: &mut Vec<Range<usize>>) {
    match &value.kind {
        ExprKind::Object(fields) => fields.iter().for_each(|field| literals_in(&field.value, values)),
        ExprKind::Array(items) => items.iter().for_each(|item| literals_in(item, values)),
        ExprKind::Literal(_) => {
            let quoted = value.span.range();
            values.extend((quoted.len() > 2).then(|| quoted.start + 1..quoted.end - 1));
        }
        _ => {}
    }
}

/// The line, with an `x` for each character of a secret, so that columns stay.
pub(crate) fn masked(line: &str) -> String {
    hidden(line, |_| 1)
}

/// A text that may be an address or several, without the passwords in it.
#[must_use]
pub fn without_passwords(text: &str) -> Cow<'_, str> {
    if !text.contains(['@', '=']) {
        return text.into();
    }
    let line = format!("\"{}\"", text.replace('"', "'"));
    let secrets =
        [passwords_of_urls(&line), passwords_in_texts(&line), logins(&line), keys_in_queries(&line)].concat();
    let within: Vec<Range<usize>> =
        secrets.into_iter().map(|secret| secret.start - 1..secret.end - 1).collect();
    without(text, &within, |_| 1).into()
}

/// `width`: how many times an `x` stands for a character.
fn hidden(line: &str, width: fn(char) -> usize) -> String {
    let in_texts = [passwords_of_urls(line), passwords_in_texts(line), logins(line), keys_in_queries(line)];
    let secrets = [in_texts.concat(), named(line)].concat();
    without(line, &secrets, width)
}

fn without(line: &str, secrets: &[Range<usize>], width: fn(char) -> usize) -> String {
    let mut shown = String::with_capacity(line.len());
    for (index, character) in line.char_indices() {
        if secrets.iter().any(|secret| secret.contains(&index)) {
            shown.extend(std::iter::repeat_n('x', width(character)));
        } else {
            shown.push(character);
        }
    }
    shown
}

/// `"user:THIS@host:1"`, and in a URL with any characters in it, or as the only part of the login.
fn logins(line: &str) -> Vec<Range<usize>> {
    let mut secrets = Vec::new();
    let mut rest = 0;
    while let Some(open) = line[rest..].find(['"', '`']).map(|at| rest + at) {
        let quote = if line[open..].starts_with('`') { '`' } else { '"' };
        let end = end_of_literal(line, open + 1, quote);
        let text = &line[open + 1..end];
        let (start, is_url) = text.find("://").map_or((0, false), |at| (at + 3, true));
        let authority = text[start..].split(['/', '?', '#']).next().unwrap_or_default();
        let login = authority.rsplit_once('@').map(|(login, _)| login);
        let is_login =
            |login: &&str| is_url || login.contains(':') && !login.contains([' ', '(', '\\', '|', '"']);
        if let Some(login) = login.filter(is_login) {
            let from = open + 1 + start + login.find(':').map_or(0, |colon| colon + 1);
            secrets.push(from..open + 1 + start + login.len());
        }
        rest = (end + 1).min(line.len());
    }
    secrets
}

/// `http://user:THIS@host`.
fn passwords_of_urls(line: &str) -> Vec<Range<usize>> {
    let password = |(scheme, separator): (usize, &str)| {
        let start = scheme + separator.len();
        let authority = line[start..].split(['/', '?', '#', '"', '`', '\'', ' ', '\t']).next()?;
        let (userinfo, _) = authority.rsplit_once('@')?;
        let colon = userinfo.find(':')?;
        Some(start + colon + 1..start + userinfo.len())
    };
    line.match_indices("://").filter_map(password).collect()
}

/// `"host=db password=THIS"`, and `"user:THIS@tcp(host)/"` of MySQL.
fn passwords_in_texts(line: &str) -> Vec<Range<usize>> {
    let given = line.match_indices("password=").map(|(at, name)| {
        let start = at + name.len();
        let end = line[start..].find([' ', '&', ';', '"', '`']).map_or(line.len(), |end| start + end);
        start..end
    });
    let of_mysql =
        ["@tcp(", "@unix("].into_iter().flat_map(|end| line.match_indices(end)).filter_map(|(end, _)| {
            let start = line[..end].rfind(['"', '`', ' ', ',']).map_or(0, |quote| quote + 1);
            let colon = line[start..end].find(':')?;
            Some(start + colon + 1..end)
        });
    given.chain(of_mysql).collect()
}

/// `password = "THIS"`, `{ "Authorization" = "THIS" }`. A variable's or a file's name is none.
fn named(line: &str) -> Vec<Range<usize>> {
    let mut secrets = Vec::new();
    let mut rest = 0;
    // What stands before the last `=`, and how many parentheses are open behind it.
    let (mut word, mut is_secret, mut depth) = (0..0, false, 0);
    while let Some(character) = line[rest..].chars().next() {
        let start = rest;
        rest += character.len_utf8();
        match character {
            '"' | '`' | '\'' => {
                let text = rest..end_of_literal(line, rest, character);
                rest = (text.end + 1).min(line.len());
                if is_secret && !names_variable(&line[..start]) {
                    secrets.push(text.clone());
                }
                word = text;
            }
            '=' => {
                let name = line[word.clone()].to_ascii_lowercase();
                (is_secret, depth) = (names_secret(&name), 0);
            }
            '(' | '[' => depth += 1,
            ')' | ']' => depth -= 1,
            ',' if depth == 0 => is_secret = false,
            _ if character.is_alphanumeric() || "_-.".contains(character) => {
                word = if word.end == start { word.start..rest } else { start..rest };
            }
            _ => {}
        }
    }
    secrets
}

/// Whether the text of an argument, header or parameter with this name is a secret.
#[must_use]
pub fn names_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_key = name.rsplit_once("_param_").is_some_and(|(_, parameter)| QUERY_KEYS.contains(&parameter));
    SECRET_NAMES.iter().any(|secret| name.ends_with(secret)) && name != ROUTING_KEY
        || name == CONFIG
        || is_key
}

/// The same for a parameter in a URL's query. There, `config` is the name of something.
#[must_use]
pub fn names_secret_parameter(name: &str) -> bool {
    names_secret(name) && name != CONFIG || QUERY_KEYS.iter().any(|key| name.eq_ignore_ascii_case(key))
}

/// `"http://host/path?api_key=THIS&x=1"`
fn keys_in_queries(line: &str) -> Vec<Range<usize>> {
    let value = |(at, _): (usize, &str)| {
        let (name, rest) = line[at + 1..].split_once('=')?;
        let is_name = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-.".contains(letter));
        let start = at + 1 + name.len() + 1;
        let length = rest.find(['&', '#', '"', '`', '\'', ' ']).unwrap_or(rest.len());
        (is_name && (names_secret_parameter(name) || name == CONFIG)).then_some(start..start + length)
    };
    line.match_indices(['?', '&']).filter_map(value).collect()
}

/// Whether a literal is the name of an environment variable, by what stands before it.
fn names_variable(before: &str) -> bool {
    before.trim_end().strip_suffix('(').is_some_and(|call| call.trim_end().ends_with("env"))
}

/// Where the quote is that ends a literal, or the line.
fn end_of_literal(line: &str, start: usize, quote: char) -> usize {
    let mut is_escaped = false;
    let ends = |(_, character): &(usize, char)| {
        let ends = *character == quote && !is_escaped;
        is_escaped = *character == '\\' && quote != '`' && !is_escaped;
        ends
    };
    line[start..].char_indices().find(ends).map_or(line.len(), |(at, _)| start + at)
}

#[cfg(test)]
mod tests {
    use super::{masked, redacted, without_headers, without_passwords};

    #[test]
    fn values_of_headers_are_hidden_on_all_lines() {
        let text =
            "a {\n\theaders = {\n\t\t\"X-Key\" = \"éa\",\n\t\ty = [\"b\", env(\"C\")],\n\t}\n\tn = \"d\"\n}";
        let shown =
            "a {\n\theaders = {\n\t\t\"X-Key\" = \"xxx\",\n\t\ty = [\"x\", env(\"C\")],\n\t}\n\tn = \"d\"\n}";
        assert_eq!(without_headers(text), shown);
        assert_eq!(
            without_headers("proxy_connect_header = {\"x\" = \"1\"}"),
            "proxy_connect_header = {\"x\" = \"x\"}"
        );
    }

    #[test]
    fn keys_among_parameters_are_hidden() {
        let text = "params = {\nkey = [\"ab\"],\nmodule = [\"m\"],\n}\nkey = \"env\"";
        assert_eq!(without_headers(text), text.replace("ab", "xx"));
    }

    #[test]
    fn secrets_are_hidden_and_columns_stay() {
        for (line, shown) in [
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
            assert_eq!(masked(line), shown);
        }
    }

    #[test]
    fn places_in_a_whole_text_stay() {
        let text = "password = \"größe\"\nurl = \"http://a\"";
        assert_eq!(redacted(text, &[]), "password = \"xxxxxxx\"\nurl = \"http://a\"");
        assert_eq!(without_passwords("http://me:hunter2@es:9200"), "http://me:xxxxxxx@es:9200");
        assert_eq!(without_passwords("me@example.com"), "me@example.com");
    }

    #[test]
    fn what_is_no_secret_is_shown() {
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
}
