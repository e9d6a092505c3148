//! `otelcol.auth.oauth2`: OAuth 2.0 access tokens from the client credentials or JWT bearer grant.

use std::collections::BTreeMap;
use std::time::Duration;

use component::ClassifiedError;
use net::jwt::Algorithm;
use net::{Assertion, GrantOptions, JWT_BEARER, OAuth2Config, OptionalUrl};
use serde_json::{Map, Value as Json};
use syntax::{Block, FromValue as _, Number, Secret, Value};

use super::{Authenticate, Client, RequestAuthenticator};
use crate::client::ClientTls;
use crate::output::DebugMetrics;

/// Authenticates exporters with an OAuth 2.0 access token, obtained with client credentials or a signed JWT
/// assertion. Receivers cannot use this component.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// OAuth 2.0 client ID. Either this or `client_id_file` is required.
    pub client_id: String,
    /// Path of a file that contains the client ID. Takes precedence over `client_id`.
    pub client_id_file: String,
    /// Client secret. The `client_credentials` grant requires either this or `client_secret_file`.
    pub client_secret: Secret,
    /// Path of a file that contains the client secret. Takes precedence over `client_secret`. The file is
    /// reloaded when it changes.
    pub client_secret_file: String,
    /// Grant type: `client_credentials`, or `urn:ietf:params:oauth:grant-type:jwt-bearer` to authenticate
    /// with a signed JWT assertion.
    #[syntax(default = "client_credentials")]
    pub grant_type: String,
    /// PEM-encoded RSA private key that signs the JWT assertion. The JWT bearer grant requires either this or
    /// `client_certificate_key_file`.
    pub client_certificate_key: Secret,
    /// Path of a file that contains the signing key. Takes precedence over `client_certificate_key`. The file
    /// is reloaded when it changes.
    pub client_certificate_key_file: String,
    /// Key ID in the JWT assertion, which the server uses to select the verification key.
    pub client_certificate_key_id: String,
    /// Signature algorithm of the JWT assertion: `RS256`, `RS384` or `RS512`.
    #[syntax(default = Algorithm::Rs256)]
    pub signature_algorithm: Algorithm,
    /// Issuer (`iss`) claim of the JWT assertion. Defaults to the client ID.
    pub iss: String,
    /// Audience (`aud`) claim of the JWT assertion. Defaults to `token_url`.
    pub audience: String,
    /// Additional claims of the JWT assertion. They override default claims of the same name.
    pub claims: BTreeMap<String, Value>,
    /// URL of the token endpoint.
    #[syntax(required)]
    pub token_url: OptionalUrl,
    /// Additional parameters of the token request.
    pub endpoint_params: BTreeMap<String, Vec<String>>,
    /// Scopes to request for the token.
    pub scopes: Vec<String>,
    /// TLS settings for connections to `token_url`.
    #[syntax(block)]
    pub tls: ClientTls,
    /// Timeout of a token request, capped at 30 seconds. 0 means 30 seconds.
    pub timeout: Duration,
    /// How long before its expiry a token is refreshed. The value is capped at half of the token's lifetime,
    /// but is never less than 10 seconds.
    #[syntax(default = Duration::from_secs(300))]
    pub expiry_buffer: Duration,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if !matches!(&*self.grant_type, "" | "client_credentials" | JWT_BEARER) {
            return Err(format!(
                "grant_type {:?} must be \"client_credentials\" or {JWT_BEARER:?}",
                self.grant_type
            ));
        }
        if self.client_id.is_empty() && self.client_id_file.is_empty() {
            return Err("`client_id` or `client_id_file` is required".to_owned());
        }
        let (name, secret, file) = self.secret();
        if secret.is_empty() && file.is_empty() {
            return Err(format!("`{name}` or `{name}_file` is required"));
        }
        self.assertion("").map(drop)
    }

    /// Returns the argument name, value and file path of the secret that the grant type requires.
    fn secret(&self) -> (&'static str, &Secret, &str) {
        match &*self.grant_type {
            JWT_BEARER => {
                ("client_certificate_key", &self.client_certificate_key, &self.client_certificate_key_file)
            }
            _ => ("client_secret", &self.client_secret, &self.client_secret_file),
        }
    }

    /// Builds the JWT assertion, if the grant type uses one. The claims match those of OpenTelemetry's
    /// `oauth2clientauthextension`.
    fn assertion(&self, client_id: &str) -> Result<Option<Assertion>, String> {
        if self.grant_type != JWT_BEARER {
            return Ok(None);
        }
        let non_empty = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
        let token_url = self.token_url.0.as_ref().map(|url| url.as_written().to_owned());
        let default_claims = [
            ("iss", non_empty(&self.iss).or_else(|| non_empty(client_id))),
            ("sub", non_empty(client_id)),
            ("aud", non_empty(&self.audience).or(token_url)),
            ("scope", non_empty(&self.scopes.join(" "))),
        ];
        let mut claims: Map<String, Json> = default_claims
            .into_iter()
            .filter_map(|(name, text)| Some((name.to_owned(), text?.into())))
            .collect();
        for (name, value) in &self.claims {
            claims.insert(name.clone(), json(value).map_err(|error| format!("claims: {name:?}: {error}"))?);
        }
        Ok(Some(Assertion {
            algorithm: self.signature_algorithm,
            key_id: non_empty(&self.client_certificate_key_id),
            claims,
        }))
    }
}

