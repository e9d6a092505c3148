//! Go's `net/url`. Unlike the `url` crate, it accepts relative references and does not normalize.
//!
//! This module accepts more than Go: any character in the user information, any escape in a host, any text
//! between the brackets of a host, and several colons in a host. Decoded text has U+FFFD in place of invalid
//! UTF-8.

use std::borrow::Cow;
use std::fmt;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode, utf8_percent_encode};

// The characters that are escaped in each part of a URL.
const QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
const USER: &AsciiSet = &without(QUERY, b"$&+,;=");
const HOST: &AsciiSet = &without(USER, b"!'()*:[]<>\"");
const PATH: &AsciiSet = &without(USER, b"/:@");
const FRAGMENT: &AsciiSet = &without(PATH, b"?!()*");

const fn without(set: &AsciiSet, characters: &[u8]) -> AsciiSet {
    match characters {
        [] => set.union(AsciiSet::EMPTY),
        [first, rest @ ..] => without(&set.remove(*first), rest),
    }
}

/// The reason why a URL is invalid. It quotes no more than one escape, because a URL may contain a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// A `%` is followed by this text instead of two hexadecimal digits.
    #[error("invalid URL escape \"%{0}\"")]
    Escape(String),
    /// The text before the fragment contains an ASCII control character.
    #[error("the URL contains a control character")]
    ControlCharacter,
    /// The text before the first colon is not a scheme.
    #[error("the URL has an invalid scheme")]
    Scheme,
    /// The host contains a character that no host name has.
    #[error("the host name contains an invalid character")]
    Host,
    /// The port is not a number.
    #[error("the URL has an invalid port")]
    Port,
    /// The target of a request is a relative path.
    #[error("expected an absolute URI, or a path that starts with `/`")]
    Relative,
}

/// A URL or a relative reference. `Display` writes it like `URL.String`, including the password.
#[derive(Default)]
pub struct Url<'a> {
    /// The scheme, which parsing converts to lowercase.
    pub scheme: Cow<'a, str>,
    /// The encoded text after the scheme if it does not start with a slash, as in `mailto:a@b`.
    pub opaque: &'a str,
    /// The text before the `@` of the host.
    pub user: Option<Userinfo<'a>>,
    /// The decoded host, with its port.
    pub host: Cow<'a, str>,
    /// Whether the path directly follows the scheme, as in `file:/a`.
    pub omits_host: bool,
    /// The path.
    pub path: Encoded<'a>,
    /// The encoded text after the `?`.
    pub query: Option<&'a str>,
    /// The text after the `#`.
    pub fragment: Encoded<'a>,
}

impl<'a> Url<'a> {
    /// Parses a URL like `url.Parse`.
    ///
    /// # Errors
    /// Fails if a part other than the query is malformed.
    pub fn parse(text: &'a str) -> Result<Self, UrlError> {
        let (text, fragment) = text.split_once('#').unwrap_or((text, ""));
        let (mut url, rest) = Self::split(text)?;
        url.fragment = Encoded::parse(fragment, FRAGMENT)?;

        if rest.split('/').next().is_some_and(|segment| segment.contains(':')) {
            return Err(UrlError::Scheme);
        }
        let allows_host = !url.scheme.is_empty() || !rest.starts_with("///");
        url.with_hierarchy(rest, allows_host)
    }

    /// Parses the target of an HTTP request like `url.ParseRequestURI`. It has no fragment, and a leading
    /// `//` is part of the path.
    ///
    /// # Errors
    /// Like [`Self::parse`], and also for a relative path.
    pub fn parse_request(text: &'a str) -> Result<Self, UrlError> {
        let (url, rest) = Self::split(text)?;

        let has_scheme = !url.scheme.is_empty();
        if !has_scheme && !rest.starts_with('/') && text != "*" {
            return Err(UrlError::Relative);
        }
        url.with_hierarchy(rest, has_scheme)
    }

    /// Returns the host without its port and brackets.
    #[must_use]
    pub fn hostname(&self) -> &str {
        let (name, _) = split_port(&self.host);
        name.strip_prefix('[').and_then(|name| name.strip_suffix(']')).unwrap_or(name)
    }

    /// Returns the digits of the port, or an empty string.
    #[must_use]
    pub fn port(&self) -> &str {
        split_port(&self.host).1
    }

    /// Parses the scheme, the opaque part and the query. Also returns the remaining authority and path.
    fn split(text: &'a str) -> Result<(Self, &'a str), UrlError> {
        if text.bytes().any(|byte| byte.is_ascii_control()) {
            return Err(UrlError::ControlCharacter);
        }

        let (scheme, rest) = text.split_once(':').filter(|(name, _)| is_scheme(name)).unwrap_or(("", text));
        let (rest, query) = rest.split_once('?').map_or((rest, None), |(rest, query)| (rest, Some(query)));
        let (opaque, rest) = if scheme.is_empty() || rest.starts_with('/') { ("", rest) } else { (rest, "") };

        Ok((Self { scheme: scheme.to_ascii_lowercase().into(), opaque, query, ..Self::default() }, rest))
    }

