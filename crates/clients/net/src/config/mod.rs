//! The arguments shared by all HTTP clients, with the same names and validation as in Alloy.

mod cloud;
mod extra;
mod oauth2;
mod proxy;
mod tls;

use std::collections::BTreeMap;

use error_kind::{ClassifiedError, Mistake};
use syntax::{Block, Secret};

pub use cloud::{
    AzureAdConfig, AzureCertificate, AzureCloud, AzureOAuth, AzureSdk, CloudAuthConfig, GoogleIamConfig,
    ManagedIdentity, SigV4Config, WorkloadIdentity,
};
pub use extra::{ExtraClientOptions, GoogleTokenOptions, GrantOptions, RoleSession};
pub use oauth2::OAuth2Config;
pub use proxy::ProxyConfig;
pub use tls::{TlsConfig, TlsVersion};

use crate::client::headers::ConfiguredHeaders;

/// HTTP client settings: authentication, TLS, proxies and headers. At most one authentication method may be
/// set.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "HttpClientConfig::validate")]
pub struct HttpClientConfig {
    /// Authenticates with a user name and password (HTTP basic authentication).
    #[syntax(block)]
    pub basic_auth: Option<BasicAuth>,
    /// Authenticates with a custom scheme and credentials in the `Authorization` header.
    #[syntax(block)]
    pub authorization: Option<Authorization>,
    /// Authenticates with a token from the OAuth 2.0 client credentials flow.
    #[syntax(block)]
    pub oauth2: Option<OAuth2Config>,
    /// Bearer token to send in the `Authorization` header.
    pub bearer_token: Secret,
    /// File containing a bearer token to authenticate with. It is read again when it changes.
    pub bearer_token_file: String,
    /// Proxy settings.
    #[syntax(squash)]
    pub proxy: ProxyConfig,
    /// TLS settings for connections to the server.
    #[syntax(block)]
    pub tls_config: TlsConfig,
    /// Whether to follow HTTP redirects. Credentials are sent only to the original host and its subdomains.
    #[syntax(default = true)]
    pub follow_redirects: bool,
    /// Whether to offer HTTP/2 on TLS connections. If unset, HTTP/2 is offered by all components except
    /// `prometheus.remote_write`.
    pub enable_http2: Option<bool>,
    /// Additional headers for every request, as a map from header name to values. Reserved headers such as
    /// `Authorization` and `Host` are not allowed.
    pub http_headers: BTreeMap<String, Vec<Secret>>,
    /// Additional headers whose values are in files, as a map from header name to paths. A file is read again
    /// when it changes. Not available in Alloy.
    pub http_header_files: BTreeMap<String, Vec<String>>,
    /// Settings that only some components expose as arguments.
    #[syntax(squash)]
    pub further: ExtraClientOptions,
}

impl Default for HttpClientConfig {
    fn default() -> Self {
        Self {
            bearer_token: Secret::default(),
            bearer_token_file: String::new(),
            proxy: ProxyConfig::default(),
            follow_redirects: true,
            enable_http2: None,
            http_headers: BTreeMap::new(),
            http_header_files: BTreeMap::new(),
            basic_auth: None,
            authorization: None,
            oauth2: None,
            tls_config: TlsConfig::default(),
            further: ExtraClientOptions::default(),
        }
    }
}

impl HttpClientConfig {
    pub(crate) fn validate(&self) -> Result<(), ClassifiedError> {
        let methods = [
            self.basic_auth.is_some(),
            self.authorization.is_some(),
            self.oauth2.is_some(),
            !self.bearer_token.is_empty(),
            !self.bearer_token_file.is_empty(),
        ];
        if methods.into_iter().filter(|is_set| *is_set).count() > 1 {
            return Err(Mistake::ExclusiveSettings.error("at most one of basic_auth, authorization, oauth2, bearer_token & bearer_token_file must be configured"));
        }

        ConfiguredHeaders::new(self)?;
        Ok(())
    }

    /// Runs [`TlsConfig::check_for_client`] on the TLS settings for the server and for the OAuth 2.0 token
    /// server.
    ///
    /// # Errors
    /// The message names the unusable argument.
    pub fn validate_tls(&self) -> Result<(), ClassifiedError> {
        if let Some(oauth2) = &self.oauth2 {
            oauth2.tls_config.check_for_client().map_err(|error| error.context("oauth2"))?;
        }
        self.tls_config.check_for_client()
    }

    /// Whether an authentication method is configured.
    #[must_use]
    pub fn authenticates(&self) -> bool {
        let has_token = !self.bearer_token.is_empty() || !self.bearer_token_file.is_empty();
        self.basic_auth.is_some() || self.authorization.is_some() || self.oauth2.is_some() || has_token
    }
}

/// Authenticates with a user name and password (HTTP basic authentication).
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "BasicAuth::validate")]
pub struct BasicAuth {
    /// User name for basic authentication.
    pub username: String,
    /// File containing the user name. It is read again when it changes. Not available in Alloy.
    pub username_file: String,
    /// Password for basic authentication. Cannot be combined with `password_file`.
    pub password: Secret,
    /// File containing the basic auth password. It is read again when it changes.
    pub password_file: String,
}

impl BasicAuth {
    pub(crate) fn validate(&self) -> Result<(), ClassifiedError> {
        if !self.username.is_empty() && !self.username_file.is_empty() {
            return Err(Mistake::ExclusiveSettings
                .error("at most one of basic_auth username & username_file must be configured"));
        }
        if !self.password.is_empty() && !self.password_file.is_empty() {
            return Err(Mistake::ExclusiveSettings
                .error("at most one of basic_auth password & password_file must be configured"));
        }
        Ok(())
    }
}

/// Authenticates with a custom scheme and credentials in the `Authorization` header.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Authorization::validate")]
pub struct Authorization {
    /// Authorization scheme, such as `Bearer`. `Basic` is not allowed; use `basic_auth` instead.
    #[syntax(name = "type", default = "Bearer")]
    pub scheme: String,
    /// Credentials that follow the scheme in the header. Cannot be combined with `credentials_file`.
    pub credentials: Secret,
    /// Path of a file that contains the credentials. The file is reread when it changes.
    pub credentials_file: String,
}

impl Authorization {
    pub(crate) fn validate(&self) -> Result<(), ClassifiedError> {
        if !self.credentials.is_empty() && !self.credentials_file.is_empty() {
            return Err(Mistake::ExclusiveSettings
                .error("at most one of authorization credentials & credentials_file must be configured"));
        }
        if self.scheme.trim().eq_ignore_ascii_case("basic") {
            return Err(
                "authorization type cannot be set to \"basic\", use \"basic_auth\" block instead".into()
            );
        }
        Ok(())
    }
}