fn json(value: &Value) -> Result<Json, syntax::ValueError> {
    Ok(match value {
        Value::Null => Json::Null,
        Value::Bool(flag) => (*flag).into(),
        Value::Number(Number::Int(number)) => (*number).into(),
        Value::Number(Number::Uint(number)) => (*number).into(),
        Value::Number(Number::Float(number)) => (*number).into(),
        Value::Array(items) => items.iter().map(json).collect::<Result<_, _>>()?,
        Value::Object(fields) => {
            let pairs = fields.iter().map(|(name, field)| json(field).map(|field| (name.to_string(), field)));
            Json::Object(pairs.collect::<Result<_, _>>()?)
        }
        text => String::from_value(text)?.into(),
    })
}

/// The `otelcol.auth.oauth2` component.
pub struct OAuth2;

impl Authenticate for OAuth2 {
    const NAME: &'static str = "otelcol.auth.oauth2";
    type Arguments = Arguments;

    fn client(arguments: &Arguments) -> Result<Client, ClassifiedError> {
        let file = &arguments.client_id_file;
        let client_id = match file.is_empty() {
            true => arguments.client_id.clone(),
            false => net::secret_from_file(file)?.expose().to_owned(),
        };
        let (_, secret, file) = arguments.secret();
        let (http, mut client) = arguments.tls.http_client(None, &BTreeMap::new())?;
        client.http.further.grant = GrantOptions {
            include_system_roots: http.further.include_system_roots,
            tls_policy: http.further.tls_policy,
            parameters: arguments.endpoint_params.clone(),
            timeout: Some(arguments.timeout).filter(|timeout| !timeout.is_zero()),
            renewal_margin: arguments.expiry_buffer,
            assertion: arguments.assertion(&client_id)?,
        };
        client.http.oauth2 = Some(OAuth2Config {
            client_id,
            client_secret: if file.is_empty() { secret.clone() } else { Secret::default() },
            client_secret_file: file.to_owned(),
            scopes: arguments.scopes.clone(),
            token_url: arguments.token_url.clone(),
            tls_config: http.tls_config,
            proxy: net::ProxyConfig::from_environment(),
            ..OAuth2Config::default()
        });
        Ok(client)
    }

    fn server(_: &Arguments) -> Result<Box<dyn RequestAuthenticator>, ClassifiedError> {
        Err("this handler supports only exporters; receivers can use otelcol.auth.basic or \
             otelcol.auth.bearer"
            .into())
    }
}

#[cfg(test)]
mod tests;
