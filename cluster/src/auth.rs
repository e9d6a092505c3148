//! The cluster key, and what is derived from it: the proofs of the mutual challenge when a stream opens, the
//! TLS identities that encrypt the stream, and the frame MACs of a stream that the key does not encrypt. The
//! key itself is never sent.
//!
//! The caller reads the key file and decides whether a key is required. `transport::handshake` exchanges the
//! proofs.

use std::fmt;

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};
use syntax::EncodingError;

/// The minimum key length in bytes. One recorded handshake allows offline guessing, which a password-like key
/// would not withstand. 16 random bytes do.
pub const MIN_KEY_BYTES: usize = 16;

/// The maximum key length in bytes. A longer key indicates the wrong file.
pub const MAX_KEY_BYTES: usize = 4096;

/// The maximum number of keys in a file: the current key, and the next or previous one.
pub const MAX_KEYS: usize = 2;

/// The length of a MAC on the wire in bytes (HMAC-SHA256, not truncated).
pub(crate) const MAC_BYTES: usize = 32;

/// A MAC or a proof.
pub(crate) type Tag = [u8; MAC_BYTES];

/// The reason that a key is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// Fewer bytes than [`MIN_KEY_BYTES`].
    #[error(
        "the cluster key has {0} bytes, but at least {MIN_KEY_BYTES} are required: generate one with \
         `openssl rand -hex 32`"
    )]
    TooShort(usize),
    /// More bytes than [`MAX_KEY_BYTES`].
    #[error(
        "the cluster key has {0} bytes, but at most {MAX_KEY_BYTES} are allowed: check that this is the \
         key file"
    )]
    TooLong(usize),
    /// More than [`MAX_KEYS`].
    #[error(
        "the file contains {0} keys (one per line), but at most {MAX_KEYS} are allowed, with the active \
         key first: generate one with `openssl rand -hex 32`"
    )]
    TooMany(usize),
    /// Text in an unsupported encoding. Its bytes would be another key than the same text on other nodes.
    #[error("the key file {0}")]
    Encoding(EncodingError),
}

/// Identifies a key in the progress of a rotation. It has only 16 bits, so that it cannot confirm a guessed
/// key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyId(pub(crate) u16);

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04x}", self.0)
    }
}

/// The keys that a node has loaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyIds {
    /// The key with which it authenticates.
    pub active: KeyId,
    /// A further key that it accepts.
    pub secondary: Option<KeyId>,
}

impl KeyIds {
    /// Returns the IDs in the order of the key file.
    pub fn iter(self) -> impl Iterator<Item = KeyId> {
        std::iter::once(self.active).chain(self.secondary)
    }
}

/// The secret that all nodes of a cluster share. Only a keyed hash state is stored, never the bytes, and
/// `Debug` prints a placeholder.
///
/// A file may contain two keys, which allows rotation without downtime: a node authenticates with the first
/// and accepts both. To rotate, add the new key as the second on all nodes, then swap the two on all nodes,
/// then remove the old one.
///
/// The key is the file's decoded text, regardless of encoding. A file that is not text is used as it is.
#[derive(Clone)]
pub struct Key {
    mac: Hmac<Sha256>,
    secondary: Option<Hmac<Sha256>>,
}

impl Key {
    /// Parses a key file with one key per line. Surrounding white space and empty lines are ignored.
    ///
    /// # Errors
    /// A length outside [`MIN_KEY_BYTES`]..=[`MAX_KEY_BYTES`], more than [`MAX_KEYS`] keys, or text in an
    /// unsupported encoding.
    pub fn new(content: &[u8]) -> Result<Self, KeyError> {
        let text = syntax::decode_text(content);
        let mut secrets: Vec<&[u8]> = match &text {
            Ok(text) => text.split(['\n', '\r']).map(|line| trim_key(line).as_bytes()).collect(),
            Err(error @ EncodingError::Nul) => return Err(KeyError::Encoding(*error)),
            // A key need not be text.
            Err(_) => content.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).collect(),
        };

