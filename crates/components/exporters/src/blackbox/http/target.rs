//! Parses the target of an `http` probe. As in Go, the path is not normalized: a probe can test how a server
//! handles `..` or an unusual encoding.

use go_compat::url::Encoded;
use http::Uri;
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};
use url::{Position, Url};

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
    let path = Encoded::parse_path(if path.is_empty() { "/" } else { path })
        .map_err(|_| "invalid target URL: the path has an invalid escape; write a literal % as %25")?;
    let text = format!("{}{}{query}", &url[..Position::BeforePath], path.as_str());
    text.parse::<Uri>().map_err(|error| format!("invalid target URL: {error}"))
}
