//! Decides whether Go would trust a certificate that webpki has rejected.
//!
//! Go is more lenient about the leaf and stricter about its issuers. The rules are those of `isValid` and
//! `CheckSignatureFrom` in <https://pkg.go.dev/crypto/x509>.

use std::sync::Arc;

use jiff::Timestamp;
use rustls::{CertificateError, OtherError};
use rustls_pki_types::CertificateDer;

use super::certificate::Certificate;
use super::chains::{PeerCertificates, build_chains};
use super::explain::to_timestamp;

/// The reason why a chain with valid signatures is rejected.
#[derive(Debug, thiserror::Error)]
pub(super) enum ChainError {
    #[error("{0}")]
    Leaf(Violation),
    #[error("its CA {0}")]
    Issuer(Violation),
}

/// A rule that one certificate violates.
#[derive(Debug, thiserror::Error)]
pub(super) enum Violation {
    #[error("expired at {0}")]
    Expired(Timestamp),
    #[error("is not valid before {0}; check the system clock")]
    NotYetValid(Timestamp),
    #[error(
        "has an extended key usage that excludes this use; a server needs serverAuth, a client clientAuth"
    )]
    Purpose,
    #[error("has an unsupported critical extension or a policy constraint; reissue it without")]
    Extension,
    #[error("has a negative serial number; reissue it")]
    NegativeSerial,
    #[error("may not sign certificates; it needs CA:TRUE, and keyCertSign if it has a key usage")]
    NotAnIssuer,
    #[error("allows fewer intermediates (pathlen) than the chain has")]
    PathLength,
    #[error("is another version of the same certificate; trust the current version")]
    SameIdentity,
}

/// Verifies that the peer has a chain to one of `roots`. The host name is not checked.
pub(crate) fn verify(
    peer: PeerCertificates<'_>,
    roots: &[CertificateDer<'static>],
) -> Result<(), CertificateError> {
    let chains = build_chains(peer, roots)?;
    let results = chains.iter().map(|chain| check_chain(chain, peer));

    results.reduce(Result::or).unwrap_or(Err(CertificateError::UnknownIssuer))
}

fn check_chain(chain: &[CertificateDer<'_>], peer: PeerCertificates<'_>) -> Result<(), CertificateError> {
    let parsed: Option<Vec<_>> = chain.iter().map(|encoded| Certificate::parse(encoded)).collect();
    let chain = parsed.ok_or(CertificateError::BadEncoding)?;

    for (index, certificate) in chain.iter().enumerate() {
        let result = check_certificate(certificate, peer);
        let result = match &chain[..index] {
            [] => result.map_err(ChainError::Leaf),
            issued => result.and_then(|()| check_issuer(certificate, issued)).map_err(ChainError::Issuer),
        };

        result.map_err(|error| CertificateError::Other(OtherError(Arc::new(error))))?;
    }
    Ok(())
}

fn check_certificate(certificate: &Certificate<'_>, peer: PeerCertificates<'_>) -> Result<(), Violation> {
    let now = to_timestamp(peer.now);
    let validity = certificate.validity();

    if now < *validity.start() {
        Err(Violation::NotYetValid(*validity.start()))
    } else if now > *validity.end() {
        Err(Violation::Expired(*validity.end()))
    } else if !certificate.allows_purpose(peer.purpose) {
        Err(Violation::Purpose)
    } else if certificate.has_unsupported_extension() {
        Err(Violation::Extension)
    } else if certificate.has_negative_serial() {
        Err(Violation::NegativeSerial)
    } else {
        Ok(())
    }
}

/// Checks a CA. `issued` is the leaf and the intermediates below the CA.
fn check_issuer<'a>(issuer: &Certificate<'a>, issued: &[Certificate<'a>]) -> Result<(), Violation> {
    if issued.iter().any(|certificate| certificate.has_identity_of(issuer)) {
        Err(Violation::SameIdentity)
    } else if !issuer.is_issuer() {
        Err(Violation::NotAnIssuer)
    } else if !issuer.allows_intermediates(issued.len() - 1) {
        Err(Violation::PathLength)
    } else {
        Ok(())
    }
}