        secrets.retain(|secret| !secret.is_empty());
        Self::from_secrets(&secrets)
    }

    fn from_secrets(secrets: &[&[u8]]) -> Result<Self, KeyError> {
        let mac = secret(secrets.first().copied().unwrap_or_default())?;
        let secondary = secrets.get(1).copied().map(secret).transpose()?;
        if secrets.len() > MAX_KEYS {
            Err(KeyError::TooMany(secrets.len()))
        } else {
            Ok(Self { mac, secondary })
        }
    }

    /// Returns the IDs of the keys.
    pub(crate) fn ids(&self) -> KeyIds {
        let id = |mac: &Hmac<Sha256>| {
            let [high, low, ..] =
                Self { mac: mac.clone(), secondary: None }.derive("collector cluster key id", &[]);
            KeyId(u16::from_be_bytes([high, low]))
        };
        KeyIds { active: id(&self.mac), secondary: self.secondary.as_ref().map(id) }
    }

    /// Returns the key with which the opener computed `proof`, if this node has it.
    pub(crate) fn verify_proof(&self, transcript: &Tag, proof: &[u8]) -> Option<Self> {
        let macs = std::iter::once(&self.mac).chain(&self.secondary);
        let mut keys = macs.map(|mac| Self { mac: mac.clone(), secondary: None });
        keys.find(|key| constant_time_eq(&key.opener_proof(transcript), proof))
    }

    /// Signs the description of an API request, so that a command can prove that it has the key.
    #[must_use]
    pub fn sign_request(&self, request: &str) -> [u8; 32] {
        self.derive("collector API request", &[request.as_bytes()])
    }

    /// Returns whether `signature` is the result of [`Self::sign_request`] with either key.
    #[must_use]
    pub fn verifies_request(&self, request: &str, signature: &[u8]) -> bool {
        let macs = std::iter::once(&self.mac).chain(&self.secondary);
        let mut keys = macs.map(|mac| Self { mac: mac.clone(), secondary: None });
        keys.any(|key| constant_time_eq(&key.sign_request(request), signature))
    }

    /// Derives a tag from the key, a purpose (`label`) and `parts`. Each part is length-prefixed, so
    /// different lists cannot collide.
    fn derive(&self, label: &str, parts: &[&[u8]]) -> Tag {
        let mut mac = self.mac.clone();
        for part in std::iter::once(label.as_bytes()).chain(parts.iter().copied()) {
            mac.update(&(part.len() as u64).to_be_bytes());
            mac.update(part);
        }
        mac.finalize().into_bytes().into()
    }

    /// Returns the proof of the side that opened the stream. That side proves first, so an unauthenticated
    /// client receives nothing against which it could test guessed keys.
    pub(crate) fn opener_proof(&self, transcript: &Tag) -> Tag {
        self.derive("collector cluster opener", &[transcript])
    }

    /// Returns the proof of the accepting side. It also covers the response (`accept`).
    pub(crate) fn accepter_proof(&self, transcript: &Tag, accept: &[u8]) -> Tag {
        self.derive("collector cluster accepter", &[transcript, accept])
    }

    /// Returns the seeds of the TLS identities of the opener and the accepter. They depend on the transcript,
    /// which binds the TLS connection to this stream.
    pub(crate) fn identity_seeds(&self, transcript: &Tag) -> (Tag, Tag) {
        let opener = self.derive("collector cluster identity of the opener", &[transcript]);
        let accepter = self.derive("collector cluster identity of the accepter", &[transcript]);
        (opener, accepter)
    }

    /// Returns the MACs for the stream's two directions: opener to accepter, and accepter to opener. The
    /// transcript contains both nonces, so frames from another stream or the other direction fail
    /// verification.
    pub(crate) fn frame_macs(&self, transcript: &Tag) -> (FrameMac, FrameMac) {
        let opener = self.derive("collector cluster frames of the opener", &[transcript]);
        let accepter = self.derive("collector cluster frames of the accepter", &[transcript]);
        (FrameMac::new(&opener), FrameMac::new(&accepter))
    }
}

fn secret(secret: &[u8]) -> Result<Hmac<Sha256>, KeyError> {
    if secret.len() < MIN_KEY_BYTES {
        return Err(KeyError::TooShort(secret.len()));
    }
    if secret.len() > MAX_KEY_BYTES {
        return Err(KeyError::TooLong(secret.len()));
    }
    // HMAC accepts any key length, so this cannot fail. An error is still safer than an all-zero fallback.
    Hmac::new_from_slice(secret).map_err(|_| KeyError::TooLong(secret.len()))
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(<secret>)")
    }
}

