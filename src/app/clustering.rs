//! Configures the cluster node from the command line: its name, addresses and peer discovery. `credentials`
//! handles credentials.

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use admin::Clustering;
use anyhow::{Context as _, Result, bail};
use cluster::{Cluster, Config};
use prometheus::Registry;
use tokio::runtime::Handle;

use super::credentials::ClusterCredentials;
use super::{Options, discovery};
use crate::cli::{ClusterFlags, VERSION};

/// Starts the node as a viewer on the current runtime, which must be the control runtime. Returns `None` if
/// clustering is disabled.
///
/// # Errors
/// A flag is invalid. The message names it.
pub fn start(
    options: &Options,
    listen_address: SocketAddr,
    registry: &Registry,
) -> Result<Option<Clustering>> {
    let flags = &options.flags.cluster;
    if !flags.enabled {
        return Ok(None);
    }
    let name = node_name(flags);
    let advertise_address = advertise_address(flags, listen_address)?;
    let mut cluster_credentials = ClusterCredentials::new(flags)?;
    let config = Config {
        cluster_name: flags.name.clone(),
        zone: flags.zone.clone(),
        default_port: listen_address.port(),
        rejoin_interval: flags.rejoin_interval,
        max_join_peers: flags.max_join_peers,
        wait_for_size: flags.wait_for_size,
        wait_timeout: flags.wait_timeout,
        key: cluster_credentials.key()?,
        tls: cluster_credentials.client_tls(),
        discovery: discovery::from_flag(&flags.discover_peers)?,
        dns_is_cached: discovery::is_in_pod(),
        service_endpoints: discovery::service_endpoints(advertise_address.ip()),
        version: VERSION.to_owned(),
        partition_policy: flags.partition_policy,
        forget_after: flags.forget_after,
        ..Config::new(name, advertise_address)
    };
    let config = config
        .joining(flags.join_addresses.iter().map(String::as_str))
        .context("--cluster.join-addresses")?;
    let cluster = Cluster::start(config, registry, &Handle::current())?;
    let tls = cluster_credentials.server_tls();
    cluster_credentials.watch(cluster.clone(), registry)?;
    Ok(Some(Clustering { cluster, tls }))
}

/// Returns the node's name from the flag, or else the host name.
pub fn node_name(flags: &ClusterFlags) -> String {
    flags.node_name.clone().unwrap_or_else(hostname)
}

fn hostname() -> String {
    platform::host::name().unwrap_or_else(|| "localhost".to_owned())
}

/// Returns the address to advertise to peers: the flag, else the listener's address, else an interface's.
fn advertise_address(flags: &ClusterFlags, listen_address: SocketAddr) -> Result<SocketAddr> {
    if let Some(configured) = &flags.advertise_address {
        return resolve_address(configured, listen_address.port(), system_lookup)
            .with_context(|| format!("--cluster.advertise-address={configured}"));
    }
    if !listen_address.ip().is_unspecified() {
        return Ok(listen_address);
    }
    let interfaces = if_addrs::get_if_addrs()
        .context("failed to list network interfaces; set --cluster.advertise-address")?;
    let interface_address = choose_interface_address(&interfaces, &flags.advertise_interfaces);
    let default_route_address = || {
        let ip = default_route_address()?;
        let interface_names = flags.advertise_interfaces.join(", ");
        tracing::warn!(%ip, interfaces = %interface_names, "no configured interface has an address; advertising the source address of the default route");
        Some(ip)
    };
    match interface_address.or_else(default_route_address) {
        Some(ip) => Ok(SocketAddr::new(ip, listen_address.port())),
        None => {
            let available: Vec<&str> = interfaces
                .iter()
                .filter(|interface| !interface.is_loopback())
                .map(|interface| &*interface.name)
                .collect();
            bail!(
                "none of the interfaces {} has an address to advertise (available: {}); set \
                 --cluster.advertise-interfaces or --cluster.advertise-address",
                flags.advertise_interfaces.join(", "),
                if available.is_empty() { "none".to_owned() } else { available.join(", ") }
            )
        }
    }
}

