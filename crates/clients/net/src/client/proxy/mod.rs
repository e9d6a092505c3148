//! Proxy selection. Plain `http` requests are forwarded to HTTP proxies with their absolute URL. `https`
//! requests, and all requests through SOCKS proxies, use a tunnel.

pub(crate) mod no_proxy;
pub(crate) mod socks5;
pub(crate) mod tunnel;

use std::sync::Arc;
use std::sync::Once;

use http::{HeaderMap, HeaderValue, Uri};
use syntax::Secret;
use url::Url;

use crate::auth::credentials::basic_auth_header;
use crate::client::headers;
use crate::config::ProxyConfig;
use crate::environment::Environment;
use crate::error::{ConfigError, Step, StepError};
use crate::url::{ProxyUrl, decode_userinfo};
use no_proxy::NoProxy;
use socks5::Login;

/// The proxies of a client.
pub(crate) struct Proxy {
    http: Option<Arc<Route>>,
    https: Option<Arc<Route>>,
    /// The hosts that bypass the proxy. As in Go, a fixed proxy without `no_proxy` has no exceptions, not
    /// even for loopback addresses.
    bypass: Option<NoProxy>,
    /// Why the environment's proxy for `http` must not be used.
    forbidden_reason: Option<&'static str>,
    connect_headers: HeaderMap,
}

/// A proxy protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Http,
    /// HTTP over TLS.
    Https,
    Socks5,
}

/// A proxy.
#[derive(Debug)]
pub(crate) struct Route {
    pub(crate) kind: Kind,
    /// The host, without IPv6 brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The `Proxy-Authorization` header for an HTTP proxy.
    pub(crate) authorization: Option<HeaderValue>,
    /// User and password for a SOCKS proxy.
    pub(crate) login: Option<Login>,
}

impl Proxy {
    /// Creates the proxy settings from the arguments or, if they enable it, from the environment. Returns
    /// `None` if no proxy is configured.
    ///
    /// # Errors
    /// Fails if a proxy URL or a CONNECT header is invalid.
    pub(crate) fn new(config: &ProxyConfig, environment: &Environment) -> Result<Option<Self>, ConfigError> {
        let connect_headers = headers::parse_any(&config.proxy_connect_header)
            .map_err(|error| ConfigError::new("proxy_connect_header", error))?;
        if config.proxy_from_environment {
            return Self::from_environment(environment, connect_headers).map(Some);
        }
        let Some(url) = config.proxy_url.parsed() else { return Ok(None) };
        let route = Arc::new(Route::parse(url).map_err(|error| ConfigError::new("proxy_url", error))?);
        no_proxy::check_ranges(&config.no_proxy).map_err(|error| ConfigError::new("no_proxy", error))?;
        let bypass = (!config.no_proxy.is_empty()).then(|| NoProxy::parse(&config.no_proxy));
        Ok(Some(Self {
            http: Some(route.clone()),
            https: Some(route),
            bypass,
            forbidden_reason: None,
            connect_headers,
        }))
    }

    fn from_environment(environment: &Environment, connect_headers: HeaderMap) -> Result<Self, ConfigError> {
        let route = |names: [&str; 2]| {
            let Some(value) = environment.first(&names) else { return Ok(None) };
            let invalid =
                |error: String| ConfigError::new("proxy_from_environment", format!("{}: {error}", names[0]));
            let url: ProxyUrl = value.parse().map_err(invalid)?;
            url.parsed().map(|url| Route::parse(url).map(Arc::new).map_err(invalid)).transpose()
        };
        // Other programs share the variable and accept other notations, so it does not fail the client.
        let bypassed = environment.first(&["NO_PROXY", "no_proxy"]).unwrap_or_default();
        if let Err(error) = no_proxy::check_ranges(&bypassed) {
            static WARNING: Once = Once::new();
            WARNING.call_once(|| tracing::warn!(error, "ignoring an invalid entry of NO_PROXY"));
        }

        Ok(Self {
            http: route(["HTTP_PROXY", "http_proxy"])?,
            https: route(["HTTPS_PROXY", "https_proxy"])?,
            bypass: Some(NoProxy::parse(&bypassed)),
            // Under CGI, a client's `Proxy` header becomes HTTP_PROXY (https://httpoxy.org).
            forbidden_reason: environment
                .get("REQUEST_METHOD")
                .map(|_| "cannot use HTTP_PROXY in a CGI environment (REQUEST_METHOD is set)"),
            connect_headers,
        })
    }

