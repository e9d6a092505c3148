//! The `rds` role: discovers the instances of database clusters, with the same labels as Prometheus
//! (<https://docs.aws.amazon.com/AmazonRDS/latest/APIReference/API_DescribeDBInstances.html>).

use net::xml::{self, Node};

use super::ServiceClient;
use super::ec2::Filter;
use super::fields::{items, set_labels, set_tag_labels};
use crate::polled::PollResult;
use crate::target_builder::TargetBuilder;

const VERSION: &str = "2014-10-31";
const CLUSTER_FIELDS: &str = "\
    arn=DBClusterArn identifier=DBClusterIdentifier ActivityStreamKinesisStreamName ActivityStreamKmsKeyId \
    ActivityStreamMode ActivityStreamStatus AllocatedStorage AutoMinorVersionUpgrade AutomaticRestartTime \
    AwsBackupRecoveryPointArn BacktrackConsumedChangeRecords BacktrackWindow BackupRetentionPeriod \
    Capacity CharacterSetName CloneGroupId ClusterCreateTime ClusterScalabilityType CopyTagsToSnapshot \
    CrossAccountClone instance_class=DBClusterInstanceClass parameter_group=DBClusterParameterGroup \
    subnet_group=DBSubnetGroup DBSystemId DatabaseInsightsMode DatabaseName \
    resource_id=DbClusterResourceId DeletionProtection EarliestBacktrackTime EarliestRestorableTime \
    Endpoint Engine EngineLifecycleSupport EngineMode EngineVersion GlobalClusterIdentifier \
    GlobalWriteForwardingRequested GlobalWriteForwardingStatus HostedZoneId HttpEndpointEnabled \
    IAMDatabaseAuthenticationEnabled IOOptimizedNextAllowedModificationTime Iops KmsKeyId \
    LatestRestorableTime LocalWriteForwardingStatus MasterUsername MonitoringInterval MonitoringRoleArn \
    MultiAZ NetworkType PercentProgress PerformanceInsightsEnabled PerformanceInsightsKMSKeyId \
    PerformanceInsightsRetentionPeriod Port PreferredBackupWindow PreferredMaintenanceWindow \
    PubliclyAccessible ReaderEndpoint ReplicationSourceIdentifier ServerlessV2PlatformVersion Status \
    StorageEncrypted StorageEncryptionType StorageThroughput StorageType UpgradeRolloutOrder";
const INSTANCE_FIELDS: &str = "\
    arn=DBInstanceArn identifier=DBInstanceIdentifier ActivityStreamEngineNativeAuditFieldsIncluded \
    ActivityStreamKinesisStreamName ActivityStreamKmsKeyId ActivityStreamMode ActivityStreamPolicyStatus \
    ActivityStreamStatus AllocatedStorage AutoMinorVersionUpgrade AutomaticRestartTime AutomationMode \
    AvailabilityZone AwsBackupRecoveryPointArn BackupRetentionPeriod BackupTarget CACertificateIdentifier \
    CharacterSetName CopyTagsToSnapshot CustomIamInstanceProfile CustomerOwnedIpEnabled \
    DBClusterIdentifier class=DBInstanceClass status=DBInstanceStatus DBName port=DbInstancePort \
    resource_id=DbiResourceId DedicatedLogVolume DeletionProtection Endpoint/Address Endpoint/HostedZoneId \
    Endpoint/Port Engine EngineLifecycleSupport EngineVersion EnhancedMonitoringResourceArn \
    IAMDatabaseAuthenticationEnabled InstanceCreateTime Iops IsStorageConfigUpgradeAvailable KmsKeyId \
    LatestRestorableTime LicenseModel ListenerEndpoint/Address ListenerEndpoint/HostedZoneId \
    ListenerEndpoint/Port MasterUsername MaxAllocatedStorage MonitoringInterval MonitoringRoleArn MultiAZ \
    MultiTenant NcharCharacterSetName NetworkType PercentProgress PerformanceInsightsEnabled \
    PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod PreferredBackupWindow \
    PreferredMaintenanceWindow PromotionTier PubliclyAccessible ReadReplicaSourceDBClusterIdentifier \
    ReadReplicaSourceDBInstanceIdentifier ReplicaMode ResumeFullAutomationModeTime \
    SecondaryAvailabilityZone StorageEncrypted StorageEncryptionType StorageThroughput StorageType \
    StorageVolumeStatus TdeCredentialArn Timezone UpgradeRolloutOrder \
    subnet_group=DBSubnetGroup/DBSubnetGroupName DBSystemId DatabaseInsightsMode";

pub async fn find(service: &mut ServiceClient, cluster_arns: &[String], filters: &[Filter]) -> PollResult {
    let mut pages = Vec::new();
    // An empty identifier selects all clusters.
    let all_clusters = [String::new()];
    let identifiers = if cluster_arns.is_empty() { &all_clusters[..] } else { cluster_arns };
    for cluster in identifiers {
        let parameters = [("DBClusterIdentifier".to_owned(), cluster.clone())];
        pages.extend(service.xml_pages(("DescribeDBClusters", VERSION), &parameters, "Marker").await?);
    }
    let mut targets = Vec::new();
    for page in &pages {
        let page = xml::parse(page)?;
        for cluster in items(page.root_element(), "DescribeDBClustersResult/DBClusters") {
            let parameters = filter_parameters(xml::text_at(cluster, "DBClusterArn"), filters);
            for page in service.xml_pages(("DescribeDBInstances", VERSION), &parameters, "Marker").await? {
                let page = xml::parse(&page)?;
                for instance in items(page.root_element(), "DescribeDBInstancesResult/DBInstances") {
                    // An instance has no endpoint while it is being created.
                    let host = xml::text_at(instance, "Endpoint/Address");
                    if !host.is_empty() {
                        targets.push(labels(cluster, instance).build(host, service.account.port));
                    }
                }
            }
        }
    }
    Ok(targets)
}

fn filter_parameters(cluster: &str, filters: &[Filter]) -> Vec<(String, String)> {
    let cluster_filter = Filter { name: "db-cluster-id".to_owned(), values: vec![cluster.to_owned()] };
    let mut parameters = Vec::new();
    for (filter, number) in std::iter::once(&cluster_filter).chain(filters).zip(1..) {
        parameters.push((format!("Filters.Filter.{number}.Name"), filter.name.clone()));
        for (value, index) in filter.values.iter().zip(1..) {
            parameters.push((format!("Filters.Filter.{number}.Values.Value.{index}"), value.clone()));
        }
    }
    parameters
}

fn labels(cluster: Node<'_>, instance: Node<'_>) -> TargetBuilder {
    let mut builder = TargetBuilder::new("__meta_rds_");
    for (prefix, table, node) in
        [("cluster_", CLUSTER_FIELDS, cluster), ("instance_", INSTANCE_FIELDS, instance)]
    {
        set_labels(&mut builder, (prefix, ""), table, node);
        set_tag_labels(&mut builder, prefix, Some(node));
    }
    let is_match = |member: &Node<'_>| {
        xml::text_at(*member, "DBInstanceIdentifier") == xml::text_at(instance, "DBInstanceIdentifier")
    };
    let member = items(cluster, "DBClusterMembers").find(is_match);
    builder.set(
        "instance_is_cluster_writer",
        member.map_or("", |member| xml::text_at(member, "IsClusterWriter")),
    );
    builder
}
