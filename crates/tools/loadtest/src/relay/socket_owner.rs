//! Finds the process that opened a connection. `/proc/net/tcp` maps address pairs to sockets, and
//! `/proc/<pid>/fd` lists the sockets of a process (proc(5)). Supports only Linux and IPv4, which is enough
//! for loopback clusters.

use std::collections::HashSet;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// Returns whether one of these processes owns the `from` end of a connection to `to`.
pub(super) fn is_owned_by(pids: &HashSet<u32>, from: SocketAddr, to: SocketAddr) -> bool {
    let Some(inode) = std::fs::read_to_string("/proc/net/tcp").ok().and_then(|table| inode(&table, from, to))
    else {
        return false;
    };
    let socket = PathBuf::from(format!("socket:[{inode}]"));
    pids.iter().any(|pid| has_socket(*pid, &socket))
}

/// Whether one of a process' descriptors is this socket.
fn has_socket(pid: u32, socket: &PathBuf) -> bool {
    let Ok(descriptors) = std::fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
    descriptors
        .flatten()
        .any(|descriptor| std::fs::read_link(descriptor.path()).is_ok_and(|link| link == *socket))
}

/// Returns the socket's inode: the tenth field of the line with both addresses.
fn inode(table: &str, from: SocketAddr, to: SocketAddr) -> Option<u64> {
    let (from, to) = (kernel_format(from)?, kernel_format(to)?);
    table.lines().find_map(|line| {
        let mut fields = line.split_ascii_whitespace().skip(1);
        (fields.next()? == from && fields.next()? == to).then(|| fields.nth(6)?.parse().ok()).flatten()
    })
}

/// Formats an address as the kernel does: in hexadecimal, with the IP address in native byte order.
fn kernel_format(address: SocketAddr) -> Option<String> {
    let IpAddr::V4(ip) = address.ip() else { return None };
    Some(format!("{:08X}:{:04X}", u32::from_ne_bytes(ip.octets()), address.port()))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn finds_the_process_that_owns_a_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let to = listener.local_addr().unwrap();
        let stream = TcpStream::connect(to).unwrap();
        let from = stream.local_addr().unwrap();
        let (own_pid, other_pid) = (HashSet::from([std::process::id()]), HashSet::from([u32::MAX]));
        assert!(is_owned_by(&own_pid, from, to));
        assert!(!is_owned_by(&other_pid, from, to));
        assert!(!is_owned_by(&own_pid, "127.0.0.1:1".parse().unwrap(), to));
    }
}
