//! Client settings that all exporters share, and their conversion to the HTTP client's configuration.

use std::collections::BTreeMap;
use std::time::Duration;

use component::ClassifiedError;
use net::{HttpClientConfig, TlsConfig, TlsPolicy, TlsVersion};
use syntax::{Block, Secret};

use crate::auth::{self, Client, Handler};

syntax::text_enum! {
    /// The compression algorithm for requests.
    pub enum Compression {
        /// gzip.
        Gzip = "gzip",
        /// Deflate in the zlib container format.
        Zlib = "zlib",
        /// An alias of `zlib`.
        Deflate = "deflate",
        /// Snappy's framing format.
        Snappy = "snappy",
        /// zstd, which compresses better than gzip in a fraction of the time.
        Zstd = "zstd",
        /// No compression.
        None = "none",
        /// An alias of `none`.
        Empty = "",
    }
}

impl Compression {
    /// Rejects algorithms that gRPC servers do not support, following `config/configgrpc` in the
    /// OpenTelemetry Collector.
    pub(crate) fn check_grpc(self) -> Result<(), String> {
        match self {
            Self::Zlib | Self::Deflate => Err(format!(
                "compression {:?} is not supported by gRPC servers; use \"gzip\", \"zstd\", \"snappy\" or \
                 \"none\"",
                self.as_str()
            )),
            _ => Ok(()),
        }
    }
}

/// TLS settings for connections to the server.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "ClientTls::validate")]
pub struct ClientTls {
    /// PEM-encoded CA certificate that verifies the server. If no CA is set, the system roots are used.
    pub ca_pem: String,
    /// Path of the CA certificate that verifies the server. The file is reloaded when it changes.
    pub ca_file: String,
    /// PEM-encoded client certificate for mutual TLS.
    pub cert_pem: String,
    /// Path of the client certificate for mutual TLS. The file is reloaded when it changes.
    pub cert_file: String,
    /// PEM-encoded private key of the client certificate.
    pub key_pem: Secret,
    /// Path of the private key of the client certificate. The file is reloaded when it changes.
    pub key_file: String,
    /// Minimum TLS version: `1.2` (the default) or `1.3`. Any other value is treated as `1.2`.
    pub min_version: String,
    /// Maximum TLS version: `1.2` or `1.3` (the default).
    pub max_version: String,
    /// Has no effect: files are reloaded when they change.
    #[syntax(ignored)]
    pub reload_interval: Duration,
    /// Allowed TLS 1.2 cipher suites, such as `TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256`. Only ECDHE suites with
    /// AES-GCM or ChaCha20-Poly1305 are supported. If the list has none of them, TLS 1.3 is required. If it
    /// is empty, all supported suites are allowed.
    pub cipher_suites: Vec<String>,
    /// Has no effect: insecure cipher suites are not available. The peer must support ECDHE with AES-GCM or
    /// ChaCha20-Poly1305.
    #[syntax(unsupported)]
    pub include_insecure_cipher_suites: bool,
    /// Trust the system root certificates in addition to the configured CA.
    pub include_system_ca_certs_pool: bool,
    /// Allowed key exchange curves: `X25519`, `P256` and `P384`. `P521` and `X25519MLKEM768` are accepted but
    /// never negotiated. If empty, all supported curves are allowed.
    pub curve_preferences: Vec<String>,
    /// Settings for private keys in a Trusted Platform Module (TPM). Not supported; use `key_file`.
    #[syntax(block)]
    pub tpm: Tpm,
    /// Connect without TLS. Ignored if `endpoint` starts with `http://` or `https://`.
    pub insecure: bool,
    /// Skip verification of the server's certificate.
    pub insecure_skip_verify: bool,
    /// Name to verify the server's certificate against, instead of the hostname of the endpoint.
    pub server_name: String,
}

