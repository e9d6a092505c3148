//! Parses and resolves the values of `--cluster.join-addresses`.
//!
//! The rules are Alloy's: the port is optional and defaults to the node's listen port, and a prefix selects
//! the lookup type. Without a prefix, the first of IP, A/AAAA and SRV that yields a result is used. Peer
//! discovery is treated as one more address. `node` dials the results.

mod dns;
mod hickory;

use std::{
    borrow::Cow,
    fmt,
    net::{IpAddr, SocketAddr},
    str::FromStr,
    sync::Arc,
    time::Duration,
};

use net::ErrorKind;
use tokio::time::timeout;

use crate::{
    discovery::{DiscoveryError, PeerDiscovery, ServiceEndpoints},
    transport::Step,
};
pub use dns::{Dns, LookupError};
pub use hickory::SystemDns;

/// The timeout for the lookups of one address.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for a discovery, which may need several requests.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// The maximum number of addresses used from one name. A longer result is not a plausible peer list.
const MAX_ADDRESSES: usize = 1024;

/// The lookup type of an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LookupType {
    /// IP, else A/AAAA, else SRV.
    Any,
    /// `dns+`: A/AAAA.
    Ip,
    /// `dnssrv+` and `dnssrvnoa+`: SRV. Both resolve the targets to addresses here, although `noa` normally
    /// leaves that to the dialler.
    Srv,
}

/// One entry of the list of join addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinAddress {
    text: String,
    lookup: LookupType,
    host: String,
    port: Option<u16>,
}

/// An invalid join address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid join address \"{text}\": {problem}; expected host, host:port or [ip6]:port, optionally \
     prefixed with dns+, dnssrv+ or dnssrvnoa+"
)]
pub struct JoinAddressError {
    text: String,
    problem: &'static str,
}

impl FromStr for JoinAddress {
    type Err = JoinAddressError;

    fn from_str(text: &str) -> Result<Self, JoinAddressError> {
        let text = text.trim();
        Self::parse(text).map_err(|problem| JoinAddressError { text: text.to_owned(), problem })
    }
}

impl JoinAddress {
    /// Parses a trimmed address. The error describes the problem.
    fn parse(text: &str) -> Result<Self, &'static str> {
        let (lookup, rest) = prefix(text);
        let (host, port) = host_and_port(rest)?;

        if host.is_empty() {
            return Err("the host is missing");
        }
        if host.contains(|character: char| {
            character.is_whitespace() || character.is_control() || character == '/'
        }) {
            return Err("the host must not contain spaces or slashes");
        }

        Ok(Self { text: text.to_owned(), lookup, host: host.to_owned(), port })
    }
}

impl fmt::Display for JoinAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Where a node looks for peers.
#[derive(Debug, Clone)]
pub(crate) enum PeerSource {
    Address(JoinAddress),
    Discovery(Arc<dyn PeerDiscovery>),
}

impl PeerSource {
    /// Whether the source is resolved through DNS.
    pub(crate) fn is_dns_name(&self) -> bool {
        matches!(self, Self::Address(address) if address.host.parse::<IpAddr>().is_err())
    }
}

impl fmt::Display for PeerSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Discovery(discovery) => write!(f, "--cluster.discover-peers ({})", discovery.name()),
        }
    }
}

fn prefix(text: &str) -> (LookupType, &str) {
    const PREFIXES: [(&str, LookupType); 3] =
        [("dns+", LookupType::Ip), ("dnssrv+", LookupType::Srv), ("dnssrvnoa+", LookupType::Srv)];
    PREFIXES
        .into_iter()
        .find_map(|(prefix, lookup)| text.strip_prefix(prefix).map(|rest| (lookup, rest)))
        .unwrap_or((LookupType::Any, text))
}