/// Removes white space and byte order marks from both ends of a line.
fn trim_key(line: &str) -> &str {
    line.trim_matches(|character: char| character.is_whitespace() || character == '\u{feff}')
}

/// Hashes the handshake messages exchanged so far.
pub(crate) fn transcript(hello: &[u8], challenge: &[u8]) -> Tag {
    let mut hash = Sha256::new();
    for part in [hello, challenge] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.finalize().into()
}

/// Compares two tags in constant time.
pub(crate) fn constant_time_eq(expected: &Tag, actual: &[u8]) -> bool {
    if actual.len() != expected.len() {
        return false;
    }
    let difference = expected.iter().zip(actual).fold(0u8, |sum, (a, b)| sum | (a ^ b));
    std::hint::black_box(difference) == 0
}

/// Computes the MACs for one direction of a stream. Each MAC covers an implicit sequence number, so dropped,
/// replayed or reordered frames fail verification.
pub(crate) struct FrameMac {
    mac: Hmac<Sha256>,
    sequence: u64,
}

impl FrameMac {
    fn new(key: &Tag) -> Self {
        // `Hmac::new` takes a whole block; the derived key is shorter, and zero padding is what HMAC itself
        // does.
        let mut block = hmac::digest::Key::<Hmac<Sha256>>::default();
        block[..MAC_BYTES].copy_from_slice(key);
        Self { mac: Hmac::new(&block), sequence: 0 }
    }

    /// The MAC of the next frame.
    pub(crate) fn next(&mut self, header: &[u8], payload: &[u8]) -> Tag {
        let mut mac = self.mac.clone();
        mac.update(&self.sequence.to_be_bytes());
        mac.update(header);
        mac.update(payload);
        self.sequence += 1;
        mac.finalize().into_bytes().into()
    }

    /// Returns whether `tag` is the MAC of the next frame. On `false`, the caller must close the stream.
    pub(crate) fn check(&mut self, header: &[u8], payload: &[u8], tag: &[u8]) -> bool {
        let expected = self.next(header, payload);
        constant_time_eq(&expected, tag)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(text: &str) -> Key {
        Key::new(text.as_bytes()).unwrap()
    }

    #[test]
    fn invalid_key_length_is_rejected_with_remedy() {
        assert_eq!(Key::new(b"short\n").unwrap_err(), KeyError::TooShort(5));
        assert_eq!(Key::new(&utf16("0123456789", u16::to_le_bytes)).unwrap_err(), KeyError::TooShort(10));
        assert_eq!(Key::new(&[b'x'; 5000]).unwrap_err(), KeyError::TooLong(5000));
        assert!(KeyError::TooShort(5).to_string().contains("openssl rand"));
    }

    #[test]
    fn second_key_is_accepted_but_never_presented() {
        let transcript = transcript(b"a", b"b");
        let (old, new) = (key("0123456789abcdef"), key("fedcba9876543210"));
        let rotating = key("0123456789abcdef\r\n\nfedcba9876543210\n");
        assert_eq!(rotating.opener_proof(&transcript), old.opener_proof(&transcript));
        for known in [&old, &new] {
            let matched_key = rotating.verify_proof(&transcript, &known.opener_proof(&transcript)).unwrap();
            assert_eq!(
                matched_key.accepter_proof(&transcript, b"x"),
                known.accepter_proof(&transcript, b"x")
            );
        }
        assert!(
            rotating
                .verify_proof(&transcript, &key("another key, long enough").opener_proof(&transcript))
                .is_none()
        );
        assert!(old.verify_proof(&transcript, &new.opener_proof(&transcript)).is_none());
        let three = Key::new(b"0123456789abcdef\nfedcba9876543210\n0000000000000000");
        assert_eq!(three.unwrap_err(), KeyError::TooMany(3));
        assert_eq!(Key::new(b"0123456789abcdef\nshort").unwrap_err(), KeyError::TooShort(5));
    }

    #[test]
    fn whitespace_around_key_is_ignored() {
        let transcript = transcript(b"a", b"b");
        assert_eq!(
            key("0123456789abcdef").opener_proof(&transcript),
            key(" 0123456789abcdef\r\n").opener_proof(&transcript)
        );
    }

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(unit).collect()
    }

