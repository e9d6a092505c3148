//! Copies pushed data to both agents, because they cannot share a listening port.

use std::net::SocketAddr;

use bytes::Bytes;
use futures_util::future::join;
use http::{Request, StatusCode};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};

use crate::transport::{self, text_response};

/// The size of the largest datagram.
const BUFFER_BYTES: usize = 64 << 10;

/// Sends each HTTP or gRPC request to both agents, and returns the first agent's response.
pub async fn http(listener: TcpListener, [first, second]: [SocketAddr; 2]) {
    transport::serve(listener, move |request: Request<Bytes>| async move {
        let (response, _) =
            join(transport::send(first, request.clone()), transport::send(second, request)).await;
        response.unwrap_or_else(|error| text_response(StatusCode::BAD_GATEWAY, format!("{error:#}\n")))
    })
    .await;
}

/// Copies each connection's bytes to both agents. Such protocols, like syslog, have no responses.
pub async fn tcp(listener: TcpListener, agents: [SocketAddr; 2]) {
    transport::accept(listener, move |client| async move {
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
