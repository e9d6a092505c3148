//! A client for RESP2, the Redis protocol (<https://redis.io/docs/latest/develop/reference/protocol-spec/>).

use std::fmt::Write as _;
use std::time::Duration;

use futures_util::future::BoxFuture;
use net::Wire;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

/// The maximum size of a bulk string, enough for a list of several hundred thousand clients. Redis itself
/// allows 512 MiB.
const MAX_TEXT: usize = 64 << 20;
const MAX_LIST: usize = 10_000_000;
const MAX_LINE: u64 = 64 << 10;
/// The maximum nesting depth. Module replies are nested, but not this deeply.
const MAX_DEPTH: usize = 16;

/// A reply from the server.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    Nothing,
    Number(i64),
    Text(String),
    List(Vec<Reply>),
}

/// The reason why a command failed.
#[derive(Clone, Debug)]
pub enum Failure {
    /// The server returned an error. The connection remains usable.
    Refused(String),
    /// The connection is no longer usable.
    Broken(String),
}

impl Failure {
    pub fn text(self) -> String {
        match self {
            Self::Refused(text) | Self::Broken(text) => text,
        }
    }
}

impl Reply {
    pub fn text(&self) -> String {
        match self {
            Self::Text(text) => text.clone(),
            Self::Number(number) => number.to_string(),
            Self::Nothing | Self::List(_) => String::new(),
        }
    }

    /// Returns the reply as a number, parsing it if it is a string.
    pub fn number(&self) -> Option<f64> {
        match self {
            Self::Number(number) => Some(*number as f64),
            Self::Text(text) => text.parse().ok(),
            Self::Nothing | Self::List(_) => None,
        }
    }

    pub fn list(&self) -> &[Reply] {
        if let Self::List(list) = self { list } else { &[] }
    }

    /// Iterates over a list of alternating names and values.
    pub fn pairs(&self) -> impl Iterator<Item = (String, &Reply)> {
        self.list().chunks_exact(2).map(|pair| (pair[0].text(), &pair[1]))
    }

    /// Looks up a value in a list of alternating names and values.
    pub fn get(&self, name: &str) -> Option<&Reply> {
        self.pairs().find(|(found, _)| found == name).map(|(_, value)| value)
    }
}

/// A connection to a server.
pub struct Connection {
    io: BufReader<Wire>,
    /// The timeout of each write and each reply.
    limit: Duration,
}

impl Connection {
    pub fn new(wire: Wire, limit: Duration) -> Self {
        Self { io: BufReader::with_capacity(16 << 10, wire), limit }
    }

    /// Runs one command.
    ///
    /// # Errors
    ///
    /// See [`Failure`].
    pub async fn ask(&mut self, words: &[&str]) -> Result<Reply, Failure> {
        self.send(std::iter::once(words)).await?;
        self.answer().await
    }

    /// Runs commands in a pipeline.
    ///
    /// # Errors
    ///
    /// Fails if the connection breaks. Errors from the server are returned per command.
    pub async fn ask_all(&mut self, questions: &[Vec<&str>]) -> Result<Vec<Result<Reply, String>>, Failure> {
        /// The pipeline depth, which limits the memory that the server needs for pending replies.
        const AT_ONCE: usize = 500;
        let mut answers = Vec::with_capacity(questions.len());
        for part in questions.chunks(AT_ONCE) {
            self.send(part.iter().map(Vec::as_slice)).await?;
            for _ in part {
                match self.answer().await {
                    Ok(reply) => answers.push(Ok(reply)),
                    Err(Failure::Refused(why)) => answers.push(Err(why)),
                    Err(broken) => return Err(broken),
                }
            }
        }
        Ok(answers)
    }

    async fn send<'a>(&mut self, questions: impl Iterator<Item = &'a [&'a str]>) -> Result<(), Failure> {
        let mut text = String::new();
        for words in questions {
            let _ = write!(text, "*{}\r\n", words.len());
            for word in words {
                let _ = write!(text, "${}\r\n{word}\r\n", word.len());
            }
        }
        let sent = tokio::time::timeout(self.limit, self.io.get_mut().write_all(text.as_bytes())).await;
        sent.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()))
            .map_err(|error| Failure::Broken(error.to_string()))
    }

    async fn answer(&mut self) -> Result<Reply, Failure> {
        let limit = self.limit;
        let read = tokio::time::timeout(limit, read(&mut self.io, 0)).await;
        match read.unwrap_or_else(|_| Err(format!("no reply within {limit:?}"))) {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(refusal)) => Err(Failure::Refused(refusal)),
            Err(error) => Err(Failure::Broken(error)),
        }
    }
}

