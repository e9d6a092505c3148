//! Resolves host names with the system resolver, and retries those that musl's `getaddrinfo` rejects.
//!
//! musl fails in several cases in which glibc and Go succeed:
//!
//! - It stops searching at the first search domain that returns an empty response or an error.
//! - It does not search for names with at least `ndots` dots, and ignores a `search` line above 255 bytes.
//! - It discards the A records if the AAAA query fails.
//! - It queries all name servers in parallel, and accepts the first `NXDOMAIN`.
//!
//! [`Resolver`] cannot replace the system resolver. It prefers a search domain to the hosts file, and does not
//! sort addresses by their routes, or map the zone of an IPv6 address to an interface.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use std::{io, vec};

use futures_util::future::BoxFuture;
use hickory_resolver::config::{LookupIpStrategy, ResolverConfig, ResolverOpts};
use hickory_resolver::system_conf::read_system_conf;

use crate::dns::{Resolver, Sources};

/// The maximum time that the fallback adds to a failed lookup.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the addresses of a host name or IP address. Results are not cached.
///
/// # Errors
/// Returns the error of the system resolver.
pub fn lookup_host(host: &str, port: u16) -> BoxFuture<'_, io::Result<vec::IntoIter<SocketAddr>>> {
    Box::pin(async move {
        #[allow(clippy::disallowed_methods, reason = "this function is the replacement")]
        let addresses: Vec<_> = match tokio::net::lookup_host((host, port)).await {
            Ok(addresses) => addresses.collect(),
            Err(error) if cfg!(target_env = "musl") => {
                let addresses = fallback(host).await.ok_or(error)?;
                addresses.into_iter().map(|address| SocketAddr::new(address, port)).collect()
            }
            Err(error) => return Err(error),
        };
        Ok(addresses.into_iter())
    })
}

/// Resolves `host` with the name servers and search domains in `/etc/resolv.conf`.
///
/// Returns `None` on any failure, because the caller reports the error of the system resolver.
async fn fallback(host: &str) -> Option<Vec<IpAddr>> {
    // The file is read every time because it can change. Logging is disabled because hickory would repeat a
    // warning for each option that it does not recognize.
    let read = || tracing::dispatcher::with_default(&tracing::Dispatch::none(), || read_system_conf().ok());
    let (config, options) = tokio::task::spawn_blocking(read).await.ok()??;
    tokio::time::timeout(TIMEOUT, lookup_with(config, options, host)).await.ok()?
}

async fn lookup_with(config: ResolverConfig, mut options: ResolverOpts, host: &str) -> Option<Vec<IpAddr>> {
    options.ip_strategy = LookupIpStrategy::Ipv4thenIpv6;
    // The system resolver has already checked the hosts file.
    let resolver = Resolver::new(&config, options, Sources::NameServers, Some(TIMEOUT)).ok()?;

    let addresses = resolver.addresses(host).await.ok()?;
    (!addresses.is_empty()).then_some(addresses)
}

#[cfg(test)]
mod tests {
    use hickory_resolver::config::{ConnectionConfig, NameServerConfig};
    use hickory_resolver::proto::op::{Message, ResponseCode};
    use hickory_resolver::proto::rr::rdata::A;
    use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};
    use tokio::net::UdpSocket;

    use super::*;

    /// The number of a mock server that responds to every query with `SERVFAIL`.
    const BROKEN: u8 = 0;
    /// The number of a mock server that knows no names.
    const PUBLIC: u8 = 255;

    /// Starts a name server that resolves `app.ns.found.test` to 192.0.2.`number` and fails its AAAA query.
    async fn mock_server(number: u8) -> NameServerConfig {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        tokio::spawn(async move {
            let mut buffer = [0; 4096];
            while let Ok((len, client)) = socket.recv_from(&mut buffer).await {
                let request = Message::from_vec(&buffer[..len]).unwrap();
                let query = request.queries[0].clone();
                let mut response = Message::response(request.metadata.id, request.metadata.op_code);
                response.metadata.recursion_available = true;
                response.add_query(query.clone());
                let name = query.name().to_ascii().to_lowercase();
                let exists = name == "app.ns.found.test." && number != PUBLIC;
                if exists && number != BROKEN && query.query_type() == RecordType::A {
                    let data = RData::A(A::new(192, 0, 2, number));
                    response.add_answers([Record::from_rdata(query.name().clone(), 60, data)]);
                } else if exists || number == BROKEN || name.ends_with(".failing.test.") {
                    response.metadata.response_code = ResponseCode::ServFail;
                } else if !name.ends_with(".empty.test.") {
                    response.metadata.response_code = ResponseCode::NXDomain;
                }
                if number == 1 {
                    // The first server must not win merely by responding first.
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                socket.send_to(&response.to_vec().unwrap(), client).await.unwrap();
            }
        });
        server_at(address)
    }

    fn server_at(address: SocketAddr) -> NameServerConfig {
        let mut connection = ConnectionConfig::udp();
        connection.port = address.port();
        NameServerConfig::new(address.ip(), true, vec![connection])
    }

    async fn resolve(search: &[&str], ndots: usize, host: &str) -> Option<Vec<IpAddr>> {
        let search = search.iter().map(|domain| Name::from_ascii(domain).unwrap()).collect();
        let servers = vec![mock_server(1).await, mock_server(2).await];
        let mut options = ResolverOpts::default();
        options.ndots = ndots;
        lookup_with(ResolverConfig::from_parts(None, search, servers), options, host).await
    }

    #[tokio::test]
    async fn resolves_names_that_musl_rejects() {
        let expected = Some(vec![IpAddr::from([192, 0, 2, 1])]);
        assert_eq!(resolve(&[], 1, "app.ns.found.test").await, expected);
        assert_eq!(resolve(&["found.test."], 1, "app.ns").await, expected);
        assert_eq!(resolve(&["empty.test."], 5, "app.ns.found.test").await, expected);
        assert_eq!(resolve(&["failing.test.", "found.test."], 5, "app.ns").await, expected);
    }

    #[tokio::test]
    async fn unknown_names_have_no_addresses() {
        assert_eq!(resolve(&["empty.test.", "found.test."], 5, "other").await, None);
    }

    fn resolver(servers: Vec<NameServerConfig>, timeout: Option<Duration>) -> Resolver {
        let config = ResolverConfig::from_parts(None, Vec::new(), servers);
        Resolver::new(&config, ResolverOpts::default(), Sources::NameServers, timeout).unwrap()
    }

    #[tokio::test]
    async fn first_name_server_decides() {
        for (numbers, expected) in [([1, PUBLIC], vec![IpAddr::from([192, 0, 2, 1])]), ([PUBLIC, 2], vec![])]
        {
            let resolver = resolver(vec![mock_server(numbers[0]).await, mock_server(numbers[1]).await], None);

            assert_eq!(resolver.addresses("app.ns.found.test").await.unwrap(), expected);
        }
    }

    #[tokio::test]
    async fn next_name_server_is_queried_after_a_failure_or_a_timeout() {
        let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();

        for first in [mock_server(BROKEN).await, server_at(silent.local_addr().unwrap())] {
            let resolver = resolver(vec![first, mock_server(2).await], Some(Duration::from_secs(1)));

            let addresses = resolver.addresses("app.ns.found.test").await.unwrap();
            assert_eq!(addresses, [IpAddr::from([192, 0, 2, 2])]);
        }
    }
}
