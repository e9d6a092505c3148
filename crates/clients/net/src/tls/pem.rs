//! Parses PEM certificates and keys from a file or the configuration. As in Go, text between sections and
//! invalid sections are skipped. The input is rejected if nothing usable remains.

use std::path::Path;
use std::sync::Arc;

use error_kind::ErrorKind;
use rustls::RootCertStore;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls_pki_types::pem::{PemObject, SectionKind};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::certificate::public_key;
use super::provider;
use crate::error::ConfigError;
use crate::file;

/// PEM text and its origin.
pub(crate) struct Pem<'a> {
    argument: &'static str,
    /// The file path, or empty if the text is inline.
    path: &'a str,
    text: String,
}

impl<'a> Pem<'a> {
    /// Reads a PEM file.
    pub(crate) fn read(argument: &'static str, path: &'a str) -> Result<Self, ConfigError> {
        let (_, text) =
            file::read(Path::new(path)).map_err(|error| ConfigError::unreadable(argument, error))?;
        Ok(Self::new(argument, path, &text))
    }

    /// Returns the inline text or the content of the file, or `None` if neither is set.
    pub(crate) fn load(
        inline_argument: &'static str,
        text: &str,
        file_argument: &'static str,
        path: &'a str,
    ) -> Result<Option<Self>, ConfigError> {
        match (text, path) {
            ("", "") => Ok(None),
            ("", path) => Self::read(file_argument, path).map(Some),
            (text, _) => Ok(Some(Self::new(inline_argument, "", text))),
        }
    }

    /// Normalizes the text. Lines copied from YAML may be indented, and single-line variables contain a
    /// literal `\n`.
    fn new(argument: &'static str, path: &'a str, text: &str) -> Self {
        let text = text.replace("\\n", "\n");
        let lines: Vec<&str> = text.split(['\n', '\r']).map(str::trim).collect();
        Self { argument, path, text: lines.join("\n") }
    }

    pub(crate) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
        let certificates: Vec<_> =
            CertificateDer::pem_slice_iter(self.text.as_bytes()).filter_map(Result::ok).collect();
        if certificates.is_empty() {
            Err(self.certificate_error("contains no PEM certificate"))
        } else {
            Ok(certificates)
        }
    }

    /// Returns the certificates as trusted roots.
    pub(crate) fn root_store(&self) -> Result<RootCertStore, ConfigError> {
        let mut roots = RootCertStore::empty();
        let mut parse_error = None;
        for certificate in self.certificates()? {
            parse_error = roots.add(certificate).err().or(parse_error);
        }
        match parse_error {
            Some(error) if roots.is_empty() => Err(self.certificate_error(error)),
            Some(error) => {
                tracing::warn!(argument = self.argument, path = self.path, %error, "skipping invalid CA certificates");
                Ok(roots)
            }
            None => Ok(roots),
        }
    }

    fn key(&self) -> Result<PrivateKeyDer<'static>, ConfigError> {
        let is_key = |kind: &SectionKind| {
            matches!(kind, SectionKind::PrivateKey | SectionKind::RsaPrivateKey | SectionKind::EcPrivateKey)
        };
        // Discard the errors, because they may contain parts of the key.
        let mut sections =
            <(SectionKind, Vec<u8>)>::pem_slice_iter(self.text.as_bytes()).filter_map(Result::ok);
        let Some((_, key)) = sections.find(|(kind, _)| is_key(kind)) else {
            return Err(self.error(match self.text.contains("ENCRYPTED") {
                true => {
                    "contains an encrypted private key, which is not supported; remove the password with \
                     `openssl pkey -in OLD -out NEW`"
                }
                false => "contains no PEM private key",
            }));
        };

        // The format is detected from the content because the PEM label may be wrong, which Go tolerates.
        PrivateKeyDer::try_from(key).map_err(|_| self.error("contains a malformed private key"))
    }

    /// Combines this certificate chain with its key. Unlike rustls' constructor, this accepts X.509 version 1
    /// certificates, which `openssl x509 -req` creates for clients.
    pub(crate) fn identity(&self, key: &Pem<'_>) -> Result<Arc<SingleCertAndKey>, ConfigError> {
        let chain = self.certificates()?;
        // Replace the library's error, which is not actionable.
        let signing_key = provider().key_provider.load_private_key(key.key()?).map_err(|_| {
            key.error(
                "contains an unsupported private key; use RSA with 2048 to 4096 bits, ECDSA on P-256 or \
                 P-384, or Ed25519",
            )
        })?;
        let certificate_spki = chain.first().and_then(|leaf| public_key(leaf));
        if signing_key.public_key().is_some_and(|key_spki| certificate_spki != Some(&*key_spki)) {
            return Err(self.certificate_error("the first certificate does not match the private key"));
        }
        Ok(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, signing_key))))
    }

    fn certificate_error(&self, cause: impl std::fmt::Display) -> ConfigError {
        ConfigError { kind: ErrorKind::Certificate, ..self.error(cause) }
    }

    pub(crate) fn error(&self, cause: impl std::fmt::Display) -> ConfigError {
        let cause = if self.path.is_empty() { cause.to_string() } else { format!("{}: {cause}", self.path) };
        ConfigError::new(self.argument, cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::support::TestCa;

    fn pem(text: &str) -> Pem<'static> {
        Pem::new("tls_config.ca_pem", "", text)
    }

    #[test]
    fn parsing_is_independent_of_encoding_and_line_endings() {
        let signed = TestCa::new().sign("x");
        let (certificates, key) =
            (pem(&signed.cert).certificates().unwrap(), pem(&signed.key).key().unwrap());
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pem");
        let text = format!("# ours\n{}\n{}", signed.cert, signed.key);
        let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        for encoded in [
            format!("\u{feff}{text}").into_bytes(),
            utf16(&format!("\u{feff}{text}")),
            text.replace('\n', "\r\n").into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            text.replace('\n', " \n\t  ").into_bytes(),
            text.replace('\n', "\\n").into_bytes(),
        ] {
            std::fs::write(&path, &encoded).unwrap();
            let read = Pem::read("tls_config.cert_file", path.to_str().unwrap()).unwrap();
            assert_eq!(
                (read.certificates().unwrap(), read.key().unwrap()),
                (certificates.clone(), key.clone_key())
            );
        }
    }

    #[test]
    fn skips_invalid_certificates() {
        let valid = TestCa::new().pem;
        let invalid_der = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";
        let invalid_base64 = "-----BEGIN CERTIFICATE-----\n%%\n-----END CERTIFICATE-----\n";
        assert_eq!(pem(&format!("{invalid_der}{invalid_base64}{valid}")).root_store().unwrap().len(), 1);
        assert!(pem(invalid_der).root_store().is_err());
        assert!(pem(invalid_base64).root_store().unwrap_err().cause.contains("contains no PEM certificate"));
    }
}