    /// Parses the authority, if there is one, and the path.
    fn with_hierarchy(mut self, text: &'a str, allows_host: bool) -> Result<Self, UrlError> {
        let Some(rest) = text.strip_prefix("//").filter(|_| allows_host) else {
            return Ok(Self { omits_host: true, path: Encoded::parse(text, PATH)?, ..self });
        };

        let (mut host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        if let Some((user, rest)) = host.rsplit_once('@') {
            self.user = Some(Userinfo::parse(user)?);
            host = rest;
        }
        Ok(Self { host: parse_host(host)?, path: Encoded::parse(path, PATH)?, ..self })
    }

    fn write_hierarchy(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.as_str();
        let has_authority = !self.host.is_empty() || self.user.is_some();

        if has_authority || !(self.scheme.is_empty() || self.omits_host || path.is_empty()) {
            f.write_str("//")?;
        }
        if let Some(user) = &self.user {
            write!(f, "{user}@")?;
        }
        write!(f, "{}", utf8_percent_encode(&self.host, HOST))?;

        let first_segment = path.split('/').next().unwrap_or_default();
        if !self.host.is_empty() && !first_segment.is_empty() {
            f.write_str("/")?;
        } else if self.scheme.is_empty() && !has_authority && first_segment.contains(':') {
            // The segment would be read as a scheme.
            f.write_str("./")?;
        }
        f.write_str(path)
    }
}

impl fmt::Display for Url<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.scheme.is_empty() {
            write!(f, "{}:", self.scheme)?;
        }
        match self.opaque {
            "" => self.write_hierarchy(f)?,
            opaque => f.write_str(opaque)?,
        }
        if let Some(query) = self.query {
            write!(f, "?{query}")?;
        }
        match self.fragment.as_str() {
            "" => Ok(()),
            fragment => write!(f, "#{fragment}"),
        }
    }
}

/// A validly encoded path or fragment.
#[derive(Default)]
pub struct Encoded<'a>(Cow<'a, str>);

impl<'a> Encoded<'a> {
    /// Encodes a path.
    #[must_use]
    pub fn path(decoded: &'a str) -> Self {
        Self(if decoded == "*" { decoded.into() } else { utf8_percent_encode(decoded, PATH).into() })
    }

    /// Encodes a fragment.
    #[must_use]
    pub fn fragment(decoded: &'a str) -> Self {
        Self(utf8_percent_encode(decoded, FRAGMENT).into())
    }

    /// Keeps a path as it is written if it is validly encoded, and encodes it again otherwise.
    ///
    /// # Errors
    /// Fails if an escape is malformed.
    pub fn parse_path(text: &'a str) -> Result<Self, UrlError> {
        Self::parse(text, PATH)
    }

    /// Returns the encoded text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the decoded text.
    #[must_use]
    pub fn decode(&self) -> Cow<'_, str> {
        percent_decode_str(&self.0).decode_utf8_lossy()
    }

    fn parse(text: &'a str, escaped: &'static AsciiSet) -> Result<Self, UrlError> {
        check_escapes(text)?;

        // Only a fragment can contain a question mark.
        if text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.~$&+,/:;=@!'()*[]%?".contains(&byte))
        {
            return Ok(Self(text.into()));
        }
        let decoded: Vec<u8> = percent_decode_str(text).collect();
        Ok(Self(percent_encode(&decoded, escaped).to_string().into()))
    }
}

/// A decoded user name and password. `Display` encodes both.
pub struct Userinfo<'a> {
    /// The user name.
    pub name: Cow<'a, str>,
    /// The text after the first colon.
    pub password: Option<Cow<'a, str>>,
}

impl<'a> Userinfo<'a> {
    /// Parses `name` or `name:password`.
    ///
    /// # Errors
    /// Fails if an escape is malformed.
    pub fn parse(text: &'a str) -> Result<Self, UrlError> {
        let (name, password) = text.split_once(':').map_or((text, None), |(name, rest)| (name, Some(rest)));

        // The error would quote a part of the password.
        let decode = |part| unescape(part).map_err(|_| UrlError::Escape(String::new()));
        Ok(Self { name: decode(name)?, password: password.map(decode).transpose()? })
    }
}

impl fmt::Display for Userinfo<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", utf8_percent_encode(&self.name, USER))?;
        self.password.iter().try_for_each(|password| write!(f, ":{}", utf8_percent_encode(password, USER)))
    }
}

/// Encodes a name or a value of a query like `url.QueryEscape`. A space becomes `+`.
#[must_use]
pub fn query_escape(text: &str) -> String {
    utf8_percent_encode(text, QUERY).to_string().replace("%20", "+")
}

/// Decodes a name or a value of a query like `url.QueryUnescape`.
///
/// # Errors
/// Fails if an escape is malformed.
pub fn query_unescape(text: &str) -> Result<Vec<u8>, UrlError> {
    check_escapes(text)?;
    Ok(percent_decode_str(&text.replace('+', " ")).collect())
}

fn unescape(text: &str) -> Result<Cow<'_, str>, UrlError> {
    check_escapes(text)?;
    Ok(percent_decode_str(text).decode_utf8_lossy())
}

/// Rejects the malformed escapes that `percent_encoding` would leave as they are.
fn check_escapes(text: &str) -> Result<(), UrlError> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let mut escapes = text.match_indices('%').map(|(at, _)| &text[at + 1..]);

    escapes
        .find(|rest| !is_escape(rest))
        .map_or(Ok(()), |rest| Err(UrlError::Escape(rest.chars().take(2).collect())))
}

fn is_scheme(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
}

fn parse_host(host: &str) -> Result<Cow<'_, str>, UrlError> {
    let (name, _) = split_port(host);

    if name.contains([' ', '#', '\\', '^', '`', '{', '|', '}']) || name.rfind('[').is_some_and(|at| at > 0) {
        return Err(UrlError::Host);
    }
    if name.starts_with('[') {
        if !name.ends_with(']') {
            return Err(if name.contains(']') { UrlError::Port } else { UrlError::Host });
        }
    } else if name.len() == host.len() && host.contains(':') {
        return Err(UrlError::Port);
    }
    unescape(host)
}

/// Splits off a colon and the digits after it.
fn split_port(host: &str) -> (&str, &str) {
    host.rsplit_once(':')
        .filter(|(_, port)| port.bytes().all(|byte| byte.is_ascii_digit()))
        .unwrap_or((host, ""))
}
