//! The `elasticache` role: discovers serverless caches and the nodes of cache clusters, with the same labels
//! as Prometheus
//! (<https://docs.aws.amazon.com/AmazonElastiCache/latest/APIReference/API_DescribeCacheClusters.html>).

use component::{ClassifiedError, Target};
use net::xml::{self, Node};

use super::ServiceClient;
use super::fields::Field::{Derived, Named};
use super::fields::{Field, items, set_labels, set_tag_labels};
use crate::polled::PollResult;
use crate::target_builder::TargetBuilder;

const VERSION: &str = "2015-02-02";
const SERVERLESS_FIELDS: &[Field] = &[
    Derived("ARN"),
    Named("name", "ServerlessCacheName"),
    Derived("Status"),
    Derived("Engine"),
    Derived("FullEngineVersion"),
    Derived("MajorEngineVersion"),
    Derived("Description"),
    Derived("CreateTime"),
    Derived("KmsKeyId"),
    Derived("UserGroupId"),
    Derived("DailySnapshotTime"),
    Derived("SnapshotRetentionLimit"),
    Derived("Endpoint/Address"),
    Derived("Endpoint/Port"),
    Named("endpoint_reader_address", "ReaderEndpoint/Address"),
    Named("endpoint_reader_port", "ReaderEndpoint/Port"),
    Named("cache_usage_limit_data_storagemaximum", "CacheUsageLimits/DataStorage/Maximum"),
    Named("cache_usage_limit_data_storageminimum", "CacheUsageLimits/DataStorage/Minimum"),
    Named("cache_usage_limit_data_storageunit", "CacheUsageLimits/DataStorage/Unit"),
    Named("cache_usage_limit_ecpu_per_secondmaximum", "CacheUsageLimits/ECPUPerSecond/Maximum"),
    Named("cache_usage_limit_ecpu_per_secondminimum", "CacheUsageLimits/ECPUPerSecond/Minimum"),
];
const CLUSTER_FIELDS: &[Field] = &[
    Derived("ARN"),
    Derived("CacheClusterId"),
    Derived("CacheClusterStatus"),
    Derived("AtRestEncryptionEnabled"),
    Derived("AuthTokenEnabled"),
    Named("auth_token_last_modified", "AuthTokenLastModifiedDate"),
    Derived("AutoMinorVersionUpgrade"),
    Derived("CacheClusterCreateTime"),
    Derived("CacheNodeType"),
    Named("cache_parameter_group", "CacheParameterGroup/CacheParameterGroupName"),
    Derived("CacheSubnetGroupName"),
    Derived("ClientDownloadLandingPage"),
    Derived("ConfigurationEndpoint/Address"),
    Derived("ConfigurationEndpoint/Port"),
    Derived("Engine"),
    Derived("EngineVersion"),
    Derived("IpDiscovery"),
    Derived("NetworkType"),
    Named("notification_topic_arn", "NotificationConfiguration/TopicArn"),
    Named("notification_topic_status", "NotificationConfiguration/TopicStatus"),
    Derived("NumCacheNodes"),
    Derived("PreferredAvailabilityZone"),
    Derived("PreferredMaintenanceWindow"),
    Derived("PreferredOutpostArn"),
    Derived("ReplicationGroupId"),
    Derived("ReplicationGroupLogDeliveryEnabled"),
    Derived("SnapshotRetentionLimit"),
    Derived("SnapshotWindow"),
    Derived("TransitEncryptionEnabled"),
    Derived("TransitEncryptionMode"),
    Derived("PendingModifiedValues/AuthTokenStatus"),
    Derived("PendingModifiedValues/CacheNodeType"),
    Derived("PendingModifiedValues/EngineVersion"),
    Derived("PendingModifiedValues/NumCacheNodes"),
    Derived("PendingModifiedValues/TransitEncryptionEnabled"),
    Derived("PendingModifiedValues/TransitEncryptionMode"),
];
const NODE_FIELDS: &[Field] = &[
    Named("id", "CacheNodeId"),
    Named("status", "CacheNodeStatus"),
    Named("create_time", "CacheNodeCreateTime"),
    Named("availability_zone", "CustomerAvailabilityZone"),
    Derived("CustomerOutpostArn"),
    Derived("SourceCacheNodeId"),
    Derived("ParameterGroupStatus"),
    Derived("Endpoint/Address"),
    Derived("Endpoint/Port"),
];
const SECURITY_GROUP_FIELDS: &[Field] = &[Named("id", "SecurityGroupId"), Derived("Status")];
const LOG_DELIVERY_FIELDS: &[Field] = &[
    Derived("DestinationType"),
    Derived("LogFormat"),
    Derived("LogType"),
    Derived("Status"),
    Derived("Message"),
    Named("log_group", "DestinationDetails/CloudWatchLogsDetails/LogGroup"),
    Named("delivery_stream", "DestinationDetails/KinesisFirehoseDetails/DeliveryStream"),
];

