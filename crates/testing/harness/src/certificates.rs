//! Generates certificate files for the cluster's TLS flags.

use std::path::{Path, PathBuf};

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};

/// A certificate authority.
pub struct CertificateAuthority {
    issuer: Issuer<'static, KeyPair>,
    /// Its own certificate.
    pub pem: String,
}

impl Default for CertificateAuthority {
    fn default() -> Self {
        Self::new()
    }
}

impl CertificateAuthority {
    /// Generates an authority.
    pub fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).unwrap().pem();
        Self { issuer: Issuer::new(params, key), pem }
    }

    /// Writes a node's certificate for `name`, its key and the trusted CAs to a directory.
    pub fn write(&self, dir: &Path, name: &str, trusted: &[&Self]) {
        self.write_expiring(dir, name, trusted, 4000);
    }

    /// Like `write`, with a certificate that expires at the start of `year`.
    pub fn write_expiring(&self, dir: &Path, name: &str, trusted: &[&Self], year: i32) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let cert = params.signed_by(&key, &self.issuer).unwrap().pem();
        std::fs::create_dir_all(dir).unwrap();
        let trusted: String = trusted.iter().map(|authority| authority.pem.as_str()).collect();
        for (file, text) in [("ca.pem", trusted), ("cert.pem", cert), ("key.pem", key.serialize_pem())] {
            std::fs::write(dir.join("next"), text).unwrap();
            std::fs::rename(dir.join("next"), dir.join(file)).unwrap();
        }
    }
}

/// Returns the TLS flags for the files in a directory.
pub fn flags(dir: &Path) -> Vec<String> {
    let path = |file: &str| -> PathBuf { dir.join(file) };
    let mut flags = vec!["--cluster.enable-tls".to_owned()];
    for (flag, file) in [("ca", "ca.pem"), ("cert", "cert.pem"), ("key", "key.pem")] {
        flags.push(format!("--cluster.tls-{flag}-path={}", path(file).display()));
    }
    flags
}