/// Reads a reply. The outer error is a connection failure, and the inner error is an error reply.
fn read(io: &mut BufReader<Wire>, depth: usize) -> BoxFuture<'_, Result<Result<Reply, String>, String>> {
    Box::pin(async move {
        let mut line = Vec::new();
        (&mut *io).take(MAX_LINE).read_until(b'\n', &mut line).await.map_err(|error| error.to_string())?;
        let line = String::from_utf8_lossy(&line);
        let Some(line) = line.strip_suffix("\r\n") else {
            return Err(if line.is_empty() {
                "the server closed the connection"
            } else {
                "unterminated reply; the server may not be Redis"
            }
            .into());
        };
        let strange =
            || format!("invalid Redis protocol data: {:?}", line.chars().take(40).collect::<String>());
        let kind = line.chars().next().ok_or_else(strange)?;
        let rest = line.get(1..).ok_or_else(strange)?;
        let number = || rest.parse::<i64>().map_err(|_| strange());
        Ok(Ok(match kind {
            '+' => Reply::Text(rest.to_owned()),
            '-' => return Ok(Err(rest.to_owned())),
            ':' => Reply::Number(number()?),
            '$' | '*' if number()? < 0 => Reply::Nothing,
            '$' => {
                let length = bounded(number()?, MAX_TEXT)?;
                let mut text = vec![0; length + 2];
                io.read_exact(&mut text).await.map_err(|error| error.to_string())?;
                text.truncate(length);
                Reply::Text(
                    String::from_utf8(text)
                        .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()),
                )
            }
            '*' if depth < MAX_DEPTH => {
                let length = bounded(number()?, MAX_LIST)?;
                let mut list = Vec::with_capacity(length.min(1024));
                for _ in 0..length {
                    list.push(read(io, depth + 1).await?.unwrap_or_else(Reply::Text));
                }
                Reply::List(list)
            }
            _ => return Err(strange()),
        }))
    })
}

fn bounded(length: i64, limit: usize) -> Result<usize, String> {
    let length = usize::try_from(length).unwrap_or(usize::MAX);
    if length > limit {
        Err(format!("a reply has {length} elements or bytes, more than the limit of {limit}"))
    } else {
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn answers(text: &'static str) -> Vec<Result<Reply, String>> {
        let (ours, mut theirs) = tokio::io::duplex(1 << 16);
        theirs.write_all(text.as_bytes()).await.unwrap();
        theirs.shutdown().await.unwrap();
        let mut connection = Connection::new(Box::new(ours), Duration::from_secs(60));
        let mut answers = Vec::new();
        loop {
            match connection.answer().await {
                Ok(reply) => answers.push(Ok(reply)),
                Err(Failure::Refused(why)) => answers.push(Err(why)),
                Err(Failure::Broken(why)) => {
                    answers.push(Err(why));
                    return answers;
                }
            }
        }
    }

    #[tokio::test]
    async fn all_reply_types_are_parsed() {
        let text = |text: &str| Reply::Text(text.to_owned());
        let read = answers("+OK\r\n-ERR no\r\n:-3\r\n$2\r\na\n\r\n$-1\r\n*2\r\n*1\r\n:1\r\n-x\r\n").await;
        assert_eq!(
            read,
            [
                Ok(text("OK")),
                Err("ERR no".to_owned()),
                Ok(Reply::Number(-3)),
                Ok(text("a\n")),
                Ok(Reply::Nothing),
                Ok(Reply::List(vec![Reply::List(vec![Reply::Number(1)]), text("x")])),
                Err("the server closed the connection".to_owned()),
            ]
        );
    }

    #[tokio::test]
    async fn invalid_protocol_data_fails_immediately() {
        assert!(answers("HTTP/1.1 400 Bad Request\r\n").await[0].as_ref().unwrap_err().contains("HTTP/1.1"));
        assert!(answers("$99999999999\r\n").await[0].as_ref().unwrap_err().contains("more than"));
        assert!(answers("\u{e4}\r\n").await[0].is_err());
    }
}