    /// Returns the proxy for a request to `uri`, or `None` for a direct connection.
    ///
    /// # Errors
    /// Fails if the proxy from the environment must not be used.
    pub(crate) fn route(&self, uri: &Uri) -> Result<Option<Arc<Route>>, StepError> {
        let is_https = uri.scheme_str() == Some("https");
        let Some(route) = (if is_https { &self.https } else { &self.http }) else { return Ok(None) };
        if !is_https && let Some(cause) = self.forbidden_reason {
            return Err(StepError::new(Step::Proxy, cause));
        }
        let host = uri.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']');
        let port = uri.port_u16().unwrap_or(if is_https { 443 } else { 80 });
        if self.bypass.as_ref().is_some_and(|bypass| bypass.bypasses(host, port)) {
            return Ok(None);
        }
        Ok(Some(route.clone()))
    }

    /// Returns the additional headers for CONNECT requests.
    pub(crate) fn connect_headers(&self) -> &HeaderMap {
        &self.connect_headers
    }
}

impl Route {
    /// Parses a proxy URL.
    pub(crate) fn parse(url: &Url) -> Result<Self, String> {
        let (kind, default_port) = match url.scheme() {
            "http" => (Kind::Http, 80),
            "https" => (Kind::Https, 443),
            "socks5" | "socks5h" => (Kind::Socks5, 1080),
            other => return Err(format!("unsupported proxy scheme {other:?}")),
        };
        let host =
            url.host_str().unwrap_or_default().trim_start_matches('[').trim_end_matches(']').to_owned();
        let (user, password) =
            (decode_userinfo(url.username()), decode_userinfo(url.password().unwrap_or_default()));
        let has_login = !url.username().is_empty() || url.password().is_some();
        let authorization = (has_login && kind != Kind::Socks5).then(|| basic_auth_header(&user, &password));
        let login =
            (has_login && kind == Kind::Socks5).then(|| Login { user, password: Secret::new(password) });
        Ok(Self { kind, host, port: url.port().unwrap_or(default_port), authorization, login })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fixed_proxy(url: &str, no_proxy: &str) -> Option<Proxy> {
        let config = ProxyConfig {
            proxy_url: url.parse().unwrap(),
            no_proxy: no_proxy.into(),
            ..ProxyConfig::default()
        };
        Proxy::new(&config, &Environment::from_pairs([])).unwrap()
    }

    fn from_environment<const N: usize>(variables: [(&str, &str); N]) -> Result<Proxy, ConfigError> {
        Proxy::new(&ProxyConfig::from_environment(), &Environment::from_pairs(variables)).map(Option::unwrap)
    }

    fn route(proxy: &Proxy, uri: &str) -> Option<(Kind, String)> {
        let route = proxy.route(&uri.parse().unwrap()).unwrap()?;
        Some((route.kind, format!("{}:{}", route.host, route.port)))
    }

    #[test]
    fn fixed_proxy_applies_to_all_hosts() {
        let proxy = fixed_proxy("http://me:hunter2@proxy:3128", "").unwrap();
        assert_eq!(route(&proxy, "http://localhost/x"), Some((Kind::Http, "proxy:3128".to_owned())));
        let selected = proxy.route(&"https://example.org".parse().unwrap()).unwrap().unwrap();
        assert_eq!(selected.authorization.as_ref().unwrap(), "Basic bWU6aHVudGVyMg==");
        assert!(!format!("{selected:?}").contains("bWU6"), "{selected:?}");
        assert!(fixed_proxy("", "").is_none());
    }

    #[test]
    fn each_scheme_has_default_port_and_authentication() {
        for (url, kind, host) in [
            ("http://proxy", Kind::Http, "proxy:80"),
            ("https://proxy", Kind::Https, "proxy:443"),
            ("socks5://proxy", Kind::Socks5, "proxy:1080"),
            ("socks5h://[fd00::1]", Kind::Socks5, "fd00::1:1080"),
        ] {
            assert_eq!(
                route(&fixed_proxy(url, "").unwrap(), "http://h"),
                Some((kind, host.to_owned())),
                "{url}"
            );
        }
        let socks = Route::parse(&"socks5://me:p%40ss@proxy".parse().unwrap()).unwrap();
        let login = socks.login.as_ref().unwrap();
        assert_eq!(
            (login.user.as_str(), login.password.expose(), &socks.authorization),
            ("me", "p@ss", &None)
        );
        assert!(!format!("{socks:?}").contains("p@ss"));
    }

    #[test]
    fn no_proxy_matches_host_and_port() {
        let proxy = fixed_proxy("http://proxy:3128", "example.org, 10.0.0.0/8, b.example:443").unwrap();
        for bypass in [
            "http://a.example.org/x",
            "http://10.1.2.3:9100",
            "http://localhost",
            "http://[::1]:9100",
            "https://b.example",
        ] {
            assert_eq!(route(&proxy, bypass), None, "{bypass}");
        }
        for proxied in ["http://11.0.0.1", "http://b.example", "https://b.example:444"] {
            assert!(route(&proxy, proxied).is_some(), "{proxied}");
        }
    }

    #[test]
    fn environment_selects_proxy_per_scheme() {
        let proxy = from_environment([
            ("HTTP_PROXY", "proxy:1"),
            ("https_proxy", "socks5://proxy:2"),
            ("no_proxy", "spared"),
        ])
        .unwrap();
        assert_eq!(route(&proxy, "http://h"), Some((Kind::Http, "proxy:1".to_owned())));
        assert_eq!(route(&proxy, "https://h"), Some((Kind::Socks5, "proxy:2".to_owned())));
        for uri in ["http://spared", "https://spared", "http://127.0.0.1"] {
            assert_eq!(route(&proxy, uri), None, "{uri}");
        }
        let both = from_environment([
            ("HTTP_PROXY", ""),
            ("http_proxy", "lower:1"),
            ("HTTPS_PROXY", "UPPER:2"),
            ("https_proxy", "x"),
        ])
        .unwrap();
        assert_eq!(
            route(&both, "http://h"),
            Some((Kind::Http, "lower:1".to_owned())),
            "an empty variable counts as unset"
        );
        assert_eq!(
            route(&both, "https://h"),
            Some((Kind::Http, "upper:2".to_owned())),
            "the uppercase variable takes precedence"
        );
        assert_eq!(route(&from_environment([]).unwrap(), "http://h"), None);
    }

    #[test]
    fn scheme_is_optional_and_errors_do_not_leak_credentials() {
        let proxy =
            from_environment([("HTTP_PROXY", "10.0.0.1:3128"), ("HTTPS_PROXY", "me:p@10.0.0.1")]).unwrap();
        assert_eq!(route(&proxy, "http://h"), Some((Kind::Http, "10.0.0.1:3128".to_owned())));
        assert_eq!(route(&proxy, "https://h"), Some((Kind::Http, "10.0.0.1:80".to_owned())));
        let error = from_environment([("HTTPS_PROXY", "ftp://me:hunter2@proxy")]).err().unwrap();
        assert_eq!(error.argument, "proxy_from_environment");
        assert!(
            error.cause.starts_with("HTTPS_PROXY: has the scheme \"ftp\"")
                && !error.cause.contains("hunter2"),
            "{error}"
        );
    }

    #[test]
    fn http_proxy_is_rejected_in_cgi_environment() {
        let proxy =
            from_environment([("HTTP_PROXY", "a:1"), ("HTTPS_PROXY", "b:1"), ("REQUEST_METHOD", "GET")])
                .unwrap();
        let error = proxy.route(&"http://h".parse().unwrap()).unwrap_err();
        assert_eq!(error.step, Step::Proxy);
        assert!(error.cause.contains("REQUEST_METHOD"), "{error}");
        assert!(route(&proxy, "https://h").is_some());
    }
}
