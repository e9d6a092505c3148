//! Parses the target of an `http` probe. As in Go, the path is not normalized: a probe can test how a server
//! handles `..` or an unusual encoding.

use http::Uri;
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use url::{Position, Url};

/// The characters that are escaped if a path needs encoding.
const PATH: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b'/')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');
/// The characters that a query cannot contain.
const QUERY: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>');

/// Parses a target. Errors omit the target, because it may contain a password.
pub fn parse(target: &str) -> Result<Uri, String> {
    let target = target.trim();
    let scheme = if target.starts_with("https://") { "https://" } else { "http://" };
    let rest = target.strip_prefix(scheme).unwrap_or(target);
    let rest = rest.split('#').next().unwrap_or_default();
    let (authority, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let (path, query) = rest.split_at(rest.find('?').unwrap_or(rest.len()));
    let url = Url::parse(&format!("{scheme}{authority}"))
        .map_err(|error| format!("invalid target URL: {error}"))?;
    let query = percent_encode(query.as_bytes(), QUERY);
    let text = format!("{}{}{query}", &url[..Position::BeforePath], encode_path(path)?);
    text.parse::<Uri>().map_err(|error| format!("invalid target URL: {error}"))
}

/// Returns the path as it is written if it is validly encoded, and encodes it again otherwise.
fn encode_path(path: &str) -> Result<String, String> {
    if path.is_empty() {
        return Ok("/".to_owned());
    }
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !path.split('%').skip(1).all(is_escape) {
        return Err("invalid target URL: the path has an invalid escape; write a literal % as %25".to_owned());
    }
    if path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.~$&+,/:;=@!'()*[]%".contains(&byte)) {
        return Ok(path.to_owned());
    }
    let decoded: Vec<u8> = percent_decode_str(path).collect();
    Ok(percent_encode(&decoded, PATH).to_string())
}
