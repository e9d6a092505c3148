//! TLS against a mock broker. Unlike the tests with real brokers, these run on every platform, each of which
//! builds OpenSSL differently.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use kafka::{Connection, Producer, Sasl};
use net::{TlsConfig, TlsVersion};
use parking_lot::Mutex;
use rcgen::{CertifiedKey, KeyPair};
use testkit::kafka_mock::MockBroker;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{ProtocolVersion, RootCertStore, ServerConfig};

use crate::support::{TestConsumer, consumer_config, producer_config};

const SERVER_NAME: &str = "kafka.test";
const TOPIC: &str = "logs";

/// A self-signed certificate and its key.
type Identity = CertifiedKey<KeyPair>;

/// What a client has negotiated.
#[derive(Clone, Debug, PartialEq)]
struct Session {
    server_name: Option<String>,
    version: Option<ProtocolVersion>,
}

/// A mock broker behind a relay that requires TLS with a client certificate.
struct SecureBroker {
    broker: MockBroker,
    address: String,
    /// Settings that the broker accepts.
    connection: Connection,
    last_session: Arc<Mutex<Option<Session>>>,
}

impl SecureBroker {
    /// The relay runs until the test's runtime stops.
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();

        let broker = MockBroker::start();
        broker.create_topic(TOPIC, 1);
        broker.add_user("monitor", "secret");
        broker.advertise(address);

        let server = identity(SERVER_NAME);
        let client = identity("client.test");
        let last_session = Arc::default();
        let relay = Relay {
            acceptor: acceptor(&server, &client),
            broker: broker.address(),
            last_session: Arc::clone(&last_session),
        };
        tokio::spawn(relay.accept(listener));

        let mut connection = Connection::new(vec![address.to_string()]);
        connection.sasl = Some(Sasl::Plain("monitor".to_owned(), "secret".into()));
        connection.tls = Some(TlsConfig {
            ca_pem: server.cert.pem(),
            cert_pem: client.cert.pem(),
            key_pem: client.signing_key.serialize_pem().as_str().into(),
            server_name: SERVER_NAME.to_owned(),
            ..TlsConfig::default()
        });

        Self { broker, address: address.to_string(), connection, last_session }
    }

    /// Connects with changed settings.
    async fn probe(&self, change: impl FnOnce(&mut Connection)) -> Result<(), kafka::Error> {
        let mut config = producer_config(&self.address);
        config.connection = self.connection.clone();
        change(&mut config.connection);

        Producer::new(config).probe().await
    }

    fn last_session(&self) -> Session {
        self.last_session.lock().clone().unwrap()
    }
}

#[derive(Clone)]
struct Relay {
    acceptor: TlsAcceptor,
    broker: SocketAddr,
    last_session: Arc<Mutex<Option<Session>>>,
}

impl Relay {
    async fn accept(self, listener: TcpListener) {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(self.clone().forward(client));
        }
    }

    async fn forward(self, client: TcpStream) -> io::Result<()> {
        let mut client = self.acceptor.accept(client).await?;

        let (_, tls) = client.get_ref();
        let server_name = tls.server_name().map(str::to_owned);
        *self.last_session.lock() = Some(Session { server_name, version: tls.protocol_version() });

        let mut broker = TcpStream::connect(self.broker).await?;
        tokio::io::copy_bidirectional(&mut client, &mut broker).await.map(drop)
    }
}

fn identity(name: &str) -> Identity {
    rcgen::generate_simple_self_signed([name.to_owned()]).unwrap()
}

fn acceptor(server: &Identity, client: &Identity) -> TlsAcceptor {
    let provider = Arc::new(net::ring_provider());

    let mut clients = RootCertStore::empty();
    clients.add(client.cert.der().clone()).unwrap();
    let verifier = WebPkiClientVerifier::builder_with_provider(clients.into(), Arc::clone(&provider));

    let key = PrivatePkcs8KeyDer::from(server.signing_key.serialize_der());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier.build().unwrap())
        .with_single_cert(vec![server.cert.der().clone()], key.into())
        .unwrap();
    TlsAcceptor::from(Arc::new(config))
}

fn tls(connection: &mut Connection) -> &mut TlsConfig {
    connection.tls.as_mut().unwrap()
}

fn session(version: ProtocolVersion) -> Session {
    Session { server_name: Some(SERVER_NAME.to_owned()), version: Some(version) }
}

#[tokio::test]
async fn consumer_reads_with_a_client_certificate_and_a_server_name() {
    let secure = SecureBroker::start().await;
    secure.broker.append(TOPIC, b"tea");

    let mut config = consumer_config(&secure.address, TOPIC);
    config.connection = secure.connection.clone();
    config.connection.include_system_roots = true;

    let consumer = TestConsumer::start(config);
    consumer.until_received(1).await;
    assert_eq!(secure.last_session(), session(ProtocolVersion::TLSv1_3));
    consumer.stop().await;
}

#[tokio::test]
async fn maximum_version_applies() {
    let secure = SecureBroker::start().await;

    secure.probe(|connection| connection.tls_policy.max_version = Some(TlsVersion::Tls12)).await.unwrap();
    assert_eq!(secure.last_session(), session(ProtocolVersion::TLSv1_2));
}

#[tokio::test]
async fn certificate_for_another_name_or_from_another_issuer_is_rejected() {
    let secure = SecureBroker::start().await;

    let (other_name, other_issuer) = tokio::join!(
        secure.probe(|connection| tls(connection).server_name = "other.test".to_owned()),
        secure.probe(|connection| tls(connection).ca_pem = identity(SERVER_NAME).cert.pem()),
    );

    for result in [other_name, other_issuer] {
        let error = result.unwrap_err().to_string();
        assert!(error.contains("certificate verify failed"), "{error}");
    }
}
