//! The clients of sources that listen.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpStream, UdpSocket};

use super::{Peer, Reply};
use crate::sources::driver::{Body, Endpoint};

/// Writes the items of each call to a new connection.
#[derive(Default)]
pub(super) struct TcpSender {
    /// Stays open, because closing it would complete a held record.
    connection: Option<TcpStream>,
}

impl Peer for TcpSender {
    fn send(&mut self, items: &[&[u8]], listen_address: &str) -> io::Result<Reply> {
        self.connection.insert(TcpStream::connect(listen_address)?).write_all(&items.concat())?;
        Ok(Reply::Final)
    }
}

/// Sends each item as a datagram.
pub(super) struct UdpSender;

impl Peer for UdpSender {
    fn send(&mut self, items: &[&[u8]], listen_address: &str) -> io::Result<Reply> {
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        for item in items {
            socket.send_to(item, listen_address)?;
        }
        Ok(Reply::Final)
    }
}

/// Posts items to an endpoint.
pub(super) struct HttpSender(pub Endpoint);

impl Peer for HttpSender {
    fn send(&mut self, items: &[&[u8]], listen_address: &str) -> io::Result<Reply> {
        let bodies = match self.0.body {
            Body::Concatenated => vec![items.concat()],
            Body::Snappy => vec![snap::raw::Encoder::new().compress_vec(&items.concat())?],
            Body::Json(document) => {
                let envelope: Vec<&[u8]> = document.split("$ITEMS").map(str::as_bytes).collect();
                vec![envelope.join(items.join(&b',').as_slice())]
            }
            Body::OneItem => items.iter().map(|item| item.to_vec()).collect(),
        };

        for body in bodies {
            if matches!(self.post(listen_address, &body)?, 429 | 500..) {
                return Ok(Reply::Retry);
            }
        }
        Ok(Reply::Final)
    }
}

impl HttpSender {
    /// Returns the status of the response.
    fn post(&self, address: &str, body: &[u8]) -> io::Result<u16> {
        let Endpoint { path, content_type, .. } = self.0;
        let encoding = if self.0.body == Body::Snappy { "content-encoding: snappy\r\n" } else { "" };
        let head = format!(
            "POST {path} HTTP/1.1\r\nhost: {address}\r\ncontent-type: {content_type}\r\n{encoding}\
             content-length: {}\r\n\r\n",
            body.len()
        );

        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(testkit::TEST_TIMEOUT))?;
        stream.write_all(&[head.as_bytes(), body].concat())?;

        let mut status_line = String::new();
        BufReader::new(stream).read_line(&mut status_line)?;
        let status = status_line.split(' ').nth(1).and_then(|status| status.parse().ok());
        status.ok_or_else(|| io::Error::other(format!("invalid status line {status_line:?}")))
    }
}
