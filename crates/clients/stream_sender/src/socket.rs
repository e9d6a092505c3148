//! What the kernel knows about the data that was written to a socket.

use std::io;
use std::time::Duration;

use socket2::{SockRef, Socket, TcpKeepalive};
use tokio::net::TcpStream;

/// The size of a batch on a fast TCP link. It fits into a socket with Linux's default settings (`tcp_rmem`).
pub(crate) const TCP_BUFFER_BYTES: usize = 128 << 10;
/// The same for a Unix socket (`wmem_default`), rounded up.
const UNIX_BUFFER_BYTES: usize = 256 << 10;
/// A connection may carry this many bytes per second of its round-trip time, which keeps the time for opening
/// and closing it small. Up to 2 ms, that is no more than [`TCP_BUFFER_BYTES`].
const BYTES_PER_ROUND_TRIP_SECOND: f64 = 64e6;
/// The round-trip time that stands in for an unknown one. It allows about 1 MB.
const DEFAULT_ROUND_TRIP: Duration = Duration::from_millis(16);
/// When keepalive probes start. They detect a host that vanishes after it has acknowledged a batch.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(15);
/// With the usual 8 to 10 probes, they fail after about 20 s more.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);

/// The socket under a stream, and under its TLS layer if there is one.
pub enum Transport {
    /// Written bytes may still be on this host.
    Tcp(TcpMonitor),
    /// Written bytes are in the server's buffer at once.
    Unix,
}

/// The written bytes that the server's host has not acknowledged. They include TLS records' overhead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Backlog {
    pub unacknowledged: usize,
    /// The part that has not left this host.
    pub unsent: usize,
}

impl Backlog {
    /// Returns whether all data is acknowledged. The end of the stream counts as one byte.
    pub const fn is_empty(self) -> bool {
        self.unacknowledged <= 1
    }

    /// Returns whether sent data awaits an acknowledgment. A host acknowledges even for a frozen server.
    pub const fn has_data_in_flight(self) -> bool {
        self.unacknowledged > self.unsent + 1
    }
}

impl Transport {
    /// Returns `None` if the system does not report the backlog.
    pub(crate) fn backlog(&self) -> Option<Backlog> {
        match self {
            Self::Tcp(monitor) => read_backlog(&monitor.socket),
            Self::Unix => Some(Backlog::default()),
        }
    }

    /// Returns how many bytes this connection should carry.
    ///
    /// A reset repeats all of them, so a connection carries little on a fast link, where it is cheap.
    pub(crate) fn part_bytes(&self) -> usize {
        let Self::Tcp(monitor) = self else { return UNIX_BUFFER_BYTES };

        let round_trip = read_round_trip(&monitor.socket).unwrap_or(DEFAULT_ROUND_TRIP);
        TCP_BUFFER_BYTES.max((round_trip.as_secs_f64() * BYTES_PER_ROUND_TRIP_SECOND) as usize)
    }

    /// Fails if the connection was reset. A read does not report that once it has reached the end.
    pub(crate) fn check(&self) -> io::Result<()> {
        match self {
            Self::Tcp(monitor) => monitor.socket.take_error()?.map_or(Ok(()), Err),
            Self::Unix => Ok(()),
        }
    }

    /// Lets the kernel deliver the remaining data after the socket is dropped.
    pub(crate) fn close_normally(self) {
        if let Self::Tcp(monitor) = self {
            // This fails on some systems if the connection has already ended.
            let _ = monitor.socket.set_linger(None);
        }
    }
}

/// A second handle of a TCP socket, which stays usable below a TLS layer.
pub struct TcpMonitor {
    socket: Socket,
}

impl TcpMonitor {
    /// Starts to monitor a socket. From now on, dropping both handles resets the connection, so that the
    /// kernel does not deliver the rest of an abandoned batch in addition to its retry.
    ///
    /// # Errors
    /// Fails if the process has too many open files.
    pub fn attach(stream: &TcpStream) -> io::Result<Self> {
        let socket = SockRef::from(stream).try_clone()?;

        // Some sandboxes lack these options. The connection works without them.
        let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_IDLE).with_interval(KEEPALIVE_INTERVAL);
        let _ = socket.set_tcp_keepalive(&keepalive);
        let _ = socket.set_linger(Some(Duration::ZERO));

        Ok(Self { socket })
    }
}

/// Linux derives both numbers from sequence numbers, so they remain valid after a reset.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn read_backlog(socket: &Socket) -> Option<Backlog> {
    use std::os::fd::AsRawFd as _;

    let query = |request: libc::Ioctl| {
        let mut bytes: libc::c_int = 0;
        // SAFETY: the descriptor is open, and both requests write one `int` to their argument (tcp(7)).
        let status = unsafe { libc::ioctl(socket.as_raw_fd(), request, &raw mut bytes) };
        usize::try_from(bytes).ok().filter(|_| status == 0)
    };

    // `SIOCOUTQ` is another name of `TIOCOUTQ`.
    Some(Backlog { unacknowledged: query(libc::TIOCOUTQ)?, unsent: query(libc::SIOCOUTQNSD as libc::Ioctl)? })
}

#[cfg(not(target_os = "linux"))]
fn read_backlog(_: &Socket) -> Option<Backlog> {
    None
}

#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn read_round_trip(socket: &Socket) -> Option<Duration> {
    use std::os::fd::AsRawFd as _;

    // SAFETY: the structure contains only integers.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut length = size_of_val(&info) as libc::socklen_t;

    // SAFETY: the descriptor is open, and the kernel writes at most `length` bytes.
    let status = unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            (&raw mut info).cast(),
            &raw mut length,
        )
    };
    (status == 0).then(|| Duration::from_micros(info.tcpi_rtt.into()))
}

#[cfg(not(target_os = "linux"))]
fn read_round_trip(_: &Socket) -> Option<Duration> {
    None
}
