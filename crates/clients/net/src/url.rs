//! URL arguments. They preserve their original text, from which labels are derived, and redact secrets in
//! output.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use ::url::Url;
use percent_encoding::percent_decode_str;

/// An absolute URL with a supported scheme, and its original text.
#[derive(Clone, PartialEq, Eq)]
struct SourceUrl {
    text: String,
    parsed: Url,
}

impl SourceUrl {
    fn parse(text: &str, schemes: &[&str], example: &str) -> Result<Self, String> {
        // Messages omit the text, because it may contain a password.
        let parsed = Url::parse(text).map_err(|error| format!("is not a URL: {error}; write {example}"))?;
        if !schemes.contains(&parsed.scheme()) {
            // The parser reads `host:port/path` as a URL with the scheme `host`.
            if parsed.cannot_be_a_base() {
                return Err(format!("has no scheme; write {example}"));
            }
            let (last, others) = schemes.split_last().unwrap_or((&"", &[]));
            return Err(format!(
                "has the scheme {:?}; only {} and {last} are supported",
                parsed.scheme(),
                others.join(", ")
            ));
        }
        if parsed.host_str().is_none_or(str::is_empty) {
            return Err("has no host".to_owned());
        }
        Ok(Self { text: text.to_owned(), parsed })
    }

    /// Returns the original text, unless `redact` finds a secret.
    fn redacted_with(&self, redact: fn(&str) -> Cow<'_, str>) -> Cow<'_, str> {
        match redact(self.parsed.as_str()) {
            Cow::Borrowed(_) => self.text.as_str().into(),
            redacted @ Cow::Owned(_) => redacted,
        }
    }
}

/// Redacts the URL with [`syntax::redact_urls`].
///
/// The alternate form, `{:#}`, hides only the password and is not for output. It is the URL's value in the
/// configuration language, from which the keys of cached modules and `__meta_url` derive, so it must stay
/// stable.
impl fmt::Display for SourceUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !f.alternate() {
            return f.write_str(&self.redacted_with(syntax::redact_urls));
        }
        if self.parsed.password().is_none() {
            return f.write_str(&self.text);
        }
        let mut redacted_url = self.parsed.clone();
        // Use the same placeholder as Go's `Redacted`. This cannot fail, because the URL has a host.
        let _ = redacted_url.set_password(Some("xxxxx"));
        f.write_str(redacted_url.as_str())
    }
}

/// An absolute `http` or `https` URL. `Display` shows it as it was written, with secrets redacted.
#[derive(Clone, PartialEq, Eq)]
pub struct HttpUrl(SourceUrl);

impl HttpUrl {
    /// Parses a URL with another scheme, which identifies the destination of a queue but is never requested.
    ///
    /// # Errors
    /// Fails if `address` does not start with a host.
    pub fn identifier(scheme: &str, address: &str) -> Result<Self, String> {
        SourceUrl::parse(&format!("{scheme}://{address}"), &[scheme], "host:port").map(Self)
    }

    /// Returns the original text, including any password. For requests, and for labels that must match it
    /// exactly.
    #[must_use]
    pub fn as_written(&self) -> &str {
        &self.0.text
    }

    /// Returns the URL without its credentials, for comparisons between nodes. It is not for output, because
    /// its path and query can contain secrets.
    #[must_use]
    pub fn identity(&self) -> Cow<'_, str> {
        self.0.redacted_with(syntax::redact_credentials)
    }

    /// The parsed URL.
    #[must_use]
    pub fn parsed(&self) -> &Url {
        &self.0.parsed
    }

    /// Converts the URL to a request URI.
    ///
    /// # Errors
    /// Fails if it contains characters that are invalid in a request line. Parsing escapes these in all known
    /// cases.
    pub fn to_uri(&self) -> Result<http::Uri, http::uri::InvalidUri> {
        self.0.parsed.as_str().parse()
    }
}

impl FromStr for HttpUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        SourceUrl::parse(text, &["http", "https"], "http://host:port/path").map(Self)
    }
}

impl fmt::Display for HttpUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Debug for HttpUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

syntax::impl_text_value!(HttpUrl);

/// A URL that may be omitted or empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OptionalUrl(pub Option<HttpUrl>);

impl FromStr for OptionalUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.is_empty() { Ok(Self(None)) } else { text.parse().map(Some).map(Self) }
    }
}

impl fmt::Display for OptionalUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.as_ref().map_or(Ok(()), |url| url.fmt(f))
    }
}

syntax::impl_text_value!(OptionalUrl);

/// A proxy URL, which may be omitted or empty. As in Go's client, the scheme is `http`, `https`, `socks5` or
/// `socks5h`, and a bare `host:port` means `http`. `Display` redacts secrets.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ProxyUrl(Option<SourceUrl>);

