//! Translates the TLS arguments for librdkafka and OpenSSL.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use net::{TlsConfig, TlsPolicy, TlsVersion};
use rdkafka::ClientConfig;

use crate::error::Error;
use crate::native::Handshake;

/// The TLS 1.2 cipher suites that the collector's other clients support, by their names in Go and OpenSSL.
const CIPHER_SUITES: [(&str, &str); 6] = [
    ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256"),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ECDHE-ECDSA-AES256-GCM-SHA384"),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"),
    ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "ECDHE-RSA-AES128-GCM-SHA256"),
    ("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "ECDHE-RSA-AES256-GCM-SHA384"),
    ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-RSA-CHACHA20-POLY1305"),
];

/// The configured certificates and the private key, in PEM format. Those that are not configured are empty.
#[derive(PartialEq, Eq)]
pub(crate) struct Certificates {
    ca: String,
    certificate: String,
    key: String,
}

impl Certificates {
    /// Reads the files that `tls` names.
    pub(crate) fn read(tls: &TlsConfig) -> Result<Self, Error> {
        Ok(Self {
            ca: read_pem(&tls.ca_pem, &tls.ca_file)?,
            certificate: read_pem(&tls.cert_pem, &tls.cert_file)?,
            key: read_pem(tls.key_pem.expose(), &tls.key_file)?,
        })
    }

    /// Adds the certificates to a client's properties.
    pub(crate) fn configure(&self, include_system_roots: bool, properties: &mut ClientConfig) {
        let mut roots = self.ca.clone();
        if include_system_roots || roots.is_empty() {
            append_system_roots(&mut roots);
        }

        for (name, pem) in
            [("ssl.ca.pem", &roots), ("ssl.certificate.pem", &self.certificate), ("ssl.key.pem", &self.key)]
        {
            if !pem.is_empty() {
                properties.set(name, pem);
            }
        }
    }
}

fn read_pem(inline: &str, path: &str) -> Result<String, Error> {
    if path.is_empty() {
        return Ok(inline.to_owned());
    }

    let content = std::fs::read(path)
        .map_err(|error| Error::unavailable(format!("{path}: {error}")).with_cause(net::classify(&error)))?;
    if content.trim_ascii().is_empty() {
        // An empty CA would select the system's roots.
        return Err(Error::unavailable(format!("{path} is empty; write the PEM data to it")));
    }
    Ok(String::from_utf8_lossy(&content).into_owned())
}

/// A vendored OpenSSL does not know where the system keeps its roots.
fn append_system_roots(pem: &mut String) {
    const BYTES_PER_LINE: usize = 48;

    for certificate in rustls_native_certs::load_native_certs().certs {
        pem.push_str("\n-----BEGIN CERTIFICATE-----\n");
        for line in certificate.chunks(BYTES_PER_LINE) {
            STANDARD.encode_string(line, pem);
            pem.push('\n');
        }
        pem.push_str("-----END CERTIFICATE-----\n");
    }
}

/// Adds the handshake settings to a client's properties, and returns those that have no property.
pub(crate) fn configure_handshake(
    tls: &TlsConfig,
    policy: &TlsPolicy,
    properties: &mut ClientConfig,
) -> Handshake {
    if tls.insecure_skip_verify {
        properties.set("enable.ssl.certificate.verification", "false");
    }
    if !tls.server_name.is_empty() {
        // Otherwise the library would replace `server_name` with the broker's host.
        properties.set("ssl.endpoint.identification.algorithm", "none");
    }

    if !policy.curves.is_empty() {
        let curves: Vec<String> = policy.curves.iter().map(|name| openssl_curve(name)).collect();
        properties.set("ssl.curves.list", curves.join(":"));
    }

    let suites: Vec<&str> = CIPHER_SUITES
        .into_iter()
        .filter(|(go_name, _)| allows_suite(policy, go_name))
        .map(|(_, openssl_name)| openssl_name)
        .collect();
    if !suites.is_empty() {
        properties.set("ssl.cipher.suites", suites.join(":"));
    }

    Handshake {
        server_name: tls.server_name.clone(),
        allows_tls12: tls.min_version != Some(TlsVersion::Tls13) && !suites.is_empty(),
        allows_tls13: tls.max_version.or(policy.max_version) != Some(TlsVersion::Tls12),
    }
}

/// Go also accepts two names without their `_SHA256` suffix.
fn allows_suite(policy: &TlsPolicy, suite: &str) -> bool {
    let mut listed = policy.cipher_suites.iter();
    policy.cipher_suites.is_empty()
        || listed.any(|name| matches!(suite.strip_prefix(name), Some("" | "_SHA256")))
}

fn openssl_curve(name: &str) -> String {
    let name = name.strip_prefix("Curve").unwrap_or(name);
    name.strip_prefix('P').map_or_else(|| name.to_owned(), |bits| format!("P-{bits}"))
}
