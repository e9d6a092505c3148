//! The `msk` role: discovers the brokers and controllers of provisioned Kafka clusters, with the same labels
//! as Prometheus (<https://docs.aws.amazon.com/msk/1.0/apireference/clusters-clusterarn-nodes.html>).

use component::Target;
use serde_json::Value;

use super::ServiceClient;
use crate::polled::PollResult;
use crate::target_builder::{TargetBuilder, string_at, strings_at};

pub async fn find(service: &mut ServiceClient, cluster_arns: &[String]) -> PollResult {
    let mut clusters = Vec::new();
    if cluster_arns.is_empty() {
        let pages = service.get_pages(&["api", "v2", "clusters"]).await?;
        clusters.extend(pages.iter().flat_map(|page| super::items(page, "clusterInfoList")).cloned());
    }
    for arn in cluster_arns {
        let pages = service.get_pages(&["api", "v2", "clusters", arn]).await?;
        clusters.extend(pages.iter().map(|page| page["clusterInfo"].clone()));
    }
    let mut discovered = Vec::new();
    for cluster in clusters.iter().filter(|cluster| cluster["clusterType"] == "PROVISIONED") {
        for page in
            service.get_pages(&["v1", "clusters", &string_at(cluster, "/clusterArn"), "nodes"]).await?
        {
            let nodes = super::items(&page, "nodeInfoList").iter();
            discovered.extend(nodes.flat_map(|node| targets(cluster, node, service.account.port)));
        }
    }
    Ok(discovered)
}

/// Builds one target for each endpoint of the node.
fn targets(cluster: &Value, node: &Value, port: u16) -> Vec<Target> {
    let mut builder = TargetBuilder::new("__meta_msk_");
    builder.set_map("cluster_tag_", cluster.get("tags")).set_from_json(
        cluster,
        &[
            ("cluster_name", "/clusterName"),
            ("cluster_arn", "/clusterArn"),
            ("cluster_state", "/state"),
            ("cluster_type", "/clusterType"),
            ("cluster_version", "/currentVersion"),
        ],
    );
    builder.set_from_json(
        &cluster["provisioned"],
        &[
            ("cluster_kafka_version", "/currentBrokerSoftwareInfo/kafkaVersion"),
            ("cluster_configuration_arn", "/currentBrokerSoftwareInfo/configurationArn"),
            ("cluster_configuration_revision", "/currentBrokerSoftwareInfo/configurationRevision"),
            ("cluster_jmx_exporter_enabled", "/openMonitoring/prometheus/jmxExporter/enabledInBroker"),
        ],
    );
    builder.set_from_json(
        node,
        &[
            ("node_arn", "/nodeARN"),
            ("node_added_time", "/addedToClusterTime"),
            ("node_instance_type", "/instanceType"),
            ("node_attached_eni", "/brokerNodeInfo/attachedENIId"),
            ("broker_id", "/brokerNodeInfo/brokerId"),
            ("broker_client_subnet", "/brokerNodeInfo/clientSubnet"),
            ("broker_client_vpc_ip", "/brokerNodeInfo/clientVpcIpAddress"),
        ],
    );
    let kind = if node["brokerNodeInfo"].is_object() { "broker" } else { "controller" };
    if kind == "broker" {
        let pointer = "/provisioned/openMonitoring/prometheus/nodeExporter/enabledInBroker";
        builder.set("broker_node_exporter_enabled", &string_at(cluster, pointer));
    }
    builder.set("node_type", &kind.to_uppercase());
    let target = |(index, host): (usize, &String)| {
        let mut builder = builder.clone();
        builder.set(&format!("{kind}_endpoint_index"), &index.to_string());
        builder.build(host, port)
    };
    strings_at(node, &format!("/{kind}NodeInfo/endpoints")).iter().enumerate().map(target).collect()
}