fn host_and_port(text: &str) -> Result<(&str, Option<u16>), &'static str> {
    if let Some(rest) = text.strip_prefix('[') {
        let (host, rest) = rest.split_once(']').ok_or("the closing bracket is missing")?;
        return match rest.strip_prefix(':') {
            Some(text) => Ok((host, Some(parse_port(text)?))),
            None if rest.is_empty() => Ok((host, None)),
            None => Err("only :port may follow the bracket"),
        };
    }

    match text.split_once(':') {
        // More than one colon and no brackets: an IPv6 address without port.
        Some((_, rest)) if rest.contains(':') => Ok((text, None)),
        Some((host, text)) => Ok((host, Some(parse_port(text)?))),
        None => Ok((text, None)),
    }
}

fn parse_port(text: &str) -> Result<u16, &'static str> {
    text.parse().ok().filter(|port| *port != 0).ok_or("the port must be a number from 1 to 65535")
}

/// A failure to resolve a join address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub struct ResolveError {
    /// Whether DNS responded that no records exist, so that no peer can be there.
    pub no_records: bool,
    /// The attempted lookups and their results.
    pub cause: String,
    /// `dns`, or `discovery`.
    pub step: Step,
    /// The kind of the cause.
    pub kind: ErrorKind,
    remedy: Cow<'static, str>,
}

impl ResolveError {
    /// DNS responded that the name has no records.
    pub(crate) fn no_records(cause: String) -> Self {
        let remedy = "check the name; for a Kubernetes headless service set publishNotReadyAddresses so that starting pods are found";
        Self { no_records: true, remedy: remedy.into(), ..Self::lookup_failed(cause) }
    }

    /// DNS gave no valid response, so peers may exist.
    pub(crate) fn lookup_failed(cause: String) -> Self {
        let remedy = "check the name servers in /etc/resolv.conf and that this host can reach them";
        Self { no_records: false, cause, step: Step::Dns, kind: ErrorKind::Other, remedy: remedy.into() }
    }

    /// Converts a discovery error. `no_records` is never set, because peers may exist.
    fn discovery(error: DiscoveryError) -> Self {
        Self {
            no_records: false,
            cause: error.cause,
            step: Step::Discovery,
            kind: error.kind,
            remedy: error.remedy,
        }
    }

    /// The suggested remedy.
    pub fn remedy(&self) -> &str {
        &self.remedy
    }
}

/// Turns join addresses into socket addresses.
#[derive(Clone)]
pub struct Resolver {
    dns: Arc<dyn Dns>,
    default_port: u16,
}

impl Resolver {
    /// `default_port` is the node's own listen port, for addresses without one. Ports of SRV records are not
    /// used, as in Alloy: the SRV records of a Kubernetes service without a port name cover all its ports.
    pub fn new(dns: Arc<dyn Dns>, default_port: u16) -> Self {
        Self { dns, default_port }
    }

    /// Returns the current addresses of `source`, sorted and deduplicated. `endpoints` takes precedence over
    /// DNS.
    pub(crate) async fn find(
        &self,
        source: &PeerSource,
        endpoints: Option<&dyn ServiceEndpoints>,
    ) -> Result<Vec<SocketAddr>, ResolveError> {
        match source {
            PeerSource::Address(address) => {
                let current = match endpoints.filter(|_| source.is_dns_name()) {
                    Some(endpoints) => endpoints.addresses(&address.host).await,
                    None => Vec::new(),
                };
                if current.is_empty() {
                    return self.resolve(address).await;
                }

                Ok(self.addrs(current.into_iter().map(|ip| (ip, address.port))))
            }
            PeerSource::Discovery(discovery) => Ok(self.addrs(discover(&**discovery).await?)),
        }
    }

    /// Returns the current addresses of `address`, sorted and deduplicated.
    ///
    /// # Errors
    /// The lookup failed or found no address.
    pub async fn resolve(&self, address: &JoinAddress) -> Result<Vec<SocketAddr>, ResolveError> {
        let ips = timeout(LOOKUP_TIMEOUT, self.ips(address)).await.unwrap_or_else(|_| {
            let cause = format!("the DNS lookup timed out after {} s", LOOKUP_TIMEOUT.as_secs());
            Err(ResolveError { kind: ErrorKind::Timeout, ..ResolveError::lookup_failed(cause) })
        });
        Ok(self.addrs(ips?.into_iter().map(|ip| (ip, address.port))))
    }

