//! The properties of an X.509 certificate (RFC 5280 §4.1) that Go checks and webpki does not expose.

use std::ops::RangeInclusive;

use jiff::Timestamp;
use x509_parser::asn1_rs::{Any, Oid, Sequence, ToDer as _};
use x509_parser::oid_registry::{
    OID_X509_EXT_BASIC_CONSTRAINTS, OID_X509_EXT_CERTIFICATE_POLICIES, OID_X509_EXT_EXTENDED_KEY_USAGE,
    OID_X509_EXT_KEY_USAGE, OID_X509_EXT_NAME_CONSTRAINTS, OID_X509_EXT_POLICY_CONSTRAINTS,
    OID_X509_EXT_SUBJECT_ALT_NAME,
};
use x509_parser::prelude::{ASN1Time, FromDer as _, X509Certificate, X509Version};

use super::chains::Purpose;

/// The encoded version field of X.509 version 3.
const VERSION_3: &[u8] = &[0xa0, 3, 2, 1, 2];
/// An encoded `BOOLEAN` that is true.
const TRUE: &[u8] = &[1, 1, 0xff];

/// The extensions that may be marked as critical.
const SUPPORTED_EXTENSIONS: [Oid<'static>; 6] = [
    OID_X509_EXT_KEY_USAGE,
    OID_X509_EXT_SUBJECT_ALT_NAME,
    OID_X509_EXT_BASIC_CONSTRAINTS,
    OID_X509_EXT_NAME_CONSTRAINTS,
    OID_X509_EXT_CERTIFICATE_POLICIES,
    OID_X509_EXT_EXTENDED_KEY_USAGE,
];

/// Returns the complete `SubjectPublicKeyInfo` of a certificate of any X.509 version.
pub(super) fn public_key(certificate: &[u8]) -> Option<&[u8]> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    Some(parsed.tbs_certificate.subject_pki.raw)
}

/// A parsed certificate whose signature has not been verified.
pub(super) struct Certificate<'a>(X509Certificate<'a>);

/// A copy of a certificate as webpki requires a leaf: in version 3, and without the CA flag. Its signature is
/// still that of the original.
pub(super) struct LeafCopy {
    pub(super) encoded: Vec<u8>,
    pub(super) signed_part: Vec<u8>,
}

impl<'a> Certificate<'a> {
    /// Parses a certificate, or returns `None` if it is malformed.
    pub(super) fn parse(encoded: &'a [u8]) -> Option<Self> {
        let (rest, parsed) = X509Certificate::from_der(encoded).ok()?;
        let has_valid_extensions = match parsed.version() {
            X509Version::V1 => parsed.extensions().is_empty(),
            _ => parsed.extensions_map().is_ok(),
        };

        (rest.is_empty() && has_valid_extensions).then_some(Self(parsed))
    }

    /// Returns the encoded `TBSCertificate`, which the issuer has signed.
    pub(super) fn signed_part(&self) -> &[u8] {
        self.0.tbs_certificate.as_ref()
    }

    /// Returns the copy for webpki, or `None` if the certificate is malformed.
    pub(super) fn leaf_copy(&self) -> Option<LeafCopy> {
        let original = self.signed_part();
        let mut signed_part = original.to_vec();

        if self.is_version_1() {
            signed_part = sequence(&[VERSION_3, content(original)?])?;
        } else if let Some(flag) = self.ca_flag() {
            signed_part[original.element_offset(flag)?] = 0;
        }

        let signature = content(self.0.as_raw())?.strip_prefix(original)?;
        Some(LeafCopy { encoded: sequence(&[&signed_part, signature])?, signed_part })
    }

    pub(super) fn validity(&self) -> RangeInclusive<Timestamp> {
        // The last second of 9999, which means that a certificate never expires, exceeds a timestamp.
        let convert = |time: ASN1Time| Timestamp::from_second(time.timestamp()).unwrap_or(Timestamp::MAX);

        convert(self.0.validity.not_before)..=convert(self.0.validity.not_after)
    }

