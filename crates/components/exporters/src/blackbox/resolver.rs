//! Resolves the address of a probe's target.

use std::net::IpAddr;
use std::time::Instant;

use component::exporter::Families;

use super::gauge;

/// The services that resolve without `/etc/services`, which minimal container images lack.
const BUILTIN_SERVICES: &str = "ftp 21/tcp\nssh 22/tcp\ntelnet 23/tcp\nsmtp 25/tcp\ndomain 53/tcp\n\
    domain 53/udp\nhttp 80/tcp\npop3 110/tcp\nimap2 143/tcp\nhttps 443/tcp\nsubmissions 465/tcp\n\
    ftps 990/tcp\nimaps 993/tcp\npop3s 995/tcp";

/// Replaces the service name in a target such as `example.org:https` with its port. Other targets are
/// returned unchanged.
pub fn with_numeric_port(target: &str, protocol: &str) -> String {
    let resolved = target.rsplit_once(':').and_then(|(host, service)| {
        if service.parse::<u16>().is_ok() || (host.contains(':') && !host.ends_with(']')) {
            return None;
        }
        let port = service_port(BUILTIN_SERVICES, service, protocol)
            .or_else(|| service_port(&std::fs::read_to_string("/etc/services").ok()?, service, protocol))?;
        Some(format!("{host}:{port}"))
    });
    resolved.unwrap_or_else(|| target.to_owned())
}

/// Finds a name or alias in a table in the format of `/etc/services`.
fn service_port(table: &str, service: &str, protocol: &str) -> Option<u16> {
    table.lines().find_map(|line| {
        let mut words = line.split('#').next()?.split_whitespace();
        let name = words.next()?;
        let (port, transport) = words.next()?.split_once('/')?;
        let is_named = words.chain([name]).any(|word| word.eq_ignore_ascii_case(service));
        if is_named && transport == protocol { port.parse().ok() } else { None }
    })
}

/// Resolves a host and returns its address and the lookup time. IPv6 is preferred if `preferred` is `ip6` or
/// empty.
pub async fn resolve(
    host: &str,
    preferred: &str,
    allow_fallback: bool,
    out: &mut Families,
) -> Result<(IpAddr, f64), String> {
    let mut lookup = Lookup { out, start: Instant::now(), address: None };
    let host = host.trim_matches(['[', ']']);
    let addresses = net::lookup_host(host, 0).await.map_err(|error| format!("{host}: {error}"))?;
    let addresses: Vec<IpAddr> = addresses.map(|address| address.ip().to_canonical()).collect();
    let prefers_ipv6 = matches!(preferred, "" | "ip6");
    let fallback = if allow_fallback { addresses.last() } else { None };
    let address = addresses.iter().find(|address| address.is_ipv6() == prefers_ipv6).or(fallback).copied();
    lookup.address = address;
    let address = address.ok_or_else(|| format!("{host} has no address in the preferred IP family"))?;
    Ok((address, lookup.start.elapsed().as_secs_f64()))
}

/// Writes the metrics of a lookup on drop, so that they also exist if the deadline cancels it.
struct Lookup<'a> {
    out: &'a mut Families,
    start: Instant,
    address: Option<IpAddr>,
}

impl Drop for Lookup<'_> {
    fn drop(&mut self) {
        let (family, hash) = match self.address {
            Some(IpAddr::V4(address)) => (4.0, hash(&address.octets())),
            Some(IpAddr::V6(address)) => (6.0, hash(&address.octets())),
            None => (0.0, 0),
        };
        gauge(self.out, "probe_dns_lookup_time_seconds", &[], self.start.elapsed().as_secs_f64());
        gauge(self.out, "probe_ip_protocol", &[], family);
        gauge(self.out, "probe_ip_addr_hash", &[], f64::from(hash));
    }
}

/// Hashes an address with FNV-1a, so that a metric reveals address changes.
fn hash(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_names_become_ports() {
        assert_eq!(with_numeric_port("[::1]:HTTPS", "tcp"), "[::1]:443");
        for unchanged in ["a:80", "a", "::abcd", "a:no-such-service"] {
            assert_eq!(with_numeric_port(unchanged, "tcp"), unchanged);
        }
        let table = "# comment\nhttp\t80/tcp www # web";
        assert_eq!(service_port(table, "www", "tcp"), Some(80));
        assert_eq!((service_port(table, "web", "tcp"), service_port(table, "www", "udp")), (None, None));
    }
}
