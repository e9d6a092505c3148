//! A client for RESP2, the Redis protocol (<https://redis.io/docs/latest/develop/reference/protocol-spec/>).

use std::fmt::Write as _;
use std::time::Duration;

use component::{ClassifiedError, ErrorKind};
use futures_util::future::BoxFuture;
use memory::Reservation;
use net::BoxedStream;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

/// The maximum size of a bulk string, enough for a list of several hundred thousand clients. Redis itself
/// allows 512 MiB.
const MAX_BULK_STRING_BYTES: usize = 64 << 20;
const MAX_ARRAY_LEN: usize = 10_000_000;
const MAX_LINE: u64 = 64 << 10;
/// The maximum nesting depth. Module replies are nested, but not this deeply.
const MAX_DEPTH: usize = 16;

/// A reply from the server.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    Nil,
    Number(i64),
    Text(String),
    List(Vec<Reply>),
}

/// The reason why a command failed.
#[derive(Clone, Debug)]
pub enum CommandError {
    /// The server returned an error. The connection remains usable.
    Rejected(String),
    /// The connection is no longer usable.
    Connection(ClassifiedError),
}

impl CommandError {
    pub fn into_error(self) -> ClassifiedError {
        match self {
            Self::Rejected(text) => text.into(),
            Self::Connection(error) => error,
        }
    }
}

impl Reply {
    pub fn text(&self) -> String {
        match self {
            Self::Text(text) => text.clone(),
            Self::Number(number) => number.to_string(),
            Self::Nil | Self::List(_) => String::new(),
        }
    }

    /// Returns the reply as a number, parsing it if it is a string.
    pub fn number(&self) -> Option<f64> {
        match self {
            Self::Number(number) => Some(*number as f64),
            Self::Text(text) => text.parse().ok(),
            Self::Nil | Self::List(_) => None,
        }
    }

    pub fn list(&self) -> &[Reply] {
        if let Self::List(list) = self { list } else { &[] }
    }

    /// Iterates over a list of alternating names and values.
    pub fn pairs(&self) -> impl Iterator<Item = (String, &Reply)> {
        self.list().as_chunks::<2>().0.iter().map(|pair| (pair[0].text(), &pair[1]))
    }

    /// Looks up a value in a list of alternating names and values.
    pub fn get(&self, name: &str) -> Option<&Reply> {
        self.pairs().find(|(key, _)| key == name).map(|(_, value)| value)
    }
}

/// A connection to a server.
pub struct Connection {
    io: BufReader<BoxedStream>,
    /// The timeout of each write and each reply.
    timeout: Duration,
}

impl Connection {
    pub fn new(stream: BoxedStream, timeout: Duration) -> Self {
        Self { io: BufReader::with_capacity(16 << 10, stream), timeout }
    }

    /// Runs one command.
    ///
    /// # Errors
    ///
    /// See [`CommandError`].
    pub async fn command(&mut self, args: &[&str]) -> Result<Reply, CommandError> {
        self.send(std::iter::once(args)).await?;
        self.read_reply(&mut memory::budget().empty_reservation()).await
    }

    /// Runs commands in a pipeline.
    ///
    /// # Errors
    ///
    /// Fails if the connection breaks. Errors from the server are returned per command.
    pub async fn run_pipeline(
        &mut self,
        commands: &[Vec<&str>],
    ) -> Result<Vec<Result<Reply, String>>, CommandError> {
        /// The pipeline depth, which limits the memory that the server needs for pending replies.
        const PIPELINE_DEPTH: usize = 500;
        let mut replies = Vec::with_capacity(commands.len());
        let mut reservation = memory::budget().empty_reservation();
        for batch in commands.chunks(PIPELINE_DEPTH) {
            self.send(batch.iter().map(Vec::as_slice)).await?;
            for _ in batch {
                match self.read_reply(&mut reservation).await {
                    Ok(reply) => replies.push(Ok(reply)),
                    Err(CommandError::Rejected(reason)) => replies.push(Err(reason)),
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(replies)
    }

    async fn send<'a>(&mut self, commands: impl Iterator<Item = &'a [&'a str]>) -> Result<(), CommandError> {
        let mut text = String::new();
        for args in commands {
            let _ = write!(text, "*{}\r\n", args.len());
            for arg in args {
                let _ = write!(text, "${}\r\n{arg}\r\n", arg.len());
            }
        }
        let sent = tokio::time::timeout(self.timeout, self.io.get_mut().write_all(text.as_bytes())).await;
        sent.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()))
            .map_err(|error| CommandError::Connection(net::classified(error)))
    }

    async fn read_reply(&mut self, reservation: &mut Reservation) -> Result<Reply, CommandError> {
        let timeout = self.timeout;
        let read = tokio::time::timeout(timeout, read(&mut self.io, 0, reservation)).await;
        match read.unwrap_or_else(|_| Err(ErrorKind::Timeout.error(format!("no reply within {timeout:?}")))) {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(rejection)) => Err(CommandError::Rejected(rejection)),
            Err(error) => Err(CommandError::Connection(error)),
        }
    }
}

