//! The opener's end of the TLS connection inside a stream with a key.

use std::io::{ErrorKind, Read as _, Write as _};
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{ring, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::{
    DigitallySignedStruct, DistinguishedName, Error, ServerConfig, ServerConnection, SignatureScheme,
};

pub struct Encryption(ServerConnection);

impl Encryption {
    pub fn new(opener_seed: &[u8; 32], accepter_seed: &[u8; 32]) -> Self {
        let accepter = Accepter(identity(accepter_seed).cert[0].to_vec().into());
        let opener = AlwaysResolvesServerRawPublicKeys::new(Arc::new(identity(opener_seed)));
        let mut config = ServerConfig::builder_with_provider(Arc::new(net::ring_provider()))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_client_cert_verifier(Arc::new(accepter))
            .with_cert_resolver(Arc::new(opener));
        config.send_tls13_tickets = 0;

        let mut connection = ServerConnection::new(Arc::new(config)).unwrap();
        connection.set_buffer_limit(None);
        Self(connection)
    }

    pub fn is_handshaking(&self) -> bool {
        self.0.is_handshaking()
    }

    /// Returns the records for `plaintext`, after those of the handshake.
    pub fn encrypt(&mut self, plaintext: &[u8]) -> Vec<u8> {
        self.0.writer().write_all(plaintext).unwrap();

        let mut records = Vec::new();
        while self.0.wants_write() {
            self.0.write_tls(&mut records).unwrap();
        }
        records
    }

    pub fn decrypt(&mut self, mut records: &[u8]) -> Vec<u8> {
        let mut plaintext = Vec::new();
        while !records.is_empty() {
            self.0.read_tls(&mut records).unwrap();
            self.0.process_new_packets().unwrap();
            assert_eq!(
                self.0.reader().read_to_end(&mut plaintext).unwrap_err().kind(),
                ErrorKind::WouldBlock
            );
        }
        plaintext
    }
}

/// Returns the Ed25519 key of a seed, with its raw public key in place of a certificate.
fn identity(seed: &[u8; 32]) -> CertifiedKey {
    const PKCS8_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

    let key = ring::sign::any_eddsa_type(&[PKCS8_PREFIX, seed].concat().into()).unwrap();
    let public_key = key.public_key().unwrap().to_vec();
    CertifiedKey::new(vec![public_key.into()], key)
}

/// The public key that the accepter must present.
#[derive(Debug)]
struct Accepter(SubjectPublicKeyInfoDer<'static>);

impl ClientCertVerifier for Accepter {
    fn verify_client_cert(
        &self,
        presented: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        assert_eq!(**presented, *self.0);
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        unreachable!("only TLS 1.3 is enabled")
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        _: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = net::ring_provider().signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &self.0, signature, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}
