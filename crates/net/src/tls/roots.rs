//! The authorities that the system trusts.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use rustls::RootCertStore;
use rustls_native_certs::{load_certs_from_paths, load_native_certs};
use rustls_pki_types::CertificateDer;

use crate::Environment;
use crate::error::ConfigError;

/// Where Go looks (`crypto/x509/root_linux.go`): into the first of the bundles that is there, and into all
/// folders.
const BUNDLES: [&str; 6] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/cacert.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
const FOLDERS: [&str; 2] = ["/etc/ssl/certs", "/etc/pki/tls/certs"];
const FILE: &str = "SSL_CERT_FILE";
const DIR: &str = "SSL_CERT_DIR";

/// The system's roots, read once: they are a few hundred certificates.
pub(super) fn system_roots() -> Result<Arc<RootCertStore>, ConfigError> {
    static ROOTS: OnceLock<Arc<RootCertStore>> = OnceLock::new();
    let roots = ROOTS.get_or_init(|| {
        let is_chosen = [FILE, DIR].into_iter().any(|name| std::env::var_os(name).is_some());
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(if is_chosen && cfg!(target_os = "linux") {
            chosen(&Environment::of_process(), &BUNDLES, &FOLDERS)
        } else {
            load_native_certs().certs
        });
        Arc::new(store)
    });
    if roots.is_empty() {
        let cause =
            "this system has no root certificates: install them (ca-certificates) or set tls_config.ca_file";
        return Err(ConfigError::new("tls_config.ca_file", cause));
    }
    Ok(roots.clone())
}

/// Each variable replaces its own part, as in Go (`crypto/x509/root_unix.go`). rustls-native-certs would drop
/// both, and with them the public authorities of whoever adds one of a company.
fn chosen(environment: &Environment, bundles: &[&str], folders: &[&str]) -> Vec<CertificateDer<'static>> {
    let (file, dir) = (environment.get(FILE), environment.get(DIR));
    let bundle = file.as_deref().or_else(|| bundles.iter().copied().find(|path| Path::new(path).is_file()));
    let mut found = load_certs_from_paths(bundle.map(Path::new), None).certs;
    for folder in dir.as_deref().map_or_else(|| folders.to_vec(), |dir| dir.split(':').collect()) {
        found.extend(load_certs_from_paths(None, Some(Path::new(folder))).certs);
    }
    found.sort_unstable_by(|a, b| a.cmp(b));
    found.dedup();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_variable_replaces_only_its_part() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name).display().to_string();
        let files = ["bundle", "own", "system/a", "first/a", "second/a"].map(|name| {
            let certificate = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap().cert;
            std::fs::create_dir_all(Path::new(&path(name)).parent().unwrap()).unwrap();
            std::fs::write(path(name), certificate.pem()).unwrap();
            (name, certificate.der().clone())
        });
        let (own, dir) = (path("own"), format!("{}:{}", path("first"), path("second")));
        for (file, dir, expected) in [
            ("", "", &["bundle", "system/a"][..]),
            (&*own, "", &["own", "system/a"]),
            ("", &*dir, &["bundle", "first/a", "second/a"]),
            (&*own, &*path("nowhere"), &["own"]),
        ] {
            let environment = Environment::of([(FILE, file), (DIR, dir)]);
            let found = chosen(&environment, &[&path("absent"), &path("bundle")], &[&path("system")]);
            let names = files.iter().filter(|(_, der)| found.contains(der)).map(|(name, _)| *name);
            assert_eq!(names.collect::<Vec<_>>(), expected, "{file:?} {dir:?}");
        }
    }
}
