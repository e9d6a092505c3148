//! `otelcol.auth.oauth2`: OAuth 2.0 access tokens from the client credentials or JWT bearer grant.

use std::collections::BTreeMap;
use std::time::Duration;

use component::ClassifiedError;
use net::jwt::Algorithm;
use net::{GrantOptions, JWT_BEARER, OAuth2Config, OptionalUrl};
use syntax::{Block, Secret, Value};

use super::{Authenticate, Client, RequestAuthenticator};
use crate::client::ClientTls;
use crate::output::DebugMetrics;

/// The lifetime of a JWT assertion, as in OpenTelemetry's `oauth2clientauthextension`.
const ASSERTION_LIFETIME: Duration = Duration::from_secs(30 * 60);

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
    /// How long before its expiry a token is refreshed in the background. The value is raised to at least
    /// one minute, and capped at half of the token's lifetime.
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
        self.grant().assertion_claims().map(drop)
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

    /// Returns the settings of token requests, without the client ID and TLS. The client prefers the file of a
    /// secret to its value.
    fn grant(&self) -> OAuth2Config {
        OAuth2Config {
            client_secret: self.client_secret.clone(),
            client_secret_file: self.client_secret_file.clone(),
            grant_type: self.grant_type.clone(),
            client_certificate_key: self.client_certificate_key.clone(),
            client_certificate_key_file: self.client_certificate_key_file.clone(),
            client_certificate_key_id: self.client_certificate_key_id.clone(),
            signature_algorithm: Some(self.signature_algorithm),
            iss: self.iss.clone(),
            audience: self.audience.clone(),
            claims: self.claims.clone(),
            scopes: self.scopes.clone(),
            token_url: self.token_url.clone(),
            proxy: net::ProxyConfig::from_environment(),
            ..OAuth2Config::default()
        }
    }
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
        let (http, mut client) = arguments.tls.http_client(None, &BTreeMap::new())?;
        client.http.further.grant = GrantOptions {
            include_system_roots: http.further.include_system_roots,
            tls_policy: http.further.tls_policy,
            parameters: arguments.endpoint_params.clone(),
            timeout: Some(arguments.timeout).filter(|timeout| !timeout.is_zero()),
            renewal_margin: arguments.expiry_buffer,
            assertion_lifetime: Some(ASSERTION_LIFETIME),
        };
        client.http.oauth2 =
            Some(OAuth2Config { client_id, tls_config: http.tls_config, ..arguments.grant() });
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
