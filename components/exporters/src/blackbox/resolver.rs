//! Resolves the address of a probe's target.

use std::net::IpAddr;
use std::time::Instant;

use component::exporter::Families;

use super::gauge;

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
    let addresses = tokio::net::lookup_host((host, 0)).await.map_err(|error| format!("{host}: {error}"))?;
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
