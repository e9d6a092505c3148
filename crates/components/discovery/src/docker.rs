//! `discovery.docker`: discovers the containers of a Docker Engine, with the same labels as Prometheus
//! (`discovery/moby/docker.go`).

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use component::discovery::{DiscoveredTargets, Discovery, RefreshResult, check_interval};
use component::{ClassifiedError, Target};
use docker::{Container, Engine, Network, Networks};
use model::LabelsBuilder;
use model::labels::sanitized;
use net::HttpClientConfig;
use prometheus::Registry;
use syntax::Block;

use crate::target_builder::host_port;

/// Discovers the containers of a Docker Engine. Each TCP port in each network produces one target.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Address of the Docker Engine, such as `unix:///var/run/docker.sock` or `tcp://host:2375`.
    #[syntax(required)]
    pub host: String,
    /// Port to use for containers that expose no TCP port.
    #[syntax(default = 80)]
    pub port: u16,
    /// Address to use for containers that run in the host network and expose no TCP port.
    #[syntax(default = "localhost".to_owned())]
    pub host_networking_host: String,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
    /// Whether to create targets only for a container's first network instead of for all of its networks.
    #[syntax(default = true)]
    pub match_first_network: bool,
    /// Restricts discovery to matching containers.
    #[syntax(block)]
    pub filter: Vec<Filter>,
    /// HTTP client settings for requests to the engine. Ignored for Unix sockets.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

/// A filter that the Docker Engine evaluates. For the names that apply to containers, see
/// <https://docs.docker.com/reference/api/engine/version/v1.47/#tag/Container/operation/ContainerList>.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Filter {
    /// Name of the filter, such as `label`, `name` or `network`.
    #[syntax(required)]
    pub name: String,
    /// Values to match against the named property.
    #[syntax(required)]
    pub values: Vec<String>,
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        Engine::new(&self.host, &self.client)?;
        check_interval(self.refresh_interval)?;
        Ok(())
    }
}

/// The `discovery.docker` implementation.
pub struct Docker {
    arguments: Arguments,
    engine: Engine,
    filters: BTreeMap<String, Vec<String>>,
}

impl Discovery for Docker {
    const NAME: &'static str = "discovery.docker";
    const SHARES_REFRESHES: bool = true;
    type Arguments = Arguments;
    type Metrics = ();

    fn metrics(_: &Registry) -> Result<(), prometheus::Error> {
        Ok(())
    }

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let engine = Engine::new(&arguments.host, &arguments.client)?;
        let filters = filters(&arguments.filter);
        Ok(Self { arguments, engine, filters })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.host.clone()
    }

    async fn refresh(&mut self, (): &()) -> RefreshResult {
        let listing =
            async { Ok((self.engine.containers(&self.filters).await?, self.engine.networks().await?)) };
        match listing.await {
            Ok((containers, networks)) => {
                let targets = self.targets(&containers, &networks).into_iter().map(Target).collect();
                RefreshResult {
                    targets: Some(DiscoveredTargets::Listed(targets)),
                    ..RefreshResult::default()
                }
            }
            Err::<_, ClassifiedError>(error) => RefreshResult::failed(error),
        }
    }
}

impl Docker {
    fn targets(&self, containers: &[Container], networks: &[Network]) -> Vec<model::Labels> {
        let networks: HashMap<&str, &Network> =
            networks.iter().map(|network| (network.id.as_str(), network)).collect();
        let by_id: HashMap<&str, &Container> =
            containers.iter().map(|container| (container.id.as_str(), container)).collect();
        let mut targets = Vec::new();
        for container in containers {
            let Some(name) = container.names.first() else { continue };
            let mut common = LabelsBuilder::default();
            common.set("__meta_docker_container_id", &container.id);
            common.set("__meta_docker_container_image", &container.image);
            common.set("__meta_docker_container_image_id", &container.image_id);
            common.set("__meta_docker_container_name", name);
            common.set("__meta_docker_container_network_mode", &container.host_config.network_mode);
            for (name, value) in &container.labels {
                common.set(&format!("__meta_docker_container_label_{}", sanitized(name)), value);
            }
            let max_networks = if self.arguments.match_first_network { 1 } else { usize::MAX };
            let addresses = effective_networks(container, &by_id).values().flatten().take(max_networks);
            for address in addresses {
                let mut labels = common.clone();
                labels.set("__meta_docker_network_ip", address.ip());
                if let Some(network) = networks.get(address.network_id.as_str()) {
                    add_network(network, &mut labels);
                }
                self.add_ports(container, address.ip(), &labels, &mut targets);
            }
        }
        targets
    }

