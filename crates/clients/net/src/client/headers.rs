//! Parses headers from the configuration, given as `name -> values`.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName, HeaderValue};
use syntax::Secret;

use crate::auth::credentials::trim_if_newline_terminated;
use crate::config::HttpClientConfig;
use crate::error::{Step, StepError};
use crate::file::SecretFile;

/// Headers that users cannot set, because they belong to the connection, the credentials or the protocol
/// (Prometheus' `reservedHeaders`).
const RESERVED: [&str; 18] = [
    "authorization",
    "host",
    "content-encoding",
    "content-length",
    "content-type",
    "user-agent",
    "connection",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "www-authenticate",
    "accept-encoding",
    "x-prometheus-remote-write-version",
    "x-prometheus-remote-read-version",
    "x-prometheus-scrape-timeout-seconds",
    "x-amz-date",
    "x-amz-security-token",
    "x-amz-content-sha256",
];

/// The headers of `http_headers` and `http_header_files`.
pub(crate) struct ConfiguredHeaders {
    inline: HeaderMap,
    files: Vec<(HeaderName, SecretFile)>,
}

impl ConfiguredHeaders {
    /// Validates the headers without reading files.
    ///
    /// # Errors
    /// Fails if a name is reserved or invalid, or a value contains control characters. Messages never contain
    /// values.
    pub(crate) fn new(config: &HttpClientConfig) -> Result<Self, String> {
        let mut names = config.http_headers.keys().chain(config.http_header_files.keys());
        if let Some(name) = names.find(|name| RESERVED.contains(&name.to_ascii_lowercase().as_str())) {
            return Err(format!("setting header {name:?} is not allowed"));
        }

        let mut files = Vec::new();
        for (name, paths) in &config.http_header_files {
            let name = parse_name(name)?;
            files.extend(paths.iter().map(|path| (name.clone(), SecretFile::new(path))));
        }
        Ok(Self { inline: parse_any(&config.http_headers)?, files })
    }

    /// Adds the headers to those of a request.
    ///
    /// # Errors
    /// Fails if a file is unreadable or does not contain a valid value.
    pub(crate) fn append_to(&self, headers: &mut HeaderMap) -> Result<(), StepError> {
        for (name, value) in &self.inline {
            headers.append(name, value.clone());
        }

        for (name, file) in &self.files {
            let content = file.secret().map_err(|error| {
                StepError::classified(Step::Credentials, error.context(format_args!("header {name}")))
            })?;
            let value = sensitive(content.expose()).ok_or_else(|| {
                StepError::new(
                    Step::Credentials,
                    format!("header {name}: its file must contain one line of text"),
                )
            })?;
            headers.append(name, value);
        }
        Ok(())
    }
}

fn parse_name(name: &str) -> Result<HeaderName, String> {
    name.parse().map_err(|_| format!("{name:?} is not a valid header name"))
}

/// Parses headers, allowing reserved names.
///
/// # Errors
/// Fails if a name is invalid or a value contains control characters. Messages never contain values.
pub(crate) fn parse_any(headers: &BTreeMap<String, Vec<Secret>>) -> Result<HeaderMap, String> {
    let mut map = HeaderMap::new();
    for (name, values) in headers {
        let key = parse_name(name)?;
        for value in values {
            let value = sensitive(trim_if_newline_terminated(value).expose())
                .ok_or_else(|| format!("the value of header {name:?} contains invalid characters"))?;
            map.append(key.clone(), value);
        }
    }
    Ok(map)
}

/// Creates a sensitive header value, which is not indexed by HTTP/2, printed, or sent to another host after a
/// redirect. Returns `None` if the text is not a valid header value.
#[must_use]
pub fn sensitive(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_bytes(text.as_bytes()).ok()?;
    value.set_sensitive(true);
    Some(value)
}

#[cfg(test)]
mod tests {
    #[test]
    fn value_may_contain_utf8_but_no_line_break() {
        assert_eq!(super::sensitive("Zürich").unwrap().as_bytes(), "Zürich".as_bytes());
        assert!(super::sensitive("a\nb").is_none());
    }
}
