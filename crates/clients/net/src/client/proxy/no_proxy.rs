//! Matches hosts against `no_proxy` and `NO_PROXY`, with the rules of Go's `golang.org/x/net/http/httpproxy`.

use std::net::IpAddr;

use ipnet::IpNet;
use url::Host;

/// The hosts that bypass the proxy.
#[derive(Default)]
pub(super) struct NoProxy {
    rules: Vec<Rule>,
}

/// One entry of the list. An entry with a port matches only that port.
enum Rule {
    All,
    Network(IpNet),
    Address(IpAddr, Option<u16>),
    /// A suffix such as `.example.org`, and whether `example.org` itself matches.
    Domain {
        suffix: String,
        matches_apex: bool,
        port: Option<u16>,
    },
}

impl NoProxy {
    /// Parses comma-separated entries such as `*`, `1.2.3.4`, `1.2.3.4:80`, `1.2.3.0/24`, `example.org`,
    /// `example.org:80`, `.example.org` and `*.example.org`. Invalid entries match nothing.
    pub(super) fn parse(list: &str) -> Self {
        Self {
            rules: list.split(',').filter_map(|entry| Rule::parse(&entry.trim().to_lowercase())).collect(),
        }
    }

    /// Whether `host`, given without brackets, bypasses the proxy. `localhost` and loopback addresses always
    /// do.
    pub(super) fn bypasses(&self, host: &str, port: u16) -> bool {
        let host = to_ascii_name(&host.to_lowercase());
        let address = host.parse::<IpAddr>().ok().map(|address| address.to_canonical());
        if host == "localhost" || address.is_some_and(|address| address.is_loopback()) {
            return true;
        }
        self.rules.iter().any(|rule| rule.matches(&host, address, port))
    }
}

/// Checks that each entry with a slash is a CIDR range. Otherwise it matches nothing, and the proxy receives
/// the requests that were meant to bypass it.
pub(crate) fn check_ranges(list: &str) -> Result<(), String> {
    let is_invalid = |entry: &str| entry.contains('/') && entry.parse::<IpNet>().is_err();

    // The entry is not quoted, because a URL in the list could contain a password.
    match list.split(',').map(str::trim).position(is_invalid) {
        None => Ok(()),
        Some(index) => Err(format!(
            "entry {} is not a valid CIDR range; write a range as 10.0.0.0/8, and a host without a scheme or path",
            index + 1
        )),
    }
}

impl Rule {
    fn parse(entry: &str) -> Option<Self> {
        if entry == "*" {
            return Some(Self::All);
        }
        if let Ok(network) = entry.parse() {
            return Some(Self::Network(network));
        }
        let (host, port) = split_port(entry);
        if host.is_empty() {
            return None;
        }
        if let Ok(address) = host.parse::<IpAddr>() {
            return Some(Self::Address(address.to_canonical(), port));
        }
        let host = if host.starts_with("*.") { &host[1..] } else { host };
        let matches_apex = !host.starts_with('.');
        let name = to_ascii_name(host.trim_start_matches('.'));
        Some(Self::Domain { suffix: format!(".{name}"), matches_apex, port })
    }

    fn matches(&self, host: &str, address: Option<IpAddr>, port: u16) -> bool {
        let port_matches = |expected: &Option<u16>| expected.is_none_or(|expected| expected == port);
        match self {
            Self::All => true,
            Self::Network(network) => address.is_some_and(|address| network.contains(&address)),
            Self::Address(expected, expected_port) => {
                address == Some(*expected) && port_matches(expected_port)
            }
            Self::Domain { suffix, matches_apex, port } => {
                address.is_none()
                    && (host.ends_with(suffix) || *matches_apex && host == &suffix[1..])
                    && port_matches(port)
            }
        }
    }
}

/// Splits `host:port`, `[v6]:port` or a bare host.
fn split_port(entry: &str) -> (&str, Option<u16>) {
    let Some((host, port)) = entry.rsplit_once(':') else { return (entry, None) };
    let unbracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    match (port.parse(), unbracketed) {
        (Ok(port), Some(host)) => (host, Some(port)),
        (Ok(port), None) if !host.contains(':') => (host, Some(port)),
        _ => (entry, None),
    }
}

