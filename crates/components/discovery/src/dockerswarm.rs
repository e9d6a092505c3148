//! `discovery.dockerswarm`: discovers the nodes, services or tasks of a Docker Swarm, with the same labels as
//! Prometheus.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use docker::{Engine, Network};
use net::HttpClientConfig;
use serde_json::Value;
use syntax::Block;

use crate::docker::Filter;
use crate::polled::{PollResult, Polled};
use crate::target_builder::{TargetBuilder, string_at};

syntax::text_enum! {
    /// The kind of resource to discover.
    pub enum Role {
        /// The machines in the swarm.
        Nodes = "nodes",
        /// Services, at their virtual IP addresses.
        Services = "services",
        /// The tasks (containers) of services.
        Tasks = "tasks",
    }
}

/// Discovers the nodes, services or tasks of a Docker Swarm by querying a manager node.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Address of a manager node, such as `unix:///var/run/docker.sock` or `tcp://host:2375`.
    #[syntax(required)]
    pub host: String,
    /// Kind of resource to discover: `nodes`, `services` or `task_targets`.
    #[syntax(required)]
    pub role: Role,
    /// Port to use for nodes, and for services and tasks that publish no TCP port.
    #[syntax(default = 80)]
    pub port: u16,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
    /// Restricts discovery to matching nodes, services or tasks.
    #[syntax(block)]
    pub filter: Vec<Filter>,
    /// HTTP client settings for requests to the engine. Ignored for Unix sockets.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        Engine::new(&self.host, &self.client)?;
        check_interval(self.refresh_interval)?;
        Ok(())
    }
}

/// The `discovery.dockerswarm` implementation.
pub struct DockerSwarm {
    arguments: Arguments,
    engine: Engine,
    filters: BTreeMap<String, Vec<String>>,
}

impl Polled for DockerSwarm {
    const NAME: &'static str = "discovery.dockerswarm";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let engine = Engine::new(&arguments.host, &arguments.client)?;
        let filters = crate::docker::filters(&arguments.filter);
        Ok(Self { arguments, engine, filters })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.host.clone()
    }

    async fn find(&mut self) -> PollResult {
        let resources = self.engine.swarm(self.arguments.role.as_str(), &self.filters).await?;
        let port = self.arguments.port;
        Ok(match self.arguments.role {
            Role::Nodes => resources
                .iter()
                .map(|node| node_labels(node, LabelsFor::Node).build(&string_at(node, "/Status/Addr"), port))
                .collect(),
            Role::Services => {
                let networks = networks(&self.engine.networks().await?);
                resources.iter().flat_map(|service| services(service, &networks, port)).collect()
            }
            Role::Tasks => {
                let no_filters = BTreeMap::new();
                let swarm = Swarm {
                    nodes: by_id(self.engine.swarm("nodes", &no_filters).await?),
                    services: by_id(self.engine.swarm("services", &no_filters).await?),
                    networks: networks(&self.engine.networks().await?),
                };
                resources.iter().flat_map(|task| swarm.task_targets(task, port)).collect()
            }
        })
    }
}

type Networks = HashMap<String, TargetBuilder>;

/// The nodes, services and networks that tasks refer to.
struct Swarm {
    nodes: HashMap<String, Value>,
    services: HashMap<String, Value>,
    networks: Networks,
}

fn by_id(resources: Vec<Value>) -> HashMap<String, Value> {
    resources.into_iter().map(|item| (string_at(&item, "/ID"), item)).collect()
}

/// Returns the labels of each network, keyed by network ID.
fn networks(all: &[Network]) -> Networks {
    let labels = |network: &Network| {
        let mut builder = TargetBuilder::new("__meta_dockerswarm_network_");
        builder.set("id", &network.id).set("name", &network.name).set("scope", &network.scope);
        builder.set("internal", &network.internal.to_string()).set("ingress", &network.ingress.to_string());
        for (name, value) in &network.labels {
            builder.set(&format!("label_{}", model::labels::sanitized(name)), value);
        }
        (network.id.clone(), builder)
    };
    all.iter().map(labels).collect()
}

/// The kind of target that gets the labels of a node.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LabelsFor {
    Node,
    Task,
}

