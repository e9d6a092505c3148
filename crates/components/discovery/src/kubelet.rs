//! `discovery.kubelet`: lists the pods of a node through its kubelet instead of through the API server.

use std::time::Duration;

use bytes::Bytes;
use component::discovery::{DiscoveredTargets, Discovery, RefreshResult, check_interval};
use component::{ClassifiedError, ErrorKind, Permission, PermissionScope, Target};
use http::{Request, StatusCode};
use http_body_util::Full;
use kubernetes::object::Pod;
use kubernetes::target::pod_targets;
use net::{Client, ClientOptions, HttpClientConfig, HttpUrl};
use prometheus::Registry;
use syntax::Block;

use crate::polled::default_url;

/// The request timeout, which is the same as in Alloy.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum response size in bytes. A node runs at most a few hundred pods of 5 to 30 KiB each.
const MAX_RESPONSE_SIZE: usize = 64 << 20;

/// Discovers the pods on a node by querying its kubelet.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Base URL of the kubelet. The path `/pods` is appended.
    #[syntax(default = default_url("https://localhost:10250"))]
    pub url: HttpUrl,
    /// How often to list the pods. Must be greater than 0.
    #[syntax(default = Duration::from_secs(5))]
    pub refresh_interval: Duration,
    /// Namespaces whose pods are discovered. If empty, pods in all namespaces are discovered.
    pub namespaces: Vec<String>,
    /// HTTP client settings for requests to the kubelet.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.kubelet` implementation.
pub struct Kubelet {
    arguments: Arguments,
    client: Client,
}

impl Discovery for Kubelet {
    const NAME: &'static str = "discovery.kubelet";
    const SHARES_REFRESHES: bool = true;
    type Arguments = Arguments;
    type Metrics = ();

    fn metrics(_: &Registry) -> Result<(), prometheus::Error> {
        Ok(())
    }

    /// Returns the permission that the kubelet checks for its clients (see "Kubelet
    /// authentication/authorization" in the Kubernetes documentation, and KEP 2862).
    fn permissions(_: Option<&Arguments>) -> Vec<Permission> {
        let note =
            "before Kubernetes 1.33, use nodes/proxy, which also allows running commands in containers";
        let pods = Permission::watch("", "nodes/pods", PermissionScope::Cluster);
        vec![Permission { verbs: &["get"], note, ..pods }]
    }

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let options = ClientOptions { timeout: Some(TIMEOUT), ..ClientOptions::default() };
        let client = Client::new(&arguments.client, options).map_err(net::classified)?;
        Ok(Self { arguments, client })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.url.to_string()
    }

    async fn refresh(&mut self, (): &()) -> RefreshResult {
        let pods = tokio::time::timeout(TIMEOUT, self.pods()).await;
        match pods
            .unwrap_or_else(|_| Err(ErrorKind::Timeout.error(format!("no response within {TIMEOUT:?}"))))
        {
            Ok(pods) => {
                let namespaces = &self.arguments.namespaces;
                let is_selected = |pod: &&Pod| {
                    namespaces.is_empty() || namespaces.iter().any(|name| **name == *pod.metadata.namespace())
                };
                let targets = pod_targets(pods.iter().filter(is_selected)).into_iter().map(Target).collect();
                RefreshResult {
                    targets: Some(DiscoveredTargets::Listed(targets)),
                    ..RefreshResult::default()
                }
            }
            Err(error) => RefreshResult::failed(error.context(&self.arguments.url)),
        }
    }
}

impl Kubelet {
    async fn pods(&self) -> Result<Vec<Pod>, ClassifiedError> {
        let mut url = self.arguments.url.parsed().clone();
        if let Ok(mut path) = url.path_segments_mut() {
            path.pop_if_empty().push("pods");
        }
        let request =
            Request::get(url.as_str()).body(Full::<Bytes>::default()).map_err(|error| error.to_string())?;
        let response = self.client.send(request).await?;

        let kind = ErrorKind::of_status(response.status().as_u16());
        match response.status() {
            StatusCode::OK => {}
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                return Err(kind.error(format!(
                    "the kubelet returned {}; set bearer_token_file to the token of an account that can \
                     get nodes/pods (nodes/proxy before Kubernetes 1.33)",
                    response.status()
                )));
            }
            status => return Err(kind.error(format!("the kubelet returned {status}"))),
        }
        let body = net::read_body(response, MAX_RESPONSE_SIZE).await.map_err(net::classified)?;
        kubernetes::object::list(&body)
            .map_err(|error| format!("the response is not a list of pods: {error}").into())
    }
}
