//! Detection of connections that were dropped without a reset, for example by a firewall or a load balancer.

use std::io;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::net::TcpStream;

/// Unanswered TCP keepalive probes after which the kernel closes a connection.
const PROBES: u32 = 3;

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
        let second = Duration::from_secs(1);
        sockopt::set_tcp_keepidle(socket, self.idle.max(second))?;
        sockopt::set_tcp_keepintvl(socket, (self.timeout / PROBES).max(second))?;
        sockopt::set_tcp_keepcnt(socket, PROBES)?;
        Ok(sockopt::set_socket_keepalive(socket, true)?)
    }
}
