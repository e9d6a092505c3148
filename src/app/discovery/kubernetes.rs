//! `provider=k8s`: discovers peers among the pods that match a selector. Arguments and defaults match
//! go-discover. Unlike there, pods that are not ready are included, because the nodes of a new cluster must
//! find each other before any is ready.

use std::borrow::Cow;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ::kubernetes::object::{Object as _, Pod};
use ::kubernetes::{Access, Api, PAGE, Page, Query, Refusal, Surroundings, right};
use anyhow::{Result, anyhow, bail};
use async_trait::async_trait;
use cluster::{DiscoveryError, PeerDiscovery};
use net::Step;

use super::pairs::Pairs;

/// go-discover's default, regardless of the pod's own namespace.
const DEFAULT_NAMESPACE: &str = "default";
/// The annotation that specifies a pod's port, by number or by name.
const PORT_ANNOTATION: &str = "consul.hashicorp.com/auto-join-port";
/// The page limit of a listing, well above any plausible cluster size.
const MAX_PAGES: usize = 20;
/// The request timeout.
const PATIENCE: Duration = Duration::from_secs(5);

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
    pub fn new(pairs: &Pairs, around: Surroundings) -> Result<Self> {
        pairs.only(&[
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
        let namespace = Some(pairs.get("namespace"))
            .filter(|name| !name.is_empty())
            .unwrap_or(DEFAULT_NAMESPACE)
            .to_owned();
        let access = match pairs.get("kubeconfig") {
            "" => Access::usual(&around),
            path => Access::Kubeconfig(PathBuf::from(path)),
        };
        access.check(&around).map_err(|error| {
            let remedy =
                if access == Access::Pod { ", and no kubeconfig was found; set kubeconfig=FILE" } else { "" };
            anyhow!("--cluster.discover-peers: {error}{remedy}")
        })?;
        let pods = Query {
            namespace,
            labels: pairs.get("label_selector").to_owned(),
            fields: pairs.get("field_selector").to_owned(),
        };
        Ok(Self { api: Api::new(access, around), pods, host_network })
    }

    async fn page(&self, after: &str) -> Result<Page<Pod>, DiscoveryError> {
        let page = tokio::time::timeout(PATIENCE, self.pods.page(&self.api, after)).await;
        match page {
            Ok(page) => page.map_err(|refusal| self.refused(refusal)),
            Err(_) => Err(failed(format!("listing pods timed out after {PATIENCE:?}"), AGAIN)),
        }
    }

    /// Converts an API error. The message for an invalid selector is omitted, because it quotes the selector.
    fn refused(&self, refusal: Refusal) -> DiscoveryError {
        let Refusal { status, step, message, .. } = refusal;
        let said = format!("the API server responded with status {}", status.unwrap_or_default());
        match status {
            Some(401) => failed(
                said,
                "give the pod a service account token (automountServiceAccountToken), or renew the kubeconfig's credentials",
            ),
            Some(403) => failed(message, right(Pod::RESOURCE, &self.pods.namespace, &["list"])),
            Some(400) => {
                failed(said, "check label_selector and field_selector: the API server cannot parse them")
            }
            Some(410) => failed(format!("{said}: the list changed during pagination"), AGAIN),
            Some(404) => failed(said, "check that the address is that of a Kubernetes API server"),
            Some(_) => failed(said, AGAIN),
            None => failed(message, step.map_or(NO_LIST, remedy)),
        }
    }
}

const NO_LIST: &str = "check that the address is that of a Kubernetes API server; if it is, select fewer pods with label_selector";
const AGAIN: &str = "no action needed: the request will be retried";

#[async_trait]
impl PeerDiscovery for Kubernetes {
    fn name(&self) -> &str {
        "k8s"
    }

    async fn peers(&self) -> Result<Vec<(IpAddr, Option<u16>)>, DiscoveryError> {
        let mut found = Vec::new();
        let mut after = String::new();
        for _ in 0..MAX_PAGES {
            let page = self.page(&after).await?;
            found.extend(page.objects.iter().filter_map(|pod| peer(pod, self.host_network)));
            after = page.next;
            if after.is_empty() {
                return Ok(found);
            }
        }
        Err(failed(
            format!("there are more than {} pods", MAX_PAGES * PAGE),
            "select this cluster's pods with label_selector",
        ))
    }
}

fn failed(cause: impl Into<String>, remedy: impl Into<Cow<'static, str>>) -> DiscoveryError {
    DiscoveryError { cause: cause.into(), remedy: remedy.into() }
}

fn remedy(step: Step) -> &'static str {
    match step {
        Step::Credentials => "give the pod a service account token (automountServiceAccountToken)",
        Step::Tls => "check the CA certificate: ca.crt of the service account, or the one in the kubeconfig",
        _ => "check that this node can reach the API server: routes, network policies, proxy settings",
    }
}

/// Returns a pod's address, or `None` if the pod has terminated, has no IP yet, or names a missing port.
fn peer(pod: &Pod, host_network: bool) -> Option<(IpAddr, Option<u16>)> {
    if !matches!(&*pod.status.phase, "Running" | "Pending") {
        return None;
    }
    let ip = if host_network { &pod.status.host_ip } else { &pod.status.pod_ip };
    let named = pod.metadata.annotations.get(PORT_ANNOTATION).filter(|name| !name.is_empty());
    match named.map(|name| port(pod, name, host_network)) {
        Some(None) => None,
        Some(Some(port)) => Some((ip.parse().ok()?, Some(port))),
        None => Some((ip.parse().ok()?, None)),
    }
}

fn port(pod: &Pod, name: &str, host_network: bool) -> Option<u16> {
    let ports = pod.spec.containers.iter().flat_map(|container| &container.ports);
    let named = ports
        .filter(|port| &*port.name == name)
        .map(|port| if host_network { port.host_port } else { port.container_port });
    let named = named.filter_map(|port| u16::try_from(port).ok());
    named.filter(|port| *port != 0).chain(name.parse().ok()).find(|port| *port != 0)
}

#[cfg(test)]
mod tests;
