//! The `elasticache` role: discovers serverless caches and the nodes of cache clusters, with the same labels
//! as Prometheus
//! (<https://docs.aws.amazon.com/AmazonElastiCache/latest/APIReference/API_DescribeCacheClusters.html>).

use component::Target;
use net::xml::{self, Node};

use super::Service;
use super::fields::{items, tags, take};
use crate::found::Found;
use crate::polled::Answered;

const VERSION: &str = "2015-02-02";
const SERVERLESS: &str = "\
    ARN name=ServerlessCacheName Status Engine FullEngineVersion MajorEngineVersion Description CreateTime \
    KmsKeyId UserGroupId DailySnapshotTime SnapshotRetentionLimit Endpoint/Address Endpoint/Port \
    endpoint_reader_address=ReaderEndpoint/Address endpoint_reader_port=ReaderEndpoint/Port \
    cache_usage_limit_data_storagemaximum=CacheUsageLimits/DataStorage/Maximum \
    cache_usage_limit_data_storageminimum=CacheUsageLimits/DataStorage/Minimum \
    cache_usage_limit_data_storageunit=CacheUsageLimits/DataStorage/Unit \
    cache_usage_limit_ecpu_per_secondmaximum=CacheUsageLimits/ECPUPerSecond/Maximum \
    cache_usage_limit_ecpu_per_secondminimum=CacheUsageLimits/ECPUPerSecond/Minimum";
const CLUSTER: &str = "\
    ARN CacheClusterId CacheClusterStatus AtRestEncryptionEnabled AuthTokenEnabled \
    auth_token_last_modified=AuthTokenLastModifiedDate AutoMinorVersionUpgrade CacheClusterCreateTime \
    CacheNodeType cache_parameter_group=CacheParameterGroup/CacheParameterGroupName CacheSubnetGroupName \
    ClientDownloadLandingPage ConfigurationEndpoint/Address ConfigurationEndpoint/Port Engine \
    EngineVersion IpDiscovery NetworkType notification_topic_arn=NotificationConfiguration/TopicArn \
    notification_topic_status=NotificationConfiguration/TopicStatus NumCacheNodes \
    PreferredAvailabilityZone PreferredMaintenanceWindow PreferredOutpostArn ReplicationGroupId \
    ReplicationGroupLogDeliveryEnabled SnapshotRetentionLimit SnapshotWindow TransitEncryptionEnabled \
    TransitEncryptionMode PendingModifiedValues/AuthTokenStatus PendingModifiedValues/CacheNodeType \
    PendingModifiedValues/EngineVersion PendingModifiedValues/NumCacheNodes \
    PendingModifiedValues/TransitEncryptionEnabled PendingModifiedValues/TransitEncryptionMode";
const NODE: &str = "\
    id=CacheNodeId status=CacheNodeStatus create_time=CacheNodeCreateTime \
    availability_zone=CustomerAvailabilityZone CustomerOutpostArn SourceCacheNodeId ParameterGroupStatus \
    Endpoint/Address Endpoint/Port";
const LOG: &str = "DestinationType LogFormat LogType Status Message \
    log_group=DestinationDetails/CloudWatchLogsDetails/LogGroup \
    delivery_stream=DestinationDetails/KinesisFirehoseDetails/DeliveryStream";

pub async fn find(service: &mut Service, wanted: &[String]) -> Answered {
    let mut targets = Vec::new();
    for page in service.xml_pages(("DescribeServerlessCaches", VERSION), &[], "NextToken").await? {
        let page = xml::read(&page)?;
        for cache in items(page.root_element(), "DescribeServerlessCachesResult/ServerlessCaches") {
            if is_wanted(cache, wanted) {
                let found = tagged(service, cache, "serverless_cache_").await?;
                targets.extend(serverless(found, cache));
            }
        }
    }
    let question = [("ShowCacheNodeInfo".to_owned(), "true".to_owned())];
    for page in service.xml_pages(("DescribeCacheClusters", VERSION), &question, "Marker").await? {
        let page = xml::read(&page)?;
        for cluster in items(page.root_element(), "DescribeCacheClustersResult/CacheClusters") {
            if is_wanted(cluster, wanted) {
                let found = tagged(service, cluster, "cache_cluster_").await?;
                targets.extend(nodes(found, cluster));
            }
        }
    }
    Ok(targets)
}

/// Whether `wanted` is empty or contains the ARN of the cache or of its replication group
/// (`arn:aws:elasticache:…:replicationgroup:NAME`).
fn is_wanted(cache: Node<'_>, wanted: &[String]) -> bool {
    let names = ["ReplicationGroupId", "CacheClusterId"].map(|name| xml::at(cache, name));
    let is_it = |arn: &String| {
        let group = arn.split_once(":replicationgroup:").map(|(_, group)| group);
        arn == xml::at(cache, "ARN") || group.is_some_and(|group| names.contains(&group))
    };
    wanted.is_empty() || wanted.iter().any(is_it)
}

async fn tagged(service: &mut Service, cache: Node<'_>, prefix: &str) -> Result<Found, String> {
    let question = [("ResourceName".to_owned(), xml::at(cache, "ARN").to_owned())];
    let answer = service.xml(("ListTagsForResource", VERSION), &question).await?;
    let answer = xml::read(&answer)?;
    let mut found = Found::new("__meta_elasticache_");
    tags(&mut found, prefix, xml::child(answer.root_element(), "ListTagsForResourceResult"));
    Ok(found)
}

fn serverless(mut found: Found, cache: Node<'_>) -> Option<Target> {
    found.set("deployment_option", "serverless");
    take(&mut found, ("serverless_cache_", ""), SERVERLESS, cache);
    for (name, list) in [("security_group_id", "SecurityGroupIds"), ("subnet_id", "SubnetIds")] {
        for (at, id) in items(cache, list).enumerate() {
            found.set(&format!("serverless_cache_{name}_{at}"), id.text().unwrap_or_default());
        }
    }
    reached(found, cache)
}

fn nodes(mut found: Found, cluster: Node<'_>) -> Vec<Target> {
    found.set("deployment_option", "node");
    take(&mut found, ("cache_cluster_", ""), CLUSTER, cluster);
    for (prefix, table, list) in [
        ("cache_cluster_log_delivery_configuration_", LOG, "LogDeliveryConfigurations"),
        ("cache_cluster_security_group_membership_", "id=SecurityGroupId Status", "SecurityGroups"),
    ] {
        for (at, item) in items(cluster, list).enumerate() {
            take(&mut found, (prefix, &format!("_{at}")), table, item);
        }
    }
    let leaving: Vec<&str> =
        items(cluster, "PendingModifiedValues/CacheNodeIdsToRemove").filter_map(|id| id.text()).collect();
    found.set("cache_cluster_pending_modified_values_cache_node_ids_to_remove", &leaving.join(","));
    let target = |node| {
        let mut found = found.clone();
        take(&mut found, ("cache_cluster_node_", ""), NODE, node);
        reached(found, node)
    };
    items(cluster, "CacheNodes").filter_map(target).collect()
}

/// Builds the target from the endpoint's own port, ignoring the `port` argument. Returns `None` while the
/// cache is being created.
fn reached(found: Found, node: Node<'_>) -> Option<Target> {
    let port: u16 = xml::at(node, "Endpoint/Port").parse().ok()?;
    Some(found.at(xml::child(node, "Endpoint/Address")?.text()?, port))
}
