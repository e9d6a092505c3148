//! RSA-signed JSON Web Tokens (RFC 7519), used to authenticate with Google, GitHub and OAuth token servers.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512, RsaEncoding, RsaKeyPair};
use rustls_pki_types::PrivateKeyDer;
use rustls_pki_types::pem::PemObject;
use serde_json::{Value, json};

syntax::text_enum! {
    /// A signing algorithm (RFC 7518 §3.3).
    pub enum Algorithm {
        /// RSA with SHA-256.
        Rs256 = "RS256",
        /// RSA with SHA-384.
        Rs384 = "RS384",
        /// RSA with SHA-512.
        Rs512 = "RS512",
    }
}

/// Signs claims with RS256 and a PEM-encoded RSA key.
///
/// # Errors
/// Fails if the key is unusable. The message does not contain the key.
pub fn signed(key: &str, key_id: Option<&str>, claims: &Value) -> Result<String, String> {
    sign_with(Algorithm::Rs256, key, key_id, claims)
}

pub(crate) fn sign_with(
    algorithm: Algorithm,
    key: &str,
    key_id: Option<&str>,
    claims: &Value,
) -> Result<String, String> {
    let padding: &'static dyn RsaEncoding = match algorithm {
        Algorithm::Rs256 => &RSA_PKCS1_SHA256,
        Algorithm::Rs384 => &RSA_PKCS1_SHA384,
        Algorithm::Rs512 => &RSA_PKCS1_SHA512,
    };
    let mut header = json!({ "alg": algorithm.as_str(), "typ": "JWT" });
    if let Some(id) = key_id {
        header["kid"] = id.into();
    }
    sign_with_header(&header, padding, key, claims)
}

/// Signs a token whose `header` names the algorithm of `padding`.
pub(crate) fn sign_with_header(
    header: &Value,
    padding: &'static dyn RsaEncoding,
    key: &str,
    claims: &Value,
) -> Result<String, String> {
    let encoded = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
    let signing_input = format!("{}.{}", encoded(header), encoded(claims));
    let key = parse_rsa_key(key)?;
    let mut signature = vec![0; key.public().modulus_len()];
    let result = key.sign(padding, &SystemRandom::new(), signing_input.as_bytes(), &mut signature);
    result.map_err(|_| "failed to sign with the private_key".to_owned())?;
    Ok(format!("{signing_input}.{}", URL_SAFE_NO_PAD.encode(signature)))
}

fn parse_rsa_key(key: &str) -> Result<RsaKeyPair, String> {
    let invalid_key = |cause: &dyn std::fmt::Display| format!("cannot use the private_key: {cause}");
    // Discard the error, because it may contain parts of the key.
    let der =
        PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|_| invalid_key(&"not a PEM private key"))?;
    match &der {
        PrivateKeyDer::Pkcs8(der) => {
            RsaKeyPair::from_pkcs8(der.secret_pkcs8_der()).map_err(|error| invalid_key(&error))
        }
        PrivateKeyDer::Pkcs1(der) => {
            RsaKeyPair::from_der(der.secret_pkcs1_der()).map_err(|error| invalid_key(&error))
        }
        _ => Err(invalid_key(&"not an RSA key")),
    }
}
