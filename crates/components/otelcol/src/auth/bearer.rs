//! `otelcol.auth.bearer`: token authentication through a request header.

use std::collections::BTreeMap;

use component::ClassifiedError;
use http::HeaderMap;
use net::Authorization;
use otlp::NameValuePairs;
use syntax::{Block, Secret};

use super::{Authenticate, Client, RequestAuthenticator, secrets_equal};
use crate::output::DebugMetrics;

/// Provides bearer token authentication. Exporters use it to send a token, and receivers use it to verify the
/// token of incoming requests.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Authentication scheme that precedes the token in the header value. If empty, the value is the bare
    /// token.
    #[syntax(default = "Bearer")]
    pub scheme: String,
    /// Token that exporters send and receivers require.
    #[syntax(required)]
    pub token: Secret,
    /// Name of the header that carries the token.
    #[syntax(default = "Authorization")]
    pub header: String,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// The `otelcol.auth.bearer` component.
pub struct Bearer;

impl Authenticate for Bearer {
    const NAME: &'static str = "otelcol.auth.bearer";
    type Arguments = Arguments;

    fn client(arguments: &Arguments) -> Result<Client, ClassifiedError> {
        let Arguments { scheme, token, header, .. } = arguments;
        let mut client = Client::default();
        if header.eq_ignore_ascii_case("authorization") && !scheme.is_empty() {
            client.http.authorization = Some(Authorization {
                scheme: scheme.clone(),
                credentials: token.clone(),
                credentials_file: String::new(),
            });
        } else {
            let value = Secret::from(&*header_value(scheme, token));
            client.headers = BTreeMap::from([(header.clone(), value)]);
        }
        Ok(client)
    }

    fn server(arguments: &Arguments) -> Result<Box<dyn RequestAuthenticator>, ClassifiedError> {
        let Arguments { scheme, token, header, .. } = arguments;
        Ok(Box::new(TokenAuthenticator {
            header: header.clone(),
            value: Secret::from(&*header_value(scheme, token)),
        }))
    }
}

/// Returns the header value: the scheme followed by the token.
fn header_value(scheme: &str, token: &Secret) -> String {
    format!("{scheme} {}", token.expose()).trim().to_owned()
}

struct TokenAuthenticator {
    header: String,
    value: Secret,
}

impl RequestAuthenticator for TokenAuthenticator {
    fn check(&self, headers: &HeaderMap) -> Result<NameValuePairs, &'static str> {
        let provided = headers.get(&self.header).ok_or("missing token header")?;
        if !secrets_equal(self.value.expose(), provided.as_bytes()) {
            return Err("invalid token");
        }
        Ok(Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_accepts_header_sent_by_client() {
        for source in ["token = \"a\"", "token = \"a\"\nscheme = \"\"", "token = \"a\"\nheader = \"x-key\""] {
            let arguments: Arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
            let client = Bearer::client(&arguments).unwrap();
            let (name, value) = match client.http.authorization {
                Some(authorization) => (
                    "authorization".to_owned(),
                    format!("{} {}", authorization.scheme, authorization.credentials.expose()),
                ),
                None => {
                    let (name, value) = client.headers.first_key_value().unwrap();
                    (name.to_lowercase(), value.expose().to_owned())
                }
            };
            let headers = HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())]);
            let authenticator = Bearer::server(&arguments).unwrap();
            assert!(
                authenticator.check(&headers).is_ok() && authenticator.check(&HeaderMap::new()).is_err(),
                "{source}"
            );
        }
    }
}