impl ProxyUrl {
    /// The parsed URL, if there is one.
    #[must_use]
    pub fn parsed(&self) -> Option<&Url> {
        self.0.as_ref().map(|url| &url.parsed)
    }
}

impl FromStr for ProxyUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Ok(Self(None));
        }
        let parse =
            |text: &str| SourceUrl::parse(text, &["http", "https", "socks5", "socks5h"], "http://host:port");
        // `proxy:3128` would otherwise be parsed as a URL with the scheme `proxy`.
        let parsed = parse(text).or_else(|error| {
            if text.contains(":/") { Err(error) } else { parse(&format!("http://{text}")) }
        })?;
        Ok(Self(Some(SourceUrl { text: text.to_owned(), ..parsed })))
    }
}

impl fmt::Display for ProxyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.as_ref().map_or(Ok(()), |url| url.fmt(f))
    }
}

impl fmt::Debug for ProxyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

syntax::impl_text_value!(ProxyUrl);

/// Returns the path of a URL for output. Its secrets can be recognized only together with the host.
pub fn redacted_path(url: &impl fmt::Display) -> String {
    let url = Url::parse(&syntax::redact_urls(&url.to_string()));
    url.map(|url| url.path().to_owned()).unwrap_or_default()
}

/// Percent-decodes the userinfo of a URL.
pub(crate) fn decode_userinfo(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn display_preserves_text_and_hides_password() {
        let plain: HttpUrl = "http://example.org".parse().unwrap();
        assert_eq!(
            (plain.as_written(), plain.to_string().as_str()),
            ("http://example.org", "http://example.org")
        );
        let secret: HttpUrl = "https://me:hunter2@example.org/x".parse().unwrap();
        assert_eq!(secret.to_string(), "https://me:xxxxx@example.org/x");
        assert!(!format!("{secret:?}").contains("hunter2"));
        let proxy: ProxyUrl = "socks5://me:hunter2@example.org:1080".parse().unwrap();
        assert_eq!(
            (proxy.to_string(), format!("{proxy:?}")),
            (format!("{proxy:?}"), "socks5://me:xxxxx@example.org:1080".to_owned())
        );
    }

    #[test]
    fn rejects_invalid_urls_without_echoing_them() {
        for (text, expected) in [
            ("ftp://u:hunter2@h", "scheme \"ftp\"; only http and https"),
            ("hunter2", "is not a URL"),
            ("loki:3100/hunter2", "has no scheme; write http://"),
            ("unix:///hunter2", "scheme \"unix\""),
        ] {
            let error = text.parse::<HttpUrl>().unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
        }
        for (text, expected) in [
            ("ftp://proxy:3128", "scheme \"ftp\"; only http, https, socks5 and socks5h"),
            ("unix:/proxy", "scheme \"unix\""),
            ("proxy:port", "write http://host:port"),
            ("socks5://", "has no host"),
        ] {
            let error = text.parse::<ProxyUrl>().unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
        assert!("".parse::<ProxyUrl>().unwrap().parsed().is_none());
    }

    #[test]
    fn proxy_scheme_defaults_to_http() {
        for (text, url) in [
            ("proxy:3128", "http://proxy:3128/"),
            ("10.0.0.1:3128", "http://10.0.0.1:3128/"),
            ("[::1]:3128", "http://[::1]:3128/"),
            ("proxy", "http://proxy/"),
            ("me:hunter2@proxy:3128", "http://me:hunter2@proxy:3128/"),
        ] {
            let proxy: ProxyUrl = text.parse().unwrap();
            assert_eq!(proxy.parsed().unwrap().as_str(), url);
            assert!(proxy.to_string() == text || !proxy.to_string().contains("hunter2"), "{proxy}");
        }
    }

    #[test]
    fn decodes_userinfo() {
        for (text, expected) in [("p%40ss+", "p@ss+"), ("a&b=c", "a&b=c"), ("", ""), ("%C3%A9", "é")] {
            assert_eq!(decode_userinfo(text), expected);
        }
    }

    #[test]
    fn tokens_are_redacted_in_output_but_not_in_value() {
        use syntax::{ToValue as _, Value};
        for (text, redacted_url) in [
            ("http://h/write?token=hunter2&db=a", "http://h/write?token=xxxxx&db=a"),
            ("http://hunter2@h/", "http://xxxxx@h/"),
            ("http:hunter2@h", "http://xxxxx@h/"),
        ] {
            let url: HttpUrl = text.parse().unwrap();
            assert_eq!([url.to_string(), format!("{url:?}"), format!("{url:#?}")], [redacted_url; 3]);
            let optional = OptionalUrl(Some(url));
            assert_eq!(optional.to_string(), redacted_url);
            assert!(matches!(optional.to_value(), Value::String(value) if &*value == text));
        }
        assert_eq!("hunter2@proxy:3128".parse::<ProxyUrl>().unwrap().to_string(), "http://xxxxx@proxy:3128/");
    }
}
