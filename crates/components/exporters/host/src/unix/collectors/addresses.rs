//! The addresses of network devices, which the `netdev` collector reports if `address_info` is set.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv6Addr};

use component::exporter::Page;
use if_addrs::IfAddr;

use super::super::host::Host;

/// A device name, an address and its prefix length.
type DeviceAddress = (String, IpAddr, u8);

/// Collects `node_network_address_info`. As in node_exporter, the device filter does not apply.
pub fn collect(host: &mut Host, out: &mut Page) -> io::Result<()> {
    // `if_addrs` omits link-local IPv6 addresses, so IPv6 comes from procfs, if it is enabled.
    let ipv6 = host.proc_table("net/if_inet6").unwrap_or_default();
    let mut addresses: BTreeSet<DeviceAddress> = ipv6.lines().filter_map(parse_ipv6).collect();
    for interface in if_addrs::get_if_addrs()? {
        if let IfAddr::V4(address) = &interface.addr {
            // An alias such as `eth0:1` belongs to its device.
            let device = interface.name.split(':').next().unwrap_or_default();
            addresses.insert((device.to_owned(), IpAddr::V4(address.ip), address.prefixlen));
        }
    }
    let family = out.gauge("node_network_address_info", "Address of a network device.");
    for (device, ip, prefix_length) in addresses {
        let (address, netmask) = (ip.to_string(), prefix_length.to_string());
        let labels = [
            ("address", address.as_str()),
            ("device", device.as_str()),
            ("netmask", netmask.as_str()),
            ("scope", scope(ip)),
        ];
        family.add(&labels, 1.0);
    }
    Ok(())
}

/// Parses a line of `/proc/net/if_inet6`: address, device index, prefix length, scope, flags and device name.
fn parse_ipv6(line: &str) -> Option<DeviceAddress> {
    let mut words = line.split_ascii_whitespace();
    let address = Ipv6Addr::from(u128::from_str_radix(words.next()?, 16).ok()?);
    let prefix_length = u8::from_str_radix(words.nth(1)?, 16).ok()?;
    Some((words.nth(2)?.to_owned(), IpAddr::V6(address), prefix_length))
}

/// Returns the `scope` label. node_exporter counts loopback addresses as link-local.
fn scope(ip: IpAddr) -> &'static str {
    let is_link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local() || matches!(ip.octets(), [224, 0, 0, _]),
        IpAddr::V6(ip) => ip.is_unicast_link_local() || (ip.segments()[0] & 0xff0f) == 0xff02,
    };
    match ip {
        _ if is_link_local || ip.is_loopback() => "link-local",
        IpAddr::V6(ip) if (ip.segments()[0] & 0xff0f) == 0xff01 => "interface-local",
        IpAddr::V4(ip) if ip.is_broadcast() => "",
        _ if ip.is_multicast() || ip.is_unspecified() => "",
        _ => "global",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_ipv6_addresses() {
        assert_eq!(
            parse_ipv6("fe800000000000000000000000000001 02 40 20 80     eth0"),
            Some(("eth0".to_owned(), "fe80::1".parse().unwrap(), 64))
        );
        assert_eq!(parse_ipv6("fe80 02"), None);
    }

    #[test]
    fn scopes_match_node_exporter() {
        for (address, expected) in [
            ("::1", "link-local"),
            ("fe80::1", "link-local"),
            ("169.254.0.1", "link-local"),
            ("ff01::1", "interface-local"),
            ("10.0.0.1", "global"),
            ("fd00::1", "global"),
            ("239.0.0.1", ""),
        ] {
            assert_eq!(scope(address.parse().unwrap()), expected, "{address}");
        }
    }
}
