//! The credentials that the mocks of backends accept.

use http::{HeaderMap, header};

use super::profile::Credential;

/// The API key, or the password of basic authentication.
pub const SECRET: &str = "secret";
/// The access token that a mock of a token server must issue.
pub const ACCESS_TOKEN: &str = "issued-token";
/// The ID of the temporary key that a mock of AWS must issue.
pub const AWS_KEY_ID: &str = "ASIAISSUEDKEY";
/// The session token of that key.
pub const AWS_SESSION_TOKEN: &str = "issued-session";

/// The region in the URLs of the AWS backends.
const AWS_REGION: &str = "us-east-1";

/// Requires [`ACCESS_TOKEN`].
pub(super) const BEARER: Credential = Credential::Header("authorization", "Bearer issued-token");

impl Credential {
    /// Returns whether a request has this credential.
    pub(super) fn is_in(self, headers: &HeaderMap) -> bool {
        let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();

        match self {
            Self::Header(name, value) => header(name) == value,
            Self::SigV4(service) => {
                let signature = header(header::AUTHORIZATION.as_str());

                signature.starts_with(&format!("AWS4-HMAC-SHA256 Credential={AWS_KEY_ID}/"))
                    && signature.contains(&format!("/{AWS_REGION}/{service}/aws4_request"))
                    && header("x-amz-security-token") == AWS_SESSION_TOKEN
            }
        }
    }
}
