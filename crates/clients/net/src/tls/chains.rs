//! Builds the chains from a peer's certificate to the trusted roots.
//!
//! webpki verifies the signatures, dates, purposes and name constraints. It rejects a leaf that has the CA
//! flag or version 1, which OpenSSL's defaults produce and Go accepts. It therefore gets a copy of the leaf
//! without these two properties, and the signature is verified over the original.

use std::cell::RefCell;
use std::sync::Arc;

use rustls::{CertificateError, OtherError};
use rustls_pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm, UnixTime,
};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath, anchor_from_trusted_cert};

use super::certificate::Certificate;
use super::provider::{Algorithm, go_algorithms};

/// The certificates from a leaf to a root, including both.
pub(super) type Chain = Vec<CertificateDer<'static>>;

/// The side of a connection that a certificate authenticates.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Server,
    Client,
}

impl Purpose {
    /// Returns the identifier of the extended key usage.
    const fn oid(self) -> &'static [u8] {
        match self {
            Self::Server => &[0x2b, 6, 1, 5, 5, 7, 3, 1],
            Self::Client => &[0x2b, 6, 1, 5, 5, 7, 3, 2],
        }
    }
}

/// The certificates of a handshake.
#[derive(Clone, Copy)]
pub(crate) struct PeerCertificates<'a> {
    pub(crate) leaf: &'a CertificateDer<'a>,
    pub(crate) intermediates: &'a [CertificateDer<'a>],
    pub(crate) purpose: Purpose,
    pub(crate) now: UnixTime,
}

/// Returns at least one chain, or the reason why there is none. webpki's budget of signature checks bounds
/// their number.
pub(super) fn build_chains(
    peer: PeerCertificates<'_>,
    roots: &[CertificateDer<'static>],
) -> Result<Vec<Chain>, CertificateError> {
    let leaf = peer.leaf.clone().into_owned();
    if roots.contains(&leaf) {
        return Ok(vec![vec![leaf]]);
    }

    let parsed = Certificate::parse(&leaf).ok_or(CertificateError::BadEncoding)?;
    let copy = parsed.leaf_copy().ok_or(CertificateError::BadEncoding)?;
    let encoded_copy = CertificateDer::from(copy.encoded);
    let end_entity = EndEntityCert::try_from(&encoded_copy).map_err(to_certificate_error)?;

    let original = parsed.signed_part();
    let wrap = |algorithm| OriginalLeafAlgorithm { algorithm, copy: &copy.signed_part, original };
    let wrapped: Vec<_> = go_algorithms().map(wrap).collect();
    let algorithms: Vec<_> = wrapped.iter().map(|it| it as &dyn SignatureVerificationAlgorithm).collect();

    let (roots, anchors): (Vec<_>, Vec<_>) =
        roots.iter().filter_map(|root| Some((root, anchor_from_trusted_cert(root).ok()?))).unzip();
    let chains = RefCell::new(Vec::new());
    let record = |path: &VerifiedPath<'_>| -> Result<(), webpki::Error> {
        // A renewed root equals its predecessor as an anchor, so anchors are compared by identity.
        if let Some(index) = anchors.iter().position(|anchor| std::ptr::addr_eq(anchor, path.anchor())) {
            let mut chain = vec![leaf.clone()];
            chain.extend(path.intermediate_certificates().map(|certificate| certificate.der().into_owned()));
            chain.push(roots[index].clone());
            chains.borrow_mut().push(chain);
        }

        // Rejecting the path continues the search.
        Err(webpki::Error::UnknownIssuer)
    };

    let usage = KeyUsage::required_if_present(peer.purpose.oid());
    let error = end_entity
        .verify_for_usage(&algorithms, &anchors, peer.intermediates, peer.now, usage, None, Some(&record))
        .err();

    let chains = chains.take();
    if chains.is_empty() {
        return Err(error.map_or(CertificateError::UnknownIssuer, to_certificate_error));
    }
    Ok(chains)
}

/// Verifies the leaf's signature over what its issuer has signed. The copy cannot pass as an intermediate,
/// because it is not a CA.
#[derive(Debug)]
struct OriginalLeafAlgorithm<'a> {
    algorithm: Algorithm,
    copy: &'a [u8],
    original: &'a [u8],
}

impl SignatureVerificationAlgorithm for OriginalLeafAlgorithm<'_> {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let message = if message == self.copy { self.original } else { message };

        self.algorithm.verify_signature(key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}

/// Converts the errors that have their own TLS alert.
fn to_certificate_error(error: webpki::Error) -> CertificateError {
    match error {
        webpki::Error::CertExpired { time, not_after } => {
            CertificateError::ExpiredContext { time, not_after }
        }
        webpki::Error::CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }
        }
        webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer,
        webpki::Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        webpki::Error::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        error => CertificateError::Other(OtherError(Arc::new(error))),
    }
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
        let intermediates = &[superfluous];

        let peer =
            PeerCertificates { leaf: &leaf, intermediates, purpose: Purpose::Server, now: UnixTime::now() };
        let chains = build_chains(peer, std::slice::from_ref(&root)).unwrap();
        assert_eq!(chains, [vec![leaf, root]]);
    }
}