/// Converts a non-ASCII name to Punycode, as used in URLs.
fn to_ascii_name(name: &str) -> String {
    if name.is_ascii() {
        return name.to_owned();
    }
    match Host::parse(name) {
        Ok(Host::Domain(encoded)) => encoded,
        _ => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(list: &str, bypassed: &[&str], proxied: &[&str]) {
        let rules = NoProxy::parse(list);
        let split = |host: &str| -> (String, u16) {
            let (name, port) = split_port(host);
            (name.to_owned(), port.unwrap_or(80))
        };
        for (hosts, expected) in [(bypassed, true), (proxied, false)] {
            for host in hosts {
                let (name, port) = split(host);
                assert_eq!(rules.bypasses(&name, port), expected, "{list:?}: {host}");
            }
        }
    }

    #[test]
    fn invalid_range_is_reported_with_its_position() {
        assert_eq!(check_ranges("a.example, 10.1.2.3/8 ,FD00::/16,,*"), Ok(()));

        for entry in ["10.0.0.0/33", "10.0.0/8", "10.0.0.0/", "[fd00::]/16", "http://a.example"] {
            let error = check_ranges(&format!("a.example, {entry}")).unwrap_err();
            assert!(error.starts_with("entry 2 is not a valid CIDR range"), "{entry}: {error}");
        }
    }

    #[test]
    fn loopback_always_bypasses_proxy() {
        check(
            "",
            &["localhost", "LOCALHOST:9100", "127.0.0.1", "127.9.9.9:81", "::1", "::ffff:127.0.0.1"],
            &["localhost.example", "10.0.0.1"],
        );
    }

    #[test]
    fn domain_matches_itself_and_subdomains() {
        check(
            "example.org",
            &["example.org", "a.example.org", "A.b.Example.ORG:8080"],
            &["anexample.org", "example.org.evil", "org"],
        );
        check(".example.org", &["a.example.org"], &["example.org"]);
        check("*.example.org", &["a.example.org"], &["example.org", "example.com"]);
        check("example.org:81", &["example.org:81", "a.example.org:81"], &["example.org", "example.org:82"]);
        check("BÜCHER.example", &["bücher.example", "xn--bcher-kva.example"], &["bucher.example"]);
    }

    #[test]
    fn ip_and_cidr_rules_match_only_addresses() {
        check(
            "10.1.2.3",
            &["10.1.2.3", "10.1.2.3:9100", "::ffff:10.1.2.3"],
            &["10.1.2.4", "10.1.2.3.example.org"],
        );
        check("10.1.2.3:81, [fd00::1]:82", &["10.1.2.3:81", "[fd00::1]:82"], &["10.1.2.3", "[fd00::1]:83"]);
        check("2.3, .2.3", &["1.2.3.example.2.3"], &["10.1.2.3"]);
        check("10.0.0.0/8", &["10.255.0.1", "::ffff:10.0.0.1"], &["11.0.0.1", "fd00::1"]);
        check("10.1.2.3/24", &["10.1.2.200"], &["10.1.3.1"]);
        check("fd00::/16", &["fd00:1::1"], &["fe00::1", "10.0.0.1"]);
        check("0.0.0.0/0", &["8.8.8.8"], &["fd00::1", "example.org"]);
        check("1.2.3.4/32,fd00::7/128", &["1.2.3.4", "fd00::7"], &["1.2.3.5", "fd00::8"]);
        check("fd00::1", &["fd00::1", "[fd00::1]:8080"], &["fd00::2"]);
    }

    #[test]
    fn wildcard_matches_all_and_invalid_entries_match_nothing() {
        check("10.0.0.1, *", &["example.org", "8.8.8.8", "fd00::1"], &[]);
        check(" , :80, 10.0.0.0/33, 10.0.0.0/x, [::1", &[], &["example.org", "10.0.0.1", "fd00::1"]);
        check(" a.example , b.example,", &["a.example", "b.example"], &["c.example"]);
    }
}
