//! Connections to a mock server on a Unix socket.

use std::time::Duration;

use net::{Dialer, TlsConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixListener;
use tokio::time::Instant;

use super::bson::{Bson, Document, doc};
use super::connection::Connection;
use super::uri::Uri;

/// Serves one connection and returns the commands that it received.
async fn serve(listener: UnixListener, is_arbiter: bool, accepts_login: bool) -> Vec<Document> {
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut commands = Vec::new();
    while let Ok(length) = stream.read_u32_le().await {
        let mut request = vec![0; length as usize - 4];
        stream.read_exact(&mut request).await.unwrap();
        let command = Document::decode(&request[17..]).unwrap();
        let is_ok = accepts_login || command.get("isMaster").is_some();
        let body = doc([("ok", Bson::Bool(is_ok)), ("arbiterOnly", Bson::Bool(is_arbiter))]).encode();
        let mut message = Vec::new();
        for field in [body.len() as u32 + 21, 1, 0, 2013, 0] {
            message.extend(field.to_le_bytes());
        }
        message.push(0);
        message.extend(body);
        stream.write_all(&message).await.unwrap();
        commands.push(command);
    }
    commands
}

/// Connects to `uri`, in which `SOCKET` is the mock's address. Returns the connection's `arbiter_auth_error`
/// and the commands that the mock received.
async fn open(
    uri: &str,
    is_arbiter: bool,
    accepts_login: bool,
) -> (Result<Option<String>, String>, Vec<Document>) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("mongodb.sock");
    let server = tokio::spawn(serve(UnixListener::bind(&path).unwrap(), is_arbiter, accepts_login));
    let uri = Uri::parse(&uri.replace("SOCKET", &path.to_str().unwrap().replace('/', "%2F"))).unwrap();
    let dialer = Dialer::new(&TlsConfig::default()).unwrap();
    let deadline = Instant::now() + Duration::from_secs(30);
    let connected = Connection::open(&uri, &dialer, true, deadline).await;
    let result = connected
        .map(|connection| connection.arbiter_auth_error.map(|error| error.message))
        .map_err(|error| error.message);
    let commands = tokio::time::timeout_at(deadline, server).await.unwrap().unwrap();
    (result, commands)
}

#[tokio::test]
async fn x509_authenticates_without_a_user() {
    let (result, commands) = open("mongodb://SOCKET/shop?authMechanism=MONGODB-X509", false, true).await;
    assert_eq!(result, Ok(None));
    assert_eq!(commands[0].number(&["authenticate"]), Some(1.0));
    assert_eq!((commands[0].text(&["mechanism"]), commands[0].text(&["$db"])), ("MONGODB-X509", "$external"));
}

#[tokio::test]
async fn plain_sends_user_and_password() {
    let (result, commands) = open("mongodb://u:p%40@SOCKET/shop?authMechanism=PLAIN", false, true).await;
    assert_eq!(result, Ok(None));
    assert_eq!(commands[0].get("payload"), Some(&Bson::Binary(b"\0u\0p@".to_vec())));
    assert_eq!((commands[0].text(&["mechanism"]), commands[0].text(&["$db"])), ("PLAIN", "$external"));
}

#[tokio::test]
async fn only_an_arbiter_is_usable_after_failed_authentication() {
    let (result, commands) = open("mongodb://u:p@SOCKET/", true, false).await;
    assert!(result.unwrap().unwrap().starts_with("authentication failed"));
    assert!(commands.iter().any(|command| command.get("saslStart").is_some()));
    let (result, _) = open("mongodb://u:p@SOCKET/", false, false).await;
    assert!(result.unwrap_err().starts_with("authentication failed"));
}