/// Returns a node's labels. A node target has more of them than a task target.
fn node_labels(node: &Value, target: LabelsFor) -> TargetBuilder {
    let mut builder = TargetBuilder::new("__meta_dockerswarm_node_");
    builder.set_from_json(
        node,
        &[
            ("id", "/ID"),
            ("role", "/Spec/Role"),
            ("availability", "/Spec/Availability"),
            ("hostname", "/Description/Hostname"),
            ("platform_architecture", "/Description/Platform/Architecture"),
            ("platform_os", "/Description/Platform/OS"),
            ("status", "/Status/State"),
            ("address", "/Status/Addr"),
        ],
    );
    builder.set_map("label_", node.pointer("/Spec/Labels"));
    if target == LabelsFor::Node {
        builder.set("engine_version", &string_at(node, "/Description/Engine/EngineVersion"));
        // The engine omits fields whose value is false.
        if let Some(manager) = node.get("ManagerStatus").filter(|manager| manager.is_object()) {
            builder.set("manager_leader", if manager["Leader"] == true { "true" } else { "false" });
            builder.set_from_json(
                manager,
                &[("manager_reachability", "/Reachability"), ("manager_address", "/Addr")],
            );
        }
    }
    builder
}

fn service_labels(service: &Value) -> TargetBuilder {
    let mut builder = TargetBuilder::new("__meta_dockerswarm_service_");
    builder.set_from_json(service, &[("id", "/ID"), ("name", "/Spec/Name")]);
    let mode = ["Global", "Replicated"].into_iter().find(|mode| !service["Spec"]["Mode"][*mode].is_null());
    builder.set("mode", &mode.unwrap_or_default().to_lowercase());
    builder.set_map("label_", service.pointer("/Spec/Labels"));
    builder
}

/// Returns the published TCP ports of a service or task.
fn tcp_ports<'a>(owner: &'a Value, pointer: &str) -> Vec<&'a Value> {
    let tcp_ports = owner.pointer(pointer).and_then(Value::as_array).into_iter().flatten();
    tcp_ports.filter(|port| port["Protocol"] == "tcp").collect()
}

fn published_port(port: &Value) -> u64 {
    port["PublishedPort"].as_u64().unwrap_or_default()
}

/// Strips the prefix length from an address such as `10.0.0.2/24`.
fn strip_prefix_length(address: &str) -> &str {
    address.split('/').next().unwrap_or_default()
}

/// Builds a target for each published port at each virtual IP, or one per virtual IP if no port is published.
fn services(service: &Value, networks: &Networks, port: u16) -> Vec<Target> {
    let mut common = service_labels(service);
    common.set_from_json(
        service,
        &[
            ("updating_status", "/UpdateStatus/State"),
            ("task_container_image", "/Spec/TaskTemplate/ContainerSpec/Image"),
            ("task_container_hostname", "/Spec/TaskTemplate/ContainerSpec/Hostname"),
        ],
    );
    let published_ports = tcp_ports(service, "/Endpoint/Ports");
    let mut targets = Vec::new();
    for address in service.pointer("/Endpoint/VirtualIPs").and_then(Value::as_array).into_iter().flatten() {
        let mut labels = common.clone();
        labels.add(networks.get(&string_at(address, "/NetworkID")));
        let address = string_at(address, "/Addr");
        for port in &published_ports {
            let mut labels = labels.clone();
            labels.set_from_json(
                port,
                &[("endpoint_port_name", "/Name"), ("endpoint_port_publish_mode", "/PublishMode")],
            );
            targets.push(labels.build(strip_prefix_length(&address), published_port(port)));
        }
        if published_ports.is_empty() {
            targets.push(labels.build(strip_prefix_length(&address), port));
        }
    }
    targets
}

