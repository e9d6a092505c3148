//! A minimal Kafka client that sends one request at a time (<https://kafka.apache.org/protocol>).

use std::fmt::Display;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    RequestHeader, ResponseHeader, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::{
    Decodable, HeaderVersion as _, Request, StrBytes, encode_request_header_into_buffer,
};
use net::{BoxedStream, Dialer};
use syntax::Secret;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout_at};

pub use net::scram::Hash;

/// The maximum size of a response, which matches the brokers' default request limit
/// (`socket.request.max.bytes`).
const MAX_RESPONSE_BYTES: usize = 100 << 20;

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// PLAIN, which sends the password.
    Plain,
    /// SCRAM, which sends a proof of the password.
    Scram(Hash),
}

/// SASL credentials.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The authentication mechanism.
    pub mechanism: Mechanism,
    /// The user name.
    pub user: String,
    /// The password.
    pub password: Secret,
}

/// The settings for connecting to brokers.
#[derive(Debug)]
pub struct Client {
    /// The client ID, which appears in the broker's log.
    pub client_id: &'static str,
    /// Opens connections.
    pub dialer: Dialer,
    /// Whether connections use TLS.
    pub use_tls: bool,
    /// The credentials, if the brokers require authentication.
    pub credentials: Option<Credentials>,
}

impl Client {
    /// Connects to a broker and authenticates.
    ///
    /// # Errors
    /// Returns an error that names the broker and the failed step.
    pub async fn connect(&self, host: &str, port: u16, deadline: Instant) -> Result<Broker, String> {
        let mut stream =
            self.dialer.connect(host, port, deadline).await.map_err(|error| error.to_string())?;
        if self.use_tls {
            let handshake = self.dialer.start_tls(stream, host, &[], deadline).await;
            stream = handshake.map_err(|error| error.to_string())?.0;
        }
        let name = format!("{host}:{port}");
        let mut broker =
            Broker { stream, client_id: self.client_id, address: name, deadline, correlation_id: 0 };
        if let Some(credentials) = &self.credentials {
            broker.sasl_login(credentials).await?;
        }
        Ok(broker)
    }
}

/// A connection to a broker.
pub struct Broker {
    stream: BoxedStream,
    client_id: &'static str,
    address: String,
    deadline: Instant,
    correlation_id: i32,
}

impl Broker {
    /// Sends a request with the given API version and waits for the response.
    ///
    /// # Errors
    /// Returns an error that names the broker. The connection is unusable afterwards.
    pub async fn send<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response, String> {
        self.correlation_id += 1;
        let encoded_request =
            self.encode_request(version, request).map_err(|error| self.broker_error(error))?;
        let exchange = async {
            self.stream.write_all(&encoded_request).await?;
            self.stream.flush().await?;
            let length = self.stream.read_i32().await?;
            let length = usize::try_from(length).ok().filter(|length| *length <= MAX_RESPONSE_BYTES);
            let length = length.ok_or_else(|| std::io::Error::other("invalid Kafka response length"))?;
            // The second half is for the decoded response.
            let reservation = memory::budget().reserve(2 * length).map_err(std::io::Error::other)?;
            let mut response = vec![0; length];
            self.stream.read_exact(&mut response).await?;
            Ok::<_, std::io::Error>((Bytes::from(response), reservation))
        };
        let response = timeout_at(self.deadline, exchange).await;
        let (mut response, _reservation) = response
            .map_err(|_| self.broker_error("request timed out"))?
            .map_err(|error| self.broker_error(error))?;
        let decoded = ResponseHeader::decode(&mut response, R::Response::header_version(version))
            .and_then(|_| R::Response::decode(&mut response, version));
        decoded.map_err(|error| self.broker_error(format_args!("failed to decode the response: {error}")))
    }

    fn encode_request<R: Request>(&self, version: i16, request: &R) -> Result<Bytes, String> {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
            .with_client_id(Some(StrBytes::from_static_str(self.client_id)));
        let mut out = BytesMut::new();
        out.put_i32(0);
        encode_request_header_into_buffer(&mut out, &header).map_err(|error| error.to_string())?;
        request.encode(&mut out, version).map_err(|error| error.to_string())?;
        let length = out.len() as i32 - 4;
        (&mut out[..4]).put_i32(length);
        Ok(out.freeze())
    }

    async fn sasl_login(&mut self, credentials: &Credentials) -> Result<(), String> {
        let address = match credentials.mechanism {
            Mechanism::Plain => "PLAIN",
            Mechanism::Scram(hash) => hash.mechanism(),
        };
        let request = SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str(address));
        let response = self.send(1, &request).await?;
        if response.error_code != 0 {
            let supported: Vec<&str> = response.mechanisms.iter().map(StrBytes::as_str).collect();
            return Err(self.broker_error(format_args!(
                "the broker does not support SASL mechanism {address}; it supports {}",
                supported.join(", ")
            )));
        }
        let Credentials { user, password, .. } = credentials;
        if credentials.mechanism == Mechanism::Plain {
            return self.authenticate(format!("\0{user}\0{}", password.expose())).await.map(drop);
        }
        let Mechanism::Scram(hash) = credentials.mechanism else { return Ok(()) };
        let scram = net::scram::ClientFirst::new(hash, user);
        let server_first = self.authenticate(scram.message()).await?;
        let proof =
            scram.prove(password.expose(), &server_first).map_err(|error| self.broker_error(error))?;
        let server_final = self.authenticate(proof.message).await?;
        if server_final.contains(&proof.expected) {
            Ok(())
        } else {
            Err(self.broker_error("the broker's SCRAM signature is invalid"))
        }
    }

    async fn authenticate(&mut self, auth_bytes: String) -> Result<String, String> {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(auth_bytes.into());
        let response = self.send(0, &request).await?;
        if response.error_code != 0 {
            let reason = response.error_message.as_ref().map_or("authentication failed", StrBytes::as_str);
            return Err(self.broker_error(reason));
        }
        Ok(String::from_utf8_lossy(response.auth_bytes.chunk()).into_owned())
    }

    fn broker_error(&self, error: impl Display) -> String {
        format!("{}: {error}", self.address)
    }
}

/// Returns Kafka's name for an error code, or `None` for 0.
#[must_use]
pub fn error(code: i16) -> Option<String> {
    ResponseError::try_from_code(code).map(|error| format!("{error:?}"))
}
