//! A minimal client that sends commands to MongoDB 3.6 and later
//! (<https://www.mongodb.com/docs/manual/reference/mongodb-wire-protocol/>).

use std::fmt::Write as _;

use md5::{Digest as _, Md5};
use net::scram::{Begun, Hash};
use net::{Dialer, Wire};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;

use super::bson::{Bson, Document, doc};
use super::uri::Uri;

/// The opcode of `OP_MSG`.
const MESSAGE: u32 = 2013;
/// The maximum size of a server message (`maxMessageSizeBytes`).
const MAX_MESSAGE: usize = 48_000_000;

/// The reason why a command failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Failure {
    /// The server rejected the command.
    #[error("{text}")]
    Refused {
        /// MongoDB's error code.
        code: i32,
        /// The server's error message.
        text: String,
    },
    /// The connection is no longer usable.
    #[error("{0}")]
    Lost(String),
}

/// An authenticated connection.
pub struct Connection {
    wire: Wire,
    number: u32,
}

impl Connection {
    /// Connects to the first reachable host, and then to its primary unless `direct` is set.
    pub async fn open(uri: &Uri, dialer: &Dialer, direct: bool, deadline: Instant) -> Result<Self, String> {
        let found;
        let uri = if uri.is_in_dns {
            found = super::srv::resolved(uri).await?;
            &found
        } else {
            uri
        };
        let mut failures = Vec::new();
        for (at, (host, port)) in uri.hosts.iter().enumerate() {
            // Divide the remaining time, so that an unresponsive host leaves time for the others.
            let left = deadline.saturating_duration_since(Instant::now()) / (uri.hosts.len() - at) as u32;
            match Self::to(uri, dialer, host, *port, Instant::now() + left).await {
                Ok(mut connection) if direct => {
                    return connection.log_in(uri).await.map(|()| connection);
                }
                Ok(mut connection) => {
                    let hello = connection.run("admin", doc([("isMaster", 1.into())])).await;
                    let hello = hello.map_err(|error| error.to_string())?;
                    let (own, primary) = (hello.text(&["me"]), hello.text(&["primary"]));
                    if own != primary
                        && let Some((host, port)) = super::uri::host(primary)
                    {
                        connection = Self::to(uri, dialer, &host, port, deadline).await?;
                    }
                    return connection.log_in(uri).await.map(|()| connection);
                }
                Err(error) => failures.push(error),
            }
        }
        Err(failures.join("; "))
    }

    async fn to(
        uri: &Uri,
        dialer: &Dialer,
        host: &str,
        port: u16,
        deadline: Instant,
    ) -> Result<Self, String> {
        let mut wire = dialer.connect(host, port, deadline).await.map_err(|error| error.to_string())?;
        if uri.tls.is_some() {
            let secured = dialer.secure(wire, host, &[], deadline).await;
            wire = secured.map_err(|error| error.to_string())?.0;
        }
        Ok(Self { wire, number: 0 })
    }

    /// Runs a command and returns its response.
    pub async fn run(&mut self, database: &str, mut command: Document) -> Result<Document, Failure> {
        command.0.push(("$db".to_owned(), database.into()));
        // This preference lets a secondary execute the command too.
        let preference = doc([("mode", "primaryPreferred".into())]);
        command.0.push(("$readPreference".to_owned(), preference.into()));
        let lost = |error: std::io::Error| Failure::Lost(error.to_string());
        let body = command.bytes();
        self.number += 1;
        let mut message = Vec::with_capacity(body.len() + 21);
        // The header and the flags, followed by one section with a document.
        for number in [body.len() as u32 + 21, self.number, 0, MESSAGE, 0] {
            message.extend(number.to_le_bytes());
        }
        message.push(0);
        message.extend(body);
        self.wire.write_all(&message).await.map_err(lost)?;
        let length = self.wire.read_u32_le().await.map_err(lost)? as usize;
        if !(25..=MAX_MESSAGE).contains(&length) {
            return Err(Failure::Lost(
                "the peer is not a MongoDB server, or its response is too large".to_owned(),
            ));
        }
        let mut answer = vec![0; length - 4];
        self.wire.read_exact(&mut answer).await.map_err(lost)?;
        // Skip the three remaining header fields, the flags and the section kind.
        let answer = Document::read(&answer[17..]).map_err(|error| Failure::Lost(error.to_owned()))?;
        if answer.number(&["ok"]) == Some(1.0) {
            return Ok(answer);
        }
        let code = answer.number(&["code"]).unwrap_or_default() as i32;
        Err(Failure::Refused { code, text: answer.text(&["errmsg"]).to_owned() })
    }

