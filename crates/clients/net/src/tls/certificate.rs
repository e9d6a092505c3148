//! Reads the fields of an X.509 certificate (RFC 5280 §4.1) that Go checks and webpki does not expose.

use std::ops::RangeInclusive;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

use super::der::{
    BIT_STRING, BOOLEAN, Der, INTEGER, OBJECT_IDENTIFIER, OCTET_STRING, SEQUENCE, UTC_TIME, VERSION, sequence,
};

/// The `[3]` tag of the extensions.
const EXTENSIONS: u8 = 0xa3;
/// The encoded version field of X.509 version 3.
const VERSION_3: &[u8] = &[VERSION, 3, INTEGER, 1, 2];
/// The `keyCertSign` bit in the first byte of a key usage.
const KEY_CERT_SIGN: u8 = 0x04;

/// An encoded object identifier.
pub(super) type Oid = &'static [u8];

const KEY_USAGE: Oid = &[0x55, 0x1d, 15];
const ALTERNATIVE_NAMES: Oid = &[0x55, 0x1d, 17];
const BASIC_CONSTRAINTS: Oid = &[0x55, 0x1d, 19];
const NAME_CONSTRAINTS: Oid = &[0x55, 0x1d, 30];
const POLICIES: Oid = &[0x55, 0x1d, 32];
const POLICY_CONSTRAINTS: Oid = &[0x55, 0x1d, 36];
const EXTENDED_KEY_USAGE: Oid = &[0x55, 0x1d, 37];
const ANY_PURPOSE: Oid = &[0x55, 0x1d, 37, 0];
/// The extensions that may be marked as critical.
const SUPPORTED_EXTENSIONS: [Oid; 6] =
    [KEY_USAGE, ALTERNATIVE_NAMES, BASIC_CONSTRAINTS, NAME_CONSTRAINTS, POLICIES, EXTENDED_KEY_USAGE];

/// A parsed certificate whose signature has not been verified.
pub(super) struct Certificate<'a> {
    /// The encoded `TBSCertificate`, which the issuer has signed.
    pub(super) signed_part: &'a [u8],
    /// The encoded signature algorithm and signature.
    pub(super) signature: &'a [u8],
    pub(super) validity: RangeInclusive<Timestamp>,
    /// The content of `signed_part`.
    fields: &'a [u8],
    is_version_1: bool,
    serial: &'a [u8],
    subject: &'a [u8],
    public_key: &'a [u8],
    extensions: Vec<Extension<'a>>,
}

struct Extension<'a> {
    id: &'a [u8],
    is_critical: bool,
    value: &'a [u8],
}

impl<'a> Certificate<'a> {
    /// Parses a certificate, or returns `None` if it is malformed.
    pub(super) fn parse(encoded: &'a [u8]) -> Option<Self> {
        let mut input = Der(encoded);
        let mut parts = Der(input.next(SEQUENCE)?);
        let (_, fields, signed_part) = parts.next_any().filter(|(tag, ..)| *tag == SEQUENCE)?;

        let mut reader = Der(fields);
        let is_version_1 = reader.optional(VERSION).is_none();
        let serial = reader.next(INTEGER)?;
        let _algorithm = reader.next(SEQUENCE)?;
        let _issuer = reader.next(SEQUENCE)?;
        let mut times = Der(reader.next(SEQUENCE)?);
        let validity = read_time(&mut times)?..=read_time(&mut times)?;
        let subject = reader.next(SEQUENCE)?;
        let public_key = reader.next(SEQUENCE)?;
        let extensions = match reader.optional(EXTENSIONS) {
            Some(_) if is_version_1 => return None,
            Some(list) => read_extensions(list)?,
            None => Vec::new(),
        };

        let signature = parts.0;
        let certificate = Self {
            signed_part,
            signature,
            validity,
            fields,
            is_version_1,
            serial,
            subject,
            public_key,
            extensions,
        };
        (input.0.is_empty() && reader.0.is_empty()).then_some(certificate)
    }

    /// Returns the signed part as webpki requires it of a leaf: in version 3, and without the CA flag.
    pub(super) fn signed_part_as_leaf(&self) -> Vec<u8> {
        if self.is_version_1 {
            return sequence(&[VERSION_3, self.fields]);
        }

        let mut signed_part = self.signed_part.to_vec();
        if let Some(flag) = self.ca_flag() {
            signed_part[flag.as_ptr().addr() - self.signed_part.as_ptr().addr()] = 0;
        }
        signed_part
    }

    /// Whether the certificate may sign others.
    pub(super) fn is_issuer(&self) -> bool {
        let allows_signing = self.extension(KEY_USAGE).is_none_or(
            |usage| matches!(Der(usage).next(BIT_STRING), Some([_, bits, ..]) if bits & KEY_CERT_SIGN != 0),
        );

        allows_signing && (self.is_version_1 || self.ca_flag().is_some())
    }

