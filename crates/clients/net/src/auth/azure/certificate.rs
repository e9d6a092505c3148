//! The assertion with which an application proves that it owns a certificate:
//! <https://learn.microsoft.com/en-us/entra/identity-platform/certificate-credentials>.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use error_kind::ClassifiedError;
use ring::digest::{SHA256, digest};
use ring::signature::RSA_PSS_SHA256;
use serde_json::json;
use syntax::Secret;

use crate::auth::jwt::sign_with_header;
use crate::config::AzureCertificate;
use crate::tls::Pem;
use crate::{classified, file};

/// The lifetime of an assertion, as in Microsoft's library for Go.
const LIFETIME_SECONDS: i64 = 600;

/// Reads the files and signs an assertion for the token endpoint at `url`.
pub(super) fn assertion(config: &AzureCertificate, url: &str) -> Result<Secret, ClassifiedError> {
    let AzureCertificate { client_id, certificate_path, certificate_key_path, .. } = config;
    let pem = Pem::read("certificate_path", certificate_path).map_err(classified)?;
    let chain = pem.certificates().map_err(classified)?;
    let key_path = if certificate_key_path.is_empty() { certificate_path } else { certificate_key_path };
    let (_, key) = file::read_secret(Path::new(key_path))?;

    // Microsoft's library for Go also uses the standard alphabet for the thumbprint.
    let thumbprint = chain.first().map(|leaf| STANDARD.encode(digest(&SHA256, leaf)));
    let mut header = json!({"alg": "PS256", "typ": "JWT", "x5t#S256": thumbprint});
    if config.send_certificate_chain {
        header["x5c"] = chain.iter().map(|certificate| STANDARD.encode(certificate)).collect();
    }

    let now = jiff::Timestamp::now().as_second();
    let claims = json!({
        "aud": url,
        "iss": client_id,
        "sub": client_id,
        "jti": format!("{:032x}", rand::random::<u128>()),
        "nbf": now,
        "exp": now + LIFETIME_SECONDS,
    });

    let signed = sign_with_header(&header, &RSA_PSS_SHA256, key.expose(), &claims);
    Ok(Secret::new(signed.map_err(|error| format!("{key_path}: {error}"))?))
}
