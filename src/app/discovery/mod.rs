//! `--cluster.discover-peers`: selects a peer discovery provider, in the go-discover syntax that Alloy uses.
//! The flag's value is never printed, because other providers' arguments contain secrets that a typo could
//! expose.

mod kubernetes;
mod pairs;
mod services;

use std::net::IpAddr;
use std::sync::Arc;

use anyhow::{Result, bail};
use cluster::{PeerDiscovery, ServiceEndpoints};

use pairs::Pairs;

/// The go-discover providers that are not supported.
const UNSUPPORTED_PROVIDERS: [&str; 15] = [
    "aliyun",
    "aws",
    "azure",
    "digitalocean",
    "gce",
    "hcp",
    "linode",
    "mdns",
    "os",
    "packet",
    "scaleway",
    "softlayer",
    "tencentcloud",
    "triton",
    "vsphere",
];

/// Creates the provider that the flag selects, or returns `None` if the flag is empty.
///
/// # Errors
/// The flag is malformed, or names an unsupported provider or argument.
pub fn from_flag(flag: &str) -> Result<Option<Arc<dyn PeerDiscovery>>> {
    let Some(pairs) = parse(flag)? else { return Ok(None) };
    let environment = ::kubernetes::HostEnvironment::from_process();
    Ok(Some(Arc::new(kubernetes::Kubernetes::new(&pairs, environment)?)))
}

/// Checks the flag's syntax and provider. The provider's arguments depend on the machine that runs the node.
///
/// # Errors
/// The flag is malformed, or names an unsupported provider.
pub fn check_flag(flag: &str) -> Result<()> {
    parse(flag).map(drop)
}

/// Returns the arguments of the `k8s` provider, or `None` if the flag is empty.
fn parse(flag: &str) -> Result<Option<Pairs>> {
    if flag.trim().is_empty() {
        return Ok(None);
    }
    let pairs = Pairs::parse(flag)?;
    match pairs.get("provider") {
        "k8s" => Ok(Some(pairs)),
        "" => bail!(
            "--cluster.discover-peers: missing provider; set provider=k8s, or list peers with \
             --cluster.join-addresses"
        ),
        other if UNSUPPORTED_PROVIDERS.contains(&other) => bail!(
            "--cluster.discover-peers: the provider {other} is not supported, only k8s is; pass the DNS \
             name of the peers to --cluster.join-addresses, which is resolved periodically"
        ),
        _ => bail!("--cluster.discover-peers: unknown provider; only k8s is supported"),
    }
}

/// Whether the process runs in a Kubernetes pod. The kubelet sets the variable in every container.
pub fn is_in_pod() -> bool {
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some_and(|host| !host.is_empty())
}

/// The API server as a source for the endpoints of Services, if the process runs in a pod.
pub fn service_endpoints(advertised_ip: IpAddr) -> Option<Arc<dyn ServiceEndpoints>> {
    is_in_pod().then(|| {
        Arc::new(services::ServiceEndpointsClient::new(
            ::kubernetes::HostEnvironment::from_process(),
            advertised_ip,
        )) as _
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_message(flag: &str) -> String {
        let error = from_flag(flag).unwrap_err().to_string();
        assert!(error.contains("--cluster.discover-peers") && !error.contains("hunter2"), "{error}");
        error
    }

    #[test]
    fn empty_flag_selects_no_provider() {
        assert!(from_flag("").unwrap().is_none());
        assert!(from_flag(" ").unwrap().is_none());
    }

    #[test]
    fn unsupported_providers_are_rejected_without_leaking_arguments() {
        for provider in UNSUPPORTED_PROVIDERS {
            let error = error_message(&format!("provider={provider} secret_access_key=hunter2"));
            assert!(
                error.contains(&format!("the provider {provider} ")) && error.contains("only k8s"),
                "{error}"
            );
        }
        assert!(error_message("secret_access_key=hunter2").contains("provider=k8s"));
        assert!(error_message("provider=hunter2").contains("unknown provider"));
        assert!(error_message("provider=k8s hunter2=x").contains("pair 2"));
    }
}
