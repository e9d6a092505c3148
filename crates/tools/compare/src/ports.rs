//! The local ports of the agents that a session starts.

use std::net::{Ipv4Addr, SocketAddr, TcpListener as StdListener, UdpSocket as StdSocket};
use std::ops::Range;

use anyhow::{Result, bail};
use process_kit::port::PortReservation;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::capture::Capture;
use crate::own_metrics::Proxy;
use crate::redirect::{Addresses, Transport};

/// Binding this address selects a free port.
pub const ANY_LOCAL_PORT: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 0);

/// The UDP ports to choose from. They are below the ephemeral range, so the system assigns them to no one.
const UDP_PORTS: Range<u16> = 20_000..23_000;

/// The ports that the agents bind. No other socket gets one of them while the session runs.
#[derive(Debug, Default)]
pub struct Reservations {
    tcp: Vec<PortReservation>,
    /// A UDP port cannot be held for another process, so sessions claim the TCP port with the same number.
    udp_claims: Vec<StdListener>,
}

impl Reservations {
    /// Reserves a TCP port.
    pub fn tcp(&mut self) -> Result<SocketAddr> {
        Ok(self.tcp.push_mut(PortReservation::reserve()?).address())
    }

    fn udp(&mut self) -> Result<SocketAddr> {
        for port in UDP_PORTS {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            let Ok(claim) = StdListener::bind(address) else { continue };

            if StdSocket::bind(address).is_ok() {
                self.udp_claims.push(claim);
                return Ok(address);
            }
        }

        bail!("no local UDP port in {UDP_PORTS:?} is free; stop the programs that use them")
    }
}

/// A port on which an agent receives pushed data.
pub struct Listener {
    /// The part of the configuration that listens.
    pub name: String,
    pub transport: Transport,
    pub address: SocketAddr,
}

/// Assigns the ports of one agent, and receives what its writers send.
pub struct Ports<'a> {
    pub capture: Capture,
    pub tasks: &'a mut JoinSet<()>,
    pub reservations: &'a mut Reservations,
    pub listeners: Vec<Listener>,
    /// The address at which the agent scrapes its own metrics.
    pub own_metrics: SocketAddr,
}

/// Starts the proxy for the metrics of the agent at `agent`, and returns its address.
pub fn serve_own_metrics(proxy: &Proxy, agent: SocketAddr, tasks: &mut JoinSet<()>) -> Result<SocketAddr> {
    let listener = bind()?;
    let address = listener.local_addr()?;
    tasks.spawn(proxy.clone().serve(listener, agent));
    Ok(address)
}

fn bind() -> Result<TcpListener> {
    let listener = StdListener::bind(ANY_LOCAL_PORT)?;
    listener.set_nonblocking(true)?;
    Ok(TcpListener::from_std(listener)?)
}

impl Addresses for Ports<'_> {
    fn own_metrics(&self) -> SocketAddr {
        self.own_metrics
    }

    fn writer(&mut self, name: &str) -> Result<SocketAddr> {
        let listener = bind()?;
        let address = listener.local_addr()?;

        self.tasks.spawn(self.capture.clone().receive(listener, name.to_owned()));
        Ok(address)
    }

    fn listener(&mut self, name: &str, transport: Transport) -> Result<SocketAddr> {
        let address = match transport {
            Transport::Udp => self.reservations.udp()?,
            Transport::Http | Transport::Tcp => self.reservations.tcp()?,
        };

        self.listeners.push(Listener { name: name.to_owned(), transport, address });
        Ok(address)
    }

    fn unused(&mut self) -> Result<SocketAddr> {
        self.reservations.tcp()
    }
}
