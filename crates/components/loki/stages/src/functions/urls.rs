//! `urlParse` and `urlJoin`. They follow Go's `net/url`, which accepts relative references and, unlike the
//! `url` crate, does not normalize.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::Parameter::{Any, Typed};
use super::{Arguments, Function, Outcome, dictionary, display, exec_error, string, text};

pub(super) const FUNCTIONS: &[Function] = &[
    (&["urlParse"], &[Typed], |a| {
        let fields = parse(&a.text(0)).ok_or_else(|| exec_error("unable to parse url"))?;
        dictionary(fields.map(|(name, value)| (name, string(value))))
    }),
    (&["urlJoin"], &[Any], join),
];

// The characters that are escaped in each part of a URL.
const USER: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b';')
    .remove(b'=');
const PATH: &AsciiSet = &USER.remove(b'/').remove(b':').remove(b'@');
const FRAGMENT: &AsciiSet = &PATH.remove(b'?').remove(b'!').remove(b'(').remove(b')').remove(b'*');

/// Returns `None` if an escape sequence is malformed.
fn unescape(input: &str) -> Option<String> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    input
        .split('%')
        .skip(1)
        .all(is_escape)
        .then(|| percent_decode_str(input).decode_utf8_lossy().into_owned())
}

fn normalize_user(userinfo: &str) -> Option<String> {
    let normalize = |part: &str| Some(utf8_percent_encode(&unescape(part)?, USER).to_string());
    Some(userinfo.splitn(2, ':').map(normalize).collect::<Option<Vec<_>>>()?.join(":"))
}

fn is_scheme(name: &str) -> bool {
    name.starts_with(|char: char| char.is_ascii_alphabetic())
        && name.chars().all(|char| char.is_ascii_alphanumeric() || "+-.".contains(char))
}

/// Removes the port and the brackets. Returns `None` if the host is invalid.
fn hostname(host: &str) -> Option<&str> {
    let (name, port) = match host.strip_prefix('[') {
        Some(address) => address.split_once(']')?,
        None => host.split_at(host.rfind(':').unwrap_or(host.len())),
    };
    let is_port = port.is_empty() || port.strip_prefix(':')?.bytes().all(|byte| byte.is_ascii_digit());
    (is_port && !name.contains([' ', '\\', '^', '`', '{', '|', '}'])).then_some(name)
}

fn parse(url: &str) -> Option<[(&'static str, String); 8]> {
    let (rest, fragment) = url.split_once('#').unwrap_or((url, ""));
    if rest.contains(|char: char| char.is_ascii_control()) {
        return None;
    }
    let (scheme, rest) = rest.split_once(':').filter(|(scheme, _)| is_scheme(scheme)).unwrap_or(("", rest));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (opaque, rest) = if scheme.is_empty() || rest.starts_with('/') { ("", rest) } else { (rest, "") };
    if rest.split('/').next()?.contains(':') {
        return None;
    }
    let (authority, path) = match rest.strip_prefix("//") {
        Some(rest) if !scheme.is_empty() || !rest.starts_with('/') => {
            rest.split_at(rest.find('/').unwrap_or(rest.len()))
        }
        _ => ("", rest),
    };
    let (userinfo, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    Some([
        ("scheme", scheme.to_ascii_lowercase()),
        ("userinfo", normalize_user(userinfo)?),
        ("host", unescape(host)?),
        ("hostname", unescape(hostname(host)?)?),
        ("path", unescape(path)?),
        ("query", query.to_owned()),
        ("opaque", opaque.to_owned()),
        ("fragment", unescape(fragment)?),
    ])
}

fn join(a: &Arguments<'_>) -> Outcome {
    let fields = a.dictionary(0)?;
    let field = |name: &str| fields.get(name).map(display).unwrap_or_default();
    let affix = |prefix: &str, part: &str, suffix: &str| {
        if part.is_empty() { String::new() } else { format!("{prefix}{part}{suffix}") }
    };
    let user = normalize_user(&field("userinfo")).ok_or_else(|| exec_error("unable to parse userinfo"))?;
    let authority = affix("", &user, "@") + &field("host");
    let path = utf8_percent_encode(&field("path"), PATH).to_string();
    let mut url = affix("", &field("scheme"), ":");
    if field("opaque").is_empty() {
        if !authority.is_empty() || (!url.is_empty() && !path.is_empty()) {
            url.push_str("//");
        }
        url.push_str(&authority);
        if !authority.is_empty() && !path.is_empty() && !path.starts_with('/') {
            url.push('/');
        }
        url.push_str(&path);
    } else {
        url.push_str(&field("opaque"));
    }
    let fragment = utf8_percent_encode(&field("fragment"), FRAGMENT).to_string();
    text(url + &affix("?", &field("query"), "") + &affix("#", &fragment, ""))
}
