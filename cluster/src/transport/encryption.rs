//! TLS 1.3 inside a stream, for nodes that share a key instead of certificates.
//!
//! Each end has an Ed25519 identity that is derived from the cluster key and the stream's handshake, and
//! accepts only the raw public key (RFC 7250) that it derives for the other end. The caller moves the bytes.

use std::{
    io::{self, BufRead as _, Write as _},
    net::Ipv4Addr,
    sync::Arc,
};

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use rustls::{
    CertificateError, ClientConfig, ClientConnection, Connection, DigitallySignedStruct, DistinguishedName,
    Error as TlsError, ServerConfig, ServerConnection, SignatureScheme,
    client::{
        AlwaysResolvesClientRawPublicKeys, Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key},
    server::{
        AlwaysResolvesServerRawPublicKeys, NoServerSessionStorage,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    sign::CertifiedKey,
    version::TLS13,
};
use rustls_pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};

use super::stream::Side;
use crate::auth::{Key, Tag};

/// The PKCS #8 encoding of an Ed25519 private key, up to its 32-byte seed (RFC 8410, section 7).
const PKCS8_PREFIX: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];

/// The TLS connection of a stream. Its reading and writing halves share it through clones.
#[derive(Clone)]
pub(crate) struct Encryption(Arc<Mutex<Connection>>);

impl Encryption {
    /// Creates one end. The accepter is the TLS client, because it can start as soon as it has verified the
    /// opener's proof, which saves a round trip.
    pub(super) fn new(key: &Key, transcript: &Tag, side: Side) -> io::Result<Self> {
        let (opener, accepter) = key.identity_seeds(transcript);
        let connection = match side {
            Side::Opener => server(&opener, &accepter),
            Side::Accepter => client(&accepter, &opener),
        };

        let mut connection = connection.map_err(io::Error::other)?;
        // Each frame is taken out at once, so the frame limit bounds the buffer.
        connection.set_buffer_limit(None);
        Ok(Self(Arc::new(Mutex::new(connection))))
    }

    /// Returns whether the TLS handshake needs more messages from the peer.
    pub(super) fn is_handshaking(&self) -> bool {
        self.0.lock().is_handshaking()
    }

    /// Returns the records for `plaintext`, preceded by any pending messages of TLS itself.
    pub(super) fn encrypt(&self, plaintext: &[u8]) -> io::Result<Bytes> {
        let mut connection = self.0.lock();
        connection.writer().write_all(plaintext)?;

        let mut records = Vec::new();
        while connection.wants_write() {
            connection.write_tls(&mut records)?;
        }
        Ok(records.into())
    }

    /// Processes `records`, which may end anywhere, and appends their content to `plaintext`.
    pub(super) fn decrypt(&self, mut records: &[u8], plaintext: &mut BytesMut) -> io::Result<()> {
        let mut connection = self.0.lock();

        while !records.is_empty() {
            if connection.read_tls(&mut records)? == 0 {
                return Err(io::Error::other("data follows the end of the TLS connection"));
            }

            let state = connection.process_new_packets().map_err(io::Error::other)?;
            let end = plaintext.len() + state.plaintext_bytes_to_read();
            let mut reader = connection.reader();
            while plaintext.len() < end {
                let chunk = reader.fill_buf()?;
                plaintext.extend_from_slice(chunk);
                let length = chunk.len();
                reader.consume(length);
            }
        }
        Ok(())
    }
}

fn server(own_seed: &Tag, peer_seed: &Tag) -> Result<Connection, TlsError> {
    let provider = Arc::new(net::ring_provider());
    let verifier = Arc::new(ExpectedPeer::new(peer_seed, &provider)?);

    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(identity(own_seed)?)));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;

    Ok(ServerConnection::new(Arc::new(config))?.into())
}

fn client(own_seed: &Tag, peer_seed: &Tag) -> Result<Connection, TlsError> {
    let provider = Arc::new(net::ring_provider());
    let verifier = Arc::new(ExpectedPeer::new(peer_seed, &provider)?);

    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(identity(own_seed)?)));
    config.resumption = Resumption::disabled();

    // rustls requires a name. An address is not sent, and the verifier ignores it.
    Ok(ClientConnection::new(Arc::new(config), Ipv4Addr::UNSPECIFIED.into())?.into())
}