    /// Runs a command that returns a cursor, and fetches all of its documents.
    pub async fn all(&mut self, database: &str, command: Document) -> Result<Vec<Document>, Failure> {
        let mut answer = self.run(database, command).await?;
        let mut found = Vec::new();
        for batch in std::iter::once("firstBatch").chain(std::iter::repeat("nextBatch")) {
            found.extend(answer.at(&["cursor", batch]).into_iter().flat_map(Bson::documents).cloned());
            let cursor = answer.at(&["cursor", "id"]).cloned().unwrap_or(Bson::Long(0));
            if cursor == Bson::Long(0) {
                break;
            }
            let name = answer.text(&["cursor", "ns"]);
            let collection = name.split_once('.').map_or(name, |(_, collection)| collection);
            let more = doc([("getMore", cursor), ("collection", collection.into())]);
            answer = self.run(database, more).await?;
        }
        Ok(found)
    }

    /// Authenticates with SCRAM
    /// (<https://github.com/mongodb/specifications/blob/master/source/auth/auth.md>).
    async fn log_in(&mut self, uri: &Uri) -> Result<(), String> {
        if uri.user.is_empty() {
            return Ok(());
        }
        let text = |failure: Failure| format!("authentication failed: {failure}");
        let hash = match uri.mechanism.as_deref() {
            Some("SCRAM-SHA-1") => Hash::Sha1,
            Some(_) => Hash::Sha256,
            None => {
                let who = format!("{}.{}", uri.auth_source(), uri.user);
                let hello = doc([("isMaster", 1.into()), ("saslSupportedMechs", who.as_str().into())]);
                let hello = self.run("admin", hello).await.map_err(text)?;
                let known = hello.get("saslSupportedMechs");
                let is_new = matches!(known, Some(Bson::Array(all)) if all.contains(&"SCRAM-SHA-256".into()));
                if is_new { Hash::Sha256 } else { Hash::Sha1 }
            }
        };
        let password = match hash {
            // SCRAM-SHA-1 uses MongoDB's legacy password digest.
            Hash::Sha1 => {
                let digest = Md5::digest(format!("{}:mongo:{}", uri.user, uri.password.expose()));
                digest.iter().fold(String::new(), |mut text, byte| {
                    let _ = write!(text, "{byte:02x}");
                    text
                })
            }
            _ => uri.password.expose().to_owned(),
        };
        let begun = Begun::new(hash, &uri.user);
        let first = doc([
            ("saslStart", 1.into()),
            ("mechanism", hash.mechanism().into()),
            ("payload", Bson::Binary(begun.message().into_bytes())),
            ("options", doc([("skipEmptyExchange", Bson::Bool(true))]).into()),
        ]);
        let answer = self.run(uri.auth_source(), first).await.map_err(text)?;
        let proven = begun
            .prove(&password, &payload(&answer))
            .map_err(|error| format!("authentication failed: {error}"))?;
        let next = |payload: String| {
            let conversation = answer.get("conversationId").cloned().unwrap_or(Bson::Int(1));
            let payload = Bson::Binary(payload.into_bytes());
            doc([("saslContinue", 1.into()), ("conversationId", conversation), ("payload", payload)])
        };
        let mut last = self.run(uri.auth_source(), next(proven.message)).await.map_err(text)?;
        if payload(&last) != proven.expected {
            return Err("authentication failed: the server signature is invalid".to_owned());
        }
        // Servers before 4.4 require a final empty message.
        while last.get("done") == Some(&Bson::Bool(false)) {
            last = self.run(uri.auth_source(), next(String::new())).await.map_err(text)?;
        }
        Ok(())
    }
}

fn payload(answer: &Document) -> String {
    match answer.get("payload") {
        Some(Bson::Binary(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
        _ => String::new(),
    }
}