    #[test]
    fn key_is_independent_of_text_encoding() {
        let transcript = transcript(b"a", b"b");
        let plain = key("0123456789abcdef");
        let with_bom = "\u{feff}0123456789abcdef\r\n";
        for file in [
            with_bom.into(),
            utf16("0123456789abcdef\r\n", u16::to_le_bytes),
            utf16("0123456789abcdef", u16::to_be_bytes),
            "\u{a0}0123456789abcdef\u{a0}".into(),
        ] {
            let saved = Key::new(&file).unwrap();
            assert_eq!(saved.opener_proof(&transcript), plain.opener_proof(&transcript), "{file:x?}");
            assert!(plain.verify_proof(&transcript, &saved.opener_proof(&transcript)).is_some());
        }
        let both =
            Key::new(format!("{with_bom}{with_bom}").replace("f\r\n\u{feff}0", "f\r\n\u{feff}1").as_bytes())
                .unwrap();
        assert!(
            both.verify_proof(&transcript, &key("1123456789abcdef").opener_proof(&transcript)).is_some(),
            "a byte-order mark on the second line must be ignored"
        );
    }

    #[test]
    fn text_in_unsupported_encoding_is_rejected() {
        let without_mark = &utf16("0123456789abcdef", u16::to_le_bytes)[2..];
        assert_eq!(Key::new(without_mark).unwrap_err(), KeyError::Encoding(EncodingError::Nul));
    }

    #[test]
    fn binary_key_is_used_unchanged() {
        let transcript = transcript(b"a", b"b");
        let bytes = [&[0xfe; 8][..], b"\x00abc\xff\r", &[0x80; 8]].concat();
        let expected = Key::from_secrets(&[&bytes]).unwrap().opener_proof(&transcript);
        assert_eq!(Key::new(&bytes).unwrap().opener_proof(&transcript), expected);
    }

    #[test]
    fn ids_follow_the_keys_through_a_rotation() {
        let (old, new) = (key("0123456789abcdef").ids(), key("fedcba9876543210").ids());
        let swapped = key("fedcba9876543210\n0123456789abcdef").ids();

        assert_ne!(old, new);
        assert_eq!(old.secondary, None);
        assert_eq!(swapped, KeyIds { active: new.active, secondary: Some(old.active) });
    }

    #[test]
    fn debug_output_hides_key() {
        let output = format!("{:?}", key("canary-canary-canary"));
        assert_eq!(output, "Key(<secret>)");
    }

    #[test]
    fn proofs_differ_by_key_side_and_transcript() {
        let one = transcript(b"hello", b"challenge");
        let other = transcript(b"helloc", b"hallenge");
        let first = key("0123456789abcdef");
        let second = key("0123456789abcdeg");
        let proofs = [
            first.opener_proof(&one),
            first.opener_proof(&other),
            first.accepter_proof(&one, b""),
            first.accepter_proof(&one, b"x"),
            second.opener_proof(&one),
        ];
        for (index, proof) in proofs.iter().enumerate() {
            assert!(!proofs[index + 1..].contains(proof), "proof {index} is repeated");
        }
    }

    #[test]
    fn frame_mac_rejects_replay_reorder_and_tampering() {
        let transcript = transcript(b"hello", b"challenge");
        let (mut sender, mut reverse) = key("0123456789abcdef").frame_macs(&transcript);
        let (mut verifier, _) = key("0123456789abcdef").frame_macs(&transcript);
        let first = sender.next(b"h", b"one");
        let second = sender.next(b"h", b"two");
        assert!(verifier.check(b"h", b"one", &first));
        assert!(!verifier.check(b"h", b"one", &first), "a repeated frame must not verify");
        assert!(!reverse.check(b"h", b"one", &first), "the other direction must not verify it");
        let mut fresh = key("0123456789abcdef").frame_macs(&transcript).0;
        assert!(!fresh.check(b"h", b"two", &second), "a frame out of order must not verify");
        let (mut fresh, _) = key("0123456789abcdef").frame_macs(&transcript);
        assert!(!fresh.check(b"h", b"onf", &first), "a changed frame must not verify");
        let (mut fresh, _) = key("0123456789abcdef").frame_macs(&transcript);
        assert!(!fresh.check(b"h", b"one", &first[..31]), "a short MAC must not verify");
    }
}
