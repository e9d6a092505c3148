//! Masks the secrets of a request in its error response, because servers quote the URL or a key there.
//!
//! [`syntax::redact_urls`] recognizes only complete URLs. This module searches for the values that were sent,
//! so it also finds them in a path without a host, in HTML and in JSON.

use http::request::Parts;
use http::{Extensions, HeaderValue, Uri};
use syntax::Secret;
use url::form_urlencoded;

/// A shorter value may be an ordinary word, so it is masked only after the name of its parameter.
const MIN_DISTINCT_LENGTH: usize = 8;

/// The secrets of a request, as an extension of its error response.
#[derive(Clone)]
pub(crate) struct RequestSecrets(Vec<Pattern>);

/// The header that the client has added to a request, as an extension of its error response.
#[derive(Clone)]
pub(crate) struct SentAuthorization(pub HeaderValue);

/// A secret that is masked wherever it follows `prefix`.
#[derive(Clone)]
struct Pattern {
    prefix: String,
    secret: Secret,
}

impl RequestSecrets {
    /// Collects the secret parts of the URL and headers. Returns `None` if the request has none.
    pub(crate) fn of(request: &Parts, authorization: Option<&SentAuthorization>) -> Option<Self> {
        let headers = request.headers.iter().filter(|(name, _)| syntax::is_secret_parameter(name.as_str()));
        let headers = headers.map(|(_, value)| value).chain(authorization.map(|sent| &sent.0));
        let in_url = registered_in_url(&request.uri).chain(in_query(&request.uri));
        let patterns: Vec<Pattern> = in_url.chain(headers.filter_map(in_header)).collect();

        (!patterns.is_empty()).then_some(Self(patterns))
    }

    /// Overwrites each secret with `x`. The length stays, because the text may be inside a protobuf message.
    pub(crate) fn mask(&self, body: &mut [u8]) {
        for Pattern { prefix, secret } in &self.0 {
            let needle = [prefix.as_bytes(), secret.expose().as_bytes()].concat();

            for start in 0..body.len() {
                if body[start..].starts_with(&needle) {
                    body[start + prefix.len()..start + needle.len()].fill(b'x');
                }
            }
        }
    }
}

/// Masks the secrets of the request in the body of an error response with these extensions.
/// [`read_body`](crate::read_body) does so itself.
pub fn mask_request_secrets(extensions: &Extensions, body: &mut [u8]) {
    if let Some(secrets) = extensions.get::<RequestSecrets>() {
        secrets.mask(body);
    }
}

/// Returns each registered secret of the path and query as it was sent, and decoded.
fn registered_in_url(uri: &Uri) -> impl Iterator<Item = Pattern> {
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    let target = uri.path_and_query().map_or("", |target| target.as_str());

    // Last to first, because the prefix of a segment contains the segments before it.
    syntax::known_url_secrets(authority, target).into_iter().rev().flat_map(move |range| {
        let before = target[..range.start].rsplit(['?', '&']).next().unwrap_or_default();
        let secret = &target[range];
        let prefix = if syntax::is_token(secret) { "" } else { before };

        [secret.to_owned(), crate::url::decode_userinfo(secret)]
            .map(|text| Pattern { prefix: prefix.to_owned(), secret: Secret::new(text) })
    })
}

/// Returns each secret parameter as it was sent, decoded, and encoded again.
fn in_query(uri: &Uri) -> impl Iterator<Item = Pattern> {
    let parameters = uri.query().unwrap_or_default().split('&').filter_map(|pair| pair.split_once('='));
    let secrets = parameters.filter(|(name, value)| syntax::is_secret_parameter(name) && !value.is_empty());

    secrets.flat_map(|(name, value)| {
        let decoded = crate::url::decode_userinfo(value);
        let encoded: String = form_urlencoded::byte_serialize(decoded.as_bytes()).collect();

        [value.to_owned(), decoded, encoded].map(|text| {
            let prefix = if text.len() < MIN_DISTINCT_LENGTH { format!("{name}=") } else { String::new() };
            Pattern { prefix, secret: Secret::new(text) }
        })
    })
}

/// Returns the value of a secret header. A short one is masked only after a scheme such as `Bearer`.
fn in_header(value: &HeaderValue) -> Option<Pattern> {
    let value = value.to_str().ok()?;
    let (scheme, key) = value.split_at(value.rfind(' ').map_or(0, |space| space + 1));

    let is_distinct = key.len() >= MIN_DISTINCT_LENGTH;
    let prefix = if is_distinct { "" } else { scheme };
    (is_distinct || !scheme.is_empty())
        .then(|| Pattern { prefix: prefix.to_owned(), secret: Secret::new(key) })
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    #[test]
    fn registered_secrets_of_the_url_are_masked() {
        let url = "http://echo/api/t0kent0ken/push?code=ab&db=ab";
        let mut known = syntax::KnownSecrets::default();
        known.add_url(url, &["api/t0kent0ken", "code=ab"]);
        let _registered = known.register();
        let (request, ()) = Request::get(url).body(()).unwrap().into_parts();

        let mut body = b"api: no /api/t0kent0ken/push?code=ab&db=ab for t0kent0ken".to_vec();
        RequestSecrets::of(&request, None).unwrap().mask(&mut body);

        assert_eq!(body, b"api: no /xxx/xxxxxxxxxx/push?code=xx&db=ab for xxxxxxxxxx");
    }

    #[test]
    fn secrets_are_masked_in_any_quoted_form() {
        let request = Request::post("http://h/write?db=production&X-License-Key=open%2fsesame&p=pw")
            .header("dd-api-key", "0123456789")
            .header("x-scope-orgid", "tenant-of-shop");
        let authorization = SentAuthorization(HeaderValue::from_static("Basic dTpw"));
        let secrets =
            RequestSecrets::of(&request.body(()).unwrap().into_parts().0, Some(&authorization)).unwrap();

        for (body, expected) in [
            ("POST /write?X-License-Key=open%2fsesame", "POST /write?X-License-Key=xxxxxxxxxxxxx"),
            ("db=production&amp;p=pw", "db=production&amp;p=xx"),
            (r"\u0026X-License-Key=open%2Fsesame", r"\u0026X-License-Key=xxxxxxxxxxxxx"),
            ("unknown key open/sesame", "unknown key xxxxxxxxxxx"),
            ("0123456789 is not a key of tenant-of-shop", "xxxxxxxxxx is not a key of tenant-of-shop"),
            ("pwd failed", "pwd failed"),
            ("Basic dTpw is wrong", "Basic xxxx is wrong"),
        ] {
            let mut masked = body.as_bytes().to_vec();
            secrets.mask(&mut masked);
            assert_eq!(String::from_utf8(masked).unwrap(), expected);
        }
    }
}
