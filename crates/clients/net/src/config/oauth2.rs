//! The `oauth2` block.

use std::collections::BTreeMap;

use error_kind::{ClassifiedError, Mistake};
use syntax::{Block, Secret};

use super::{ProxyConfig, TlsConfig};
use crate::url::OptionalUrl;

/// OAuth 2.0 client credentials (RFC 6749 §4.4).
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "OAuth2Config::validate")]
pub struct OAuth2Config {
    /// Client ID to request tokens with. Must be set.
    pub client_id: String,
    /// Client secret. Exactly one of `client_secret` and `client_secret_file` must be set.
    pub client_secret: Secret,
    /// File containing the OAuth2 client secret. It is read again when it changes.
    pub client_secret_file: String,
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
        if !self.client_id.is_empty() && self.client_secret.is_empty() && self.client_secret_file.is_empty() {
            return Err("either oauth2 client_secret or client_secret_file must be configured".into());
        }
        self.validate_with_optional_secret()
    }

    /// Validates the settings of a probe, which may authenticate with only a client certificate.
    pub(crate) fn validate_with_optional_secret(&self) -> Result<(), ClassifiedError> {
        if self.client_id.is_empty() {
            return Err("oauth2 client_id must be configured".into());
        }
        if self.token_url.0.is_none() {
            return Err("oauth2 token_url must be configured".into());
        }
        if !self.client_secret.is_empty() && !self.client_secret_file.is_empty() {
            let message = "at most one of oauth2 client_secret & client_secret_file must be configured";
            return Err(Mistake::ExclusiveSettings.error(message));
        }

        Ok(())
    }
}
