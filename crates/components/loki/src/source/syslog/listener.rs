//! The TCP and UDP listeners.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use component::ClassifiedError;
use futures_util::FutureExt as _;
use model::Throttle;
use net::server::{Acceptor, AdmittedStream, TlsSource, Traffic, canonical, listen};
use push_source::DatagramSocket;
use syslog::framing;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use super::arguments::{Listener, Protocol};
use super::processor::MessageProcessor;
use crate::source::remote::Batch;

/// The maximum number of concurrent connections, as in `net::server`.
const MAX_CONNECTIONS: usize = 16_384;
/// Bytes that are read at a time.
const READ_BYTES: usize = 64 << 10;
/// The free buffer space of a waiting connection, and the size up to which an incomplete message does not
/// count against the shared limit.
const SMALL_BYTES: usize = 8 << 10;
/// The TLS handshake timeout.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long connections may take to forward what they have read. Only a reverse DNS lookup can delay that.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// A running listener. Dropping it stops the listener.
pub(super) struct RunningListener {
    pub listener: Listener,
    pub address: SocketAddr,
    task: JoinHandle<()>,
    is_stopping: watch::Sender<bool>,
}

impl Drop for RunningListener {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl RunningListener {
    pub fn start(listener: &Listener, processor: &Arc<MessageProcessor>) -> Result<Self, ClassifiedError> {
        let listen_error = |error: std::io::Error| {
            let message = format!(
                "failed to listen on {}: {error}; set listener > address to a free address of this machine",
                listener.address
            );
            net::classify(&error).error(message)
        };
        let is_stopping = watch::Sender::new(false);
        let shared = ListenerContext {
            listener: Arc::new(listener.clone()),
            processor: processor.clone(),
            is_stopping: is_stopping.clone(),
        };

        let (address, task) = match listener.protocol {
            Protocol::Tcp => {
                let tls = listener.tls().as_ref().map(TlsSource::new).transpose();
                let tls = tls.map_err(net::classified)?.map(Arc::new);
                let socket =
                    listen(&listener.address).and_then(TcpListener::from_std).map_err(listen_error)?;
                (socket.local_addr(), component::spawn(accept(socket, tls, shared)))
            }
            Protocol::Udp => {
                let socket = DatagramSocket::listen(&listener.address).map_err(listen_error)?;
                (socket.address(), component::spawn(receive(socket, shared)))
            }
        };
        Ok(Self { listener: listener.clone(), address: address.map_err(listen_error)?, task, is_stopping })
    }

    /// Lets the connections forward what they have read, stops the listener, and waits until its address is
    /// released.
    pub async fn stop(mut self) {
        self.is_stopping.send_replace(true);
        let _ = timeout(STOP_TIMEOUT, self.is_stopping.closed()).await; // the rest is aborted

        self.task.abort();
        let _ = (&mut self.task).await; // it was aborted
    }
}

/// What the tasks of a listener share.
#[derive(Clone)]
struct ListenerContext {
    listener: Arc<Listener>,
    processor: Arc<MessageProcessor>,
    /// Each connection holds a receiver until it has forwarded its last message.
    is_stopping: watch::Sender<bool>,
}

async fn accept(socket: TcpListener, tls: Option<Arc<TlsSource>>, shared: ListenerContext) {
    let mut connections = JoinSet::new();
    let mut acceptor = Acceptor::new(socket, Traffic::Stream);
    let max_connections = (memory::budget().share(4) / (2 * SMALL_BYTES)).clamp(1, MAX_CONNECTIONS);
    loop {
        let (stream, peer) = acceptor.accept(max_connections).await;
        while connections.try_join_next().is_some() {}
        connections.spawn(component::supervised(serve(stream, peer, tls.clone(), shared.clone())));
    }
}

async fn serve(
    stream: AdmittedStream,
    peer: SocketAddr,
    tls: Option<Arc<TlsSource>>,
    shared: ListenerContext,
) {
    let peer = canonical(peer).ip();
    let Some(tls) = tls else { return read(stream, peer, shared).await };
    let (config, reload_error) = tls.current();
    if let Some(error) = reload_error {
        tracing::warn!(%error, "failed to reload the TLS configuration; keeping the previous one");
    }
    match timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from(config).accept(stream)).await {
        Ok(Ok(stream)) => read(stream, peer, shared).await,
        Ok(Err(error)) => tracing::debug!(%peer, %error, "TLS handshake failed"),
        Err(_) => tracing::debug!(%peer, "TLS handshake timed out"),
    }
}