/// Settings for private keys in a Trusted Platform Module (TPM). Not supported; use `key_file`.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "Tpm::validate")]
pub struct Tpm {
    /// Must be `false`: TPM keys are not supported.
    pub enabled: bool,
    /// Has no effect: TPM keys are not supported; use `key_file`.
    #[syntax(ignored)]
    pub path: String,
    /// Has no effect: TPM keys are not supported; use `key_file`.
    #[syntax(ignored)]
    pub owner_auth: Secret,
    /// Has no effect: TPM keys are not supported; use `key_file`.
    #[syntax(ignored)]
    pub auth: Secret,
}

impl Tpm {
    fn validate(&self) -> Result<(), String> {
        if self.enabled { Err("TPM keys are not supported; use key_file".to_owned()) } else { Ok(()) }
    }
}

/// Converts the arguments of a `tls` block that restrict the handshake.
///
/// # Errors
///
/// Fails if a name is unknown, or if the arguments allow no handshake.
pub(crate) fn tls_policy(
    min_version: &str,
    max_version: &str,
    cipher_suites: &[String],
    curves: &[String],
) -> Result<TlsPolicy, String> {
    let max_version = match max_version {
        "" | "1.3" => None,
        "1.2" => Some(TlsVersion::Tls12),
        other => return Err(format!("max_version {other:?} is not supported; use \"1.2\" or \"1.3\"")),
    };
    let policy = TlsPolicy { max_version, cipher_suites: cipher_suites.to_vec(), curves: curves.to_vec() };
    policy.check((min_version == "1.3").then_some(TlsVersion::Tls13))?;
    Ok(policy)
}

impl ClientTls {
    fn validate(&self) -> Result<(), ClassifiedError> {
        self.policy()?;
        self.config().validate()
    }

    pub(crate) fn policy(&self) -> Result<TlsPolicy, String> {
        tls_policy(&self.min_version, &self.max_version, &self.cipher_suites, &self.curve_preferences)
    }

    pub(crate) fn config(&self) -> TlsConfig {
        TlsConfig {
            ca_pem: self.ca_pem.clone(),
            ca_file: self.ca_file.clone(),
            cert_pem: self.cert_pem.clone(),
            cert_file: self.cert_file.clone(),
            key_pem: self.key_pem.clone(),
            key_file: self.key_file.clone(),
            server_name: self.server_name.clone(),
            insecure_skip_verify: self.insecure_skip_verify,
            min_version: (self.min_version == "1.3").then_some(TlsVersion::Tls13),
            max_version: (self.max_version == "1.2").then_some(TlsVersion::Tls12),
        }
    }

    /// Builds the HTTP client configuration, and combines the `auth` handler with the exporter's `headers`.
    ///
    /// # Errors
    ///
    /// Fails if `auth` cannot be used by exporters or a header is invalid.
    pub fn http_client(
        &self,
        auth: Option<&Handler>,
        headers: &BTreeMap<String, Secret>,
    ) -> Result<(HttpClientConfig, Client), String> {
        let mut client = auth
            .map(Handler::client)
            .transpose()
            .map_err(|error| error.message)?
            .cloned()
            .unwrap_or_default();
        if client.actions.is_empty() {
            client.headers.extend(headers.clone());
        } else {
            (client.headers, client.from_origin) = auth::headers::resolve(&client.actions, headers);
        }
        sink::headers(&client.headers)?;
        let mut http = HttpClientConfig { tls_config: self.config(), ..client.http.clone() };
        http.further.include_system_roots = self.include_system_ca_certs_pool;
        http.further.tls_policy = self.policy()?;
        Ok((http, client))
    }

    /// Checks that an exporter can build its client, and keeps the kind of the error.
    ///
    /// # Errors
    ///
    /// Fails like [`Self::http_client`], or if inline PEM data is invalid.
    pub fn validate_client(
        &self,
        auth: Option<&Handler>,
        headers: &BTreeMap<String, Secret>,
    ) -> Result<(), ClassifiedError> {
        // `http_client` would return only the message of a credential file that cannot be read.
        auth.map(Handler::client).transpose()?;

        let (http, _) = self.http_client(auth, headers)?;
        http.validate_tls()
    }
}
