//! Builds the chains from a server's certificate to the trusted roots, which rustls does not expose.

use std::cell::RefCell;
use std::sync::OnceLock;

use rustls_pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath, anchor_from_trusted_cert};

use super::{Pem, TlsSource, provider};

type Chain = Vec<CertificateDer<'static>>;

impl TlsSource {
    /// Returns every valid chain for the certificates that a server presented, each from leaf to root.
    pub(crate) fn verified_chains(&self, presented: &[CertificateDer<'static>]) -> Vec<Chain> {
        static SYSTEM_ROOTS: OnceLock<Chain> = OnceLock::new();
        let config = &self.config;
        if config.insecure_skip_verify {
            return Vec::new();
        }
        match Pem::load("tls_config.ca_pem", &config.ca_pem, "tls_config.ca_file", &config.ca_file) {
            Ok(Some(ca)) => build_chains(presented, &ca.certificates().unwrap_or_default()),
            Ok(None) => {
                let roots = SYSTEM_ROOTS.get_or_init(|| rustls_native_certs::load_native_certs().certs);
                build_chains(presented, roots)
            }
            Err(_) => Vec::new(),
        }
    }
}

/// webpki's budget of signature checks bounds the number of chains.
fn build_chains(presented: &[CertificateDer<'static>], roots: &[CertificateDer<'static>]) -> Vec<Chain> {
    let Some((leaf, intermediates)) = presented.split_first() else { return Vec::new() };
    if roots.contains(leaf) {
        return vec![vec![leaf.clone()]];
    }
    let Ok(end_entity) = EndEntityCert::try_from(leaf) else { return Vec::new() };
    let (roots, anchors): (Vec<_>, Vec<_>) =
        roots.iter().filter_map(|root| Some((root, anchor_from_trusted_cert(root).ok()?))).unzip();
    let chains = RefCell::new(Vec::new());
    let record = |path: &VerifiedPath<'_>| -> Result<(), webpki::Error> {
        let mut chain = vec![leaf.clone()];
        chain.extend(path.intermediate_certificates().map(|certificate| certificate.der().into_owned()));
        // A renewed root equals its predecessor as an anchor, so anchors are compared by identity.
        if let Some(index) = anchors.iter().position(|anchor| std::ptr::addr_eq(anchor, path.anchor())) {
            chain.push(roots[index].clone());
        }
        chains.borrow_mut().push(chain);
        // Rejecting the path continues the search.
        Err(webpki::Error::UnknownIssuer)
    };
    let _ = end_entity.verify_for_usage(
        provider().signature_verification_algorithms.all,
        &anchors,
        intermediates,
        UnixTime::now(),
        KeyUsage::server_auth(),
        None,
        Some(&record),
    );
    chains.take()
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

    use super::*;

    #[test]
    fn chain_includes_the_root_and_omits_superfluous_certificates() {
        let (root_key, leaf_key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
        let mut root_params = CertificateParams::default();
        root_params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        root_params.distinguished_name.push(DnType::CommonName, "root");
        let root = root_params.self_signed(&root_key).unwrap().der().clone();
        let params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        let leaf = params.signed_by(&leaf_key, &Issuer::new(root_params, root_key)).unwrap().der().clone();
        let superfluous = params.self_signed(&leaf_key).unwrap().der().clone();
        let chains = build_chains(&[leaf.clone(), superfluous], std::slice::from_ref(&root));
        assert_eq!(chains, [vec![leaf, root]]);
    }
}