impl Swarm {
    /// Builds a target for each port that a task publishes on its node, and for each port of its service in
    /// each of its networks.
    fn task_targets(&self, task: &Value, port: u16) -> Vec<Target> {
        let mut common = TargetBuilder::new("__meta_dockerswarm_");
        common.set_from_json(
            task,
            &[
                ("task_id", "/ID"),
                ("task_desired_state", "/DesiredState"),
                ("task_state", "/Status/State"),
                ("task_container_id", "/Status/ContainerStatus/ContainerID"),
            ],
        );
        common.set("task_slot", &task["Slot"].as_u64().unwrap_or_default().to_string());
        common.set_map("container_label_", task.pointer("/Spec/ContainerSpec/Labels"));
        let (service, node) =
            (self.services.get(&string_at(task, "/ServiceID")), self.nodes.get(&string_at(task, "/NodeID")));
        common
            .add(service.map(service_labels).as_ref())
            .add(node.map(|node| node_labels(node, LabelsFor::Task)).as_ref());
        let mut targets = Vec::new();
        let mut add = |labels: &TargetBuilder, host: &str, port: &Value| {
            let mut labels = labels.clone();
            labels.set("task_port_publish_mode", &string_at(port, "/PublishMode"));
            targets.push(labels.build(host, published_port(port)));
        };
        let host = node.map(|node| string_at(node, "/Status/Addr")).unwrap_or_default();
        tcp_ports(task, "/Status/PortStatus/Ports").iter().for_each(|port| add(&common, &host, port));
        let service_ports = service.map(|service| tcp_ports(service, "/Endpoint/Ports")).unwrap_or_default();
        let mut without_ports = Vec::new();
        for network in task["NetworksAttachments"].as_array().into_iter().flatten() {
            let mut labels = common.clone();
            labels.add(self.networks.get(&string_at(network, "/Network/ID")));
            for address in crate::target_builder::strings_at(network, "/Addresses") {
                service_ports.iter().for_each(|port| add(&labels, strip_prefix_length(&address), port));
                if service_ports.is_empty() {
                    without_ports.push(labels.clone().build(strip_prefix_length(&address), port));
                }
            }
        }
        targets.extend(without_ports);
        targets
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_nodes_services_and_tasks() {
        let server = mock_service(|path| match path.split('?').next().unwrap() {
            "/nodes" => json!([{"ID": "n", "Spec": {"Role": "manager"}, "Description": {"Hostname": "h"}, "Status": {"Addr": "192.168.0.1"}, "ManagerStatus": {"Leader": true}}]),
            "/services" => json!([{"ID": "s", "Spec": {"Name": "web", "Mode": {"Replicated": {}}}, "Endpoint": {
                "Ports": [{"Protocol": "tcp", "PublishedPort": 8080, "PublishMode": "ingress"}, {"Protocol": "udp"}],
                "VirtualIPs": [{"NetworkID": "i", "Addr": "10.0.0.2/24"}]}}]),
            "/tasks" => json!([{"ID": "t", "Slot": 1, "ServiceID": "s", "NodeID": "n", "Status": {"State": "running"},
                "NetworksAttachments": [{"Network": {"ID": "i"}, "Addresses": ["10.0.0.3/24"]}]}]),
            "/networks" => json!([{"Id": "i", "Name": "ingress", "Scope": "swarm", "Internal": false, "Ingress": true}]),
            _ => Value::Null,
        })
        .await;
        let mut targets = Vec::new();
        for role in ["nodes", "services", "tasks"] {
            let text = format!("host = \"tcp://{}\"\nrole = \"{role}\"", server.address());
            targets.extend(formatted(DockerSwarm::new(arguments(&text)).unwrap().find().await));
        }
        assert_eq!(
            targets,
            [
                r#"{__address__="192.168.0.1:80", __meta_dockerswarm_node_address="192.168.0.1", __meta_dockerswarm_node_hostname="h", __meta_dockerswarm_node_id="n", __meta_dockerswarm_node_manager_leader="true", __meta_dockerswarm_node_role="manager"}"#,
                r#"{__address__="10.0.0.2:8080", __meta_dockerswarm_network_id="i", __meta_dockerswarm_network_ingress="true", __meta_dockerswarm_network_internal="false", __meta_dockerswarm_network_name="ingress", __meta_dockerswarm_network_scope="swarm", __meta_dockerswarm_service_endpoint_port_publish_mode="ingress", __meta_dockerswarm_service_id="s", __meta_dockerswarm_service_mode="replicated", __meta_dockerswarm_service_name="web"}"#,
                r#"{__address__="10.0.0.3:8080", __meta_dockerswarm_network_id="i", __meta_dockerswarm_network_ingress="true", __meta_dockerswarm_network_internal="false", __meta_dockerswarm_network_name="ingress", __meta_dockerswarm_network_scope="swarm", __meta_dockerswarm_node_address="192.168.0.1", __meta_dockerswarm_node_hostname="h", __meta_dockerswarm_node_id="n", __meta_dockerswarm_node_role="manager", __meta_dockerswarm_service_id="s", __meta_dockerswarm_service_mode="replicated", __meta_dockerswarm_service_name="web", __meta_dockerswarm_task_id="t", __meta_dockerswarm_task_port_publish_mode="ingress", __meta_dockerswarm_task_slot="1", __meta_dockerswarm_task_state="running"}"#
            ]
        );
    }
}
