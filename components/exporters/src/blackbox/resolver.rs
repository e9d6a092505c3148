//! Resolves the address of a probe's target.

use std::net::IpAddr;
use std::time::Instant;

use component::exporter::Families;

use super::gauge;

/// Resolves a host and returns its address and the lookup time. IPv6 is preferred unless `preferred` is
/// `ip4`.
pub async fn resolve(
    host: &str,
    preferred: &str,
    allow_fallback: bool,
    out: &mut Families,
) -> Result<(IpAddr, f64), String> {
    let start = Instant::now();
    let host = host.trim_matches(['[', ']']);
    let addresses = tokio::net::lookup_host((host, 0))
        .await
        .map(|addresses| addresses.map(|address| address.ip()).collect::<Vec<_>>());
    let seconds = start.elapsed().as_secs_f64();
    gauge(out, "probe_dns_lookup_time_seconds", &[], seconds);
    let addresses = addresses.map_err(|error| format!("{host}: {error}"));
    let is_preferred = |address: &&IpAddr| address.is_ipv4() == (preferred == "ip4");
    let chosen = addresses.and_then(|addresses| {
        let fallback = if allow_fallback { addresses.first() } else { None };
        addresses
            .iter()
            .find(is_preferred)
            .or(fallback)
            .copied()
            .ok_or_else(|| format!("{host} has no address in the preferred IP family"))
    });
    let (family, hash) = match &chosen {
        Ok(IpAddr::V4(address)) => (4.0, hash(&address.octets())),
        Ok(IpAddr::V6(address)) => (6.0, hash(&address.octets())),
        Err(_) => (0.0, 0),
    };
    gauge(out, "probe_ip_protocol", &[], family);
    gauge(out, "probe_ip_addr_hash", &[], f64::from(hash));
    chosen.map(|address| (address, seconds))
}

/// Hashes an address with FNV-1a, so that a metric reveals address changes.
fn hash(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}
