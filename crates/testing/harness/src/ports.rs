//! Ports for the listeners that a test configures.

use std::net::Ipv4Addr;
use std::ops::Range;

/// Returns a free port that no other test gets while this process runs. It is below the kernel's ephemeral
/// range (32768 and up), so it stays free until it is bound, and across restarts.
pub fn free_port() -> u16 {
    // Above 24224, on which the example of Fluent Forward listens.
    const PORTS: Range<u16> = 25_000..32_000;

    // Starting at a different port in each process avoids those that a finished test has just used.
    let offset = std::process::id() as usize * 50 % PORTS.len();
    for port in PORTS.cycle().skip(offset).take(PORTS.len()) {
        let Some(claim) = claim_port(port) else { continue };

        // The probe does not listen: a child that another thread is starting would keep the port in use.
        let probe = tokio::net::TcpSocket::new_v4().unwrap();
        probe.set_reuseaddr(true).unwrap();

        if probe.bind((Ipv4Addr::LOCALHOST, port).into()).is_ok() {
            std::mem::forget(claim);
            return port;
        }
    }
    panic!("all ports in {PORTS:?} are in use");
}

/// Claims a port among the processes of the tests. The kernel releases an abstract socket's name when the
/// process ends.
#[cfg(target_os = "linux")]
fn claim_port(port: u16) -> Option<std::os::unix::net::UnixListener> {
    use std::os::linux::net::SocketAddrExt as _;
    use std::os::unix::net::{SocketAddr, UnixListener};

    let name = SocketAddr::from_abstract_name(format!("collector-test-port-{port}")).unwrap();
    UnixListener::bind_addr(&name).ok()
}

/// Claims a port with a file lock, because only Linux has abstract sockets.
#[cfg(not(target_os = "linux"))]
fn claim_port(port: u16) -> Option<std::fs::File> {
    let file =
        std::fs::File::create(std::env::temp_dir().join(format!("collector-test-port-{port}"))).ok()?;
    file.try_lock().is_ok().then_some(file)
}
