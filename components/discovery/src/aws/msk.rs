//! The `msk` role: discovers the brokers and controllers of provisioned Kafka clusters, with the same labels
//! as Prometheus (<https://docs.aws.amazon.com/msk/1.0/apireference/clusters-clusterarn-nodes.html>).

use component::Target;
use serde_json::Value;

use super::Service;
use crate::found::{Found, at, texts};
use crate::polled::Answered;

pub async fn find(service: &mut Service, wanted: &[String]) -> Answered {
    let mut clusters = Vec::new();
    if wanted.is_empty() {
        let pages = service.get_pages(&["api", "v2", "clusters"]).await?;
        clusters.extend(pages.iter().flat_map(|page| super::items(page, "clusterInfoList")).cloned());
    }
    for arn in wanted {
        let pages = service.get_pages(&["api", "v2", "clusters", arn]).await?;
        clusters.extend(pages.iter().map(|page| page["clusterInfo"].clone()));
    }
    let mut found = Vec::new();
    for cluster in clusters.iter().filter(|cluster| cluster["clusterType"] == "PROVISIONED") {
        for page in service.get_pages(&["v1", "clusters", &at(cluster, "/clusterArn"), "nodes"]).await? {
            let nodes = super::items(&page, "nodeInfoList").iter();
            found.extend(nodes.flat_map(|node| targets(cluster, node, service.account.port)));
        }
    }
    Ok(found)
}

/// Builds one target for each endpoint of the node.
fn targets(cluster: &Value, node: &Value, port: u16) -> Vec<Target> {
    let mut found = Found::new("__meta_msk_");
    found.map("cluster_tag_", cluster.get("tags")).take(
        cluster,
        &[
            ("cluster_name", "/clusterName"),
            ("cluster_arn", "/clusterArn"),
            ("cluster_state", "/state"),
            ("cluster_type", "/clusterType"),
            ("cluster_version", "/currentVersion"),
        ],
    );
    found.take(
        &cluster["provisioned"],
        &[
            ("cluster_kafka_version", "/currentBrokerSoftwareInfo/kafkaVersion"),
            ("cluster_configuration_arn", "/currentBrokerSoftwareInfo/configurationArn"),
            ("cluster_configuration_revision", "/currentBrokerSoftwareInfo/configurationRevision"),
            ("cluster_jmx_exporter_enabled", "/openMonitoring/prometheus/jmxExporter/enabledInBroker"),
        ],
    );
    found.take(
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
        let place = "/provisioned/openMonitoring/prometheus/nodeExporter/enabledInBroker";
        found.set("broker_node_exporter_enabled", &at(cluster, place));
    }
    found.set("node_type", &kind.to_uppercase());
    let target = |(index, host): (usize, &String)| {
        let mut found = found.clone();
        found.set(&format!("{kind}_endpoint_index"), &index.to_string());
        found.at(host, port)
    };
    texts(node, &format!("/{kind}NodeInfo/endpoints")).iter().enumerate().map(target).collect()
}