/// Converts an IP address or a host name, each with an optional port, to a socket address. As in Alloy, a
/// name is resolved once, and IPv4 is preferred.
fn resolve_address(
    text: &str,
    default_port: u16,
    lookup: impl FnOnce(&str) -> io::Result<Vec<IpAddr>>,
) -> Result<SocketAddr> {
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Ok(address);
    }
    if let Ok(ip) = text.parse::<IpAddr>() {
        return Ok(SocketAddr::new(ip, default_port));
    }
    let (host, port) = match text.split_once(':') {
        Some((host, port)) => (host, port.parse::<u16>().ok()),
        None => (text, Some(default_port)),
    };
    let Some(port) = port.filter(|_| !host.is_empty()) else {
        bail!("expected an IP address or a host name, with an optional port");
    };
    let addresses =
        lookup(host).context("failed to resolve the host name; correct it or use an IP address")?;
    let preferred = addresses.into_iter().min_by_key(IpAddr::is_ipv6);
    let ip = preferred.context("the host name has no address; correct it or use an IP address")?;
    Ok(SocketAddr::new(ip, port))
}

/// Resolves a host name with the system's resolver. It blocks, which is acceptable only at startup.
fn system_lookup(host: &str) -> io::Result<Vec<IpAddr>> {
    Ok((host, 0_u16).to_socket_addrs()?.map(|address| address.ip()).collect())
}

/// Returns the source address of the default route. It connects a UDP socket to a documentation address (RFC
/// 5737 and 3849), which sends no packets.
fn default_route_address() -> Option<IpAddr> {
    let source_address = |local: &str, remote: &str| {
        let socket = UdpSocket::bind((local, 0)).ok()?;
        socket.connect((remote, 9)).ok()?;
        Some(socket.local_addr().ok()?.ip()).filter(|ip| !ip.is_loopback() && !ip.is_unspecified())
    };
    source_address("0.0.0.0", "192.0.2.1").or_else(|| source_address("::", "2001:db8::1"))
}

/// Returns an address of the first interface in `interface_names` that has one; `all` matches any interface.
/// IPv4 is preferred. Loopback addresses are skipped, as are link-local ones, which need a zone.
fn choose_interface_address(
    interfaces: &[if_addrs::Interface],
    interface_names: &[String],
) -> Option<IpAddr> {
    let is_usable = |interface: &&if_addrs::Interface| match interface.ip() {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    };
    interface_names.iter().find_map(|name| {
        let has_name = |interface: &&if_addrs::Interface| name == "all" || interface.name == *name;
        interfaces
            .iter()
            .filter(has_name)
            .filter(is_usable)
            .map(if_addrs::Interface::ip)
            .min_by_key(IpAddr::is_ipv6)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mock_lookup(host: &str) -> io::Result<Vec<IpAddr>> {
        match host {
            "node-1" => Ok(vec!["fd00::1".parse().unwrap(), "10.0.0.1".parse().unwrap()]),
            "empty" => Ok(Vec::new()),
            _ => Err(io::Error::other("no such host")),
        }
    }

    #[test]
    fn advertised_address_is_an_ip_address_or_a_host_name() {
        for (text, expected) in [
            ("10.0.0.2", "10.0.0.2:12345"),
            ("10.0.0.2:80", "10.0.0.2:80"),
            ("fd00::2", "[fd00::2]:12345"),
            ("[fd00::2]:80", "[fd00::2]:80"),
            ("node-1", "10.0.0.1:12345"),
            ("node-1:80", "10.0.0.1:80"),
        ] {
            assert_eq!(resolve_address(text, 12345, mock_lookup).unwrap().to_string(), expected);
        }
    }

    #[test]
    fn invalid_advertised_address_is_rejected_with_its_cause() {
        for (text, expected) in [
            ("", "expected an IP address"),
            (":80", "expected an IP address"),
            ("node-1:65536", "expected an IP address"),
            ("http://node-1:80", "expected an IP address"),
            ("unknown", "no such host"),
            ("empty", "has no address"),
        ] {
            let message = format!("{:#}", resolve_address(text, 12345, mock_lookup).unwrap_err());
            assert!(message.contains(expected), "{text}: {message}");
        }
    }
}
