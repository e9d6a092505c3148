//! Detection of connections that were dropped without a reset, for example by a firewall or a load balancer.

use std::io;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

/// Unanswered TCP keepalive probes after which the kernel closes a connection. Windows uses its default,
/// because older versions cannot change the number.
const PROBES: u32 = if cfg!(windows) { 10 } else { 3 };

/// When a silent connection is probed, and when it is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Liveness {
    /// How long a connection may receive nothing before it is probed.
    pub idle: Duration,
    /// How long the peer may take to respond to the probe.
    pub timeout: Duration,
}

impl Liveness {
    /// The default for HTTP/2 pings: Prometheus' `ReadIdleTimeout` and Go's `PingTimeout`.
    pub(crate) const HTTP2: Self = Self { idle: Duration::from_secs(60), timeout: Duration::from_secs(15) };

    /// Enables TCP keepalive, which also covers HTTP/1.1. The kernel counts in whole seconds.
    pub(crate) fn apply(self, socket: &TcpStream) -> io::Result<()> {
        let keepalive =
            TcpKeepalive::new().with_time(round_up(self.idle)).with_interval(round_up(self.timeout / PROBES));
        #[cfg(not(windows))]
        let keepalive = keepalive.with_retries(PROBES);
        SockRef::from(socket).set_tcp_keepalive(&keepalive)
    }
}

/// Rounds up to a positive number of whole seconds.
fn round_up(duration: Duration) -> Duration {
    Duration::from_secs(duration.as_secs().saturating_add(u64::from(duration.subsec_nanos() > 0)).max(1))
}
