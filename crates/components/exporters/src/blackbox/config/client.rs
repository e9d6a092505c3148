//! The HTTP client and TLS settings of a module, and their conversion to those of `net`.

use std::collections::BTreeMap;

use net::jwt::Algorithm;
use net::{Dialer, HttpClientConfig, JWT_BEARER, OAuth2Config, ProxyConfig, TlsConfig};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use syntax::Secret;
use syntax::json::from_json;

use super::Http;

/// A string that is never printed.
#[derive(Clone, Debug, Default)]
pub struct SecretString(pub Secret);

impl<'de> Deserialize<'de> for SecretString {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|text| Self(Secret::from(&*text)))
    }
}

/// The headers of CONNECT requests, by name.
pub type ConnectHeaders = BTreeMap<String, Vec<SecretString>>;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BasicAuth {
    pub username: String,
    pub username_file: String,
    pub password: SecretString,
    pub password_file: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Authorization {
    /// The scheme. Empty means `Bearer`.
    #[serde(rename = "type")]
    pub kind: String,
    pub credentials: SecretString,
    pub credentials_file: String,
}

/// The values of one entry of `http_headers`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HeaderValues {
    values: Vec<SecretString>,
    secrets: Vec<SecretString>,
    files: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OAuth2 {
    client_id: String,
    client_secret: SecretString,
    client_secret_file: String,
    grant_type: String,
    client_certificate_key_id: String,
    client_certificate_key: SecretString,
    client_certificate_key_file: String,
    signature_algorithm: String,
    iss: String,
    audience: String,
    claims: BTreeMap<String, Value>,
    scopes: Vec<String>,
    token_url: String,
    endpoint_params: BTreeMap<String, String>,
    tls_config: Tls,
    proxy_url: SecretString,
    no_proxy: String,
    proxy_from_environment: bool,
    proxy_connect_header: ConnectHeaders,
}

impl OAuth2 {
    fn config(&self) -> Result<OAuth2Config, String> {
        self.tls_config.check()?;

        let has_algorithm = self.grant_type == JWT_BEARER && !self.signature_algorithm.is_empty();
        let algorithm = has_algorithm.then(|| self.signature_algorithm.parse::<Algorithm>()).transpose();

        Ok(OAuth2Config {
            client_id: self.client_id.clone(),
            client_secret: self.client_secret.0.clone(),
            client_secret_file: self.client_secret_file.clone(),
            grant_type: self.grant_type.clone(),
            client_certificate_key: self.client_certificate_key.0.clone(),
            client_certificate_key_file: self.client_certificate_key_file.clone(),
            client_certificate_key_id: self.client_certificate_key_id.clone(),
            signature_algorithm: algorithm.map_err(|error| format!("signature_algorithm: {error}"))?,
            iss: self.iss.clone(),
            audience: self.audience.clone(),
            claims: self.claims.iter().map(|(name, value)| (name.clone(), from_json(value))).collect(),
            scopes: self.scopes.clone(),
            token_url: self.token_url.parse().map_err(|error| format!("token_url: {error}"))?,
            endpoint_params: self.endpoint_params.clone(),
            proxy: proxy_config(
                &self.proxy_url,
                &self.no_proxy,
                self.proxy_from_environment,
                &self.proxy_connect_header,
            )?,
            tls_config: self.tls_config.config(),
        })
    }
}

fn proxy_config(
    url: &SecretString,
    no_proxy: &str,
    proxy_from_environment: bool,
    headers: &ConnectHeaders,
) -> Result<ProxyConfig, String> {
    let headers = headers
        .iter()
        .map(|(name, values)| (name.clone(), values.iter().map(|value| value.0.clone()).collect()));
    Ok(ProxyConfig {
        proxy_url: url.0.expose().parse().map_err(|error| format!("proxy_url: {error}"))?,
        no_proxy: no_proxy.to_owned(),
        proxy_from_environment,
        proxy_connect_header: headers.collect(),
    })
}

impl Http {
    /// Builds the client settings.
    pub fn client_config(&self) -> Result<HttpClientConfig, String> {
        let mut config = HttpClientConfig {
            authorization: self.authorization.as_ref().map(|authorization| net::Authorization {
                scheme: authorization.kind.clone(),
                credentials: authorization.credentials.0.clone(),
                credentials_file: authorization.credentials_file.clone(),
            }),
            bearer_token: self.bearer_token.0.clone(),
            bearer_token_file: self.bearer_token_file.clone(),
            proxy: proxy_config(
                &self.proxy_url,
                &self.no_proxy,
                self.proxy_from_environment,
                &self.proxy_connect_header,
            )?,
            tls_config: self.tls_config.config(),
            ..HttpClientConfig::default()
        };
        if let Some(oauth2) = &self.oauth2 {
            config.oauth2 = Some(oauth2.config().map_err(|error| format!("oauth2: {error}"))?);
        }
        if let Some(basic_auth) = &self.basic_auth {
            config.basic_auth = Some(net::BasicAuth {
                username: basic_auth.username.clone(),
                username_file: basic_auth.username_file.clone(),
                password: basic_auth.password.0.clone(),
                password_file: basic_auth.password_file.clone(),
            });
        }
        for (name, header) in &self.http_headers {
            let values: Vec<Secret> =
                header.values.iter().chain(&header.secrets).map(|value| value.0.clone()).collect();
            config.http_header_files.insert(name.clone(), header.files.clone());
            config.http_headers.insert(name.clone(), values);
        }
        Ok(config)
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Tls {
    pub ca: String,
    pub cert: String,
    pub key: SecretString,
    pub ca_file: String,
    pub cert_file: String,
    pub key_file: String,
    pub server_name: String,
    pub insecure_skip_verify: bool,
    pub min_version: String,
    pub max_version: String,
}

impl Tls {
    pub fn check(&self) -> Result<(), String> {
        for version in [&self.min_version, &self.max_version] {
            if !matches!(version.as_str(), "" | "TLS10" | "TLS11" | "TLS12" | "TLS13") {
                return Err(format!("tls_config: unknown TLS version {version:?}; use TLS12 or TLS13"));
            }
        }

        self.config().validate().map_err(|error| error.message)
    }

    pub fn dialer(&self) -> Result<Dialer, String> {
        Dialer::new(&self.config()).map_err(|error| error.to_string())
    }

    pub fn config(&self) -> TlsConfig {
        TlsConfig {
            ca_pem: self.ca.clone(),
            cert_pem: self.cert.clone(),
            key_pem: self.key.0.clone(),
            ca_file: self.ca_file.clone(),
            cert_file: self.cert_file.clone(),
            key_file: self.key_file.clone(),
            server_name: self.server_name.clone(),
            insecure_skip_verify: self.insecure_skip_verify,
            min_version: self.min_version.parse().ok(),
            max_version: self.max_version.parse().ok(),
        }
    }
}