pub async fn find(service: &mut ServiceClient, cluster_arns: &[String]) -> PollResult {
    let mut targets = Vec::new();
    for page in service.xml_pages(("DescribeServerlessCaches", VERSION), &[], "NextToken").await? {
        let page = xml::parse(&page)?;
        for cache in items(page.root_element(), "DescribeServerlessCachesResult/ServerlessCaches") {
            if is_selected(cache, cluster_arns) {
                let builder = fetch_tags(service, cache, "serverless_cache_").await?;
                targets.extend(serverless_target(builder, cache));
            }
        }
    }
    let parameters = [("ShowCacheNodeInfo".to_owned(), "true".to_owned())];
    for page in service.xml_pages(("DescribeCacheClusters", VERSION), &parameters, "Marker").await? {
        let page = xml::parse(&page)?;
        for cluster in items(page.root_element(), "DescribeCacheClustersResult/CacheClusters") {
            if is_selected(cluster, cluster_arns) {
                let builder = fetch_tags(service, cluster, "cache_cluster_").await?;
                targets.extend(node_targets(builder, cluster));
            }
        }
    }
    Ok(targets)
}

/// Whether `cluster_arns` is empty or contains the ARN of the cache or of its replication group
/// (`arn:aws:elasticache:…:replicationgroup:NAME`).
fn is_selected(cache: Node<'_>, cluster_arns: &[String]) -> bool {
    let names = ["ReplicationGroupId", "CacheClusterId"].map(|name| xml::text_at(cache, name));
    let is_match = |arn: &String| {
        let group = arn.split_once(":replicationgroup:").map(|(_, group)| group);
        arn == xml::text_at(cache, "ARN") || group.is_some_and(|group| names.contains(&group))
    };
    cluster_arns.is_empty() || cluster_arns.iter().any(is_match)
}

async fn fetch_tags(
    service: &mut ServiceClient,
    cache: Node<'_>,
    prefix: &str,
) -> Result<TargetBuilder, ClassifiedError> {
    let parameters = [("ResourceName".to_owned(), xml::text_at(cache, "ARN").to_owned())];
    let response = service.call_xml(("ListTagsForResource", VERSION), &parameters).await?;
    let response = xml::parse(&response)?;
    let mut builder = TargetBuilder::new("__meta_elasticache_");
    set_tag_labels(&mut builder, prefix, xml::child(response.root_element(), "ListTagsForResourceResult"));
    Ok(builder)
}

fn serverless_target(mut builder: TargetBuilder, cache: Node<'_>) -> Option<Target> {
    builder.set("deployment_option", "serverless");
    set_labels(&mut builder, ("serverless_cache_", ""), SERVERLESS_FIELDS, cache);
    for (name, list) in [("security_group_id", "SecurityGroupIds"), ("subnet_id", "SubnetIds")] {
        for (index, id) in items(cache, list).enumerate() {
            builder.set(&format!("serverless_cache_{name}_{index}"), id.text().unwrap_or_default());
        }
    }
    endpoint_target(builder, cache)
}

fn node_targets(mut builder: TargetBuilder, cluster: Node<'_>) -> Vec<Target> {
    builder.set("deployment_option", "node");
    set_labels(&mut builder, ("cache_cluster_", ""), CLUSTER_FIELDS, cluster);
    for (prefix, table, list) in [
        ("cache_cluster_log_delivery_configuration_", LOG_DELIVERY_FIELDS, "LogDeliveryConfigurations"),
        ("cache_cluster_security_group_membership_", SECURITY_GROUP_FIELDS, "SecurityGroups"),
    ] {
        for (index, item) in items(cluster, list).enumerate() {
            set_labels(&mut builder, (prefix, &format!("_{index}")), table, item);
        }
    }
    let pending_removal: Vec<&str> =
        items(cluster, "PendingModifiedValues/CacheNodeIdsToRemove").filter_map(|id| id.text()).collect();
    builder.set("cache_cluster_pending_modified_values_cache_node_ids_to_remove", &pending_removal.join(","));
    let target = |node| {
        let mut builder = builder.clone();
        set_labels(&mut builder, ("cache_cluster_node_", ""), NODE_FIELDS, node);
        endpoint_target(builder, node)
    };
    items(cluster, "CacheNodes").filter_map(target).collect()
}

/// Builds the target from the endpoint's own port, ignoring the `port` argument. Returns `None` while the
/// cache is being created.
fn endpoint_target(builder: TargetBuilder, node: Node<'_>) -> Option<Target> {
    let port: u16 = xml::text_at(node, "Endpoint/Port").parse().ok()?;
    Some(builder.build(xml::child(node, "Endpoint/Address")?.text()?, port))
}
