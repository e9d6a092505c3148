//! The TCP and UDP listeners.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use model::Throttle;
use net::server::{Acceptor, AdmittedStream, TlsSource, Traffic, canonical, listen};
use push_source::DatagramSocket;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use super::arguments::{Listener, Protocol};
use super::framing;
use super::intake::Intake;
use crate::source::remote::Batch;

/// The maximum number of concurrent connections, as in `net::server`.
const MAX_CONNECTIONS: usize = 16_384;
/// Bytes that are read at a time.
const READ_BYTES: usize = 64 << 10;
/// The TLS handshake timeout.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// A running listener. Dropping it stops the listener.
pub(super) struct RunningListener {
    pub listener: Listener,
    pub address: SocketAddr,
    task: JoinHandle<()>,
}

impl Drop for RunningListener {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl RunningListener {
    pub fn start(listener: &Listener, intake: &Arc<Intake>) -> Result<Self, String> {
        let failed = |error: std::io::Error| {
            format!(
                "failed to listen on {}: {error}; set listener > address to a free address of this machine",
                listener.address
            )
        };
        let shared = (Arc::new(listener.clone()), intake.clone());
        let (address, task) = match listener.protocol {
            Protocol::Tcp => {
                let tls = listener.tls().as_ref().map(TlsSource::new).transpose();
                let tls = tls.map_err(|error| error.to_string())?.map(Arc::new);
                let socket = listen(&listener.address).and_then(TcpListener::from_std).map_err(failed)?;
                (socket.local_addr(), component::spawn(accept(socket, tls, shared)))
            }
            Protocol::Udp => {
                let socket = DatagramSocket::listen(&listener.address).map_err(failed)?;
                (socket.address(), component::spawn(receive(socket, shared)))
            }
        };
        Ok(Self { listener: listener.clone(), address: address.map_err(failed)?, task })
    }

    /// Stops the listener, and waits until its address is released.
    pub async fn stop(mut self) {
        self.task.abort();
        let _ = (&mut self.task).await; // it was aborted
    }
}

type Shared = (Arc<Listener>, Arc<Intake>);

async fn accept(socket: TcpListener, tls: Option<Arc<TlsSource>>, shared: Shared) {
    let mut connections = JoinSet::new();
    let mut acceptor = Acceptor::new(socket, Traffic::Stream);
    loop {
        let (stream, from) = acceptor.accept(MAX_CONNECTIONS).await;
        while connections.try_join_next().is_some() {}
        connections.spawn(component::supervised(serve(stream, from, tls.clone(), shared.clone())));
    }
}

async fn serve(stream: AdmittedStream, from: SocketAddr, tls: Option<Arc<TlsSource>>, shared: Shared) {
    let from = canonical(from).ip();
    let Some(tls) = tls else { return read(stream, from, shared).await };
    let (config, stale) = tls.current();
    if let Some(error) = stale {
        tracing::warn!(%error, "failed to reload the TLS configuration; keeping the previous one");
    }
    match timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from(config).accept(stream)).await {
        Ok(Ok(stream)) => read(stream, from, shared).await,
        Ok(Err(error)) => tracing::debug!(%from, %error, "TLS handshake failed"),
        Err(_) => tracing::debug!(%from, "TLS handshake timed out"),
    }
}

async fn read(mut stream: impl AsyncRead + Unpin, from: IpAddr, (listener, intake): Shared) {
    let mut buffer = BytesMut::new();
    let throttle = Throttle::default();
    loop {
        intake.wait_for_capacity(&throttle).await;
        buffer.reserve(READ_BYTES);
        let read = timeout(listener.idle_timeout, stream.read_buf(&mut buffer)).await;
        let is_closed = !matches!(read, Ok(Ok(length)) if length > 0);
        let mut batch = Batch::default();
        let sender = intake.sender(from).await;
        while let Some(message) = framing::next(&mut buffer, listener.delimiter(), listener.is_raw()) {
            intake.too_long.add(u64::from(message.len() == framing::MAX_MESSAGE));
            intake.add(&listener, &sender, &message, &mut batch);
            intake.forward_if_full(&mut batch, Some(&throttle));
        }
        if is_closed && !buffer.is_empty() {
            intake.add(&listener, &sender, &buffer, &mut batch); // may lack a delimiter
        }
        intake.forward(&batch, Some(&throttle));
        if is_closed {
            return;
        }
    }
}

async fn receive(mut socket: DatagramSocket, (listener, intake): Shared) {
    loop {
        let datagrams = socket.next().await;
        if !intake.has_capacity() {
            intake.dropped.add(datagrams.len() as u64);
            continue;
        }
        let mut batch = Batch::default();
        let senders = intake.senders(datagrams.iter().map(|(from, _)| *from)).await;
        for (from, datagram) in &datagrams {
            for message in framing::messages(datagram) {
                intake.add(&listener, &senders[from], message, &mut batch);
                intake.forward_if_full(&mut batch, None);
            }
        }
        intake.forward(&batch, None);
    }
}
