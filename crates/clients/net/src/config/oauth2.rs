//! The `oauth2` block.

use std::collections::BTreeMap;

use error_kind::{ClassifiedError, Mistake};
use serde_json::{Map, Value as Json};
use syntax::{Block, FromValue as _, Number, Secret, Value};

use super::{ProxyConfig, TlsConfig};
use crate::auth::jwt::Algorithm;
use crate::auth::oauth2::JWT_BEARER;
use crate::url::OptionalUrl;

/// OAuth 2.0 client credentials (RFC 6749 §4.4), or a signed JWT assertion (RFC 7523 §2.1).
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "OAuth2Config::validate", warnings = "OAuth2Config::warnings")]
pub struct OAuth2Config {
    /// Client ID to request tokens with. Must be set.
    pub client_id: String,
    /// Client secret. Cannot be combined with `client_secret_file`.
    pub client_secret: Secret,
    /// File containing the OAuth2 client secret. It is read again when it changes.
    pub client_secret_file: String,
    /// Grant type: `client_credentials` (the default), or `urn:ietf:params:oauth:grant-type:jwt-bearer` to
    /// authenticate with a JWT assertion. The JWT grant and its arguments are not available in Alloy.
    pub grant_type: String,
    /// PEM-encoded RSA private key that signs the JWT assertion.
    pub client_certificate_key: Secret,
    /// File containing the key that signs the JWT assertion. It is read again when it changes.
    pub client_certificate_key_file: String,
    /// Key ID in the JWT assertion, which the server uses to select the verification key.
    pub client_certificate_key_id: String,
    /// Signature algorithm of the JWT assertion: `RS256` (the default), `RS384` or `RS512`.
    pub signature_algorithm: Option<Algorithm>,
    /// Issuer claim of the JWT assertion. Defaults to `client_id`.
    pub iss: String,
    /// Audience claim of the JWT assertion. Defaults to `token_url`.
    pub audience: String,
    /// Additional claims of the JWT assertion. They override default claims of the same name.
    pub claims: BTreeMap<String, Value>,
    /// Scopes to request for the token.
    pub scopes: Vec<String>,
    /// URL of the token endpoint. Must be set.
    pub token_url: OptionalUrl,
    /// Additional form parameters for the token request. They replace default parameters of the same name.
    pub endpoint_params: BTreeMap<String, String>,
    /// Proxy settings for requests to the token URL.
    #[syntax(squash)]
    pub proxy: ProxyConfig,
    /// TLS settings for connections to the token URL.
    #[syntax(block)]
    pub tls_config: TlsConfig,
}

impl OAuth2Config {
    pub(crate) fn validate(&self) -> Result<(), ClassifiedError> {
        if self.client_id.is_empty() {
            return Err("oauth2 client_id must be configured".into());
        }
        if self.token_url.0.is_none() {
            return Err("oauth2 token_url must be configured".into());
        }
        if !matches!(&*self.grant_type, "" | "client_credentials" | JWT_BEARER) {
            return Err(format!("oauth2 grant_type must be client_credentials or {JWT_BEARER}; set another one in endpoint_params").into());
        }

        let (name, secret, file) = self.secret();
        if !secret.is_empty() && !file.is_empty() {
            let message = format!("at most one of oauth2 {name} & {name}_file must be configured");
            return Err(Mistake::ExclusiveSettings.error(message));
        }
        if self.uses_assertion() && secret.is_empty() && file.is_empty() {
            return Err(format!("either oauth2 {name} or {name}_file must be configured").into());
        }

        self.assertion_claims()?;
        Ok(())
    }

    /// A client certificate or the password grant can replace the secret. Otherwise it was probably forgotten.
    fn warnings(&self) -> Vec<(&'static str, String)> {
        let (_, secret, file) = self.secret();
        let credentials = [secret.expose(), file, &self.tls_config.cert_pem, &self.tls_config.cert_file];

        if credentials.iter().any(|text| !text.is_empty()) || self.endpoint_params.contains_key("grant_type")
        {
            return Vec::new();
        }
        vec![("client_id", "oauth2 has no client secret; set client_secret or client_secret_file".to_owned())]
    }

    pub(crate) fn uses_assertion(&self) -> bool {
        self.grant_type == JWT_BEARER
    }

    /// Returns the argument name, value and file of the secret that the grant type uses.
    pub(crate) fn secret(&self) -> (&'static str, &Secret, &str) {
        if self.uses_assertion() {
            ("client_certificate_key", &self.client_certificate_key, &self.client_certificate_key_file)
        } else {
            ("client_secret", &self.client_secret, &self.client_secret_file)
        }
    }

    /// Returns the claims of the JWT assertion, other than its ID and timestamps.
    ///
    /// # Errors
    /// Fails if a claim cannot be written as JSON.
    pub fn assertion_claims(&self) -> Result<Map<String, Json>, String> {
        let token_url = self.token_url.0.as_ref().map_or("", |url| url.as_written());
        let scope = self.scopes.join(" ");
        let standard: [(&str, &str); 4] = [
            ("iss", if self.iss.is_empty() { &self.client_id } else { &self.iss }),
            ("sub", &self.client_id),
            ("aud", if self.audience.is_empty() { token_url } else { &self.audience }),
            ("scope", &scope),
        ];

        let mut claims = Map::new();
        for (name, text) in standard.into_iter().filter(|(_, text)| !text.is_empty()) {
            claims.insert(name.to_owned(), text.into());
        }
        for (name, value) in &self.claims {
            claims
                .insert(name.clone(), to_json(value).map_err(|error| format!("claims: {name:?}: {error}"))?);
        }
        Ok(claims)
    }
}

fn to_json(value: &Value) -> Result<Json, syntax::ValueError> {
    Ok(match value {
        Value::Null => Json::Null,
        Value::Bool(flag) => (*flag).into(),
        Value::Number(Number::Int(number)) => (*number).into(),
        Value::Number(Number::Uint(number)) => (*number).into(),
        Value::Number(Number::Float(number)) => (*number).into(),
        Value::Array(items) => items.iter().map(to_json).collect::<Result<_, _>>()?,
        Value::Object(fields) => {
            let pairs =
                fields.iter().map(|(name, field)| to_json(field).map(|field| (name.to_string(), field)));
            Json::Object(pairs.collect::<Result<_, _>>()?)
        }
        text => String::from_value(text)?.into(),
    })
}
