//! The `rds` role: discovers the instances of database clusters, with the same labels as Prometheus
//! (<https://docs.aws.amazon.com/AmazonRDS/latest/APIReference/API_DescribeDBInstances.html>).

use net::xml::{self, Node};

use super::Service;
use super::ec2::Filter;
use super::fields::{items, tags, take};
use crate::found::Found;
use crate::polled::Answered;

const VERSION: &str = "2014-10-31";
const CLUSTER: &str = "\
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
const INSTANCE: &str = "\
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

pub async fn find(service: &mut Service, wanted: &[String], filters: &[Filter]) -> Answered {
    let mut pages = Vec::new();
    for cluster in wanted.iter().map(String::as_str).chain(wanted.is_empty().then_some("")) {
        let question = [("DBClusterIdentifier".to_owned(), cluster.to_owned())];
        pages.extend(service.xml_pages(("DescribeDBClusters", VERSION), &question, "Marker").await?);
    }
    let mut targets = Vec::new();
    for page in &pages {
        let page = xml::read(page)?;
        for cluster in items(page.root_element(), "DescribeDBClustersResult/DBClusters") {
            let question = question(xml::at(cluster, "DBClusterArn"), filters);
            for page in service.xml_pages(("DescribeDBInstances", VERSION), &question, "Marker").await? {
                let page = xml::read(&page)?;
                for instance in items(page.root_element(), "DescribeDBInstancesResult/DBInstances") {
                    // An instance has no endpoint while it is being created.
                    let host = Some(xml::at(instance, "Endpoint/Address")).filter(|host| !host.is_empty());
                    targets.extend(host.map(|host| labels(cluster, instance).at(host, service.account.port)));
                }
            }
        }
    }
    Ok(targets)
}

fn question(cluster: &str, filters: &[Filter]) -> Vec<(String, String)> {
    let own = Filter { name: "db-cluster-id".to_owned(), values: vec![cluster.to_owned()] };
    let mut question = Vec::new();
    for (filter, number) in std::iter::once(&own).chain(filters).zip(1..) {
        question.push((format!("Filters.Filter.{number}.Name"), filter.name.clone()));
        for (value, at) in filter.values.iter().zip(1..) {
            question.push((format!("Filters.Filter.{number}.Values.Value.{at}"), value.clone()));
        }
    }
    question
}

fn labels(cluster: Node<'_>, instance: Node<'_>) -> Found {
    let mut found = Found::new("__meta_rds_");
    for (prefix, table, node) in [("cluster_", CLUSTER, cluster), ("instance_", INSTANCE, instance)] {
        take(&mut found, (prefix, ""), table, node);
        tags(&mut found, prefix, Some(node));
    }
    let is_it = |member: &Node<'_>| {
        xml::at(*member, "DBInstanceIdentifier") == xml::at(instance, "DBInstanceIdentifier")
    };
    let member = items(cluster, "DBClusterMembers").find(is_it);
    found.set("instance_is_cluster_writer", member.map_or("", |member| xml::at(member, "IsClusterWriter")));
    found
}
