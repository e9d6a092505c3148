//! The `rds` role: discovers the instances of database clusters, with the same labels as Prometheus
//! (<https://docs.aws.amazon.com/AmazonRDS/latest/APIReference/API_DescribeDBInstances.html>).

use net::xml::{self, Node};

use super::ServiceClient;
use super::ec2::Filter;
use super::fields::Field::{Derived, Named};
use super::fields::{Field, items, set_labels, set_tag_labels};
use crate::polled::PollResult;
use crate::target_builder::TargetBuilder;

const VERSION: &str = "2014-10-31";
const CLUSTER_FIELDS: &[Field] = &[
    Named("arn", "DBClusterArn"),
    Named("identifier", "DBClusterIdentifier"),
    Derived("ActivityStreamKinesisStreamName"),
    Derived("ActivityStreamKmsKeyId"),
    Derived("ActivityStreamMode"),
    Derived("ActivityStreamStatus"),
    Derived("AllocatedStorage"),
    Derived("AutoMinorVersionUpgrade"),
    Derived("AutomaticRestartTime"),
    Derived("AwsBackupRecoveryPointArn"),
    Derived("BacktrackConsumedChangeRecords"),
    Derived("BacktrackWindow"),
    Derived("BackupRetentionPeriod"),
    Derived("Capacity"),
    Derived("CharacterSetName"),
    Derived("CloneGroupId"),
    Derived("ClusterCreateTime"),
    Derived("ClusterScalabilityType"),
    Derived("CopyTagsToSnapshot"),
    Derived("CrossAccountClone"),
    Named("instance_class", "DBClusterInstanceClass"),
    Named("parameter_group", "DBClusterParameterGroup"),
    Named("subnet_group", "DBSubnetGroup"),
    Derived("DBSystemId"),
    Derived("DatabaseInsightsMode"),
    Derived("DatabaseName"),
    Named("resource_id", "DbClusterResourceId"),
    Derived("DeletionProtection"),
    Derived("EarliestBacktrackTime"),
    Derived("EarliestRestorableTime"),
    Derived("Endpoint"),
    Derived("Engine"),
    Derived("EngineLifecycleSupport"),
    Derived("EngineMode"),
    Derived("EngineVersion"),
    Derived("GlobalClusterIdentifier"),
    Derived("GlobalWriteForwardingRequested"),
    Derived("GlobalWriteForwardingStatus"),
    Derived("HostedZoneId"),
    Derived("HttpEndpointEnabled"),
    Derived("IAMDatabaseAuthenticationEnabled"),
    Derived("IOOptimizedNextAllowedModificationTime"),
    Derived("Iops"),
    Derived("KmsKeyId"),
    Derived("LatestRestorableTime"),
    Derived("LocalWriteForwardingStatus"),
    Derived("MasterUsername"),
    Derived("MonitoringInterval"),
    Derived("MonitoringRoleArn"),
    Derived("MultiAZ"),
    Derived("NetworkType"),
    Derived("PercentProgress"),
    Derived("PerformanceInsightsEnabled"),
    Derived("PerformanceInsightsKMSKeyId"),
    Derived("PerformanceInsightsRetentionPeriod"),
    Derived("Port"),
    Derived("PreferredBackupWindow"),
    Derived("PreferredMaintenanceWindow"),
    Derived("PubliclyAccessible"),
    Derived("ReaderEndpoint"),
    Derived("ReplicationSourceIdentifier"),
    Derived("ServerlessV2PlatformVersion"),
    Derived("Status"),
    Derived("StorageEncrypted"),
    Derived("StorageEncryptionType"),
    Derived("StorageThroughput"),
    Derived("StorageType"),
    Derived("UpgradeRolloutOrder"),
];
const INSTANCE_FIELDS: &[Field] = &[
    Named("arn", "DBInstanceArn"),
    Named("identifier", "DBInstanceIdentifier"),
    Derived("ActivityStreamEngineNativeAuditFieldsIncluded"),
    Derived("ActivityStreamKinesisStreamName"),
    Derived("ActivityStreamKmsKeyId"),
    Derived("ActivityStreamMode"),
    Derived("ActivityStreamPolicyStatus"),
    Derived("ActivityStreamStatus"),
    Derived("AllocatedStorage"),
    Derived("AutoMinorVersionUpgrade"),
    Derived("AutomaticRestartTime"),
    Derived("AutomationMode"),
    Derived("AvailabilityZone"),
    Derived("AwsBackupRecoveryPointArn"),
    Derived("BackupRetentionPeriod"),
    Derived("BackupTarget"),
    Derived("CACertificateIdentifier"),
    Derived("CharacterSetName"),
    Derived("CopyTagsToSnapshot"),
    Derived("CustomIamInstanceProfile"),
    Derived("CustomerOwnedIpEnabled"),
    Derived("DBClusterIdentifier"),
    Named("class", "DBInstanceClass"),
    Named("status", "DBInstanceStatus"),
    Derived("DBName"),
    Named("port", "DbInstancePort"),
    Named("resource_id", "DbiResourceId"),
    Derived("DedicatedLogVolume"),
    Derived("DeletionProtection"),
    Derived("Endpoint/Address"),
    Derived("Endpoint/HostedZoneId"),
    Derived("Endpoint/Port"),
    Derived("Engine"),
    Derived("EngineLifecycleSupport"),
    Derived("EngineVersion"),
    Derived("EnhancedMonitoringResourceArn"),
    Derived("IAMDatabaseAuthenticationEnabled"),
    Derived("InstanceCreateTime"),
    Derived("Iops"),
    Derived("IsStorageConfigUpgradeAvailable"),
    Derived("KmsKeyId"),
    Derived("LatestRestorableTime"),
    Derived("LicenseModel"),
    Derived("ListenerEndpoint/Address"),
    Derived("ListenerEndpoint/HostedZoneId"),
    Derived("ListenerEndpoint/Port"),
    Derived("MasterUsername"),
    Derived("MaxAllocatedStorage"),
    Derived("MonitoringInterval"),
    Derived("MonitoringRoleArn"),
    Derived("MultiAZ"),
    Derived("MultiTenant"),
    Derived("NcharCharacterSetName"),
    Derived("NetworkType"),
    Derived("PercentProgress"),
    Derived("PerformanceInsightsEnabled"),
    Derived("PerformanceInsightsKMSKeyId"),
    Derived("PerformanceInsightsRetentionPeriod"),
    Derived("PreferredBackupWindow"),
    Derived("PreferredMaintenanceWindow"),
    Derived("PromotionTier"),
    Derived("PubliclyAccessible"),
    Derived("ReadReplicaSourceDBClusterIdentifier"),
    Derived("ReadReplicaSourceDBInstanceIdentifier"),
    Derived("ReplicaMode"),
    Derived("ResumeFullAutomationModeTime"),
    Derived("SecondaryAvailabilityZone"),
    Derived("StorageEncrypted"),
    Derived("StorageEncryptionType"),
    Derived("StorageThroughput"),
    Derived("StorageType"),
    Derived("StorageVolumeStatus"),
    Derived("TdeCredentialArn"),
    Derived("Timezone"),
    Derived("UpgradeRolloutOrder"),
    Named("subnet_group", "DBSubnetGroup/DBSubnetGroupName"),
    Derived("DBSystemId"),
    Derived("DatabaseInsightsMode"),
];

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