    /// Whether the certificate may sign others.
    pub(super) fn is_issuer(&self) -> bool {
        let allows_signing =
            self.0.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()));

        allows_signing && (self.is_version_1() || (self.0.is_ca() && self.ca_flag().is_some()))
    }

    /// Whether this many intermediates may be between the certificate and a leaf.
    pub(super) fn allows_intermediates(&self, count: usize) -> bool {
        let constraints = self.0.basic_constraints().ok().flatten();

        constraints.and_then(|it| it.value.path_len_constraint).is_none_or(|limit| count <= limit as usize)
    }

    /// Whether the extended key usage, if there is one, includes a purpose.
    pub(super) fn allows_purpose(&self, purpose: Purpose) -> bool {
        let Ok(usage) = self.0.extended_key_usage() else { return false };

        usage.is_none_or(|usage| match purpose {
            Purpose::Server => usage.value.any || usage.value.server_auth,
            Purpose::Client => usage.value.any || usage.value.client_auth,
        })
    }

    /// Whether an extension restricts the chain in a way that is not verified.
    pub(super) fn has_unsupported_extension(&self) -> bool {
        self.0.iter_extensions().any(|extension| {
            extension.oid == OID_X509_EXT_POLICY_CONSTRAINTS
                || (extension.critical && !SUPPORTED_EXTENSIONS.contains(&extension.oid))
        })
    }

    pub(super) fn has_negative_serial(&self) -> bool {
        self.0.raw_serial().first().is_some_and(|byte| byte & 0x80 != 0)
    }

    /// Whether both certificates have the same subject, key and alternative names.
    pub(super) fn has_identity_of(&self, other: &Self) -> bool {
        let names = &OID_X509_EXT_SUBJECT_ALT_NAME;

        self.0.subject.as_raw() == other.0.subject.as_raw()
            && self.0.subject_pki.raw == other.0.subject_pki.raw
            && self.extension(names) == other.extension(names)
    }

    fn is_version_1(&self) -> bool {
        self.0.version() == X509Version::V1
    }

    /// Returns the byte of the CA flag within the signed part, if the flag is set.
    fn ca_flag(&self) -> Option<&u8> {
        let constraints = content(self.extension(&OID_X509_EXT_BASIC_CONSTRAINTS)?)?;

        constraints.get(..TRUE.len()).filter(|flag| *flag == TRUE)?.last()
    }

    fn extension(&self, id: &Oid<'_>) -> Option<&'a [u8]> {
        Some(self.0.get_extension_unique(id).ok()??.value)
    }
}

/// Returns a DER element without its tag and length.
fn content(element: &[u8]) -> Option<&[u8]> {
    Some(Any::from_der(element).ok()?.1.data)
}

/// Encodes a sequence whose content is the concatenation of `parts`.
fn sequence(parts: &[&[u8]]) -> Option<Vec<u8>> {
    Sequence::new(parts.concat().into()).to_der_vec().ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::Index;
    use rcgen::PublicKeyData as _;

    use super::*;

    fn ca_certificate() -> Vec<u8> {
        let mut params = rcgen::CertificateParams::default();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Constrained(1));
        params.not_before = rcgen::date_time_ymd(1950, 1, 2);
        params.not_after = rcgen::date_time_ymd(9999, 12, 31);

        params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().der().to_vec()
    }

    #[test]
    fn reads_validity_and_constraints() {
        let encoded = ca_certificate();
        let certificate = Certificate::parse(&encoded).unwrap();

        assert_eq!(certificate.validity().start().to_string(), "1950-01-02T00:00:00Z");
        assert_eq!(*certificate.validity().end(), Timestamp::MAX);
        assert!(certificate.is_issuer() && certificate.allows_intermediates(1));
        assert!(!certificate.allows_intermediates(2));
    }

    #[test]
    fn finds_certificate_public_key() {
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate =
            rcgen::CertificateParams::new(vec!["x".to_owned()]).unwrap().self_signed(&key).unwrap();

        assert_eq!(public_key(certificate.der()), Some(&*key.subject_public_key_info()));
        for length in 0..certificate.der().len() {
            assert_eq!(public_key(&certificate.der()[..length]), None);
        }
    }

    proptest! {
        #[test]
        fn leaf_form_of_a_damaged_certificate_is_no_issuer(position: Index, byte: u8) {
            let mut encoded = ca_certificate();
            *position.get_mut(&mut encoded) = byte;

            if let Some(leaf) = Certificate::parse(&encoded).and_then(|parsed| parsed.leaf_copy()) {
                prop_assert!(!Certificate::parse(&leaf.encoded).unwrap().is_issuer());
            }
        }
    }
}
