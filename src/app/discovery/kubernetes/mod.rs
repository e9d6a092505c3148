//! `provider=k8s`: discovers peers among the pods that match a selector. Arguments and defaults match
//! go-discover. Unlike there, pods that are not ready are included, because the nodes of a new cluster must
//! find each other before any is ready.

use std::borrow::Cow;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ::kubernetes::object::{Object as _, Pod};
use ::kubernetes::{Access, Api, HostEnvironment, PAGE_SIZE, Page, Query, RequestError, permission_hint};
use anyhow::{Result, anyhow, bail};
use async_trait::async_trait;
use cluster::{DiscoveryError, PeerDiscovery};
use component::ErrorKind;
use net::Step;

use super::pairs::Pairs;

/// go-discover's default, regardless of the pod's own namespace.
const DEFAULT_NAMESPACE: &str = "default";
/// The annotation that specifies a pod's port, by number or by name.
const PORT_ANNOTATION: &str = "consul.hashicorp.com/auto-join-port";
/// The page limit of a listing, well above any plausible cluster size.
const MAX_PAGES: usize = 20;
/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// An API client and its pod query.
pub struct Kubernetes {
    api: Arc<Api>,
    pods: Query,
    host_network: bool,
}

impl std::fmt::Debug for Kubernetes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Kubernetes")
    }
}

impl Kubernetes {
    /// Resolves the API server's configuration without making a request.
    ///
    /// # Errors
    /// An argument is unknown or invalid, or there is neither a kubeconfig nor an in-cluster configuration.
    pub fn new(pairs: &Pairs, environment: HostEnvironment) -> Result<Self> {
        pairs.reject_unknown_keys(&[
            "provider",
            "namespace",
            "label_selector",
            "field_selector",
            "host_network",
            "kubeconfig",
        ])?;
        let host_network = match pairs.get("host_network") {
            "" | "false" | "False" | "FALSE" | "f" | "F" | "0" => false,
            "true" | "True" | "TRUE" | "t" | "T" | "1" => true,
            _ => bail!("--cluster.discover-peers: host_network must be true or false"),
        };
        let namespace = match pairs.get("namespace") {
            "" => DEFAULT_NAMESPACE.to_owned(),
            name => name.to_owned(),
        };
        let access = match pairs.get("kubeconfig") {
            "" => Access::detect(&environment),
            path => Access::Kubeconfig(PathBuf::from(path)),
        };
        access.check(&environment).map_err(|error| {
            let remedy =
                if access == Access::Pod { ", and no kubeconfig was found; set kubeconfig=FILE" } else { "" };
            anyhow!("--cluster.discover-peers: {error}{remedy}")
        })?;
        let pods = Query {
            namespace,
            labels: pairs.get("label_selector").to_owned(),
            fields: pairs.get("field_selector").to_owned(),
        };
        Ok(Self { api: Api::new(access, environment), pods, host_network })
    }

    async fn page(&self, continue_token: &str) -> Result<Page<Pod>, DiscoveryError> {
        let page = tokio::time::timeout(REQUEST_TIMEOUT, self.pods.page(&self.api, continue_token)).await;
        match page {
            Ok(page) => page.map_err(|request_error| self.discovery_error(request_error)),
            Err(_) => {
                let cause = format!("listing pods timed out after {REQUEST_TIMEOUT:?}");
                Err(DiscoveryError { kind: ErrorKind::Timeout, ..new_discovery_error(cause, RETRY_REMEDY) })
            }
        }
    }

    /// Converts an API error. The message for an invalid selector is omitted, because it quotes the selector.
    fn discovery_error(&self, request_error: RequestError) -> DiscoveryError {
        let RequestError { status, step, message, kind, .. } = request_error;
        let status_message = format!("the API server responded with status {}", status.unwrap_or_default());
        let error = match status {
            Some(401) => new_discovery_error(
                status_message,
                "give the pod a service account token (automountServiceAccountToken), or renew the kubeconfig's credentials",
            ),
            Some(403) => {
                new_discovery_error(message, permission_hint(Pod::RESOURCE, &self.pods.namespace, &["list"]))
            }
            Some(400) => new_discovery_error(
                status_message,
                "check label_selector and field_selector: the API server cannot parse them",
            ),
            Some(410) => new_discovery_error(
                format!("{status_message}: the list changed during pagination"),
                RETRY_REMEDY,
            ),
            Some(404) => new_discovery_error(
                status_message,
                "check that the address is that of a Kubernetes API server",
            ),
            Some(_) => new_discovery_error(status_message, RETRY_REMEDY),
            None => new_discovery_error(message, step.map_or(INVALID_LIST_REMEDY, remedy)),
        };

        DiscoveryError { kind, ..error }
    }
}

const INVALID_LIST_REMEDY: &str = "check that the address is that of a Kubernetes API server; if it is, select fewer pods with label_selector";
const RETRY_REMEDY: &str = "no action needed: the request will be retried";

#[async_trait]
impl PeerDiscovery for Kubernetes {
    fn name(&self) -> &str {
        "k8s"
    }

    async fn peers(&self) -> Result<Vec<(IpAddr, Option<u16>)>, DiscoveryError> {
        let mut peers = Vec::new();
        let mut continue_token = String::new();
        for _ in 0..MAX_PAGES {
            let page = self.page(&continue_token).await?;
            peers.extend(page.objects.iter().filter_map(|pod| peer_address(pod, self.host_network)));
            continue_token = page.next;
            if continue_token.is_empty() {
                return Ok(peers);
            }
        }
        Err(new_discovery_error(
            format!("there are more than {} pods", MAX_PAGES * PAGE_SIZE),
            "select this cluster's pods with label_selector",
        ))
    }
}

fn new_discovery_error(cause: impl Into<String>, remedy: impl Into<Cow<'static, str>>) -> DiscoveryError {
    DiscoveryError { cause: cause.into(), remedy: remedy.into(), kind: ErrorKind::Other }
}

fn remedy(step: Step) -> &'static str {
    match step {
        Step::Credentials => "give the pod a service account token (automountServiceAccountToken)",
        Step::Tls => "check the CA certificate: ca.crt of the service account, or the one in the kubeconfig",
        _ => "check that this node can reach the API server: routes, network policies, proxy settings",
    }
}

/// Returns a pod's address, or `None` if the pod has terminated, has no IP yet, or names a missing port.
fn peer_address(pod: &Pod, host_network: bool) -> Option<(IpAddr, Option<u16>)> {
    if !matches!(&*pod.status.phase, "Running" | "Pending") {
        return None;
    }
    let ip: &str = if host_network { &pod.status.host_ip } else { &pod.status.pod_ip };
    let port_annotation = pod.metadata.annotations.get(PORT_ANNOTATION).filter(|name| !name.is_empty());
    let annotated_port = match port_annotation {
        Some(name) => Some(port(pod, name, host_network)?),
        None => None,
    };
    Some((ip.parse().ok()?, annotated_port))
}

fn port(pod: &Pod, name: &str, host_network: bool) -> Option<u16> {
    let ports = pod.spec.containers.iter().flat_map(|container| &container.ports);
    let by_name = ports
        .filter(|port| &*port.name == name)
        .map(|port| if host_network { port.host_port } else { port.container_port })
        .filter_map(|port| u16::try_from(port).ok());
    let by_number = name.parse::<u16>().ok();
    by_name.chain(by_number).find(|port| *port != 0)
}

#[cfg(test)]
mod tests;
