//! Server certificate verification.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, OtherError, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use webpki::{EndEntityCert, RawPublicKeyEntity};

use super::chains::{PeerCertificates, Purpose};
use super::{certificate, go_rules};

/// Trusted certificates.
#[derive(Debug)]
pub(super) struct Roots {
    pub(super) store: RootCertStore,
    /// The certificates of `store`, which keeps only their names and keys.
    pub(super) certificates: Vec<CertificateDer<'static>>,
    /// Those that are configured, as opposed to the system's.
    pub(super) pinned: Vec<CertificateDer<'static>>,
}

/// How the names of a server's certificate are verified.
#[derive(Clone, Debug)]
pub(super) enum NameCheck {
    /// They must cover the name of the connection.
    Host,
    /// One must equal a `server_name` that is no host name, such as `*.example.com`, as in Go.
    Literal(String),
    /// Any name is accepted, as with PostgreSQL's `sslmode=verify-ca`.
    Skip,
}

/// A [`NameCheck::Literal`] that the certificate does not list.
#[derive(Debug, thiserror::Error)]
#[error("not valid for name {0:?}; set tls_config.server_name to one of its names, without a port")]
pub(super) struct LiteralNameMismatch(String);

impl NameCheck {
    fn verify(&self, leaf: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), rustls::Error> {
        match self {
            Self::Skip => Ok(()),
            Self::Host => verify_server_name(&ParsedCertificate::try_from(leaf)?, host),
            Self::Literal(name) => {
                let leaf = EndEntityCert::try_from(leaf).map_err(|_| CertificateError::BadEncoding)?;
                if leaf.valid_dns_names().any(|listed| listed.eq_ignore_ascii_case(name)) {
                    return Ok(());
                }

                let mismatch = Arc::new(LiteralNameMismatch(name.clone()));
                Err(CertificateError::Other(OtherError(mismatch)).into())
            }
        }
    }
}

/// Accepts a server certificate that is valid under webpki's rules or under Go's.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub(super) roots: Arc<Roots>,
    pub(super) name_check: NameCheck,
    pub(super) provider: Arc<CryptoProvider>,
}

impl ServerVerifier {
    /// Whether webpki finds a chain, or the leaf is itself one of the configured certificates.
    fn is_trusted_by_webpki(&self, peer: PeerCertificates<'_>) -> bool {
        let Ok(leaf) = ParsedCertificate::try_from(peer.leaf) else { return false };
        let Roots { store, pinned, .. } = &*self.roots;
        let algorithms = self.provider.signature_verification_algorithms.all;

        match verify_server_cert_signed_by_trust_anchor(
            &leaf,
            store,
            peer.intermediates,
            peer.now,
            algorithms,
        ) {
            Ok(()) => true,
            // These errors occur after the validity period has been checked.
            Err(error) if is_ca_used_as_leaf(&error) || is_untrusted(&error) => {
                pinned.iter().any(|pinned| pinned[..] == peer.leaf[..])
            }
            Err(_) => false,
        }
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let peer = PeerCertificates { leaf, intermediates, purpose: Purpose::Server, now };
        if !self.is_trusted_by_webpki(peer) {
            go_rules::verify(peer, &self.roots.certificates)?;
        }

        self.name_check.verify(leaf, server_name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_with_key(message, cert, dss, &self.provider)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_with_key(message, cert, dss, &self.provider)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

pub(crate) fn is_ca_used_as_leaf(error: &rustls::Error) -> bool {
    let rustls::Error::InvalidCertificate(error) = error else { return false };
    matches!(webpki_error(error), Some(webpki::Error::CaUsedAsEndEntity))
}

/// Whether no trusted CA signed the certificate. `BadSignature` occurs when subject and issuer have the same
/// name, as with openssl's defaults, so that the signature is checked against the certificate's own key.
fn is_untrusted(error: &rustls::Error) -> bool {
    matches!(
        error,
        rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)
    )
}

/// Returns the underlying webpki error if rustls has no variant for it.
fn webpki_error(error: &CertificateError) -> Option<&webpki::Error> {
    let CertificateError::Other(other) = error else { return None };
    other.0.downcast_ref()
}

/// Verifies a TLS 1.2 handshake signature. Unlike rustls' function, this uses only the certificate's public
/// key, so it supports X.509 version 1.
pub(crate) fn verify_tls12_with_key(
    message: &[u8],
    cert: &CertificateDer<'_>,
    dss: &DigitallySignedStruct,
    provider: &CryptoProvider,
) -> Result<HandshakeSignatureValid, rustls::Error> {
    let key = public_key(cert)?;
    let key = RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
    let schemes = provider.signature_verification_algorithms.mapping;
    let mut algorithms =
        schemes.iter().filter(|(scheme, _)| *scheme == dss.scheme).flat_map(|(_, algorithms)| *algorithms);
    if algorithms.any(|algorithm| key.verify_signature(*algorithm, message, dss.signature()).is_ok()) {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(CertificateError::BadSignature.into())
    }
}

/// Verifies a TLS 1.3 handshake signature, using only the certificate's public key.
pub(crate) fn verify_tls13_with_key(
    message: &[u8],
    cert: &CertificateDer<'_>,
    dss: &DigitallySignedStruct,
    provider: &CryptoProvider,
) -> Result<HandshakeSignatureValid, rustls::Error> {
    verify_tls13_signature_with_raw_key(
        message,
        &public_key(cert)?,
        dss,
        &provider.signature_verification_algorithms,
    )
}

fn public_key<'a>(cert: &'a CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'a>, rustls::Error> {
    Ok(certificate::public_key(cert).ok_or(CertificateError::BadEncoding)?.into())
}

/// The verifier for `insecure_skip_verify`, which accepts any parsable certificate. Handshake signatures are
/// still verified, because the handshake depends on them.
#[derive(Debug)]
pub(super) struct InsecureVerifier(pub(super) Arc<CryptoProvider>);

impl ServerCertVerifier for InsecureVerifier {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_with_key(message, cert, dss, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_with_key(message, cert, dss, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
