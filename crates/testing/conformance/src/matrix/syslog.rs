//! The mock syslog server, and the cases that only the syslog exporter runs against it.

#![allow(clippy::unwrap_used)] // a test that cannot continue has failed

use std::fs;
use std::io::Write as _;
use std::sync::Arc;

use component::HealthState;
use tempfile::NamedTempFile;
use testkit::link::{LATENCY, SlowLink};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::Mutex;

use super::writer::{Flush, Payload, items_in};
use super::{ITEMS_PER_PAYLOAD, UnacknowledgedWriter, Writer};
use crate::Suite;
use crate::harness::{Harness, poll_until};

const ID: &str = "otelcol.exporter.syslog.outage";
/// The backlog has 4.5 MB, which is more than one request and more than the buffer of a socket.
const BACKLOG_PAYLOADS: usize = 150;
const ITEM_BYTES: usize = 10_000;

/// The network between the exporter and the server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Link {
    Fast,
    /// It has 300 ms of latency, and all connections share 1 MB/s.
    Slow,
}

impl Suite {
    /// Runs the exporter without data while its server refuses connections, and after it has recovered.
    ///
    /// # Errors
    /// Fails unless the health follows the server, which must not get any message.
    ///
    /// # Panics
    /// Panics if the mock server cannot be set up.
    pub fn check_idle_syslog_health(&self) -> Result<(), String> {
        let messages = NamedTempFile::new().unwrap();
        let socket = refusing_socket();

        let harness = self.start_syslog(&socket)?;
        harness.wait_for_idle_outage(ID)?;

        harness.handle().spawn(serve_syslog(socket, messages.reopen().unwrap(), Link::Fast));
        poll_until(self.timeout, || harness.health(ID).filter(|health| health.state == HealthState::Healthy))
            .ok_or_else(|| format!("no recovery: {:?}", harness.health(ID)))?;

        let received = fs::read_to_string(messages.path()).unwrap();
        if received.is_empty() { Ok(()) } else { Err(format!("the server got {received:?}")) }
    }

    /// Delivers a backlog behind a link with 300 ms of latency and 1 MB/s.
    ///
    /// # Errors
    /// Fails unless each item arrives once.
    ///
    /// # Panics
    /// Panics if the mock server cannot be set up.
    pub fn check_syslog_slow_link(&self) -> Result<(), String> {
        let messages = NamedTempFile::new().unwrap();
        let socket = refusing_socket();

        let harness = self.start_syslog(&socket)?;
        let exports = harness.exports(ID).ok_or("the component has no exports")?;

        // Both exporters have the same input.
        let payloads = (0..BACKLOG_PAYLOADS).map(|number| Payload::new(number).padded(ITEM_BYTES));
        Writer::OtlpHttpLogs.send_payloads(&exports, payloads, Flush::Now)?;

        harness.wait_for_unhealthy(ID).ok_or("the outage is not reported")?;
        harness.handle().spawn(serve_syslog(socket, messages.reopen().unwrap(), Link::Slow));

        let expected: Vec<usize> = (0..BACKLOG_PAYLOADS * ITEMS_PER_PAYLOAD).collect();
        let has_all_bytes =
            || messages.path().metadata().unwrap().len() >= (expected.len() * ITEM_BYTES) as u64;
        poll_until(self.timeout, || has_all_bytes().then_some(())).ok_or("the backlog did not arrive")?;

        let has_each_once = || {
            let mut stored = items_in(&fs::read(messages.path()).unwrap());
            stored.sort_unstable();
            (stored == expected).then_some(())
        };
        poll_until(self.timeout, has_each_once).ok_or_else(|| "each item must arrive once".to_owned())
    }

    fn start_syslog(&self, server: &TcpSocket) -> Result<Harness, String> {
        let harness = Harness::start(self);
        let port = server.local_addr().unwrap().port();

        harness.load(&UnacknowledgedWriter::Syslog.block("".as_ref(), port))?;
        Ok(harness)
    }
}

/// Returns a socket that has a port, but does not listen.
pub(super) fn refusing_socket() -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket
}

/// Appends the complete messages of all connections to a file.
pub(super) async fn serve_syslog(socket: TcpSocket, file: fs::File, link: Link) {
    let listener = socket.listen(16).unwrap();
    let file = Arc::new(Mutex::new(file));
    let slow_link = (link == Link::Slow).then(Arc::<SlowLink>::default);

    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(store_connection(stream, file.clone(), slow_link.clone()));
    }
}

async fn store_connection(
    mut stream: TcpStream,
    file: Arc<Mutex<fs::File>>,
    slow_link: Option<Arc<SlowLink>>,
) {
    if slow_link.is_some() {
        tokio::time::sleep(LATENCY).await;
    }

    let mut messages = Vec::new();
    let mut chunk = vec![0; 32 << 10];
    while let Ok(length @ 1..) = stream.read(&mut chunk).await {
        messages.extend_from_slice(&chunk[..length]);

        if let Some(end) = messages.iter().rposition(|byte| *byte == b'\n') {
            file.lock().await.write_all(&messages[..=end]).unwrap();
            messages.drain(..=end);
        }

        if let Some(link) = &slow_link {
            link.transmit(length).await;
        }
    }
}
