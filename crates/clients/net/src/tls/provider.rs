//! The crypto provider: rustls with ring, extended with the signature algorithms that Go verifies and ring
//! does not.

use std::sync::Arc;

use rustls::SignatureScheme;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls_pki_types::SignatureVerificationAlgorithm;
use webpki::ring as webpki_ring;

use super::signatures::Hash::{Sha256, Sha384, Sha512};
use super::signatures::Padding::{Pkcs1, Pss};
use super::signatures::{EcdsaSha512, P521, Rsa};

pub(super) type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// Returns the unmodified ring provider of rustls.
#[must_use]
#[expect(deprecated, reason = "ring lacks post-quantum key exchange, which is a documented difference")]
pub fn ring_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Returns the crypto provider for all client and server connections.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider { signature_verification_algorithms: ALGORITHMS, ..ring_provider() })
}

/// Returns the algorithms of certificates under Go's rules. The provider omits ECDSA with SHA-512 on the
/// smaller curves, so that such a chain is accepted only under those rules.
pub(super) fn go_algorithms() -> impl Iterator<Item = Algorithm> {
    ALGORITHMS.all.iter().copied().chain([P256_SHA512, P384_SHA512])
}

static P256_SHA512: Algorithm = &EcdsaSha512::P256;
static P384_SHA512: Algorithm = &EcdsaSha512::P384;
static P521_SHA256: Algorithm = &P521(Sha256);
static P521_SHA384: Algorithm = &P521(Sha384);
static P521_SHA512: Algorithm = &P521(Sha512);
static PKCS1_SHA256: Algorithm =
    &Rsa { ring_algorithm: webpki_ring::RSA_PKCS1_2048_8192_SHA256, hash: Sha256, padding: Pkcs1 };
static PKCS1_SHA384: Algorithm =
    &Rsa { ring_algorithm: webpki_ring::RSA_PKCS1_2048_8192_SHA384, hash: Sha384, padding: Pkcs1 };
static PKCS1_SHA512: Algorithm =
    &Rsa { ring_algorithm: webpki_ring::RSA_PKCS1_2048_8192_SHA512, hash: Sha512, padding: Pkcs1 };
static PSS_SHA256: Algorithm =
    &Rsa { ring_algorithm: webpki_ring::RSA_PSS_2048_8192_SHA256_LEGACY_KEY, hash: Sha256, padding: Pss };
static PSS_SHA384: Algorithm =
    &Rsa { ring_algorithm: webpki_ring::RSA_PSS_2048_8192_SHA384_LEGACY_KEY, hash: Sha384, padding: Pss };
static PSS_SHA512: Algorithm =
    &Rsa { ring_algorithm: webpki_ring::RSA_PSS_2048_8192_SHA512_LEGACY_KEY, hash: Sha512, padding: Pss };

/// The algorithms of rustls' default provider in their original order, plus the additional ones. In
/// `mapping`, the first algorithm is the one for TLS 1.3, where each scheme has a single curve.
const ALGORITHMS: WebPkiSupportedAlgorithms = WebPkiSupportedAlgorithms {
    all: &[
        webpki_ring::ECDSA_P256_SHA256,
        webpki_ring::ECDSA_P256_SHA384,
        webpki_ring::ECDSA_P384_SHA256,
        webpki_ring::ECDSA_P384_SHA384,
        P521_SHA256,
        P521_SHA384,
        P521_SHA512,
        webpki_ring::ED25519,
        PSS_SHA256,
        PSS_SHA384,
        PSS_SHA512,
        PKCS1_SHA256,
        PKCS1_SHA384,
        PKCS1_SHA512,
        webpki_ring::RSA_PKCS1_2048_8192_SHA256_ABSENT_PARAMS,
        webpki_ring::RSA_PKCS1_2048_8192_SHA384_ABSENT_PARAMS,
        webpki_ring::RSA_PKCS1_2048_8192_SHA512_ABSENT_PARAMS,
    ],
    mapping: &[
        (
            SignatureScheme::ECDSA_NISTP384_SHA384,
            &[webpki_ring::ECDSA_P384_SHA384, webpki_ring::ECDSA_P256_SHA384, P521_SHA384],
        ),
        (
            SignatureScheme::ECDSA_NISTP256_SHA256,
            &[webpki_ring::ECDSA_P256_SHA256, webpki_ring::ECDSA_P384_SHA256, P521_SHA256],
        ),
        (SignatureScheme::ECDSA_NISTP521_SHA512, &[P521_SHA512, P384_SHA512, P256_SHA512]),
        (SignatureScheme::ED25519, &[webpki_ring::ED25519]),
        (SignatureScheme::RSA_PSS_SHA512, &[PSS_SHA512]),
        (SignatureScheme::RSA_PSS_SHA384, &[PSS_SHA384]),
        (SignatureScheme::RSA_PSS_SHA256, &[PSS_SHA256]),
        (SignatureScheme::RSA_PKCS1_SHA512, &[PKCS1_SHA512]),
        (SignatureScheme::RSA_PKCS1_SHA384, &[PKCS1_SHA384]),
        (SignatureScheme::RSA_PKCS1_SHA256, &[PKCS1_SHA256]),
    ],
};
