//! Restrictions on the TLS versions, cipher suites and key exchange groups of clients and servers.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::{NamedGroup, ProtocolVersion, SupportedCipherSuite, SupportedProtocolVersion};

use crate::config::TlsVersion;

/// The names of the curves that Alloy accepts. The crypto provider implements only the first three.
const CURVES: [(&str, NamedGroup); 5] = [
    ("X25519", NamedGroup::X25519),
    ("P256", NamedGroup::secp256r1),
    ("P384", NamedGroup::secp384r1),
    ("P521", NamedGroup::secp521r1),
    ("X25519MLKEM768", NamedGroup::X25519MLKEM768),
];

/// A list of protocol versions.
type Versions = Vec<&'static SupportedProtocolVersion>;

/// Restricts what a TLS handshake may negotiate. The default has no restrictions.
///
/// Listed algorithms that are not implemented are skipped, so a connection never uses one that is not listed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TlsPolicy {
    /// The highest allowed version.
    pub max_version: Option<TlsVersion>,
    /// The allowed TLS 1.2 cipher suites, by their Go names. As in Go, TLS 1.3 is not affected.
    pub cipher_suites: Vec<String>,
    /// The allowed key exchange groups, such as `X25519` or `P256`. The prefix `Curve` is optional.
    pub curves: Vec<String>,
}

impl TlsPolicy {
    /// Checks that a handshake is possible under this policy and `min_version`.
    ///
    /// # Errors
    /// Fails if a name is unknown, or no version, cipher suite or curve remains.
    pub fn check(&self, min_version: Option<TlsVersion>) -> Result<(), String> {
        self.apply(super::provider(), super::versions(min_version)).map(drop)
    }

    /// Removes the algorithms and versions that the policy does not allow.
    pub(crate) fn apply(
        &self,
        provider: Arc<CryptoProvider>,
        versions: &[&'static SupportedProtocolVersion],
    ) -> Result<(Arc<CryptoProvider>, Versions), String> {
        let mut provider = Arc::unwrap_or_clone(provider);
        let mut versions = versions.to_vec();
        match self.max_version {
            Some(TlsVersion::Tls10 | TlsVersion::Tls11) => {
                return Err("max_version: versions before TLS 1.2 are not supported; raise it".to_owned());
            }
            Some(TlsVersion::Tls12) => versions.retain(|entry| entry.version == ProtocolVersion::TLSv1_2),
            Some(TlsVersion::Tls13) | None => {}
        }
        if versions.is_empty() {
            return Err("min_version must not be greater than max_version".to_owned());
        }
        if let Some(name) = self.cipher_suites.iter().find(|name| !name.starts_with("TLS_")) {
            return Err(format!("cipher_suites: unknown suite {name:?}; choose from {}", supported_suites()));
        }
        if !self.cipher_suites.is_empty() {
            let is_listed =
                |suite: &SupportedCipherSuite| self.cipher_suites.iter().any(|name| has_name(suite, name));
            provider.cipher_suites.retain(|suite| !is_tls12(suite) || is_listed(suite));
        }
        if !provider.cipher_suites.iter().any(is_tls12) {
            versions.retain(|entry| entry.version != ProtocolVersion::TLSv1_2);
        }
        if versions.is_empty() {
            return Err(format!(
                "cipher_suites: none of the listed suites is supported; choose from {}",
                supported_suites()
            ));
        }
        let groups = self.curves.iter().map(|name| group(name)).collect::<Result<Vec<_>, _>>()?;
        provider.kx_groups.retain(|available| groups.is_empty() || groups.contains(&available.name()));
        if provider.kx_groups.is_empty() {
            return Err(
                "curve_preferences: none of the listed curves is supported; add X25519, P256 or P384"
                    .to_owned(),
            );
        }
        Ok((Arc::new(provider), versions))
    }
}

fn group(name: &str) -> Result<NamedGroup, String> {
    let short_name = name.strip_prefix("Curve").unwrap_or(name);
    let found = CURVES.iter().find(|(known, _)| *known == short_name).map(|(_, group)| *group);
    found.ok_or_else(|| format!("curve_preferences: unknown curve {name:?}; use X25519, P256 or P384"))
}

pub(crate) fn is_tls12(suite: &SupportedCipherSuite) -> bool {
    suite.version().version == ProtocolVersion::TLSv1_2
}

pub(crate) fn suite_name(suite: &SupportedCipherSuite) -> &'static str {
    suite.suite().as_str().unwrap_or_default()
}

/// Whether `name` refers to the suite. Go also accepts two names without their `_SHA256` suffix.
pub(crate) fn has_name(suite: &SupportedCipherSuite, name: &str) -> bool {
    matches!(suite_name(suite).strip_prefix(name), Some("" | "_SHA256"))
}

/// Lists the TLS 1.2 suites for error messages.
pub(crate) fn supported_suites() -> String {
    let provider = super::provider();
    let names: Vec<_> =
        provider.cipher_suites.iter().filter(|suite| is_tls12(suite)).map(suite_name).collect();
    names.join(", ")
}

syntax::impl_empty_block!(TlsPolicy);

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(max_version: Option<TlsVersion>, suites: &[&str], curves: &[&str]) -> TlsPolicy {
        let owned = |names: &[&str]| -> Vec<String> { names.iter().map(|name| (*name).to_owned()).collect() };
        TlsPolicy { max_version, cipher_suites: owned(suites), curves: owned(curves) }
    }

    #[test]
    fn tls12_is_disabled_if_none_of_its_suites_is_supported() {
        let policy = policy(None, &["TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA"], &["CurveP384", "P521"]);
        let (provider, versions) = policy.apply(crate::tls::provider(), rustls::ALL_VERSIONS).unwrap();
        assert_eq!(
            versions.iter().map(|entry| entry.version).collect::<Vec<_>>(),
            [ProtocolVersion::TLSv1_3]
        );
        let groups: Vec<_> = provider.kx_groups.iter().map(|group| group.name()).collect();
        assert_eq!(groups, [NamedGroup::secp384r1]);
    }

    #[test]
    fn rejects_policies_that_allow_no_handshake() {
        let tls12 = Some(TlsVersion::Tls12);
        for (policy, min_version, expected) in [
            (policy(Some(TlsVersion::Tls11), &[], &[]), None, "max_version"),
            (policy(tls12, &[], &[]), Some(TlsVersion::Tls13), "min_version"),
            (policy(tls12, &["TLS_RSA_WITH_AES_128_CBC_SHA"], &[]), None, "cipher_suites"),
            (policy(None, &["AES128-SHA"], &[]), None, "cipher_suites"),
            (policy(None, &[], &["P521"]), None, "curve_preferences"),
            (policy(None, &[], &["P256", "P255"]), None, "curve_preferences"),
        ] {
            let error = policy.check(min_version).unwrap_err();
            assert!(error.starts_with(expected), "{policy:?}: {error}");
        }
    }
}
