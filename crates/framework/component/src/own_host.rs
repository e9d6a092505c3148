//! Recognizes the addresses at which each node reaches its own host.

use std::net::IpAddr;

use url::Url;

/// The host names and the transports that always lead to the own host.
const OWN_HOST: [&str; 7] = [
    "alloy.internal",
    "host.containers.internal",
    "host.docker.internal",
    "localhost",
    "localhost.localdomain",
    "npipe",
    "unix",
];

/// The parts of an address that omits the host, has the path of a socket, or is an own IPv6 address.
const OWN_FORMS: [&str; 9] = [":///", "://:", "@/", "(:", "=/", "%2F", "[::]", "[::1]", "=::1"];

/// Whether `address` may be the node's own host. It is `host:port`, a URL, a path or a data source name.
///
/// For a URL, only the scheme and the host count. Data source names have many forms, so they are searched for
/// signs of the own host. A sign in the wrong position, such as a user named `unix`, only keeps work on each
/// node.
#[must_use]
pub fn may_be_own_host(address: &str) -> bool {
    // In the URLs of PostgreSQL, a parameter overrides the host.
    let overrides_host =
        |url: &Url| url.scheme().starts_with("postgres") && url.query_pairs().any(|(name, _)| name == "host");

    if let Ok(url) = Url::parse(address)
        && let Some(host) = url.host_str()
        && !overrides_host(&url)
    {
        return is_own_name(url.scheme()) || is_own_name(host.trim_matches(['[', ']'])) || has_own_sign(host);
    }
    has_own_sign(address)
}

fn has_own_sign(address: &str) -> bool {
    let is_separator = |character: char| !character.is_ascii_alphanumeric() && !".-_".contains(character);

    // The keywords of PostgreSQL, such as `user=a dbname=b`, default to a socket.
    let omits_host_keyword = address.contains('=') && !address.contains('/') && !address.contains("host");

    address.is_empty()
        || address.starts_with(['/', ':'])
        || address.contains("${")
        || omits_host_keyword
        || OWN_FORMS.iter().any(|form| address.contains(form))
        || address.split(is_separator).any(is_own_name)
}

fn is_own_name(name: &str) -> bool {
    match name.parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(IpAddr::V4(address)) if address.is_link_local() => true,
        Ok(address) => address.is_loopback() || address.is_unspecified(),
        Err(_) => OWN_HOST.iter().any(|own| name.trim_end_matches('.').eq_ignore_ascii_case(own)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_host_is_recognized_in_every_form() {
        for address in [
            "",
            ":9100",
            "localhost:6379",
            "http://127.0.0.53/status",
            "[::1]:9100",
            "169.254.20.10:9253",
            "unix:///var/run/docker.sock",
            "/run/memcached.sock",
            "root@/",
            "root:secret@tcp(localhost:3306)/shop",
            "postgresql:///shop",
            "host=/var/run/postgresql user=a",
            "user=a dbname=shop",
            "0.0.0.0:9100",
            "[::]:9100",
            "LOCALHOST.:9100",
            "http://user:secret@localhost/push",
            "http://[::ffff:127.0.0.1]/",
            "unix://docker.sock",
            "mongodb://%2Ftmp%2Fmongodb.sock",
            "postgresql://db/shop?host=/var/run/postgresql",
        ] {
            assert!(may_be_own_host(address), "{address}");
        }
    }

    #[test]
    fn other_hosts_are_remote() {
        for address in [
            "redis:6379",
            "10.127.0.1:9100",
            "[2001:db8::1]:9100",
            "https://localhost.example.org/status?auto=1",
            "tcp://docker:2375",
            "root:secret@(db:3306)/",
            "host=db user=a",
            "127.example.org:9100",
            "http://exporter:9115/probe?target=localhost:80&path=/a",
            "https://gateway/v1/a%2Fb/unix/127.0.0.1",
            "https://unix:p%2Fw@mimir/push?time=unix",
            "https://[2001:db8::1]/@/push",
            "postgresql://db/shop?sslrootcert=/etc/ca.pem",
            "kafka://broker:9092/localhost",
        ] {
            assert!(!may_be_own_host(address), "{address}");
        }
    }
}
