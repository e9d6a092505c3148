//! Reads the endpoints of a headless Service from the API server, because cluster DNS caches its responses.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ::kubernetes::object::{EndpointSlice, Object as _};
use ::kubernetes::{Access, Api, HostEnvironment, Page, Query, permission_hint};
use async_trait::async_trait;
use cluster::ServiceEndpoints;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

/// How long a lookup may take. It delays each attempt to join, and DNS is the fallback.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long the API server is not queried after it has denied access.
const DENIED_BACKOFF: Duration = Duration::from_secs(10);

/// The API server of the pod that the process runs in.
pub struct ServiceEndpointsClient {
    api: Arc<Api>,
    host_environment: HostEnvironment,
    /// The node's advertised address. Only endpoints of its family are returned.
    advertised_ip: IpAddr,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    retry_at: Option<Instant>,
    /// Whether the current failure has been logged.
    is_logged: bool,
}

impl std::fmt::Debug for ServiceEndpointsClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Services")
    }
}

impl ServiceEndpointsClient {
    /// Makes no request yet.
    pub fn new(host_environment: HostEnvironment, advertised_ip: IpAddr) -> Self {
        Self {
            api: Api::new(Access::Pod, host_environment.clone()),
            host_environment,
            advertised_ip,
            state: Mutex::default(),
        }
    }

    /// The addresses of a headless Service, or why they cannot be read.
    pub(super) async fn list(&self, name: &str, namespace: Option<&str>) -> Result<Vec<IpAddr>, String> {
        let namespace = namespace
            .map_or_else(|| self.host_environment.namespace(), |explicit| Ok(explicit.to_owned()))?;
        // The lookup is optional, so it must not leave denied requests in the audit log.
        let is_allowed = self.api.may_list(EndpointSlice::RESOURCE, &namespace).await;
        if !is_allowed.map_err(|error| error.message)? {
            self.state.lock().retry_at = Some(Instant::now() + DENIED_BACKOFF);
            let remedy = permission_hint(EndpointSlice::RESOURCE, &namespace, &["list"]);
            return Err(format!("the API server denied access; {remedy}"));
        }
        // The name of any other Service resolves to a virtual address, whose port may differ from the pods'.
        let labels = format!("kubernetes.io/service-name={name},service.kubernetes.io/headless");
        let query = Query { namespace, labels, ..Query::default() };
        // One page of slices holds more endpoints than a join address may have.
        let page: Page<EndpointSlice> = query.page(&self.api, "").await.map_err(|error| error.message)?;
        let endpoints = page.objects.iter().flat_map(|slice| &slice.endpoints);
        let ips = endpoints.filter_map(|endpoint| endpoint.address().parse::<IpAddr>().ok());
        Ok(ips.filter(|ip| ip.is_ipv4() == self.advertised_ip.is_ipv4()).collect())
    }
}

#[async_trait]
impl ServiceEndpoints for ServiceEndpointsClient {
    async fn addresses(&self, host: &str) -> Vec<IpAddr> {
        let host = host.to_ascii_lowercase();
        let is_backing_off = self.state.lock().retry_at.is_some_and(|at| Instant::now() < at);
        if is_backing_off {
            return Vec::new();
        }
        let Some((name, namespace)) = parse_service_name(&host) else { return Vec::new() };
        let result = timeout(TIMEOUT, self.list(name, namespace)).await;
        let result =
            result.unwrap_or_else(|_| Err(format!("the API server did not respond within {TIMEOUT:?}")));
        let was_logged = std::mem::replace(&mut self.state.lock().is_logged, result.is_err());
        if let (Err(cause), false) = (&result, was_logged) {
            tracing::info!(
                service = host,
                cause,
                "cannot read the endpoints of the join address from the API server; using DNS only"
            );
        }
        result.unwrap_or_default()
    }
}

/// The Service that a DNS name may refer to: its name, and its namespace unless that is the pod's own.
fn parse_service_name(host: &str) -> Option<(&str, Option<&str>)> {
    // SRV names start with `_port._protocol`.
    let labels: Vec<&str> = host.split('.').skip_while(|label| label.starts_with('_')).collect();
    let is_name = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    match labels[..] {
        [name] if is_name(name) => Some((name, None)),
        [name, namespace] | [name, namespace, "svc", ..] if is_name(name) && is_name(namespace) => {
            Some((name, Some(namespace)))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_service_names_are_looked_up() {
        assert_eq!(parse_service_name("peers"), Some(("peers", None)));
        for host in ["peers.ns", "peers.ns.svc", "peers.ns.svc.cluster.local.", "_http._tcp.peers.ns.svc"] {
            assert_eq!(parse_service_name(host), Some(("peers", Some("ns"))), "{host}");
        }
        for host in ["peers.example.com", "pod-0.peers.ns.svc.cluster.local", "peers.", "a,b=c"] {
            assert_eq!(parse_service_name(host), None, "{host}");
        }
    }
}
