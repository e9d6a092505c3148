//! A minimal client that sends commands to MongoDB 3.6 and later
//! (<https://www.mongodb.com/docs/manual/reference/mongodb-wire-protocol/>).

use component::ClassifiedError;
use net::{BoxedStream, Dialer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;

use super::auth::authenticate;
use super::bson::{Bson, Document, doc};
use super::uri::{Address, Uri};

/// The opcode of `OP_MSG`.
const OP_MSG: u32 = 2013;
/// The maximum size of a server message (`maxMessageSizeBytes`).
const MAX_MESSAGE: usize = 48_000_000;
/// The estimated memory of a response and its decoded documents, as a multiple of its size.
const DECODING_FACTOR: usize = 4;

/// The reason why a command failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CommandError {
    /// The server rejected the command.
    #[error("{text}")]
    Rejected {
        /// MongoDB's error code.
        code: i32,
        /// The server's error message.
        text: String,
    },
    /// The connection is no longer usable.
    #[error("{0}")]
    ConnectionLost(#[source] ClassifiedError),
}

/// A connection to one server.
pub struct Connection {
    stream: BoxedStream,
    request_id: u32,
    /// The estimated memory of the last response.
    response_bytes: usize,
    /// The reason why authentication failed, if the server is an arbiter.
    pub arbiter_auth_error: Option<ClassifiedError>,
}

impl Connection {
    /// Connects to the first reachable host, and then to its primary unless `direct` is set.
    pub async fn open(
        uri: &Uri,
        dialer: &Dialer,
        direct: bool,
        deadline: Instant,
    ) -> Result<Self, ClassifiedError> {
        let resolved;
        let uri = if uri.is_srv {
            resolved = super::srv::resolve_seed_list(uri).await?;
            &resolved
        } else {
            uri
        };
        let mut failures = Vec::new();
        for (index, address) in uri.hosts.iter().enumerate() {
            // Divide the remaining time, so that an unresponsive host leaves time for the others.
            let host_timeout =
                deadline.saturating_duration_since(Instant::now()) / (uri.hosts.len() - index) as u32;
            match Self::connect(uri, dialer, address, Instant::now() + host_timeout).await {
                Ok(connection) if direct => return connection.log_in(uri).await,
                Ok(mut connection) => {
                    let hello = connection.run("admin", doc([("isMaster", 1.into())])).await;
                    let hello = hello.map_err(net::classified)?;
                    let (current, primary) = (hello.text(&["me"]), hello.text(&["primary"]));
                    if current != primary
                        && let Some(address) = Address::parse_tcp(primary)
                    {
                        connection = Self::connect(uri, dialer, &address, deadline).await?;
                    }
                    return connection.log_in(uri).await;
                }
                Err(error) => failures.push(error),
            }
        }
        Err(ClassifiedError::join(&failures))
    }

    async fn connect(
        uri: &Uri,
        dialer: &Dialer,
        address: &Address,
        deadline: Instant,
    ) -> Result<Self, ClassifiedError> {
        let (connected, host) = match address {
            Address::Tcp(host, port) => (dialer.connect(host, *port, deadline).await, host.as_str()),
            Address::Unix(path) => (Dialer::connect_unix(path).await, "localhost"),
        };
        let mut stream = connected.map_err(net::classified)?;
        if uri.tls.is_some() {
            let tls_result = dialer.start_tls(stream, host, &[], deadline).await;
            stream = tls_result.map_err(net::classified)?.0;
        }
        Ok(Self { stream, request_id: 0, response_bytes: 0, arbiter_auth_error: None })
    }

    /// Authenticates the connection. Users are not replicated to arbiters, so an arbiter remains usable after
    /// a failure. Authentication is still attempted, because an arbiter can have local users.
    async fn log_in(mut self, uri: &Uri) -> Result<Self, ClassifiedError> {
        if let Err(cause) = authenticate(&mut self, uri).await {
            let error = cause.context("authentication failed");
            let hello = self.run("admin", doc([("isMaster", 1.into())])).await.unwrap_or_default();
            if hello.get("arbiterOnly") != Some(&Bson::Bool(true)) {
                return Err(error);
            }
            self.arbiter_auth_error = Some(error);
        }
        Ok(self)
    }

    /// Runs a command and returns its response.
    pub async fn run(&mut self, database: &str, mut command: Document) -> Result<Document, CommandError> {
        command.0.push(("$db".to_owned(), database.into()));
        // This preference lets a secondary execute the command too.
        let preference = doc([("mode", "primaryPreferred".into())]);
        command.0.push(("$readPreference".to_owned(), preference.into()));
        let connection_lost = |error: std::io::Error| CommandError::ConnectionLost(net::classified(error));
        let body = command.encode();
        self.request_id += 1;
        let mut message = Vec::with_capacity(body.len() + 21);
        // The header and the flags, followed by one section with a document.
        for field in [body.len() as u32 + 21, self.request_id, 0, OP_MSG, 0] {
            message.extend(field.to_le_bytes());
        }
        message.push(0);
        message.extend(body);
        self.stream.write_all(&message).await.map_err(connection_lost)?;
        let length = self.stream.read_u32_le().await.map_err(connection_lost)? as usize;
        if !(25..=MAX_MESSAGE).contains(&length) {
            return Err(CommandError::ConnectionLost(
                "the peer is not a MongoDB server, or its response is too large".into(),
            ));
        }
        self.response_bytes = length * DECODING_FACTOR;
        // The connection is unusable after a failure, because the response remains unread.
        let _reservation = memory::budget()
            .reserve(self.response_bytes)
            .map_err(|error| CommandError::ConnectionLost(error.to_string().into()))?;
        let mut response = vec![0; length - 4];
        self.stream.read_exact(&mut response).await.map_err(connection_lost)?;
        // Skip the three remaining header fields, the flags and the section kind.
        let response =
            Document::decode(&response[17..]).map_err(|error| CommandError::ConnectionLost(error.into()))?;
        if response.number(&["ok"]) == Some(1.0) {
            return Ok(response);
        }
        let code = response.number(&["code"]).unwrap_or_default() as i32;
        Err(CommandError::Rejected { code, text: response.text(&["errmsg"]).to_owned() })
    }

    /// Runs a command that returns a cursor, and fetches all of its documents.
    pub async fn fetch_all(
        &mut self,
        database: &str,
        command: Document,
    ) -> Result<Vec<Document>, CommandError> {
        let mut response = self.run(database, command).await?;
        let mut documents = Vec::new();
        let mut reservation = memory::budget().empty_reservation();
        for batch in std::iter::once("firstBatch").chain(std::iter::repeat("nextBatch")) {
            let total = reservation.bytes().saturating_add(self.response_bytes);
            reservation
                .resize(total)
                .map_err(|error| CommandError::ConnectionLost(error.to_string().into()))?;
            documents
                .extend(response.get_path(&["cursor", batch]).into_iter().flat_map(Bson::documents).cloned());
            let cursor = response.get_path(&["cursor", "id"]).cloned().unwrap_or(Bson::Long(0));
            if cursor == Bson::Long(0) {
                break;
            }
            let name = response.text(&["cursor", "ns"]);
            let collection = name.split_once('.').map_or(name, |(_, collection)| collection);
            let get_more = doc([("getMore", cursor), ("collection", collection.into())]);
            response = self.run(database, get_more).await?;
        }
        Ok(documents)
    }
}
