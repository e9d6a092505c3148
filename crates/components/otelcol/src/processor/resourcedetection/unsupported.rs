//! Settings of the Alloy detectors that are not implemented.
//!
//! The blocks are accepted so that existing configurations load. Other detectors, such as `env`, can supply
//! the same attributes.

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
                /// Has no effect: this detector is not supported. Set its attributes with the `env` detector.
                #[syntax(block, unsupported)]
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
    /// Has no effect. Accepts a list, as in Alloy, or a map.
    pub meta: syntax::Value,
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
    ($($(#[$doc:meta])* $field:ident = $text:literal)+) => {
        /// The union of the attributes of the container platform detectors and the unsupported detectors.
        #[derive(Block, Clone, Debug, Default, PartialEq)]
        pub struct Attributes {
            $(
                $(#[$doc])*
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
    /// ARN of the ECS cluster. Enabled by default for `ecs`.
    aws_ecs_cluster_arn = "aws.ecs.cluster.arn"
    /// Launch type of the task, such as `ec2` or `fargate`. Enabled by default for `ecs`.
    aws_ecs_launchtype = "aws.ecs.launchtype"
    /// ARN of the task. Enabled by default for `ecs`.
    aws_ecs_task_arn = "aws.ecs.task.arn"
    /// Family of the task definition. Enabled by default for `ecs`.
    aws_ecs_task_family = "aws.ecs.task.family"
    /// ID of the task. Enabled by default for `ecs`.
    aws_ecs_task_id = "aws.ecs.task.id"
    /// Revision of the task definition. Enabled by default for `ecs`.
    aws_ecs_task_revision = "aws.ecs.task.revision"
    /// CloudWatch log group ARNs of the task's other containers. Enabled by default for `ecs`.
    aws_log_group_arns = "aws.log.group.arns"
    /// CloudWatch log group names of the task's other containers. Enabled by default for `ecs`.
    aws_log_group_names = "aws.log.group.names"
    /// CloudWatch log stream ARNs of the task's other containers. Enabled by default for `ecs`.
    aws_log_stream_arns = "aws.log.stream.arns"
    /// CloudWatch log stream names of the task's other containers. Enabled by default for `ecs`.
    aws_log_stream_names = "aws.log.stream.names"
    /// AWS account ID. Enabled by default for `ecs`; disabled for `eks`.
    cloud_account_id = "cloud.account.id"
    /// Availability zone. Enabled by default for `ecs`; disabled for `eks`.
    cloud_availability_zone = "cloud.availability_zone"
    /// `aws_ecs`, `aws_eks` or `azure.aks`. Enabled by default for `ecs`, `eks` and `aks`.
    cloud_platform = "cloud.platform"
    /// `aws` or `azure`. Enabled by default for `ecs`, `eks` and `aks`.
    cloud_provider = "cloud.provider"
    /// AWS region. Enabled by default for `ecs`; disabled for `eks`.
    cloud_region = "cloud.region"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    deployment_environment = "deployment.environment"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    faas_instance = "faas.instance"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    faas_max_memory = "faas.max_memory"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    faas_name = "faas.name"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    faas_version = "faas.version"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    heroku_app_id = "heroku.app.id"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    heroku_dyno_id = "heroku.dyno.id"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    heroku_release_commit = "heroku.release.commit"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    heroku_release_creation_timestamp = "heroku.release.creation_timestamp"
    /// EC2 instance ID of the node. Disabled by default for `eks`.
    host_id = "host.id"
    /// AMI ID of the node. Disabled by default for `eks`.
    host_image_id = "host.image.id"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    host_image_name = "host.image.name"
    /// Hostname of the Docker host or EKS node. Enabled by default for `docker`; disabled for `eks`.
    host_name = "host.name"
    /// EC2 instance type of the node. Disabled by default for `eks`.
    host_type = "host.type"
    /// Name of the Kubernetes cluster. Disabled by default for `eks` and `aks`.
    k8s_cluster_name = "k8s.cluster.name"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    k8s_cluster_uid = "k8s.cluster.uid"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    oracle_cloud_realm = "oracle_cloud.realm"
    /// Operating system type of the Docker host. Enabled by default for `docker`.
    os_type = "os.type"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    service_instance_id = "service.instance.id"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    service_name = "service.name"
    /// Has no effect: no supported detector sets this attribute.
    #[syntax(unsupported)]
    service_version = "service.version"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meta_accepts_a_list_or_a_map() {
        for source in [r#"meta = ["rack"]"#, r#"meta = { rack = "a" }"#] {
            assert!(syntax::decode_str::<Other>(source, &syntax::Scope::new()).is_ok(), "{source}");
        }
    }
}
