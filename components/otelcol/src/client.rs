//! How exporters reach their receivers: the blocks that they have in common, as the HTTP client takes them.

use std::collections::BTreeMap;
use std::time::Duration;

use net::{HttpClientConfig, TlsConfig, TlsVersion};
use syntax::{Block, Secret};

use crate::auth::{self, Client, Handler};

syntax::text_enum! {
    /// How requests are packed.
    pub enum Compression {
        /// gzip.
        Gzip = "gzip",
        /// The same algorithm in another envelope.
        Zlib = "zlib",
        /// As `zlib`.
        Deflate = "deflate",
        /// Snappy's framing format.
        Snappy = "snappy",
        /// zstd: packs better than gzip, and in a fraction of the time.
        Zstd = "zstd",
        /// Not at all.
        None = "none",
        /// The same.
        Empty = "",
    }
}

impl Compression {
    /// Whether gRPC servers understand it: those that `config/configgrpc` of OpenTelemetry's collector knows.
    pub(crate) fn check_grpc(self) -> Result<(), String> {
        match self {
            Self::Zlib | Self::Deflate => Err(format!(
                "compression {:?} is nothing that gRPC servers understand; use \"gzip\", \"zstd\", \"snappy\" or \"none\"",
                self.as_str()
            )),
            _ => Ok(()),
        }
    }
}

/// TLS on the way to a receiver.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "ClientTls::validate")]
pub struct ClientTls {
    /// CA PEM-encoded text to validate the server with. Without one, the system's roots are used.
    pub ca_pem: String,
    /// CA certificate to validate the server with. It is read again when it changes.
    pub ca_file: String,
    /// Certificate PEM-encoded text for client authentication.
    pub cert_pem: String,
    /// Certificate file for client authentication. It is read again when it changes.
    pub cert_file: String,
    /// Key PEM-encoded text for client authentication.
    pub key_pem: Secret,
    /// Key file for client authentication. It is read again when it changes.
    pub key_file: String,
    /// Minimum TLS version: `1.2` (the default) or `1.3`; others mean `1.2`.
    pub min_version: String,
    /// Has no effect: the newest version that both have is spoken.
    pub max_version: String,
    /// Has no effect: files are read again when they change.
    pub reload_interval: Duration,
    /// Has no effect: there are none but secure ones.
    pub cipher_suites: Vec<String>,
    /// Has no effect.
    pub include_insecure_cipher_suites: bool,
    /// Whether the system's roots are trusted beside the CA.
    pub include_system_ca_certs_pool: bool,
    /// Has no effect.
    pub curve_preferences: Vec<String>,
    /// Keys in a TPM, which are not supported.
    #[syntax(block)]
    pub tpm: Tpm,
    /// Whether the server is talked to without TLS, if `endpoint` does not say so itself.
    pub insecure: bool,
    /// Whether the server's certificate is not checked.
    pub insecure_skip_verify: bool,
    /// The name that the server's certificate must bear.
    pub server_name: String,
}

/// Keys in a TPM.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "Tpm::validate")]
pub struct Tpm {
    /// Must stay false.
    pub enabled: bool,
    /// Has no effect.
    pub path: String,
    /// Has no effect.
    pub owner_auth: Secret,
    /// Has no effect.
    pub auth: Secret,
}

impl Tpm {
    fn validate(&self) -> Result<(), String> {
        if self.enabled { Err("keys in a TPM are not supported; use key_file".to_owned()) } else { Ok(()) }
    }
}

impl ClientTls {
    fn validate(&self) -> Result<(), String> {
        self.config().validate()
    }

    fn config(&self) -> TlsConfig {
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
        }
    }

    /// The HTTP client's arguments, and what `auth` does, combined with the exporter's `headers`.
    ///
    /// # Errors
    /// `auth` is not for senders, or a header can't be sent.
    pub fn http_client(
        &self,
        auth: Option<&Handler>,
        headers: &BTreeMap<String, Secret>,
    ) -> Result<(HttpClientConfig, Client), String> {
        let mut client = auth.map(Handler::client).transpose()?.cloned().unwrap_or_default();
        if client.actions.is_empty() {
            client.headers.extend(headers.clone());
        } else {
            (client.headers, client.from_origin) = auth::headers::resolve(&client.actions, headers);
        }
        endpoints::headers(&client.headers)?;
        let mut http = HttpClientConfig { tls_config: self.config(), ..client.http.clone() };
        http.further.system_roots_too = self.include_system_ca_certs_pool;
        Ok((http, client))
    }
}
