//! A cookie jar for requests to one URL (RFC 6265), which load balancers use for session affinity.

use std::time::Duration;

use http::{HeaderMap, HeaderValue, header};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use parking_lot::Mutex;
use url::Url;

/// The limits that RFC 6265, 6.1 requires at least. The oldest cookie is evicted first.
const MAX_COOKIES: usize = 50;
const MAX_COOKIE_BYTES: usize = 4096;

/// Stores the cookies that apply to one URL.
pub(super) struct CookieJar {
    url: Url,
    cookies: Mutex<Vec<Cookie>>,
}

struct Cookie {
    name: String,
    value: String,
    expires: Option<Timestamp>,
}

impl Cookie {
    fn is_valid_at(&self, now: Timestamp) -> bool {
        self.expires.is_none_or(|expires| now < expires)
    }
}

impl CookieJar {
    pub fn new(url: Url) -> Self {
        Self { url, cookies: Mutex::default() }
    }

    /// Stores the cookies of a response.
    pub fn store(&self, headers: &HeaderMap, now: Timestamp) {
        let mut cookies = self.cookies.lock();
        for value in headers.get_all(header::SET_COOKIE) {
            let Some(cookie) = value.to_str().ok().and_then(|text| self.parse(text, now)) else { continue };
            cookies.retain(|other| other.name != cookie.name && other.is_valid_at(now));
            if cookies.len() >= MAX_COOKIES {
                cookies.remove(0);
            }
            cookies.push(cookie);
        }
    }

    /// Returns the `Cookie` header for the next request.
    pub fn header(&self, now: Timestamp) -> Option<HeaderValue> {
        let cookies = self.cookies.lock();
        let valid = cookies.iter().filter(|cookie| cookie.is_valid_at(now));
        let pairs: Vec<String> = valid.map(|cookie| format!("{}={}", cookie.name, cookie.value)).collect();
        if pairs.is_empty() {
            return None;
        }
        let mut value = HeaderValue::from_bytes(pairs.join("; ").as_bytes()).ok()?;
        value.set_sensitive(true);
        Some(value)
    }

    /// Parses a `Set-Cookie` header. Returns `None` if it is invalid or does not apply to the URL.
    fn parse(&self, text: &str, now: Timestamp) -> Option<Cookie> {
        let mut parts = text.split(';');
        let (name, value) = parts.next()?.split_once('=')?;
        if name.trim().is_empty() || name.len() + value.len() > MAX_COOKIE_BYTES {
            return None;
        }
        let (mut expires, mut max_age) = (None, None);
        for part in parts {
            let (key, argument) = part.split_once('=').unwrap_or((part, ""));
            let argument = argument.trim();
            match key.trim().to_ascii_lowercase().as_str() {
                "secure" if self.url.scheme() != "https" => return None,
                "domain" if !self.matches_domain(argument) => return None,
                "path" if !self.matches_path(argument) => return None,
                "max-age" => max_age = argument.parse::<i64>().ok(),
                // Some servers separate the parts of the date with hyphens.
                "expires" => expires = DateTimeParser::new().parse_timestamp(argument.replace('-', " ")).ok(),
                _ => {}
            }
        }
        if let Some(seconds) = max_age {
            expires = now.checked_add(Duration::from_secs(u64::try_from(seconds).unwrap_or(0))).ok();
        }
        Some(Cookie { name: name.trim().to_owned(), value: value.trim().to_owned(), expires })
    }

    fn matches_domain(&self, domain: &str) -> bool {
        let domain = domain.trim_start_matches('.').to_ascii_lowercase();
        let subdomain = self.url.host_str().and_then(|host| host.strip_suffix(domain.as_str()));
        domain.is_empty() || subdomain.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    }

    fn matches_path(&self, path: &str) -> bool {
        let rest = self.url.path().strip_prefix(path);
        !path.starts_with('/')
            || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/') || path.ends_with('/'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sends_only_current_cookies_that_apply_to_the_url() {
        let jar = CookieJar::new("http://otlp.example.com/v1/logs".parse().unwrap());
        let now = Timestamp::from_second(1_700_000_000).unwrap();
        assert!(jar.header(now).is_none());
        let mut headers = HeaderMap::new();
        for cookie in [
            "a=old",
            "a=1; Path=/; Domain=.example.com",
            "b=2; Max-Age=60; Path=/v1",
            "c=3; Secure",
            "d=4; Path=/v",
            "e=5; Domain=ample.com",
            "f=6; Expires=Thu, 01-Jan-1970 00:00:00 GMT",
        ] {
            headers.append(header::SET_COOKIE, HeaderValue::from_static(cookie));
        }
        jar.store(&headers, now);
        assert_eq!(jar.header(now).unwrap(), "a=1; b=2");
        assert_eq!(jar.header(now + Duration::from_secs(60)).unwrap(), "a=1");
    }
}