    fn addrs(&self, found: impl IntoIterator<Item = (IpAddr, Option<u16>)>) -> Vec<SocketAddr> {
        let mut addrs: Vec<_> = found
            .into_iter()
            .map(|(ip, port)| SocketAddr::new(ip.to_canonical(), port.unwrap_or(self.default_port)))
            .collect();

        addrs.sort_unstable();
        addrs.dedup();
        addrs.truncate(MAX_ADDRESSES);
        addrs
    }

    async fn ips(&self, address: &JoinAddress) -> Result<Vec<IpAddr>, ResolveError> {
        let host = &address.host;
        if let Ok(ip) = host.parse() {
            return Ok(vec![ip]);
        }

        match address.lookup {
            LookupType::Ip => self.ip_records(host).await,
            LookupType::Srv => self.srv_records(host).await,
            LookupType::Any => {
                let ip_error = match self.ip_records(host).await {
                    Ok(ips) => return Ok(ips),
                    Err(error) => error,
                };

                self.srv_records(host).await.map_err(|srv_error| {
                    let cause = format!("{ip_error}; {srv_error}");
                    if ip_error.no_records && srv_error.no_records {
                        ResolveError::no_records(cause)
                    } else {
                        ResolveError::lookup_failed(cause)
                    }
                })
            }
        }
    }

    async fn ip_records(&self, host: &str) -> Result<Vec<IpAddr>, ResolveError> {
        require_records("A/AAAA", host, self.dns.ips(host).await)
    }

    async fn srv_records(&self, name: &str) -> Result<Vec<IpAddr>, ResolveError> {
        let targets = require_records("SRV", name, self.dns.srv_targets(name).await)?;

        let mut ips = Vec::new();
        let mut first_error = None;
        for target in targets.into_iter().take(MAX_ADDRESSES) {
            let found = match target.parse() {
                Ok(ip) => Ok(vec![ip]),
                Err(_) => self.ip_records(&target).await,
            };
            match found {
                Ok(found) => ips.extend(found),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }

        // A target that fails to resolve must not hide the addresses of the others.
        match first_error {
            Some(error) if ips.is_empty() => Err(error),
            _ => Ok(ips),
        }
    }
}

/// Queries the discovery. A working one finds at least this node, so an empty result is treated as a
/// configuration error rather than as the absence of peers.
async fn discover(discovery: &dyn PeerDiscovery) -> Result<Vec<(IpAddr, Option<u16>)>, ResolveError> {
    let found = timeout(DISCOVERY_TIMEOUT, discovery.peers()).await.unwrap_or_else(|_| {
        let cause = format!("timed out after {} s", DISCOVERY_TIMEOUT.as_secs());
        Err(DiscoveryError {
            cause,
            remedy: "check that this host can reach the source".into(),
            kind: ErrorKind::Timeout,
        })
    });
    match found.map_err(ResolveError::discovery)? {
        peers if peers.is_empty() => Err(ResolveError::discovery(DiscoveryError {
            cause: "found no peers, not even this node".to_owned(),
            remedy: "check its namespace, selectors or filters".into(),
            kind: ErrorKind::Other,
        })),
        found => Ok(found),
    }
}

fn require_records<T>(
    record_type: &str,
    name: &str,
    result: Result<Vec<T>, LookupError>,
) -> Result<Vec<T>, ResolveError> {
    let error = match result {
        Ok(found) if !found.is_empty() => return Ok(found),
        Ok(_) => LookupError::NoRecords,
        Err(error) => error,
    };

    let cause = format!("{record_type} lookup of {name}: {error}");
    if error == LookupError::NoRecords {
        Err(ResolveError::no_records(cause))
    } else {
        Err(ResolveError::lookup_failed(cause))
    }
}

#[cfg(test)]
mod tests;
