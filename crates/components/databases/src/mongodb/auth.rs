//! Authentication (<https://github.com/mongodb/specifications/blob/master/source/auth/auth.md>).

use std::borrow::Cow;

use component::ClassifiedError;
use data_encoding::HEXLOWER;
use md5::{Digest as _, Md5};
use net::scram::{ClientFirst, Hash};

use super::aws;
use super::bson::{Bson, Document, doc};
use super::connection::Connection;
use super::uri::{Mechanism, Uri};

/// The virtual database of users whose credentials are stored outside MongoDB.
const EXTERNAL: &str = "$external";

/// Authenticates with the mechanism and credentials of `uri`, if it has any.
pub async fn authenticate(connection: &mut Connection, uri: &Uri) -> Result<(), ClassifiedError> {
    match uri.mechanism {
        Mechanism::X509 => {
            // The server derives the user from the client certificate.
            let command = doc([("authenticate", 1.into()), ("mechanism", "MONGODB-X509".into())]);
            run(connection, EXTERNAL, command).await.map(drop)
        }
        Mechanism::Aws => {
            let nonce: [u8; 32] = rand::random();
            let mut sasl =
                Sasl::start(connection, EXTERNAL, "MONGODB-AWS", aws::client_first(&nonce)).await?;
            let message = aws::client_final(uri, &nonce, sasl.payload()).await?;
            sasl.step(message).await?;
            sasl.finish().await
        }
        Mechanism::Plain => {
            let message = format!("\0{}\0{}", uri.user, uri.password.expose());
            let sasl = Sasl::start(connection, EXTERNAL, "PLAIN", message.into_bytes()).await?;
            sasl.finish().await
        }
        _ if uri.user.is_empty() => Ok(()),
        Mechanism::ScramSha1 => scram(connection, uri, Hash::Sha1).await,
        Mechanism::ScramSha256 => scram(connection, uri, Hash::Sha256).await,
        Mechanism::Negotiated => {
            let principal = format!("{}.{}", uri.auth_source(), uri.user);
            let hello = doc([("isMaster", 1.into()), ("saslSupportedMechs", principal.as_str().into())]);
            let hello = run(connection, "admin", hello).await?;
            let mechanisms = hello.get("saslSupportedMechs");
            let supports_sha256 =
                matches!(mechanisms, Some(Bson::Array(names)) if names.contains(&"SCRAM-SHA-256".into()));
            scram(connection, uri, if supports_sha256 { Hash::Sha256 } else { Hash::Sha1 }).await
        }
    }
}

async fn run(
    connection: &mut Connection,
    database: &str,
    command: Document,
) -> Result<Document, ClassifiedError> {
    connection.run(database, command).await.map_err(net::classified)
}

async fn scram(connection: &mut Connection, uri: &Uri, hash: Hash) -> Result<(), ClassifiedError> {
    let password = scram_password(hash, &uri.user, uri.password.expose());
    let client_first = ClientFirst::new(hash, &uri.user);
    let message = client_first.message().into_bytes();
    let mut sasl = Sasl::start(connection, uri.auth_source(), hash.mechanism(), message).await?;
    let client_final = client_first.prove(&password, &String::from_utf8_lossy(sasl.payload()))?;
    sasl.step(client_final.message.into_bytes()).await?;
    if sasl.payload() != client_final.expected.as_bytes() {
        return Err("the server signature is invalid".into());
    }
    sasl.finish().await
}

/// Returns the input of SCRAM's key derivation.
fn scram_password(hash: Hash, user: &str, password: &str) -> String {
    if hash == Hash::Sha1 {
        // SCRAM-SHA-1 uses MongoDB's legacy password digest, without SASLprep.
        return HEXLOWER.encode(&Md5::digest(format!("{user}:mongo:{password}")));
    }
    // The server decides whether a password that SASLprep prohibits is valid.
    stringprep::saslprep(password).unwrap_or(Cow::Borrowed(password)).into_owned()
}

/// A SASL exchange in progress.
struct Sasl<'a> {
    connection: &'a mut Connection,
    database: &'a str,
    conversation: Bson,
    /// The server's latest response.
    response: Document,
}

impl<'a> Sasl<'a> {
    async fn start(
        connection: &'a mut Connection,
        database: &'a str,
        mechanism: &str,
        message: Vec<u8>,
    ) -> Result<Self, ClassifiedError> {
        let mut command = doc([
            ("saslStart", 1.into()),
            ("mechanism", mechanism.into()),
            ("payload", Bson::Binary(message)),
        ]);
        if mechanism.starts_with("SCRAM-") {
            command.0.push(("options".to_owned(), doc([("skipEmptyExchange", Bson::Bool(true))]).into()));
        }
        let response = run(connection, database, command).await?;
        let conversation = response.get("conversationId").cloned().unwrap_or(Bson::Int(1));
        Ok(Self { connection, database, conversation, response })
    }

    /// Returns the server's latest message.
    fn payload(&self) -> &[u8] {
        match self.response.get("payload") {
            Some(Bson::Binary(bytes)) => bytes.as_slice(),
            _ => &[],
        }
    }

    async fn step(&mut self, message: Vec<u8>) -> Result<(), ClassifiedError> {
        let command = doc([
            ("saslContinue", 1.into()),
            ("conversationId", self.conversation.clone()),
            ("payload", Bson::Binary(message)),
        ]);
        self.response = run(self.connection, self.database, command).await?;
        Ok(())
    }

    /// Sends the final empty message that servers before 4.4 require.
    async fn finish(mut self) -> Result<(), ClassifiedError> {
        while self.response.get("done") == Some(&Bson::Bool(false)) {
            self.step(Vec::new()).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn applies_saslprep_only_to_sha256() {
        let (raw, prepared) = ("a\u{a0}\u{bd}", "a 1\u{2044}2");
        assert_eq!(scram_password(Hash::Sha256, "u", raw), prepared);
        assert_eq!(scram_password(Hash::Sha256, "u", "a\u{7}"), "a\u{7}");
        assert_ne!(scram_password(Hash::Sha1, "u", raw), scram_password(Hash::Sha1, "u", prepared));
    }
}