    /// Whether this many intermediates may be between the certificate and a leaf.
    pub(super) fn allows_intermediates(&self, count: usize) -> bool {
        let Some(mut constraints) = self.sequence_extension(BASIC_CONSTRAINTS) else { return true };
        constraints.optional(BOOLEAN);

        // A limit of several bytes exceeds the length of any chain.
        !matches!(constraints.optional(INTEGER), Some([limit]) if count > usize::from(*limit))
    }

    /// Whether the extended key usage, if there is one, includes a purpose.
    pub(super) fn allows_purpose(&self, purpose: Oid) -> bool {
        let Some(mut listed) = self.sequence_extension(EXTENDED_KEY_USAGE) else { return true };

        std::iter::from_fn(|| listed.next(OBJECT_IDENTIFIER)).any(|id| id == purpose || id == ANY_PURPOSE)
    }

    /// Whether an extension restricts the chain in a way that is not verified.
    pub(super) fn has_unsupported_extension(&self) -> bool {
        let supported: &[&[u8]] = &SUPPORTED_EXTENSIONS;

        self.extensions.iter().any(|extension| {
            extension.id == POLICY_CONSTRAINTS
                || (extension.is_critical && !supported.contains(&extension.id))
        })
    }

    pub(super) fn has_negative_serial(&self) -> bool {
        self.serial.first().is_some_and(|byte| byte & 0x80 != 0)
    }

    /// Whether both certificates have the same subject, key and alternative names.
    pub(super) fn has_identity_of(&self, other: &Self) -> bool {
        self.subject == other.subject
            && self.public_key == other.public_key
            && self.extension(ALTERNATIVE_NAMES) == other.extension(ALTERNATIVE_NAMES)
    }

    /// Returns the byte of the CA flag within `signed_part`, if the flag is set.
    fn ca_flag(&self) -> Option<&'a [u8]> {
        self.sequence_extension(BASIC_CONSTRAINTS)?.optional(BOOLEAN).filter(|flag| matches!(flag, [0xff]))
    }

    fn extension(&self, id: Oid) -> Option<&'a [u8]> {
        self.extensions.iter().find(|extension| extension.id == id).map(|extension| extension.value)
    }

    /// Returns the elements of an extension. A malformed one has none.
    fn sequence_extension(&self, id: Oid) -> Option<Der<'a>> {
        self.extension(id).map(|value| Der(Der(value).next(SEQUENCE).unwrap_or_default()))
    }
}

fn read_extensions(encoded: &[u8]) -> Option<Vec<Extension<'_>>> {
    let mut list = Der(Der(encoded).next(SEQUENCE)?);
    let mut extensions = Vec::new();

    while !list.0.is_empty() {
        let mut fields = Der(list.next(SEQUENCE)?);
        let id = fields.next(OBJECT_IDENTIFIER)?;
        let is_critical = !matches!(fields.optional(BOOLEAN), None | Some([0]));
        extensions.push(Extension { id, is_critical, value: fields.next(OCTET_STRING)? });
    }

    extensions.sort_by_key(|extension| extension.id);
    let is_unique = extensions.windows(2).all(|pair| pair[0].id != pair[1].id);
    is_unique.then_some(extensions)
}

fn read_time(reader: &mut Der<'_>) -> Option<Timestamp> {
    let (tag, digits, _) = reader.next_any()?;
    let century = match (tag, digits.first()?) {
        (UTC_TIME, b'5'..=b'9') => "19",
        (UTC_TIME, _) => "20",
        _ => "",
    };
    let time = DateTime::strptime("%Y%m%d%H%M%SZ", [century.as_bytes(), digits].concat()).ok()?;

    // The last second of 9999, which means that a certificate never expires, exceeds a timestamp.
    Some(Offset::UTC.to_timestamp(time).unwrap_or(Timestamp::MAX))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::Index;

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

        assert_eq!(certificate.validity.start().to_string(), "1950-01-02T00:00:00Z");
        assert_eq!(*certificate.validity.end(), Timestamp::MAX);
        assert!(certificate.is_issuer() && certificate.allows_intermediates(1));
        assert!(!certificate.allows_intermediates(2));
    }

    proptest! {
        #[test]
        fn leaf_form_of_a_damaged_certificate_is_no_issuer(position: Index, byte: u8) {
            let mut encoded = ca_certificate();
            *position.get_mut(&mut encoded) = byte;

            if let Some(certificate) = Certificate::parse(&encoded) {
                let leaf = sequence(&[&certificate.signed_part_as_leaf(), certificate.signature]);
                prop_assert!(!Certificate::parse(&leaf).unwrap().is_issuer());
            }
        }
    }
}
