//! A bounded jar for the cookies that responses set (RFC 6265, section 5).

use std::cmp::Reverse;

use cookie_store::{Cookie, CookieDomain};
use http::header::{COOKIE, SET_COOKIE};
use http::{HeaderMap, HeaderValue};
use url::Url;

/// The size of a name and its value that RFC 6265, 6.1 requires at least.
const MAX_COOKIE_BYTES: usize = 4096;

/// Stores cookies in the order of their creation, in which Go's client sends them.
///
/// `cookie_store::CookieStore` has neither that order nor a limit, so only its cookies are used.
pub struct CookieJar {
    cookies: Vec<Cookie<'static>>,
    capacity: usize,
}

impl CookieJar {
    /// Creates a jar that evicts the oldest cookie when it has more than `capacity`.
    pub fn new(capacity: usize) -> Self {
        Self { cookies: Vec::new(), capacity }
    }

    /// Stores the cookies of a response from `url`.
    pub fn store(&mut self, headers: &HeaderMap, url: &Url) {
        for cookie in headers.get_all(SET_COOKIE).iter().filter_map(|line| parse(line, url)) {
            match self.cookies.iter_mut().find(|stored| is_same(stored, &cookie)) {
                Some(stored) => *stored = cookie,
                None => self.cookies.push(cookie),
            }

            if self.cookies.len() > self.capacity {
                let evicted = self.cookies.iter().position(Cookie::is_expired).unwrap_or(0);
                self.cookies.remove(evicted);
            }
        }
    }

    /// Adds the cookies for `url` to a request. They replace configured cookies of the same name, also after
    /// they have expired.
    pub fn apply(&self, headers: &mut HeaderMap, url: &Url) {
        let mut cookies: Vec<&Cookie<'_>> =
            self.cookies.iter().filter(|cookie| cookie.matches(url)).collect();
        if cookies.is_empty() {
            return;
        }
        cookies.sort_by_key(|cookie| Reverse(cookie.path.len()));

        let configured = headers.remove(COOKIE);
        let configured = configured.as_ref().and_then(|value| value.to_str().ok()).unwrap_or_default();
        let is_replaced =
            |pair: &str| cookies.iter().any(|cookie| pair.split('=').next() == Some(cookie.name()));
        let kept = configured.split(';').map(str::trim).filter(|pair| !pair.is_empty() && !is_replaced(pair));

        let current = cookies.iter().filter(|cookie| !cookie.is_expired());
        let stored = current.map(|cookie| format!("{}={}", cookie.name(), cookie.value()));
        let pairs: Vec<String> = kept.map(str::to_owned).chain(stored).collect();

        if !pairs.is_empty()
            && let Ok(mut value) = HeaderValue::from_bytes(pairs.join("; ").as_bytes())
        {
            value.set_sensitive(true);
            headers.insert(COOKIE, value);
        }
    }
}

/// Returns `None` if the cookie is malformed or too large, or names a foreign or top-level domain.
fn parse(line: &HeaderValue, url: &Url) -> Option<Cookie<'static>> {
    let cookie = Cookie::parse(line.to_str().ok()?, url).ok()?;

    let is_top_level = matches!(&cookie.domain, CookieDomain::Suffix(domain) if !domain.contains('.'));
    let is_allowed = !is_top_level || cookie.domain.host_is_identical(url);
    let fits = cookie.name().len() + cookie.value().len() <= MAX_COOKIE_BYTES;

    (is_allowed && fits).then(|| cookie.into_owned())
}

fn is_same(left: &Cookie<'_>, right: &Cookie<'_>) -> bool {
    left.name() == right.name() && left.domain.as_cow() == right.domain.as_cow() && *left.path == *right.path
}

#[cfg(test)]
mod tests {
    use super::*;

    fn jar(capacity: usize, lines: &[&str]) -> CookieJar {
        let response = lines.iter().map(|line| (SET_COOKIE, line.parse().unwrap())).collect();

        let mut jar = CookieJar::new(capacity);
        jar.store(&response, &"http://a.test/".parse().unwrap());
        jar
    }

    fn sent(jar: &CookieJar, url: &str, configured: &'static str) -> HeaderValue {
        let mut request = HeaderMap::from_iter([(COOKIE, HeaderValue::from_static(configured))]);
        jar.apply(&mut request, &url.parse().unwrap());
        request[COOKIE].clone()
    }

    #[test]
    fn cookies_are_scoped_and_merged_with_configured_ones() {
        let lines = [
            "host=0",
            "wide=2; Domain=.a.test",
            "host=1; Path=/; Max-Age=3600",
            "secure=3; Secure",
            "deep=4; Path=/deep",
            "top=5; Domain=test",
            "foreign=6; Domain=b.test",
            "old=; Expires=Thu, 01-Jan-1970 00:00:01 GMT",
            "gone=7; Max-Age=0",
        ];
        let jar = jar(50, &lines);

        for (url, expected) in [
            ("http://a.test/deeper", "own=0; host=1; wide=2"),
            ("https://a.test/deep/x", "own=0; deep=4; host=1; wide=2; secure=3"),
            ("http://www.a.test/", "own=0; old=0; wide=2"),
            ("http://b.test/", "own=0; old=0"),
        ] {
            assert_eq!(sent(&jar, url, "own=0; old=0"), expected, "{url}");
        }
    }

    #[test]
    fn full_jar_evicts_expired_cookies_and_then_the_oldest() {
        let large = format!("large={}", "x".repeat(MAX_COOKIE_BYTES));

        assert_eq!(
            sent(&jar(2, &["a=1", "b=2; Max-Age=0", "c=3", &large]), "http://a.test/", ""),
            "a=1; c=3"
        );
        assert_eq!(sent(&jar(2, &["a=1", "b=2", "c=3"]), "http://a.test/", ""), "b=2; c=3");
    }
}