/// Reads a reply. The outer error is a connection failure, and the inner error is an error reply.
fn read<'a>(
    io: &'a mut BufReader<BoxedStream>,
    depth: usize,
    reservation: &'a mut Reservation,
) -> BoxFuture<'a, Result<Result<Reply, String>, ClassifiedError>> {
    Box::pin(async move {
        let mut line = Vec::new();
        (&mut *io).take(MAX_LINE).read_until(b'\n', &mut line).await.map_err(net::classified)?;
        let line = String::from_utf8_lossy(&line);
        let Some(line) = line.strip_suffix("\r\n") else {
            return Err(if line.is_empty() {
                "the server closed the connection"
            } else {
                "unterminated reply; the server may not be Redis"
            }
            .into());
        };
        reserve(reservation, size_of::<Reply>() + line.len())?;
        let protocol_error =
            || format!("invalid Redis protocol data: {:?}", line.chars().take(40).collect::<String>());
        let kind = line.chars().next().ok_or_else(protocol_error)?;
        let rest = line.get(1..).ok_or_else(protocol_error)?;
        let number = || rest.parse::<i64>().map_err(|_| protocol_error());
        Ok(Ok(match kind {
            '+' => Reply::Text(rest.to_owned()),
            '-' => return Ok(Err(rest.to_owned())),
            ':' => Reply::Number(number()?),
            '$' | '*' if number()? < 0 => Reply::Nil,
            '$' => {
                let length = check_length(number()?, MAX_BULK_STRING_BYTES)?;
                reserve(reservation, length)?;
                let mut text = vec![0; length + 2];
                io.read_exact(&mut text).await.map_err(net::classified)?;
                text.truncate(length);
                Reply::Text(
                    String::from_utf8(text)
                        .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()),
                )
            }
            '*' if depth < MAX_DEPTH => {
                let length = check_length(number()?, MAX_ARRAY_LEN)?;
                let mut list = Vec::with_capacity(length.min(1024));
                for _ in 0..length {
                    list.push(read(io, depth + 1, reservation).await?.unwrap_or_else(Reply::Text));
                }
                Reply::List(list)
            }
            _ => return Err(protocol_error().into()),
        }))
    })
}

/// Reserves `bytes` for a part of a reply, and as much again for the copy that parsing makes.
fn reserve(reservation: &mut Reservation, bytes: usize) -> Result<(), String> {
    let total = reservation.bytes().saturating_add(2 * bytes);
    reservation.resize(total).map_err(|error| error.to_string())
}

fn check_length(length: i64, limit: usize) -> Result<usize, String> {
    let length = usize::try_from(length).unwrap_or(usize::MAX);
    if length > limit {
        Err(format!("a reply has {length} elements or bytes, more than the limit of {limit}"))
    } else {
        Ok(length)
    }
}

/// Fuzzing entry point for Redis replies.
pub fn fuzz(data: &[u8]) {
    let stream: BoxedStream = Box::new(std::io::Cursor::new(data.to_vec()));
    let mut io = BufReader::new(stream);
    drop(futures_util::FutureExt::now_or_never(read(&mut io, 0, &mut memory::budget().empty_reservation())));
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn replies(text: &'static str) -> Vec<Result<Reply, String>> {
        let (client, mut server) = tokio::io::duplex(1 << 16);
        server.write_all(text.as_bytes()).await.unwrap();
        server.shutdown().await.unwrap();
        let mut connection = Connection::new(Box::new(client), Duration::from_secs(60));
        let mut replies = Vec::new();
        loop {
            match connection.read_reply(&mut memory::budget().empty_reservation()).await {
                Ok(reply) => replies.push(Ok(reply)),
                Err(CommandError::Rejected(reason)) => replies.push(Err(reason)),
                Err(CommandError::Connection(reason)) => {
                    replies.push(Err(reason.message));
                    return replies;
                }
            }
        }
    }

    #[tokio::test]
    async fn all_reply_types_are_parsed() {
        let text = |text: &str| Reply::Text(text.to_owned());
        let read = replies("+OK\r\n-ERR no\r\n:-3\r\n$2\r\na\n\r\n$-1\r\n*2\r\n*1\r\n:1\r\n-x\r\n").await;
        assert_eq!(
            read,
            [
                Ok(text("OK")),
                Err("ERR no".to_owned()),
                Ok(Reply::Number(-3)),
                Ok(text("a\n")),
                Ok(Reply::Nil),
                Ok(Reply::List(vec![Reply::List(vec![Reply::Number(1)]), text("x")])),
                Err("the server closed the connection".to_owned()),
            ]
        );
    }

    #[tokio::test]
    async fn invalid_protocol_data_fails_immediately() {
        assert!(replies("HTTP/1.1 400 Bad Request\r\n").await[0].as_ref().unwrap_err().contains("HTTP/1.1"));
        assert!(replies("$99999999999\r\n").await[0].as_ref().unwrap_err().contains("more than"));
        assert!(replies("\u{e4}\r\n").await[0].is_err());
    }

    #[tokio::test]
    async fn reply_beyond_the_memory_budget_is_rejected() {
        static BUDGET: memory::Budget = memory::Budget::new(10_000);
        let stream: BoxedStream = Box::new(std::io::Cursor::new(b"$5000\r\n".to_vec()));
        let error = read(&mut BufReader::new(stream), 0, &mut BUDGET.empty_reservation()).await.unwrap_err();
        assert!(error.message.contains("--memory.limit"), "{error}");
    }
}
