//! Minimal DER (X.690) parsing, to inspect certificates, keys and signatures before they are passed to a
//! library.

pub(super) const BOOLEAN: u8 = 0x01;
pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OBJECT_IDENTIFIER: u8 = 0x06;
pub(super) const UTC_TIME: u8 = 0x17;
pub(super) const SEQUENCE: u8 = 0x30;
/// The `[0]` tag of a certificate's version field.
pub(super) const VERSION: u8 = 0xa0;

/// A reader for consecutive DER elements.
#[derive(Clone, Copy)]
pub(super) struct Der<'a>(pub(super) &'a [u8]);

impl<'a> Der<'a> {
    /// Reads the next element and returns its tag, its content and its full encoding.
    pub(super) fn next_any(&mut self) -> Option<(u8, &'a [u8], &'a [u8])> {
        let (&tag, rest) = self.0.split_first()?;
        let (&first, rest) = rest.split_first()?;
        let (length, rest) = match first {
            0..=0x7f => (usize::from(first), rest),
            // The long form gives the number of length bytes. Four bytes cover 4 GiB.
            0x81..=0x84 => {
                let (bytes, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
                (bytes.iter().fold(0, |length, byte| length << 8 | usize::from(*byte)), rest)
            }
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length)?;
        let encoded = &self.0[..self.0.len() - rest.len()];
        self.0 = rest;
        Some((tag, content, encoded))
    }

    /// Reads the next element and returns its content if it has this tag.
    pub(super) fn next(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.next_any().filter(|(found, ..)| *found == tag).map(|(_, content, _)| content)
    }

    /// Like [`Self::next`], but leaves an element with another tag unread.
    pub(super) fn optional(&mut self, tag: u8) -> Option<&'a [u8]> {
        if self.0.first() == Some(&tag) { self.next(tag) } else { None }
    }
}

/// Encodes a sequence whose content is the concatenation of `parts`.
pub(super) fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let mut encoded = vec![SEQUENCE];

    if content.len() < 0x80 {
        encoded.push(content.len() as u8);
    } else {
        let length: Vec<u8> = content.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
        encoded.push(0x80 | length.len() as u8);
        encoded.extend(length);
    }

    encoded.extend(content);
    encoded
}

/// Returns the complete `SubjectPublicKeyInfo` of a certificate of any X.509 version (RFC 5280 §4.1).
pub(super) fn public_key(certificate: &[u8]) -> Option<&[u8]> {
    let mut fields = Der(Der(Der(certificate).next(SEQUENCE)?).next(SEQUENCE)?);
    if fields.0.first() == Some(&VERSION) {
        fields.next_any()?;
    }
    // Skip the serial number, signature algorithm, issuer, validity and subject.
    for _ in 0..5 {
        fields.next_any()?;
    }
    fields.next_any().filter(|(tag, ..)| *tag == SEQUENCE).map(|(.., encoded)| encoded)
}

/// The encoding of a private key. It is detected from the content because the PEM label may be wrong, which
/// Go tolerates by trying each format.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum KeyFormat {
    /// RFC 5208: version, then algorithm.
    Pkcs8,
    /// RFC 8017 §A.1.2: version, then modulus.
    Pkcs1,
    /// RFC 5915: version, then the key itself.
    Sec1,
}

pub(super) fn key_format(key: &[u8]) -> Option<KeyFormat> {
    let mut fields = Der(Der(key).next(SEQUENCE)?);
    fields.next(INTEGER)?;
    match fields.next_any()?.0 {
        SEQUENCE => Some(KeyFormat::Pkcs8),
        INTEGER => Some(KeyFormat::Pkcs1),
        OCTET_STRING => Some(KeyFormat::Sec1),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use rcgen::PublicKeyData;

    use super::*;

    #[test]
    fn reads_elements_within_bounds() {
        let mut der = Der(&[0x02, 0x02, 0x00, 0x81, 0x30, 0x81, 0x01, 0x05]);
        assert_eq!(
            (der.next(INTEGER), der.next(SEQUENCE), der.next_any().is_none()),
            (Some(&[0, 0x81][..]), Some(&[5][..]), true)
        );
        for invalid in [
            &[][..],
            &[0x30],
            &[0x30, 2, 0],
            &[0x30, 0x80, 0, 0],
            &[0x30, 0x85, 0, 0, 0, 0, 1, 0],
            &[0x30, 0x84, 0xff],
        ] {
            assert_eq!(Der(invalid).next(SEQUENCE), None, "{invalid:x?}");
        }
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
        assert_eq!(key_format(key.serialized_der()), Some(KeyFormat::Pkcs8));
    }
}