    /// Adds a target for each TCP port, or a single target if the container has none.
    fn add_ports(
        &self,
        container: &Container,
        ip: &str,
        labels: &LabelsBuilder,
        targets: &mut Vec<model::Labels>,
    ) {
        let initial_len = targets.len();
        for port in container.ports.iter().filter(|port| port.kind == "tcp") {
            let mut labels = labels.clone();
            labels.set("__meta_docker_port_private", &port.private_port.to_string());
            if port.public_port > 0 {
                labels.set("__meta_docker_port_public", &port.public_port.to_string());
                labels.set("__meta_docker_port_public_ip", &port.ip);
            }
            labels.set("__address__", &host_port(ip, port.private_port));
            targets.push(labels.build());
        }
        if targets.len() == initial_len {
            let mut labels = labels.clone();
            let address = match container.host_config.network_mode.as_str() {
                "host" => self.arguments.host_networking_host.clone(),
                _ => host_port(ip, self.arguments.port),
            };
            labels.set("__address__", &address);
            targets.push(labels.build());
        }
    }
}

/// Returns a container's networks, or those of the container whose network stack it shares.
fn effective_networks<'a>(container: &'a Container, by_id: &HashMap<&str, &'a Container>) -> &'a Networks {
    let mut container = container;
    for _ in 0..by_id.len() {
        let other = container.host_config.network_mode.strip_prefix("container:");
        match other.and_then(|id| by_id.get(id)) {
            Some(other) if container.network_settings.networks.is_empty() => container = other,
            _ => break,
        }
    }
    &container.network_settings.networks
}

fn add_network(network: &Network, labels: &mut LabelsBuilder) {
    labels.set("__meta_docker_network_id", &network.id);
    labels.set("__meta_docker_network_name", &network.name);
    labels.set("__meta_docker_network_scope", &network.scope);
    labels.set("__meta_docker_network_internal", &network.internal.to_string());
    labels.set("__meta_docker_network_ingress", &network.ingress.to_string());
    for (name, value) in &network.labels {
        labels.set(&format!("__meta_docker_network_label_{}", sanitized(name)), value);
    }
}

