//! Settings of the Alloy detectors that are not implemented.
//!
//! The blocks are accepted so that existing configurations load. Other detectors, such as `env`, can supply
//! the same attributes.

use std::collections::BTreeMap;

use syntax::{Block, Secret};

use super::arguments::Switch;
use crate::client::ClientTls;

/// Defines the blocks of the unsupported detectors.
macro_rules! others {
    ($($name:ident)+) => {
        /// Settings of unsupported detectors.
        #[derive(Block, Clone, Debug, Default, PartialEq)]
        pub struct Others {
            $(
                /// Has no effect: this detector is not supported.
                #[syntax(block)]
                pub $name: Option<Other>,
            )+
        }
    };
}

others! {
    akamai alibaba_ecs consul digitalocean dynatrace elasticbeanstalk heroku hetzner kubeadm lambda nova openshift oraclecloud scaleway tencent_cvm upcloud vultr
}

/// The union of the arguments of all unsupported detectors. None has an effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Other {
    /// Has no effect.
    pub fail_on_missing_metadata: bool,
    /// Has no effect.
    pub node_from_env_var: String,
    /// Has no effect.
    pub address: String,
    /// Has no effect.
    pub datacenter: String,
    /// Has no effect.
    pub token: Secret,
    /// Has no effect.
    pub token_file: String,
    /// Has no effect.
    pub namespace: String,
    /// Has no effect.
    pub meta: BTreeMap<String, String>,
    /// Has no effect.
    pub labels: Vec<String>,
    /// Has no effect.
    pub auth_type: String,
    /// Has no effect.
    pub context: String,
    /// Has no effect.
    #[syntax(block)]
    pub tls: ClientTls,
    /// Has no effect.
    #[syntax(block)]
    pub resource_attributes: Attributes,
}

macro_rules! attributes {
    ($($field:ident = $text:literal)+) => {
        /// The union of the attributes of the container platform detectors and the unsupported detectors.
        #[derive(Block, Clone, Debug, Default, PartialEq)]
        pub struct Attributes {
            $(
                #[doc = $text]
                #[syntax(block, name = $text)]
                pub $field: Option<Switch>,
            )+
        }

        impl Attributes {
            /// Returns whether an attribute is enabled, or `None` if it is not configured.
            pub(super) fn is_enabled(&self, name: &str) -> Option<bool> {
                match name {
                    $($text => self.$field.as_ref().map(|switch| switch.enabled),)+
                    _ => None,
                }
            }
        }
    };
}

attributes! {
    aws_ecs_cluster_arn = "aws.ecs.cluster.arn"
    aws_ecs_launchtype = "aws.ecs.launchtype"
    aws_ecs_task_arn = "aws.ecs.task.arn"
    aws_ecs_task_family = "aws.ecs.task.family"
    aws_ecs_task_id = "aws.ecs.task.id"
    aws_ecs_task_revision = "aws.ecs.task.revision"
    aws_log_group_arns = "aws.log.group.arns"
    aws_log_group_names = "aws.log.group.names"
    aws_log_stream_arns = "aws.log.stream.arns"
    aws_log_stream_names = "aws.log.stream.names"
    cloud_account_id = "cloud.account.id"
    cloud_availability_zone = "cloud.availability_zone"
    cloud_platform = "cloud.platform"
    cloud_provider = "cloud.provider"
    cloud_region = "cloud.region"
    deployment_environment = "deployment.environment"
    faas_instance = "faas.instance"
    faas_max_memory = "faas.max_memory"
    faas_name = "faas.name"
    faas_version = "faas.version"
    heroku_app_id = "heroku.app.id"
    heroku_dyno_id = "heroku.dyno.id"
    heroku_release_commit = "heroku.release.commit"
    heroku_release_creation_timestamp = "heroku.release.creation_timestamp"
    host_id = "host.id"
    host_image_id = "host.image.id"
    host_image_name = "host.image.name"
    host_name = "host.name"
    host_type = "host.type"
    k8s_cluster_name = "k8s.cluster.name"
    k8s_cluster_uid = "k8s.cluster.uid"
    oracle_cloud_realm = "oracle_cloud.realm"
    os_type = "os.type"
    service_instance_id = "service.instance.id"
    service_name = "service.name"
    service_version = "service.version"
}
