//! Recognizes the addresses at which each node reaches its own host.

/// The host names and the transports that always lead to the own host.
const OWN_HOST: [&str; 7] = [
    "0.0.0.0",
    "alloy.internal",
    "host.containers.internal",
    "host.docker.internal",
    "localhost",
    "npipe",
    "unix",
];

/// The prefixes of loopback and link-local IPv4 addresses.
const OWN_NETWORKS: [&str; 2] = ["127.", "169.254."];

/// The parts of an address that omits the host, has the path of a socket, or is the IPv6 loopback address.
const OWN_FORMS: [&str; 8] = [":///", "://:", "@/", "(:", "=/", "%2F", "[::1]", "=::1"];

/// Whether `address` may be the node's own host. It is `host:port`, a URL, a path or a data source name.
///
/// The components parse addresses in many ways, so this looks for signs of the own host anywhere in the text.
/// A sign in the wrong position, such as a user named `unix`, only keeps work on each node.
#[must_use]
pub fn may_be_own_host(address: &str) -> bool {
    let is_separator = |character: char| !character.is_ascii_alphanumeric() && !".-_".contains(character);
    let is_own =
        |word: &str| OWN_HOST.contains(&word) || OWN_NETWORKS.iter().any(|network| word.starts_with(network));

    // The keywords of PostgreSQL, such as `user=a dbname=b`, default to a socket.
    let omits_host_keyword = address.contains('=') && !address.contains('/') && !address.contains("host");

    address.is_empty()
        || address.starts_with(['/', ':'])
        || address.contains("${")
        || omits_host_keyword
        || OWN_FORMS.iter().any(|form| address.contains(form))
        || address.split(is_separator).any(is_own)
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
        ] {
            assert!(!may_be_own_host(address), "{address}");
        }
    }
}
