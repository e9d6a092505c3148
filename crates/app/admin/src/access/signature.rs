//! Signed requests, with which commands prove that they have the cluster key without sending it.

use axum::http::{HeaderValue, Request};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster::Key;
use jiff::Timestamp;

/// Has the value `UNIX_TIME:MAC`. Unlike `Authorization`, it can accompany a password.
const HEADER: &str = "collector-signature";
/// How far the time of a signature may be from the node's. As in AWS's signatures, it allows for a clock
/// without synchronization.
const MAX_SKEW_SECONDS: u64 = 300;

/// Adds the signature of the cluster key to a request.
pub fn sign_request<B>(request: &mut Request<B>, key: &Key) {
    sign_at(request, key, Timestamp::now());
}

fn sign_at<B>(request: &mut Request<B>, key: &Key, time: Timestamp) {
    let mac = STANDARD.encode(key.sign_request(&describe(request, time.as_second())));

    // Digits and Base64 are always a valid value.
    if let Ok(value) = HeaderValue::try_from(format!("{}:{mac}", time.as_second())) {
        request.headers_mut().insert(HEADER, value);
    }
}

/// Returns the signed text. It omits the body, because no route changes anything according to its body.
fn describe<B>(request: &Request<B>, second: i64) -> String {
    let target = request.uri().path_and_query().map_or("/", |target| target.as_str());
    format!("{second} {} {target}", request.method())
}

/// A recent signature, which has yet to be verified.
pub(super) struct Signature {
    request: String,
    mac: Vec<u8>,
}

impl Signature {
    pub(super) fn of_request<B>(request: &Request<B>, now: Timestamp) -> Option<Self> {
        let (second, mac) = request.headers().get(HEADER)?.to_str().ok()?.split_once(':')?;
        let second = second
            .parse()
            .ok()
            .filter(|second: &i64| second.abs_diff(now.as_second()) <= MAX_SKEW_SECONDS)?;

        Some(Self { request: describe(request, second), mac: STANDARD.decode(mac).ok()? })
    }

    pub(super) fn is_made_with(&self, key: &Key) -> bool {
        key.verifies_request(&self.request, &self.mac)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "0123456789abcdef";
    const NEW: &str = "fedcba9876543210";

    fn key(text: &str) -> Key {
        Key::new(text.as_bytes()).unwrap()
    }

    fn signed() -> Request<()> {
        let mut request = Request::get("http://node/a?b").body(()).unwrap();
        sign_at(&mut request, &key(OLD), Timestamp::UNIX_EPOCH);
        request
    }

    fn is_valid(request: &Request<()>, keys: &str, second: i64) -> bool {
        let signature = Signature::of_request(request, Timestamp::from_second(second).unwrap());
        signature.is_some_and(|signature| signature.is_made_with(&key(keys)))
    }

    #[test]
    fn signature_is_valid_for_five_minutes_with_either_key() {
        let times = [-301, -300, 0, 300, 301].map(|second| is_valid(&signed(), OLD, second));

        assert_eq!(times, [false, true, true, true, false]);
        assert!(is_valid(&signed(), &format!("{NEW}\n{OLD}"), 0));
        assert!(!is_valid(&signed(), NEW, 0));
    }

    #[test]
    fn signature_covers_time_method_path_and_query() {
        let original = signed();
        let value = original.headers()[HEADER].to_str().unwrap();

        for (method, uri, value, expected) in [
            ("GET", "/a?b", value, true),
            ("PUT", "/a?b", value, false),
            ("GET", "/c?b", value, false),
            ("GET", "/a?c", value, false),
            ("GET", "/a?b", &format!("1{value}"), false),
            ("GET", "/a?b", "0:", false),
            ("GET", "/a?b", "-9223372036854775808:!", false),
        ] {
            let request = Request::builder().method(method).uri(uri).header(HEADER, value).body(()).unwrap();
            assert_eq!(is_valid(&request, OLD, 0), expected, "{method} {uri} {value}");
        }
    }
}
