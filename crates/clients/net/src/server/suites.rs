//! The TLS versions and cipher suites of servers.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};

use super::config::ServerTlsConfig;
use crate::error::ConfigError;
use crate::tls::policy::{has_name, is_tls12, supported_suites};
use crate::tls::provider as base_provider;

const TLS13_ONLY: &[&SupportedProtocolVersion] = &[&rustls::version::TLS13];

/// Returns the versions that `min_version` allows, using dskit's names. Versions before 1.2 are not
/// supported, so selecting one allows 1.2 and later.
///
/// # Errors
/// Fails if the name is unknown.
pub(super) fn versions(min_version: &str) -> Result<&'static [&'static SupportedProtocolVersion], String> {
    match min_version {
        "" | "VersionTLS10" | "VersionTLS11" | "VersionTLS12" => Ok(rustls::ALL_VERSIONS),
        "VersionTLS13" => Ok(TLS13_ONLY),
        other => Err(format!(
            "min_version: {other:?} must be one of VersionTLS10, VersionTLS11, VersionTLS12, VersionTLS13"
        )),
    }
}

/// Returns the crypto provider for a server configuration. As in Go, `cipher_suites` applies only to TLS 1.2.
///
/// # Errors
/// Fails if none of the listed suites is supported.
pub(super) fn provider(config: &ServerTlsConfig) -> Result<Arc<CryptoProvider>, ConfigError> {
    let default_provider = base_provider();
    if config.cipher_suites.is_empty() || config.min_version == "VersionTLS13" {
        return Ok(default_provider);
    }
    let mut provider = Arc::unwrap_or_clone(default_provider);
    let is_requested = |suite: &SupportedCipherSuite| {
        config.cipher_suites.split(',').any(|name| has_name(suite, name.trim()))
    };
    provider.cipher_suites.retain(|suite| !is_tls12(suite) || is_requested(suite));
    if !provider.cipher_suites.iter().any(is_tls12) {
        let cause = format!("none of the listed suites is supported; choose from {}", supported_suites());
        return Err(ConfigError::new("tls.cipher_suites", cause));
    }
    Ok(Arc::new(provider))
}

#[cfg(test)]
mod tests {
    use rustls::ProtocolVersion;

    use super::*;
    use crate::tls::policy::suite_name;

    fn tls12_suites(cipher_suites: &str) -> Result<Vec<&'static str>, String> {
        let config =
            ServerTlsConfig { cipher_suites: cipher_suites.to_owned(), ..ServerTlsConfig::default() };
        let provider = provider(&config).map_err(|error| error.to_string())?;
        assert!(
            provider.cipher_suites.iter().any(|suite| suite.version().version == ProtocolVersion::TLSv1_3),
            "{cipher_suites}"
        );
        Ok(provider.cipher_suites.iter().map(suite_name).filter(|name| name.contains("_WITH_")).collect())
    }

    #[test]
    fn selects_suites_by_go_names() {
        assert_eq!(tls12_suites("").unwrap().len(), 6);
        let selected =
            tls12_suites("TLS_RSA_WITH_AES_128_CBC_SHA, TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256").unwrap();
        assert_eq!(
            selected,
            ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256"]
        );
        let error = tls12_suites("TLS_RSA_WITH_AES_128_CBC_SHA").unwrap_err();
        assert!(
            error.starts_with("tls.cipher_suites: ")
                && error.contains("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"),
            "{error}"
        );
    }

    #[test]
    fn min_version_uses_dskit_names() {
        assert_eq!(
            ["", "VersionTLS10", "VersionTLS12", "VersionTLS13"].map(|name| versions(name).unwrap().len()),
            [2, 2, 2, 1]
        );
        assert!(versions("TLS12").unwrap_err().contains("VersionTLS12"));
    }
}