async fn read(mut stream: impl AsyncRead + Unpin, peer: IpAddr, shared: ListenerContext) {
    let ListenerContext { listener, processor, is_stopping } = shared;
    let mut is_stopping = is_stopping.subscribe();

    let mut buffer = BytesMut::new();
    let mut charge = processor.incomplete_messages.charge(0);
    let throttle = Throttle::default();
    // Alloy does not apply the limit to raw streams.
    let mut limit =
        framing::LengthLimit::new(if listener.is_raw() { usize::MAX } else { listener.max_length() });
    loop {
        buffer.reserve(SMALL_BYTES);
        let read = async {
            processor.wait_for_capacity(&throttle).await;
            timeout(listener.effective_idle_timeout(), stream.read_buf(&mut buffer)).await
        };
        let mut is_closed = tokio::select! {
            biased;
            _ = is_stopping.wait_for(|is_stopping| *is_stopping) => true,
            read = read => !matches!(read, Ok(Ok(1..))),
        };

        // Allocate a large buffer only when more data is likely to be ready.
        let is_full = !is_closed && buffer.len() == buffer.capacity();
        let large_read = if is_full { net::reserve_large_read(READ_BYTES) } else { None };
        if large_read.is_some() {
            buffer.reserve(READ_BYTES);
            is_closed = matches!(stream.read_buf(&mut buffer).now_or_never(), Some(Ok(0) | Err(_)));
        }
        let received = buffer.len();
        let mut batch = Batch::default();
        let sender = processor.sender_labels(peer).await;
        loop {
            processor.over_max_length.add(limit.drop_oversized(&mut buffer));
            let Some(message) = framing::next(&mut buffer, listener.delimiter(), listener.content()) else {
                break;
            };
            processor.too_long.add(u64::from(message.len() == framing::MAX_MESSAGE));
            processor.add(&listener, &sender, &message, &mut batch);
            processor.forward_if_full(&mut batch, Some(&throttle));
        }
        if is_closed && !buffer.is_empty() {
            processor.add(&listener, &sender, &buffer, &mut batch); // may lack a delimiter
        }
        if buffer.len() < received {
            buffer = BytesMut::from(&buffer[..]); // frees the space of the processed messages
        }
        drop(large_read);
        charge.resize(0);
        if !is_closed && buffer.len() > SMALL_BYTES {
            // Memory pressure is ignored because backpressure handles it without splitting messages.
            if processor.incomplete_messages.fits(buffer.capacity()) {
                charge.resize(buffer.capacity());
            } else {
                let message = limit.take_incomplete(&mut buffer, listener.content());
                processor.add(&listener, &sender, &message, &mut batch);
            }
        }
        processor.forward(&batch, Some(&throttle));
        if is_closed {
            return;
        }

        // A sender that always has data ready would keep the thread for 128 reads, and delay scrapes.
        tokio::task::yield_now().await;
    }
}

async fn receive(mut socket: DatagramSocket, shared: ListenerContext) {
    let ListenerContext { listener, processor, .. } = shared;

    loop {
        let datagrams = socket.next().await;
        if !processor.has_capacity() {
            processor.dropped.add(datagrams.len() as u64);
            continue;
        }
        let mut batch = Batch::default();
        let senders = processor.labels_by_sender(datagrams.iter().map(|(peer, _)| *peer)).await;
        for (peer, datagram) in &datagrams {
            let length = datagram.len().min(listener.max_length());
            processor.over_max_length.add(u64::from(length < datagram.len()));
            for message in
                framing::split_datagram(&datagram[..length], listener.delimiter(), listener.content())
            {
                processor.add(&listener, &senders[peer], message, &mut batch);
                processor.forward_if_full(&mut batch, None);
            }
        }
        processor.forward(&batch, None);
    }
}
