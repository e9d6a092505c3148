//! SCRAM authentication, which proves knowledge of a password without revealing it (RFC 5802, RFC 7677).

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ring::{digest, hmac, pbkdf2};

/// The maximum iteration count, which limits the CPU time that a server can demand.
const MAX_ROUNDS: u32 = 1_000_000;

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hash {
    /// SHA-1, used only for MongoDB.
    Sha1,
    /// SHA-256.
    Sha256,
    /// SHA-512.
    Sha512,
}

impl Hash {
    /// The mechanism's name.
    #[must_use]
    pub fn mechanism(self) -> &'static str {
        match self {
            Self::Sha1 => "SCRAM-SHA-1",
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    fn hmac(self, key: &[u8], text: &str) -> hmac::Tag {
        let algorithm = match self {
            Self::Sha1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        };
        hmac::sign(&hmac::Key::new(algorithm, key), text.as_bytes())
    }

    fn digest(self, text: &[u8]) -> digest::Digest {
        match self {
            Self::Sha1 => digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, text),
            Self::Sha256 => digest::digest(&digest::SHA256, text),
            Self::Sha512 => digest::digest(&digest::SHA512, text),
        }
    }

    fn salt_password(self, password: &str, salt: &[u8], rounds: NonZeroU32) -> Vec<u8> {
        let (algorithm, length) = match self {
            Self::Sha1 => (pbkdf2::PBKDF2_HMAC_SHA1, 20),
            Self::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, 32),
            Self::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, 64),
        };
        let mut out = vec![0; length];
        pbkdf2::derive(algorithm, rounds, salt, password.as_bytes(), &mut out);
        out
    }
}

/// The state of an exchange after the client-first message.
pub struct ClientFirst {
    hash: Hash,
    /// The client-first message without its GS2 header.
    message_bare: String,
    nonce: String,
}

/// The client-final message and the expected server signature.
pub struct ClientFinal {
    /// The client-final message.
    pub message: String,
    /// The `v=…` attribute, which proves that the server also knows the password.
    pub expected: String,
}

impl ClientFirst {
    /// Starts an exchange for a user.
    #[must_use]
    pub fn new(hash: Hash, user: &str) -> Self {
        Self::with_nonce(hash, user, BASE64_STANDARD.encode(rand::random::<[u8; 18]>()))
    }

    fn with_nonce(hash: Hash, user: &str, nonce: String) -> Self {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        Self { hash, message_bare: format!("n={user},r={nonce}"), nonce }
    }

    /// Returns the client-first message.
    #[must_use]
    pub fn message(&self) -> String {
        format!("n,,{}", self.message_bare)
    }

    /// Computes the response to the server-first message.
    ///
    /// # Errors
    /// Fails if that message is malformed or requests too many iterations.
    pub fn prove(&self, password: &str, server_first: &str) -> Result<ClientFinal, &'static str> {
        let part = |name: &str| server_first.split(',').find_map(|part| part.strip_prefix(name));
        let nonce = part("r=").filter(|nonce| nonce.starts_with(&self.nonce));
        let salt = part("s=").and_then(|salt| BASE64_STANDARD.decode(salt).ok());
        let rounds = part("i=").and_then(|rounds| rounds.parse::<NonZeroU32>().ok());
        let (Some(nonce), Some(salt), Some(rounds)) = (nonce, salt, rounds) else {
            return Err("invalid SCRAM server-first message");
        };
        if rounds.get() > MAX_ROUNDS {
            return Err("the server requested too many SCRAM iterations");
        }
        let salted = self.hash.salt_password(password, &salt, rounds);
        let without_proof = format!("c=biws,r={nonce}");
        let auth_message = format!("{},{server_first},{without_proof}", self.message_bare);
        let client_key = self.hash.hmac(&salted, "Client Key");
        let client_signature = self.hash.hmac(self.hash.digest(client_key.as_ref()).as_ref(), &auth_message);
        let proof: Vec<u8> =
            client_key.as_ref().iter().zip(client_signature.as_ref()).map(|(a, b)| a ^ b).collect();
        let server_signature = self.hash.hmac(self.hash.hmac(&salted, "Server Key").as_ref(), &auth_message);
        Ok(ClientFinal {
            message: format!("{without_proof},p={}", BASE64_STANDARD.encode(proof)),
            expected: format!("v={}", BASE64_STANDARD.encode(server_signature.as_ref())),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7677 §3.
    #[test]
    fn proof_matches_rfc_7677_example() {
        let client_first = ClientFirst::with_nonce(Hash::Sha256, "user", "rOprNGfwEbeRWgbNEkqO".to_owned());
        let server_first =
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let client_final = client_first.prove("pencil", server_first).unwrap();
        assert!(
            client_final.message.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="),
            "{}",
            client_final.message
        );
        assert_eq!(client_final.expected, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert!(client_first.prove("pencil", "r=other,s=YQ==,i=1").is_err());
        assert!(client_first.prove("pencil", &server_first.replace("4096", "4000000000")).is_err());
    }
}
