//! The `tls_config` block.

use error_kind::{ClassifiedError, Mistake};
use syntax::{Block, Secret};

use crate::tls::{Alpn, TlsSource};

syntax::text_enum! {
    /// A TLS version. Versions before 1.2 are not supported, so as a minimum they allow 1.2 and later.
    pub enum TlsVersion {
        /// TLS 1.0, which as a minimum means 1.2.
        Tls10 = "TLS10",
        /// TLS 1.1, which as a minimum means 1.2.
        Tls11 = "TLS11",
        /// TLS 1.2.
        Tls12 = "TLS12",
        /// TLS 1.3.
        Tls13 = "TLS13",
    }
}

/// TLS client settings: server verification and the client certificate.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "TlsConfig::validate")]
pub struct TlsConfig {
    /// PEM-encoded CA certificates to verify the server with. If neither this nor `ca_file` is set, the
    /// system's root certificates are used.
    pub ca_pem: String,
    /// Path of the CA certificates to verify the server with. The file is reread when it changes.
    pub ca_file: String,
    /// PEM-encoded client certificate. Requires `key_pem` or `key_file`.
    pub cert_pem: String,
    /// Path of the client certificate. The file is reread when it changes.
    pub cert_file: String,
    /// PEM-encoded private key of the client certificate.
    pub key_pem: Secret,
    /// Path of the client certificate's private key. The file is reread when it changes.
    pub key_file: String,
    /// Name to send in the SNI extension and to verify the server's certificate against. Defaults to the host
    /// that is connected to. A value that is no host name, such as `*.example.com`, is not sent, and the
    /// certificate must list it literally.
    pub server_name: String,
    /// Whether to accept any server certificate without verifying it.
    pub insecure_skip_verify: bool,
    /// Minimum acceptable TLS version: `TLS10`, `TLS11`, `TLS12` (the default) or `TLS13`.
    pub min_version: Option<TlsVersion>,
    /// Maximum acceptable TLS version: `TLS12` or `TLS13` (the default). Not available in Alloy.
    pub max_version: Option<TlsVersion>,
}

impl TlsConfig {
    /// Validates the arguments without reading files.
    ///
    /// # Errors
    /// Fails if arguments are mutually exclusive, or a certificate or key lacks its counterpart.
    pub fn validate(&self) -> Result<(), ClassifiedError> {
        match (self.min_version, self.max_version) {
            (_, Some(TlsVersion::Tls10 | TlsVersion::Tls11)) => {
                return Err("max_version: TLS 1.0 and 1.1 are not supported; use TLS12 or TLS13".into());
            }
            (Some(TlsVersion::Tls13), Some(TlsVersion::Tls12)) => {
                return Err("max_version must not be below min_version".into());
            }
            _ => {}
        }

        let (has_ca, has_cert, has_key) =
            (!self.ca_pem.is_empty(), !self.cert_pem.is_empty(), !self.key_pem.is_empty());
        let (has_ca_file, has_cert_file, has_key_file) =
            (!self.ca_file.is_empty(), !self.cert_file.is_empty(), !self.key_file.is_empty());
        for (both_set, names) in [
            (has_ca && has_ca_file, "ca_pem and ca_file"),
            (has_cert && has_cert_file, "cert_pem and cert_file"),
            (has_key && has_key_file, "key_pem and key_file"),
        ] {
            if both_set {
                return Err(
                    Mistake::ExclusiveSettings.error(format!("at most one of {names} must be configured"))
                );
            }
        }
        match (has_cert || has_cert_file, has_key || has_key_file) {
            (true, false) => {
                Err("exactly one of key_pem or key_file must be configured when a client certificate is configured".into())
            }
            (false, true) => Err("exactly one of cert_pem or cert_file must be configured when a client key is configured".into()),
            _ => Ok(()),
        }
    }

    /// Checks for errors that would prevent building a client on any machine: invalid inline PEM data, if no
    /// file is configured.
    ///
    /// # Errors
    /// The message names the unusable argument.
    pub fn check_for_client(&self) -> Result<(), ClassifiedError> {
        // Whether this system has root certificates does not affect the validity of the arguments.
        let insecure_skip_verify = self.insecure_skip_verify || self.ca_pem.is_empty();
        let config = Self { insecure_skip_verify, ..self.clone() };
        TlsSource::new(&config, Alpn::Http1).map(drop).map_err(crate::classified)
    }
}
