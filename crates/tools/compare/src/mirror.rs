//! Copies pushed data to both agents, because they cannot share a listening port.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join;
use http::request::Parts;
use http::{Request, StatusCode};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};

use crate::decode::{Observation, Protocol};
use crate::time::{Period, UnixNanos};
use crate::transport::{self, text_response};

/// The size of the largest datagram.
const BUFFER_BYTES: usize = 64 << 10;
/// The number of distinct pushed timestamps that are remembered, one per millisecond for over an hour.
/// Beyond it, the number of samples of a pushed series is compared with the tolerance for scraped ones.
const MAX_PUSHED_TIMES: usize = 4 << 20;

/// The timestamps of the samples that the mirrors copied. They identify pushed samples in the agents' output,
/// however a pipeline renames them. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct PushedTimes(Arc<Mutex<HashSet<UnixNanos>>>);

impl PushedTimes {
    /// Adds the timestamps of a remote write or OTLP request. Other and invalid requests have none.
    fn record(&self, head: &Parts, body: &Bytes) {
        let Some(protocol) = Protocol::of(head) else { return };
        let Ok(observations) = protocol.decode(head, body, Period::starting_now()) else { return };

        let mut times = self.0.lock();
        for observation in observations {
            if let Observation::State { time: Some(time), .. } = observation
                && times.len() < MAX_PUSHED_TIMES
            {
                times.insert(time.whole_milliseconds());
            }
        }
    }

    /// Removes and returns the timestamps, in whole milliseconds.
    pub fn take(&self) -> HashSet<UnixNanos> {
        std::mem::take(&mut self.0.lock())
    }
}

/// Sends each HTTP or gRPC request to both agents, and returns the first agent's response.
pub async fn http(listener: TcpListener, [first, second]: [SocketAddr; 2], times: PushedTimes) {
    transport::serve(listener, move |request: Request<Bytes>| {
        let (head, body) = request.into_parts();
        times.record(&head, &body);
        let request = Request::from_parts(head, body);

        async move {
            let (response, _) =
                join(transport::send(first, request.clone()), transport::send(second, request)).await;
            response.unwrap_or_else(|error| text_response(StatusCode::BAD_GATEWAY, format!("{error:#}\n")))
        }
    })
    .await;
}

/// Copies each connection's bytes to both agents. Such protocols, like syslog, have no responses.
pub async fn tcp(listener: TcpListener, agents: [SocketAddr; 2]) {
    process_kit::http::accept(listener, transport::ACCEPT_LIMITS, move |client| async move {
        // Dropping the client's connection reports the failure to it.
        let _ = copy(client, agents).await;
    })
    .await;
}

async fn copy(mut client: TcpStream, [first, second]: [SocketAddr; 2]) -> std::io::Result<()> {
    let (mut first, mut second) = (TcpStream::connect(first).await?, TcpStream::connect(second).await?);
    let mut buffer = vec![0; BUFFER_BYTES];
    while let length @ 1.. = client.read(&mut buffer).await? {
        first.write_all(&buffer[..length]).await?;
        second.write_all(&buffer[..length]).await?;
    }
    Ok(())
}

/// Copies each datagram to both agents.
pub async fn udp(socket: UdpSocket, agents: [SocketAddr; 2]) {
    let mut buffer = vec![0; BUFFER_BYTES];
    while let Ok(length) = socket.recv(&mut buffer).await {
        for agent in agents {
            // A datagram that one agent misses appears in the report.
            let _ = socket.send_to(&buffer[..length], agent).await;
        }
    }
}
