//! Verifies signatures that Go supports and ring does not: ECDSA on P-521 or with SHA-512, and RSA keys below
//! 2048 bits, which old devices and manually created CAs use. This module does no signing.

use p521::ecdsa::signature::hazmat::PrehashVerifier;
use ring::digest;
use rsa::pkcs1::DecodeRsaPublicKey;
use rsa::traits::PublicKeyParts;
use rsa::{Pkcs1v15Sign, Pss, PublicKey};
use rustls_pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id};
use sha2::{Sha256, Sha384, Sha512};

/// The minimum key size that Go accepts (crypto/rsa, since Go 1.24).
const MIN_RSA_BITS: u32 = 1024;
/// The minimum key size that ring supports.
const RING_MIN_RSA_BITS: u32 = 2048;
/// The first byte of an elliptic curve point with both coordinates.
const UNCOMPRESSED_POINT: u8 = 4;

/// Extends one of ring's RSA algorithms to shorter keys.
#[derive(Debug)]
pub(super) struct Rsa {
    pub(super) ring_algorithm: &'static dyn SignatureVerificationAlgorithm,
    pub(super) hash: Hash,
    pub(super) padding: Padding,
}

/// The hash function of a signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

/// An RSA padding scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Padding {
    /// RFC 8017 §9.2.
    Pkcs1,
    /// RFC 8017 §9.1, with a salt as long as the hash (RFC 8446 §4.2.3).
    Pss,
}

impl Hash {
    fn hash_message(self, message: &[u8]) -> digest::Digest {
        let algorithm = match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha384 => &digest::SHA384,
            Self::Sha512 => &digest::SHA512,
        };
        digest::digest(algorithm, message)
    }
}

impl SignatureVerificationAlgorithm for Rsa {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let short_key =
            PublicKey::from_pkcs1_der(public_key).ok().filter(|key| key.n().bit_width() < RING_MIN_RSA_BITS);
        let Some(key) = short_key else {
            return self.ring_algorithm.verify_signature(public_key, message, signature);
        };
        if key.n().bit_width() < MIN_RSA_BITS {
            return Err(InvalidSignature);
        }
        let hash = self.hash.hash_message(message);
        let result = match (self.padding, self.hash) {
            (Padding::Pkcs1, Hash::Sha256) => {
                key.verify(Pkcs1v15Sign::new::<Sha256>(), hash.as_ref(), signature)
            }
            (Padding::Pkcs1, Hash::Sha384) => {
                key.verify(Pkcs1v15Sign::new::<Sha384>(), hash.as_ref(), signature)
            }
            (Padding::Pkcs1, Hash::Sha512) => {
                key.verify(Pkcs1v15Sign::new::<Sha512>(), hash.as_ref(), signature)
            }
            (Padding::Pss, Hash::Sha256) => key.verify(Pss::<Sha256>::new(), hash.as_ref(), signature),
            (Padding::Pss, Hash::Sha384) => key.verify(Pss::<Sha384>::new(), hash.as_ref(), signature),
            (Padding::Pss, Hash::Sha512) => key.verify(Pss::<Sha512>::new(), hash.as_ref(), signature),
        };
        result.map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.ring_algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.ring_algorithm.signature_alg_id()
    }
}

/// ECDSA on the curve P-521.
#[derive(Debug)]
pub(super) struct P521(pub(super) Hash);

impl SignatureVerificationAlgorithm for P521 {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(public_key).map_err(|_| InvalidSignature)?;
        let signature = p521::ecdsa::DerSignature::from_bytes(signature).map_err(|_| InvalidSignature)?;
        key.verify_prehash(self.0.hash_message(message).as_ref(), &signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        match self.0 {
            Hash::Sha256 => alg_id::ECDSA_SHA256,
            Hash::Sha384 => alg_id::ECDSA_SHA384,
            Hash::Sha512 => alg_id::ECDSA_SHA512,
        }
    }
}

/// ECDSA with SHA-512, on a curve for which ring has only shorter hashes.
#[derive(Debug)]
pub(super) enum EcdsaSha512 {
    P256,
    P384,
}

impl EcdsaSha512 {
    fn verify_hash(&self, key: &[u8], hash: &[u8], signature: &[u8]) -> Result<(), p256::ecdsa::Error> {
        match self {
            Self::P256 => {
                let signature = p256::ecdsa::DerSignature::from_bytes(signature)?;
                p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash, &signature)
            }
            Self::P384 => {
                let signature = p384::ecdsa::DerSignature::from_bytes(signature)?;
                p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash, &signature)
            }
        }
    }
}

impl SignatureVerificationAlgorithm for EcdsaSha512 {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        // Go and ring reject compressed points (SEC 1, 2.3.3).
        if public_key.first() != Some(&UNCOMPRESSED_POINT) {
            return Err(InvalidSignature);
        }

        let hash = Hash::Sha512.hash_message(message);
        self.verify_hash(public_key, hash.as_ref(), signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self {
            Self::P256 => alg_id::ECDSA_P256,
            Self::P384 => alg_id::ECDSA_P384,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_SHA512
    }
}

#[cfg(test)]
#[path = "signatures_tests.rs"]
mod tests;