/// Returns the key pair of `seed`, with the raw public key in place of a certificate.
fn identity(seed: &Tag) -> Result<Arc<CertifiedKey>, TlsError> {
    let private_key = ring::sign::any_eddsa_type(&[&PKCS8_PREFIX[..], seed].concat().into())?;
    let public_key = private_key.public_key().ok_or(TlsError::NoCertificatesPresented)?.to_vec();

    Ok(Arc::new(CertifiedKey::new(vec![public_key.into()], private_key)))
}

/// Accepts only the holder of one private key.
#[derive(Debug)]
struct ExpectedPeer {
    public_key: SubjectPublicKeyInfoDer<'static>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ExpectedPeer {
    fn new(seed: &Tag, provider: &CryptoProvider) -> Result<Self, TlsError> {
        let public_key = identity(seed)?.end_entity_cert()?.to_vec().into();
        Ok(Self { public_key, algorithms: provider.signature_verification_algorithms })
    }

    fn verify_key(&self, presented: &[u8]) -> Result<(), TlsError> {
        if presented == &*self.public_key { Ok(()) } else { Err(CertificateError::UnknownIssuer.into()) }
    }

    fn verify_signature(&self, message: &[u8], signature: &DigitallySignedStruct) -> SignatureResult {
        verify_tls13_signature_with_raw_key(message, &self.public_key, signature, &self.algorithms)
    }
}

type SignatureResult = Result<HandshakeSignatureValid, TlsError>;

impl ServerCertVerifier for ExpectedPeer {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        self.verify_key(presented).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> SignatureResult {
        Err(rustls::PeerIncompatible::Tls12NotOfferedOrEnabled.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        _presented: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> SignatureResult {
        self.verify_signature(message, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for ExpectedPeer {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        presented: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, TlsError> {
        self.verify_key(presented).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> SignatureResult {
        Err(rustls::PeerIncompatible::Tls12NotOfferedOrEnabled.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        _presented: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> SignatureResult {
        self.verify_signature(message, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> Key {
        Key::new(b"0123456789abcdef").unwrap()
    }

    fn connect(accepter: &Encryption, opener: &Encryption) -> io::Result<()> {
        for (from, to) in [(accepter, opener), (opener, accepter), (accepter, opener)] {
            to.decrypt(&from.encrypt(&[])?, &mut BytesMut::new())?;
        }

        assert!(!accepter.is_handshaking() && !opener.is_handshaking());
        Ok(())
    }

    fn connected() -> (Encryption, Encryption) {
        let [accepter, opener] =
            [Side::Accepter, Side::Opener].map(|side| Encryption::new(&key(), &[1; 32], side).unwrap());
        connect(&accepter, &opener).unwrap();
        (accepter, opener)
    }

    #[test]
    fn records_are_read_across_any_chunk_boundaries() {
        let (accepter, opener) = connected();
        let message: Vec<u8> = (0..100_000_u32).map(|index| index as u8).collect();

        for chunk_size in [1, 4097, usize::MAX] {
            let mut received = BytesMut::new();
            for chunk in opener.encrypt(&message).unwrap().chunks(chunk_size) {
                accepter.decrypt(chunk, &mut received).unwrap();
            }
            assert_eq!(received, message);
        }
    }

    #[test]
    fn modified_or_repeated_record_is_rejected() {
        let (accepter, opener) = connected();
        let mut record = opener.encrypt(b"message").unwrap().to_vec();
        record[6] ^= 1;
        assert!(accepter.decrypt(&record, &mut BytesMut::new()).is_err());

        let (accepter, opener) = connected();
        let record = opener.encrypt(b"message").unwrap();
        accepter.decrypt(&record, &mut BytesMut::new()).unwrap();
        assert!(accepter.decrypt(&record, &mut BytesMut::new()).is_err());
    }

    #[test]
    fn each_end_rejects_an_identity_of_another_key_stream_or_side() {
        let (opener, accepter) = key().identity_seeds(&[1; 32]);
        let other_key = Key::new(b"fedcba9876543210").unwrap().identity_seeds(&[1; 32]);
        let other_stream = key().identity_seeds(&[2; 32]);
        let end = |connection: Result<_, _>| Encryption(Arc::new(Mutex::new(connection.unwrap())));

        for (wrong_opener, wrong_accepter) in [other_key, other_stream, (accepter, opener)] {
            assert!(
                connect(&end(client(&accepter, &opener)), &end(server(&wrong_opener, &accepter))).is_err()
            );
            assert!(
                connect(&end(client(&wrong_accepter, &opener)), &end(server(&opener, &accepter))).is_err()
            );
        }
    }
}