/// Groups filter values by name, as the engine's API expects.
pub fn filters(configured: &[Filter]) -> BTreeMap<String, Vec<String>> {
    let mut filters: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for Filter { name, values } in configured {
        filters.entry(name.clone()).or_default().extend(values.iter().cloned());
    }
    filters
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{arguments, mock_service};
    use serde_json::json;

    #[test]
    fn container_labels_match_prometheus() {
        let containers = json!([
            {"Id": "a", "Names": ["/web"], "Labels": {"com.docker.compose.project": "shop"},
             "HostConfig": {"NetworkMode": "shop_default"},
             "Ports": [{"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": 8080, "Type": "tcp"}, {"PrivatePort": 53, "Type": "udp"}],
             "NetworkSettings": {"Networks": {"a_net": {"NetworkID": "n1", "IPAddress": "172.18.0.2"}, "b_net": {"NetworkID": "n2", "IPAddress": "172.19.0.2"}}}},
            {"Id": "b", "Names": ["/sidecar"], "Ports": null, "HostConfig": {"NetworkMode": "container:a"}, "NetworkSettings": {"Networks": {}}},
            {"Id": "c", "Names": ["/agent"], "HostConfig": {"NetworkMode": "host"}, "NetworkSettings": {"Networks": {"host": {"NetworkID": "h", "IPAddress": ""}}}},
        ]);
        let networks = json!([{"Id": "n1", "Name": "a_net", "Scope": "local", "Internal": false, "Ingress": false, "Labels": {"x-y": "z"}}]);
        let arguments = syntax::decode_str("host = \"unix:///x\"", &syntax::Scope::new()).unwrap();
        let docker = Docker::new(arguments).unwrap();
        let targets = docker.targets(
            &serde_json::from_value::<Vec<Container>>(containers).unwrap(),
            &serde_json::from_value::<Vec<Network>>(networks).unwrap(),
        );
        assert_eq!(
            targets[0].to_string(),
            r#"{__address__="172.18.0.2:80", __meta_docker_container_id="a", __meta_docker_container_label_com_docker_compose_project="shop", __meta_docker_container_name="/web", __meta_docker_container_network_mode="shop_default", __meta_docker_network_id="n1", __meta_docker_network_ingress="false", __meta_docker_network_internal="false", __meta_docker_network_ip="172.18.0.2", __meta_docker_network_label_x_y="z", __meta_docker_network_name="a_net", __meta_docker_network_scope="local", __meta_docker_port_private="80", __meta_docker_port_public="8080", __meta_docker_port_public_ip="0.0.0.0"}"#
        );
        let addresses: Vec<_> = targets.iter().map(|target| target.get("__address__").unwrap()).collect();
        assert_eq!(addresses, ["172.18.0.2:80", "172.18.0.2:80", "localhost"]);
    }

    #[test]
    fn targets_have_the_image_of_their_container() {
        let container = json!({"Id": "a", "Names": ["/web"], "Image": "nginx:1", "ImageID": "sha256:ab",
            "NetworkSettings": {"Networks": {"n": {"IPAddress": "172.18.0.2"}}}});
        let arguments = syntax::decode_str("host = \"unix:///x\"", &syntax::Scope::new()).unwrap();

        let targets =
            Docker::new(arguments).unwrap().targets(&[serde_json::from_value(container).unwrap()], &[]);

        assert_eq!(targets[0].get("__meta_docker_container_image"), Some("nginx:1"));
        assert_eq!(targets[0].get("__meta_docker_container_image_id"), Some("sha256:ab"));
    }

    #[test]
    fn ipv6_address_is_used_only_without_an_ipv4_address() {
        let container = |ipv4: &str| {
            let network = json!({"IPAddress": ipv4, "GlobalIPv6Address": "fd00::2"});
            let container =
                json!({"Id": "a", "Names": ["/web"], "NetworkSettings": {"Networks": {"n": network}}});
            serde_json::from_value::<Container>(container).unwrap()
        };
        let arguments = syntax::decode_str("host = \"unix:///x\"", &syntax::Scope::new()).unwrap();
        let targets = Docker::new(arguments).unwrap().targets(&[container(""), container("172.18.0.2")], &[]);

        let addresses: Vec<_> = targets.iter().map(|target| target.get("__address__").unwrap()).collect();
        assert_eq!(addresses, ["[fd00::2]:80", "172.18.0.2:80"]);
        assert_eq!(targets[0].get("__meta_docker_network_ip"), Some("fd00::2"));
    }

    #[tokio::test]
    async fn refresh_sends_the_filters_to_the_engine() {
        let server = mock_service(|path| {
            if !path.contains("/containers/json") {
                return json!([]);
            }

            let networks = json!({"n": {"IPAddress": "172.18.0.2"}});
            json!([{"Id": "a", "Names": ["/web"], "NetworkSettings": {"Networks": networks}}])
        })
        .await;
        let filter = |value: &str| format!("filter {{\nname = \"label\"\nvalues = [{value:?}]\n}}\n");
        let text = format!("host = \"tcp://{}\"\n{}{}", server.address(), filter("team"), filter("tier"));

        let result = Docker::new(arguments(&text)).unwrap().refresh(&()).await;

        let Some(DiscoveredTargets::Listed(targets)) = result.targets else { panic!("no targets") };
        let addresses: Vec<_> = targets.iter().map(|target| target.0.get("__address__").unwrap()).collect();
        assert_eq!(addresses, ["172.18.0.2:80"]);

        let requests = server.take();
        let listing = requests.iter().find(|request| request.uri().path().ends_with("/containers/json"));
        let query = listing.unwrap().uri().query().unwrap();
        assert!(["filters=", "label", "team", "tier"].iter().all(|part| query.contains(part)), "{query}");
    }

    #[tokio::test]
    async fn failed_refresh_does_not_replace_the_targets() {
        let server = mock_service(|_| serde_json::Value::Null).await;
        let text = format!("host = \"tcp://{}\"", server.address());

        let result = Docker::new(arguments(&text)).unwrap().refresh(&()).await;

        assert!(result.targets.is_none());
        assert_eq!(result.failures.len(), 1);
    }
}
