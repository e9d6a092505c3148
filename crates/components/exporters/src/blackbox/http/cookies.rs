//! The cookies that responses set during the redirects of one probe (RFC 6265, section 5).

use std::cmp::Reverse;
use std::net::IpAddr;

use http::header::{COOKIE, SET_COOKIE};
use http::{HeaderMap, HeaderValue, Uri};

use super::parse_date;

/// The maximum number of stored cookies. Further cookies are dropped.
const MAX_COOKIES: usize = 1000;

struct Cookie {
    name: String,
    value: String,
    domain: String,
    includes_subdomains: bool,
    path: String,
    is_secure: bool,
    is_expired: bool,
}

#[derive(Default)]
pub struct Jar(Vec<Cookie>);

impl Jar {
    /// Stores the cookies of a response from `uri`.
    pub fn store(&mut self, headers: &HeaderMap, uri: &Uri) {
        for cookie in headers.get_all(SET_COOKIE).iter().filter_map(|line| parse(line.to_str().ok()?, uri)) {
            let existing = self.0.iter().position(|stored| {
                stored.name == cookie.name && stored.domain == cookie.domain && stored.path == cookie.path
            });
            match existing {
                Some(index) => self.0[index] = cookie,
                None if self.0.len() < MAX_COOKIES => self.0.push(cookie),
                None => {}
            }
        }
    }

    /// Adds the cookies for `uri` to a request. They replace configured cookies of the same name.
    pub fn apply(&self, headers: &mut HeaderMap, uri: &Uri) {
        let mut cookies: Vec<&Cookie> = self.0.iter().filter(|cookie| cookie.applies_to(uri)).collect();
        if cookies.is_empty() {
            return;
        }
        cookies.sort_by_key(|cookie| Reverse(cookie.path.len()));
        let configured = headers.remove(COOKIE);
        let configured = configured.as_ref().and_then(|value| value.to_str().ok()).unwrap_or_default();
        let is_replaced =
            |pair: &str| cookies.iter().any(|cookie| pair.split('=').next() == Some(cookie.name.as_str()));
        let kept = configured.split(';').map(str::trim).filter(|pair| !pair.is_empty() && !is_replaced(pair));
        let mut pairs: Vec<String> = kept.map(str::to_owned).collect();
        let stored = cookies.iter().filter(|cookie| !cookie.is_expired);
        pairs.extend(stored.map(|cookie| format!("{}={}", cookie.name, cookie.value)));
        if !pairs.is_empty()
            && let Ok(value) = HeaderValue::from_bytes(pairs.join("; ").as_bytes())
        {
            headers.insert(COOKIE, value);
        }
    }
}

impl Cookie {
    fn applies_to(&self, uri: &Uri) -> bool {
        let host = uri.host().unwrap_or_default();
        let rest = uri.path().strip_prefix(self.path.as_str());
        (host == self.domain || (self.includes_subdomains && is_subdomain(host, &self.domain)))
            && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/') || self.path.ends_with('/'))
            && (!self.is_secure || uri.scheme_str() == Some("https"))
    }
}

/// A top-level domain has no subdomains here, so that a site cannot set cookies for all of `.com`.
fn is_subdomain(host: &str, domain: &str) -> bool {
    domain.contains('.')
        && host.parse::<IpAddr>().is_err()
        && host.strip_suffix(domain).is_some_and(|prefix| prefix.ends_with('.'))
}

/// Parses a `Set-Cookie` value. Returns `None` if it is malformed or names a foreign domain.
fn parse(line: &str, uri: &Uri) -> Option<Cookie> {
    let host = uri.host()?;
    let mut attributes = line.split(';');
    let (name, value) = attributes.next()?.split_once('=')?;
    let directory = uri.path().rsplit_once('/').map(|(directory, _)| directory);
    let mut cookie = Cookie {
        name: name.trim().to_owned(),
        value: value.trim().to_owned(),
        domain: host.to_owned(),
        includes_subdomains: false,
        path: directory.filter(|directory| !directory.is_empty()).unwrap_or("/").to_owned(),
        is_secure: false,
        is_expired: false,
    };
    let (mut max_age, mut expires) = (None, None);
    for attribute in attributes {
        let (name, value) = attribute.split_once('=').unwrap_or((attribute, ""));
        let value = value.trim();
        match name.trim().to_ascii_lowercase().as_str() {
            "domain" if !value.is_empty() => {
                cookie.domain = value.trim_start_matches('.').to_ascii_lowercase();
                cookie.includes_subdomains = true;
            }
            "path" if value.starts_with('/') => value.clone_into(&mut cookie.path),
            "secure" => cookie.is_secure = true,
            "max-age" => max_age = value.parse::<i64>().ok(),
            "expires" => expires = parse_date(&value.replace('-', " ")),
            _ => {}
        }
    }
    cookie.is_expired = match max_age {
        Some(seconds) => seconds <= 0,
        None => expires.is_some_and(|expires| expires <= jiff::Timestamp::now().as_second()),
    };
    let is_allowed = host == cookie.domain || is_subdomain(host, &cookie.domain);
    (is_allowed && !cookie.name.is_empty()).then_some(cookie)
}

/// Parses a `Set-Cookie` header, for fuzzing.
pub fn fuzz(line: &str) {
    let uri = Uri::from_static("https://a.example.com/b/c");
    Jar(parse(line, &uri).into_iter().collect()).apply(&mut HeaderMap::new(), &uri);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cookies_are_scoped_and_merged_with_configured_ones() {
        let mut response = HeaderMap::new();
        for line in [
            "host=1",
            "wide=2; Domain=.a.test",
            "secure=3; Secure",
            "deep=4; Path=/deep",
            "foreign=5; Domain=test",
            "old=; Expires=Thu, 01-Jan-1970 00:00:01 GMT",
        ] {
            response.append(SET_COOKIE, HeaderValue::from_static(line));
        }
        let mut jar = Jar::default();
        jar.store(&response, &Uri::from_static("http://a.test/"));
        for (uri, expected) in [
            ("http://a.test/deeper", "own=0; host=1; wide=2"),
            ("https://a.test/deep/x", "own=0; deep=4; host=1; wide=2; secure=3"),
            ("http://www.a.test/", "own=0; old=0; wide=2"),
            ("http://b.test/", "own=0; old=0"),
        ] {
            let mut request = HeaderMap::new();
            request.insert(COOKIE, HeaderValue::from_static("own=0; old=0"));
            jar.apply(&mut request, &Uri::from_static(uri));
            assert_eq!(request[COOKIE], expected, "{uri}");
        }
    }
}
