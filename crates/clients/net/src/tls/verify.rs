//! Server certificate verification.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use webpki::RawPublicKeyEntity;

use super::der;

/// Verifies against the roots, and also accepts a server certificate that is itself one of the configured
/// certificates.
///
/// Many exporters use self-signed certificates from `openssl req -x509`, which are marked as CAs. Other users
/// configure a server's certificate without its issuer. Go accepts both cases, but webpki accepts neither.
#[derive(Debug)]
pub(super) struct PinningVerifier {
    pub(super) verifier: Arc<WebPkiServerVerifier>,
    pub(super) pinned: Vec<CertificateDer<'static>>,
    /// Whether host name verification is skipped, as with PostgreSQL's `sslmode=verify-ca`.
    pub(super) skip_name_check: bool,
}

impl ServerCertVerifier for PinningVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match self.verifier.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now) {
            // These errors occur after the validity period has been checked, but before the name has.
            Err(error)
                if (is_ca_used_as_leaf(&error) || is_untrusted(&error))
                    && self.pinned.iter().any(|pinned| pinned == end_entity) =>
            {
                if !self.skip_name_check {
                    let presented = ParsedCertificate::try_from(end_entity)?;
                    rustls::client::verify_server_name(&presented, server_name)?;
                }
                Ok(ServerCertVerified::assertion())
            }
            // The name is checked last, so all other checks have passed.
            Err(error) if self.skip_name_check && is_name_mismatch(&error) => {
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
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

fn is_name_mismatch(error: &rustls::Error) -> bool {
    use CertificateError::{NotValidForName, NotValidForNameContext};
    matches!(error, rustls::Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }))
}

/// Returns the underlying webpki error if rustls has no variant for it.
pub(super) fn webpki_error(error: &CertificateError) -> Option<&webpki::Error> {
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
    Ok(der::public_key(cert).ok_or(CertificateError::BadEncoding)?.into())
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
