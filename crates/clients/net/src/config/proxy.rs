//! The proxy arguments.

use std::collections::BTreeMap;

use syntax::{Block, Secret};

use crate::client::headers;
use crate::client::proxy::no_proxy;
use crate::url::ProxyUrl;

/// Selects the proxy and the hosts that bypass it.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "ProxyConfig::validate")]
pub struct ProxyConfig {
    /// URL of the proxy, optionally with a user name and password. The scheme is `http`, `https`, `socks5` or
    /// `socks5h`. A bare `host:port` means `http://host:port`.
    pub proxy_url: ProxyUrl,
    /// Comma-separated hosts that bypass the proxy: IP addresses and domain names with an optional port, CIDR
    /// ranges, or `*`. If it is set, loopback addresses bypass the proxy too. Requires
    /// `proxy_url`.
    pub no_proxy: String,
    /// Whether to read the proxy settings from `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`. Cannot be combined
    /// with `proxy_url` or `no_proxy`.
    pub proxy_from_environment: bool,
    /// Headers to add to CONNECT requests to the proxy. Requires `proxy_url` or `proxy_from_environment`.
    pub proxy_connect_header: BTreeMap<String, Vec<Secret>>,
}

impl ProxyConfig {
    /// Returns a configuration that reads the proxy from environment variables.
    #[must_use]
    pub fn from_environment() -> Self {
        Self { proxy_from_environment: true, ..Self::default() }
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        let has_url = self.proxy_url.parsed().is_some();
        if !self.proxy_connect_header.is_empty() && !self.proxy_from_environment && !has_url {
            return Err("if proxy_connect_header is configured, proxy_url or proxy_from_environment must also be configured".to_owned());
        }
        if self.proxy_from_environment && has_url {
            return Err(
                "if proxy_from_environment is configured, proxy_url must not be configured".to_owned()
            );
        }
        if self.proxy_from_environment && !self.no_proxy.is_empty() {
            return Err("if proxy_from_environment is configured, no_proxy must not be configured".to_owned());
        }
        if !has_url && !self.no_proxy.is_empty() {
            return Err("if no_proxy is configured, proxy_url must also be configured".to_owned());
        }
        no_proxy::check_ranges(&self.no_proxy).map_err(|error| format!("no_proxy: {error}"))?;
        headers::parse_any(&self.proxy_connect_header).map(drop)
    }
}
