//! DNS seed list discovery for `mongodb+srv://`
//! (<https://github.com/mongodb/specifications/blob/master/source/initial-dns-seedlist-discovery/initial-dns-seedlist-discovery.md>).

use std::time::Duration;

use component::{ClassifiedError, ErrorKind};
use hickory_resolver::proto::rr::{RData, RecordType};
use net::dns::{Resolver, Sources};

use super::uri::{Address, Uri};

/// The time in which all name servers are tried. The lookup is part of a scrape, which has 10 s by default.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(4);

/// Returns the URI with its hosts and options resolved from SRV and TXT records.
pub async fn resolve_seed_list(uri: &Uri) -> Result<Uri, ClassifiedError> {
    let Some(Address::Tcp(name, _)) = uri.hosts.first() else {
        return Err("mongodb_uri has no host name".into());
    };
    let resolver = Resolver::system(Sources::All, Some(LOOKUP_TIMEOUT))
        .map_err(|error| format!("cannot use the system's DNS configuration: {error}"))?;
    let service = format!("_{}._tcp.{name}.", uri.srv_service);
    let records = resolver
        .records(&service, RecordType::SRV)
        .await
        .map_err(|error| ErrorKind::Dns.error(format!("{name}: {error}")))?;
    if records.is_empty() {
        return Err(ErrorKind::Dns.error(format!("{name}: no SRV records found for {service}")));
    }

    let servers = records.iter().filter_map(|record| match record {
        RData::SRV(server) => Some((server.target.to_utf8().trim_end_matches('.').to_owned(), server.port)),
        _ => None,
    });
    let servers: Vec<(String, u16)> = servers.collect();
    if let Some((foreign_host, _)) = servers.iter().find(|(server, _)| !is_in_parent_domain(name, server)) {
        // A spoofed DNS response could otherwise send the credentials to another domain.
        return Err(format!("{name}: SRV target {foreign_host} is in a different domain").into());
    }
    let mut uri = uri.clone();
    uri.hosts = servers.into_iter().map(|(host, port)| Address::Tcp(host, port)).collect();
    let options = resolver.records(&format!("{name}."), RecordType::TXT).await; // TXT records are optional.
    for record in options.iter().flatten() {
        if let RData::TXT(text) = record {
            uri.add_txt_options(&String::from_utf8_lossy(&text.txt_data.concat()));
        }
    }
    Ok(uri)
}

/// Returns whether `server` is in the parent domain of `name`.
fn is_in_parent_domain(name: &str, server: &str) -> bool {
    let domain = match name.split_once('.') {
        Some((_, parent)) if parent.contains('.') => parent,
        _ => name,
    };
    server.to_lowercase().ends_with(&format!(".{}", domain.to_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_servers_outside_parent_domain() {
        assert!(is_in_parent_domain("shop.abc.mongodb.net", "shop-00.ABC.mongodb.net"));
        assert!(is_in_parent_domain("example.com", "a.example.com"));
        assert!(!is_in_parent_domain("shop.abc.mongodb.net", "evilabc.mongodb.net"));
        assert!(!is_in_parent_domain("example.com", "example.com.evil.com"));
    }
}
