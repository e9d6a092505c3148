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
use net::{Dialer, Wire};
use syntax::Secret;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout_at};

pub use net::scram::Hash;

/// The maximum size of a response, which matches the brokers' default request limit
/// (`socket.request.max.bytes`).
const MAX_ANSWER: usize = 100 << 20;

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
pub struct Login {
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
    pub id: &'static str,
    /// Opens connections.
    pub dialer: Dialer,
    /// Whether connections use TLS.
    pub has_tls: bool,
    /// The credentials, if the brokers require authentication.
    pub login: Option<Login>,
}

impl Client {
    /// Connects to a broker and authenticates.
    ///
    /// # Errors
    /// Returns an error that names the broker and the failed step.
    pub async fn connect(&self, host: &str, port: u16, deadline: Instant) -> Result<Broker, String> {
        let mut wire = self.dialer.connect(host, port, deadline).await.map_err(|error| error.to_string())?;
        if self.has_tls {
            let secured = self.dialer.secure(wire, host, &[], deadline).await;
            wire = secured.map_err(|error| error.to_string())?.0;
        }
        let name = format!("{host}:{port}");
        let mut broker = Broker { wire, id: self.id, name, deadline, asked: 0 };
        if let Some(login) = &self.login {
            broker.log_in(login).await?;
        }
        Ok(broker)
    }
}

/// A connection to a broker.
pub struct Broker {
    wire: Wire,
    id: &'static str,
    name: String,
    deadline: Instant,
    asked: i32,
}

impl Broker {
    /// Sends a request with the given API version and waits for the response.
    ///
    /// # Errors
    /// Returns an error that names the broker. The connection is unusable afterwards.
    pub async fn ask<R: Request>(&mut self, version: i16, question: &R) -> Result<R::Response, String> {
        self.asked += 1;
        let asked = self.encoded(version, question).map_err(|error| self.failed(error))?;
        let exchanged = async {
            self.wire.write_all(&asked).await?;
            self.wire.flush().await?;
            let length = self.wire.read_i32().await?;
            let length = usize::try_from(length).ok().filter(|length| *length <= MAX_ANSWER);
            let length = length.ok_or_else(|| std::io::Error::other("invalid Kafka response length"))?;
            let mut answer = vec![0; length];
            self.wire.read_exact(&mut answer).await?;
            Ok::<_, std::io::Error>(Bytes::from(answer))
        };
        let answer = timeout_at(self.deadline, exchanged).await;
        let mut answer =
            answer.map_err(|_| self.failed("request timed out"))?.map_err(|error| self.failed(error))?;
        let read = ResponseHeader::decode(&mut answer, R::Response::header_version(version))
            .and_then(|_| R::Response::decode(&mut answer, version));
        read.map_err(|error| self.failed(format_args!("failed to decode the response: {error}")))
    }

    fn encoded<R: Request>(&self, version: i16, question: &R) -> Result<Bytes, String> {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.asked)
            .with_client_id(Some(StrBytes::from_static_str(self.id)));
        let mut out = BytesMut::new();
        out.put_i32(0);
        encode_request_header_into_buffer(&mut out, &header).map_err(|error| error.to_string())?;
        question.encode(&mut out, version).map_err(|error| error.to_string())?;
        let length = out.len() as i32 - 4;
        (&mut out[..4]).put_i32(length);
        Ok(out.freeze())
    }

    async fn log_in(&mut self, login: &Login) -> Result<(), String> {
        let name = match login.mechanism {
            Mechanism::Plain => "PLAIN",
            Mechanism::Scram(hash) => hash.mechanism(),
        };
        let question = SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str(name));
        let answer = self.ask(1, &question).await?;
        if answer.error_code != 0 {
            let known: Vec<&str> = answer.mechanisms.iter().map(StrBytes::as_str).collect();
            return Err(self.failed(format_args!(
                "the broker does not support SASL mechanism {name}; it supports {}",
                known.join(", ")
            )));
        }
        let Login { user, password, .. } = login;
        if login.mechanism == Mechanism::Plain {
            return self.authenticate(format!("\0{user}\0{}", password.expose())).await.map(drop);
        }
        let Mechanism::Scram(hash) = login.mechanism else { return Ok(()) };
        let begun = net::scram::Begun::new(hash, user);
        let first = self.authenticate(begun.message()).await?;
        let proven = begun.prove(password.expose(), &first).map_err(|error| self.failed(error))?;
        let last = self.authenticate(proven.message).await?;
        if last.contains(&proven.expected) {
            Ok(())
        } else {
            Err(self.failed("the broker's SCRAM signature is invalid"))
        }
    }

    async fn authenticate(&mut self, said: String) -> Result<String, String> {
        let question = SaslAuthenticateRequest::default().with_auth_bytes(said.into());
        let answer = self.ask(0, &question).await?;
        if answer.error_code != 0 {
            let why = answer.error_message.as_ref().map_or("authentication failed", StrBytes::as_str);
            return Err(self.failed(why));
        }
        Ok(String::from_utf8_lossy(answer.auth_bytes.chunk()).into_owned())
    }

    fn failed(&self, error: impl Display) -> String {
        format!("{}: {error}", self.name)
    }
}

/// Returns Kafka's name for an error code, or `None` for 0.
#[must_use]
pub fn error(code: i16) -> Option<String> {
    ResponseError::try_from_code(code).map(|error| format!("{error:?}"))
}
