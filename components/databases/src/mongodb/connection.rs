//! A minimal client that sends commands to MongoDB 3.6 and later
//! (<https://www.mongodb.com/docs/manual/reference/mongodb-wire-protocol/>).

use std::fmt::Write as _;

use md5::{Digest as _, Md5};
use net::scram::{ClientFirst, Hash};
use net::{BoxedStream, Dialer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;

use super::bson::{Bson, Document, doc};
use super::uri::Uri;

/// The opcode of `OP_MSG`.
const OP_MSG: u32 = 2013;
/// The maximum size of a server message (`maxMessageSizeBytes`).
const MAX_MESSAGE: usize = 48_000_000;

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
    ConnectionLost(String),
}

/// An authenticated connection.
pub struct Connection {
    stream: BoxedStream,
    request_id: u32,
}

impl Connection {
    /// Connects to the first reachable host, and then to its primary unless `direct` is set.
    pub async fn open(uri: &Uri, dialer: &Dialer, direct: bool, deadline: Instant) -> Result<Self, String> {
        let resolved;
        let uri = if uri.is_srv {
            resolved = super::srv::resolve_seed_list(uri).await?;
            &resolved
        } else {
            uri
        };
        let mut failures = Vec::new();
        for (index, (host, port)) in uri.hosts.iter().enumerate() {
            // Divide the remaining time, so that an unresponsive host leaves time for the others.
            let host_timeout =
                deadline.saturating_duration_since(Instant::now()) / (uri.hosts.len() - index) as u32;
            match Self::connect(uri, dialer, host, *port, Instant::now() + host_timeout).await {
                Ok(mut connection) if direct => {
                    return connection.authenticate(uri).await.map(|()| connection);
                }
                Ok(mut connection) => {
                    let hello = connection.run("admin", doc([("isMaster", 1.into())])).await;
                    let hello = hello.map_err(|error| error.to_string())?;
                    let (current, primary) = (hello.text(&["me"]), hello.text(&["primary"]));
                    if current != primary
                        && let Some((host, port)) = super::uri::host(primary)
                    {
                        connection = Self::connect(uri, dialer, &host, port, deadline).await?;
                    }
                    return connection.authenticate(uri).await.map(|()| connection);
                }
                Err(error) => failures.push(error),
            }
        }
        Err(failures.join("; "))
    }

    async fn connect(
        uri: &Uri,
        dialer: &Dialer,
        host: &str,
        port: u16,
        deadline: Instant,
    ) -> Result<Self, String> {
        let mut stream = dialer.connect(host, port, deadline).await.map_err(|error| error.to_string())?;
        if uri.tls.is_some() {
            let tls_result = dialer.start_tls(stream, host, &[], deadline).await;
            stream = tls_result.map_err(|error| error.to_string())?.0;
        }
        Ok(Self { stream, request_id: 0 })
    }

    /// Runs a command and returns its response.
    pub async fn run(&mut self, database: &str, mut command: Document) -> Result<Document, CommandError> {
        command.0.push(("$db".to_owned(), database.into()));
        // This preference lets a secondary execute the command too.
        let preference = doc([("mode", "primaryPreferred".into())]);
        command.0.push(("$readPreference".to_owned(), preference.into()));
        let connection_lost = |error: std::io::Error| CommandError::ConnectionLost(error.to_string());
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
                "the peer is not a MongoDB server, or its response is too large".to_owned(),
            ));
        }
        let mut response = vec![0; length - 4];
        self.stream.read_exact(&mut response).await.map_err(connection_lost)?;
        // Skip the three remaining header fields, the flags and the section kind.
        let response = Document::decode(&response[17..])
            .map_err(|error| CommandError::ConnectionLost(error.to_owned()))?;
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
        for batch in std::iter::once("firstBatch").chain(std::iter::repeat("nextBatch")) {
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

    /// Authenticates with SCRAM
    /// (<https://github.com/mongodb/specifications/blob/master/source/auth/auth.md>).
    async fn authenticate(&mut self, uri: &Uri) -> Result<(), String> {
        if uri.user.is_empty() {
            return Ok(());
        }
        let auth_error = |failure: CommandError| format!("authentication failed: {failure}");
        let hash = match uri.mechanism.as_deref() {
            Some("SCRAM-SHA-1") => Hash::Sha1,
            Some(_) => Hash::Sha256,
            None => {
                let principal = format!("{}.{}", uri.auth_source(), uri.user);
                let hello = doc([("isMaster", 1.into()), ("saslSupportedMechs", principal.as_str().into())]);
                let hello = self.run("admin", hello).await.map_err(auth_error)?;
                let mechanisms = hello.get("saslSupportedMechs");
                let supports_sha256 =
                    matches!(mechanisms, Some(Bson::Array(names)) if names.contains(&"SCRAM-SHA-256".into()));
                if supports_sha256 { Hash::Sha256 } else { Hash::Sha1 }
            }
        };
        let password = match hash {
            // SCRAM-SHA-1 uses MongoDB's legacy password digest.
            Hash::Sha1 => {
                let digest = Md5::digest(format!("{}:mongo:{}", uri.user, uri.password.expose()));
                digest.iter().fold(String::new(), |mut hex, byte| {
                    let _ = write!(hex, "{byte:02x}");
                    hex
                })
            }
            _ => uri.password.expose().to_owned(),
        };
        let client_first = ClientFirst::new(hash, &uri.user);
        let sasl_start = doc([
            ("saslStart", 1.into()),
            ("mechanism", hash.mechanism().into()),
            ("payload", Bson::Binary(client_first.message().into_bytes())),
            ("options", doc([("skipEmptyExchange", Bson::Bool(true))]).into()),
        ]);
        let response = self.run(uri.auth_source(), sasl_start).await.map_err(auth_error)?;
        let client_final = client_first
            .prove(&password, &payload(&response))
            .map_err(|error| format!("authentication failed: {error}"))?;
        let sasl_continue = |payload: String| {
            let conversation = response.get("conversationId").cloned().unwrap_or(Bson::Int(1));
            let payload = Bson::Binary(payload.into_bytes());
            doc([("saslContinue", 1.into()), ("conversationId", conversation), ("payload", payload)])
        };
        let mut last_response =
            self.run(uri.auth_source(), sasl_continue(client_final.message)).await.map_err(auth_error)?;
        if payload(&last_response) != client_final.expected {
            return Err("authentication failed: the server signature is invalid".to_owned());
        }
        // Servers before 4.4 require a final empty message.
        while last_response.get("done") == Some(&Bson::Bool(false)) {
            last_response =
                self.run(uri.auth_source(), sasl_continue(String::new())).await.map_err(auth_error)?;
        }
        Ok(())
    }
}

fn payload(response: &Document) -> String {
    match response.get("payload") {
        Some(Bson::Binary(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
        _ => String::new(),
    }
}
