//! The host name and origin of a request, which reveal the requests of other sites' web pages.

use std::net::IpAddr;

use axum::http::{HeaderMap, Uri, header};

/// The host names that a listener accepts. Another site can point its own name at a loopback address (DNS
/// rebinding), so a loopback listener accepts only names that no other site controls. The default accepts all.
#[derive(Clone, Debug, Default)]
pub struct AllowedHosts(Option<Vec<String>>);

impl AllowedHosts {
    /// Accepts `localhost`, its subdomains, IP addresses and `hosts`, whose ports are ignored.
    pub fn only<'a>(hosts: impl IntoIterator<Item = &'a str>) -> Self {
        Self(Some(hosts.into_iter().map(name_of).collect()))
    }

    pub(super) fn allows(&self, host: &str) -> bool {
        let Some(listed) = &self.0 else { return true };
        let name = name_of(host);

        // Browsers always send a name.
        name.is_empty()
            || name.parse::<IpAddr>().is_ok()
            || name.rsplit('.').next() == Some("localhost")
            || listed.contains(&name)
    }
}

/// Returns the lowercase name or address in `HOST[:PORT]`.
fn name_of(host: &str) -> String {
    let name = host.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(host, |(name, _)| name);
    name.trim().trim_matches(['[', ']']).to_ascii_lowercase()
}

/// Whether a host is `localhost` or a loopback address.
pub(super) fn is_local(host: &str) -> bool {
    let name = name_of(host);
    name == "localhost" || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Returns the host that a request was sent to.
pub(crate) fn request_host<'a>(headers: &'a HeaderMap, uri: &'a Uri) -> &'a str {
    let header = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    uri.authority().map_or(header.unwrap_or_default(), |authority| authority.as_str())
}

/// Whether this is a cross-origin browser request. Browsers send `Sec-Fetch-Site` only to localhost and over
/// TLS (<https://w3c.github.io/webappsec-fetch-metadata/#sec-fetch-site-header>), and `Origin` with every
/// POST.
pub(super) fn is_cross_origin(headers: &HeaderMap, host: &str) -> bool {
    let header = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    match (header("sec-fetch-site"), header("origin")) {
        (Some(site), _) => !["same-origin", "none"].contains(&site),
        (None, Some(origin)) => origin.split_once("://").is_none_or(|(_, origin)| origin != host),
        (None, None) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_hosts_are_local() {
        for host in ["localhost:1", "LOCALHOST", "127.0.0.1:12345", "127.0.0.2", "[::1]:1", "[::1]"] {
            assert!(is_local(host), "{host}");
        }
        for host in ["", "example.org:12345", "10.0.0.1:1", "127.0.0.1.example.org", "localhost.example.org"]
        {
            assert!(!is_local(host), "{host}");
        }
    }

    #[test]
    fn names_of_other_sites_are_not_allowed() {
        let hosts = AllowedHosts::only(["Proxy.example:443", ""]);

        for host in ["", "localhost:1", "ui.localhost", "10.0.0.1:1", "[::1]:1", "proxy.EXAMPLE:8080"] {
            assert!(hosts.allows(host), "{host}");
        }
        for host in ["other.example", "a.proxy.example", "localhost.example", "127.0.0.1.example:1"] {
            assert!(!hosts.allows(host) && AllowedHosts::default().allows(host), "{host}");
        }
    }

    #[test]
    fn cross_origin_browser_requests_are_detected() {
        for (name, value, is_rejected) in [
            ("user-agent", "curl", false),
            ("sec-fetch-site", "same-origin", false),
            ("sec-fetch-site", "none", false),
            ("sec-fetch-site", "same-site", true),
            ("sec-fetch-site", "cross-site", true),
            ("origin", "http://node:12345", false),
            ("origin", "http://node:3000", true),
            ("origin", "null", true),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(name, value.parse().unwrap());
            assert_eq!(is_cross_origin(&headers, "node:12345"), is_rejected, "{value}");
        }
    }
}
