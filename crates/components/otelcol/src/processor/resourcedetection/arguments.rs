//! The arguments of `otelcol.processor.resourcedetection`.

use std::time::Duration;

use syntax::Block;

use super::unsupported::{Attributes, Others};
use crate::Output;
use crate::output::DebugMetrics;

syntax::text_enum! {
    /// A source of information about the host.
    pub enum Detector {
        /// The environment variable `OTEL_RESOURCE_ATTRIBUTES`.
        Env = "env",
        /// The operating system.
        System = "system",
        /// The environment variable that holds the Kubernetes node name.
        KubernetesNode = "kubernetes_node",
        /// Amazon EC2.
        Ec2 = "ec2",
        /// Google Cloud.
        Gcp = "gcp",
        /// Azure.
        Azure = "azure",
        /// Akamai. Not supported.
        Akamai = "akamai",
        /// Azure Kubernetes Service.
        Aks = "aks",
        /// Alibaba Cloud. Not supported.
        AlibabaEcs = "alibaba_ecs",
        /// Consul. Not supported.
        Consul = "consul",
        /// DigitalOcean. Not supported.
        Digitalocean = "digitalocean",
        /// Docker.
        Docker = "docker",
        /// Dynatrace. Not supported.
        Dynatrace = "dynatrace",
        /// Amazon ECS.
        Ecs = "ecs",
        /// Amazon EKS.
        Eks = "eks",
        /// AWS Elastic Beanstalk. Not supported.
        Elasticbeanstalk = "elasticbeanstalk",
        /// Heroku. Not supported.
        Heroku = "heroku",
        /// Hetzner. Not supported.
        Hetzner = "hetzner",
        /// kubeadm. Not supported.
        Kubeadm = "kubeadm",
        /// AWS Lambda. Not supported.
        Lambda = "lambda",
        /// OpenStack Nova. Not supported.
        Nova = "nova",
        /// OpenShift. Not supported.
        Openshift = "openshift",
        /// Oracle Cloud. Not supported.
        Oraclecloud = "oraclecloud",
        /// Scaleway. Not supported.
        Scaleway = "scaleway",
        /// Tencent Cloud. Not supported.
        TencentCvm = "tencent_cvm",
        /// UpCloud. Not supported.
        Upcloud = "upcloud",
        /// Vultr. Not supported.
        Vultr = "vultr",
    }
}

/// Detects information about the collector's host or cloud platform at startup, and adds it to telemetry as
/// resource attributes.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate", warnings = "Arguments::warnings")]
pub struct Arguments {
    /// Detectors to run: `env`, `system`, `docker`, `kubernetes_node`, `eks`, `ecs`, `ec2`, `gcp`, `aks` or
    /// `azure`. If several detect the same attribute, the first wins. Alloy's other detectors are accepted,
    /// but count as failed detectors.
    #[syntax(default = vec![Detector::Env])]
    pub detectors: Vec<Detector>,
    /// Overwrite resource attributes that the telemetry already has.
    #[syntax(name = "override", default = true)]
    pub replaces: bool,
    /// Timeout of each detector. It also limits how long clients wait for detection at startup.
    #[syntax(default = Duration::from_secs(5))]
    pub timeout: Duration,
    /// If a detector fails, report the component as unhealthy and retry detection every minute. No attributes
    /// are added until all detectors succeed.
    pub fail_on_missing_metadata: bool,
    /// Settings of the `system` detector, which reads information from the operating system.
    #[syntax(block)]
    pub system: System,
    /// Settings of the `kubernetes_node` detector, which reads the node name from the environment.
    #[syntax(block)]
    pub kubernetes_node: KubernetesNode,
    /// Settings of the `ec2` detector, which queries the Amazon EC2 instance metadata service.
    #[syntax(block)]
    pub ec2: Ec2,
    /// Settings of the `gcp` detector, which queries the Google Cloud metadata server.
    #[syntax(block)]
    pub gcp: Gcp,
    /// Settings of the `azure` detector, which queries the Azure Instance Metadata Service.
    #[syntax(block)]
    pub azure: Azure,
    /// Settings of the `docker` detector, which queries the Docker daemon for `host.name` and `os.type`.
    #[syntax(block)]
    pub docker: Platform,
    /// Settings of the `ecs` detector, which queries the Amazon ECS task metadata endpoint.
    #[syntax(block)]
    pub ecs: Platform,
    /// Settings of the `eks` detector for Amazon EKS. By default it adds `cloud.provider` and
    /// `cloud.platform`.
    #[syntax(block)]
    pub eks: Platform,
    /// Settings of the `aks` detector for Azure AKS. By default it adds `cloud.provider` and
    /// `cloud.platform`.
    #[syntax(block)]
    pub aks: Platform,
    /// Settings of unsupported detectors.
    #[syntax(squash)]
    pub others: Others,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Settings of the `system` detector, which reads information from the operating system.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "System::validate")]
pub struct System {
    /// Sources of `host.name`, tried in order. `os` uses the kernel's hostname. `dns`, `cname` and `lookup`
    /// all search `/etc/hosts` for its fully qualified name.
    #[syntax(default = ["dns", "os"].map(str::to_owned).to_vec())]
    pub hostname_sources: Vec<String>,
    /// Enables or disables individual resource attributes, with one block per attribute.
    #[syntax(block)]
    pub resource_attributes: SystemAttributes,
}

impl System {
    fn validate(&self) -> Result<(), String> {
        let valid = ["os", "dns", "cname", "lookup"];
        match self.hostname_sources.iter().find(|source| !valid.contains(&source.as_str())) {
            Some(unknown) => {
                Err(format!("invalid hostname source {unknown:?}; expected one of {}", valid.join(", ")))
            }
            None => Ok(()),
        }
    }
}

/// Settings of the `kubernetes_node` detector, which reads the node name from the environment.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct KubernetesNode {
    /// Has no effect: the detector does not contact the API server.
    #[syntax(default = "none", unsupported)]
    pub auth_type: String,
    /// Has no effect: the detector does not contact the API server.
    #[syntax(unsupported)]
    pub context: String,
    /// Name of the environment variable that holds the node name.
    #[syntax(default = "K8S_NODE_NAME")]
    pub node_from_env_var: String,
    /// Enables or disables individual resource attributes, with one block per attribute.
    #[syntax(block)]
    pub resource_attributes: NodeAttributes,
}

/// Settings of the `ec2` detector, which queries the Amazon EC2 instance metadata service.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Ec2 {
    /// Regular expressions for the instance tags to add as `ec2.tag.NAME`. The instance must allow access to
    /// tags in its metadata.
    pub tags: Vec<String>,
    /// Has no effect: tags are always read from the instance metadata.
    #[syntax(unsupported = true)]
    pub tags_from_imds: bool,
    /// Has no effect: the detector has no retry settings of its own.
    #[syntax(ignored)]
    pub max_attempts: i64,
    /// Has no effect: the detector has no retry settings of its own.
    #[syntax(ignored)]
    pub max_backoff: Duration,
    /// Same as the top-level `fail_on_missing_metadata`: if any detector fails, report the component as
    /// unhealthy and retry.
    pub fail_on_missing_metadata: bool,
    /// Enables or disables individual resource attributes, with one block per attribute.
    #[syntax(block)]
    pub resource_attributes: Ec2Attributes,
}

/// Settings of the `gcp` detector, which queries the Google Cloud metadata server.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Gcp {
    /// Enables or disables individual resource attributes, with one block per attribute.
    #[syntax(block)]
    pub resource_attributes: GcpAttributes,
}

/// Settings of the `azure` detector, which queries the Azure Instance Metadata Service.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Azure {
    /// Regular expressions for the VM tags to add as `azure.tag.NAME`.
    pub tags: Vec<String>,
    /// Enables or disables individual resource attributes, with one block per attribute.
    #[syntax(block)]
    pub resource_attributes: AzureAttributes,
}

/// Settings of a container platform detector.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Platform {
    /// Has no effect: use the top-level `fail_on_missing_metadata`.
    #[syntax(unsupported)]
    pub fail_on_missing_metadata: bool,
    /// Has no effect: the detector does not look up the node in the Kubernetes API.
    #[syntax(unsupported)]
    pub node_from_env_var: String,
    /// Enables or disables individual resource attributes, with one block per attribute.
    #[syntax(block)]
    pub resource_attributes: Attributes,
}

/// Enables or disables one resource attribute.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Switch {
    /// Add this attribute to the resource if the detector finds a value for it.
    #[syntax(required)]
    pub enabled: bool,
}

/// Defines `resource_attributes` blocks. Each entry gives an attribute and whether it is enabled by default.
macro_rules! attributes {
    ($(
        $(#[$doc:meta])*
        $name:ident { $($(#[$field_doc:meta])* $field:ident = $text:literal $default:literal,)+ }
    )+) => {$(
        $(#[$doc])*
        #[derive(Block, Clone, Debug, Default, PartialEq)]
        pub struct $name {
            $(
                $(#[$field_doc])*
                #[syntax(block, name = $text)]
                pub $field: Option<Switch>,
            )+
        }

        impl $name {
            pub(super) fn is_enabled(&self, name: &str) -> bool {
                match name {
                    $($text => self.$field.as_ref().map_or($default, |switch| switch.enabled),)+
                    _ => false,
                }
            }
        }
    )+};
}

attributes! {
    /// The attributes of the `system` detector.
    SystemAttributes {
        /// CPU architecture, such as `amd64` or `arm64`. Disabled by default.
        host_arch = "host.arch" false,
        /// CPU cache size in KB, from `/proc/cpuinfo`. Disabled by default.
        host_cpu_cache_l2_size = "host.cpu.cache.l2.size" false,
        /// CPU family. Disabled by default.
        host_cpu_family = "host.cpu.family" false,
        /// CPU model number. Disabled by default.
        host_cpu_model_id = "host.cpu.model.id" false,
        /// CPU model name. Disabled by default.
        host_cpu_model_name = "host.cpu.model.name" false,
        /// CPU stepping (revision). Disabled by default.
        host_cpu_stepping = "host.cpu.stepping" false,
        /// CPU vendor, such as `GenuineIntel`. Disabled by default.
        host_cpu_vendor_id = "host.cpu.vendor.id" false,
        /// Machine ID, from `/etc/machine-id` or `/var/lib/dbus/machine-id`. Disabled by default.
        host_id = "host.id" false,
        /// List of network interface names. Disabled by default.
        host_interface = "host.interface" false,
        /// List of IP addresses, excluding loopback addresses. Disabled by default.
        host_ip = "host.ip" false,
        /// List of MAC addresses. Disabled by default.
        host_mac = "host.mac" false,
        /// Hostname, from `hostname_sources`. Enabled by default.
        host_name = "host.name" true,
        /// Kernel release. Disabled by default.
        os_build_id = "os.build.id" false,
        /// `PRETTY_NAME` from `/etc/os-release`. Disabled by default.
        os_description = "os.description" false,
        /// `NAME` from `/etc/os-release`. Disabled by default.
        os_name = "os.name" false,
        /// Operating system type, always `linux`. Enabled by default.
        os_type = "os.type" true,
        /// `VERSION_ID` from `/etc/os-release`. Disabled by default.
        os_version = "os.version" false,
    }
    /// The attributes of the `kubernetes_node` detector.
    NodeAttributes {
        /// Node name, from the variable that `node_from_env_var` names. Enabled by default.
        k8s_node_name = "k8s.node.name" true,
        /// Has no effect: the detector does not look up the node UID. Enabled by default.
        #[syntax(unsupported)]
        k8s_node_uid = "k8s.node.uid" true,
    }
    /// The attributes of the `ec2` detector.
    Ec2Attributes {
        /// AWS account ID. Enabled by default.
        cloud_account_id = "cloud.account.id" true,
        /// Availability zone of the instance. Enabled by default.
        cloud_availability_zone = "cloud.availability_zone" true,
        /// Cloud platform, always `aws_ec2`. Enabled by default.
        cloud_platform = "cloud.platform" true,
        /// Cloud provider, always `aws`. Enabled by default.
        cloud_provider = "cloud.provider" true,
        /// Region of the instance. Enabled by default.
        cloud_region = "cloud.region" true,
        /// Instance ID. Enabled by default.
        host_id = "host.id" true,
        /// AMI ID. Enabled by default.
        host_image_id = "host.image.id" true,
        /// Hostname of the instance. Enabled by default.
        host_name = "host.name" true,
        /// Instance type, such as `m5.large`. Enabled by default.
        host_type = "host.type" true,
    }
    /// The attributes of the `gcp` detector.
    GcpAttributes {
        /// Project ID. Enabled by default.
        cloud_account_id = "cloud.account.id" true,
        /// Availability zone of the instance. Enabled by default.
        cloud_availability_zone = "cloud.availability_zone" true,
        /// `gcp_kubernetes_engine` on GKE, otherwise `gcp_compute_engine`. Enabled by default.
        cloud_platform = "cloud.platform" true,
        /// Cloud provider, always `gcp`. Enabled by default.
        cloud_provider = "cloud.provider" true,
        /// Region of the instance. Enabled by default.
        cloud_region = "cloud.region" true,
        /// Has no effect: serverless platforms are not detected. Enabled by default.
        #[syntax(unsupported)]
        faas_id = "faas.id" true,
        /// Has no effect: serverless platforms are not detected. Enabled by default.
        #[syntax(unsupported)]
        faas_instance = "faas.instance" true,
        /// Has no effect: serverless platforms are not detected. Enabled by default.
        #[syntax(unsupported)]
        faas_name = "faas.name" true,
        /// Has no effect: serverless platforms are not detected. Enabled by default.
        #[syntax(unsupported)]
        faas_version = "faas.version" true,
        /// Has no effect: Cloud Run jobs are not detected. Enabled by default.
        #[syntax(unsupported)]
        gcp_cloud_run_job_execution = "gcp.cloud_run.job.execution" true,
        /// Has no effect: Cloud Run jobs are not detected. Enabled by default.
        #[syntax(unsupported)]
        gcp_cloud_run_job_task_index = "gcp.cloud_run.job.task_index" true,
        /// Name of the managed instance group. Enabled by default.
        gcp_gce_instance_group_manager_name = "gcp.gce.instance.group_manager.name" true,
        /// Region of a regional managed instance group. Enabled by default.
        gcp_gce_instance_group_manager_region = "gcp.gce.instance.group_manager.region" true,
        /// Zone of a zonal managed instance group. Enabled by default.
        gcp_gce_instance_group_manager_zone = "gcp.gce.instance.group_manager.zone" true,
        /// Hostname of the instance. Disabled by default.
        gcp_gce_instance_hostname = "gcp.gce.instance.hostname" false,
        /// Instance name. Disabled by default.
        gcp_gce_instance_name = "gcp.gce.instance.name" false,
        /// Instance ID. Enabled by default.
        host_id = "host.id" true,
        /// Instance name. Enabled by default.
        host_name = "host.name" true,
        /// Machine type, such as `e2-medium`. Enabled by default.
        host_type = "host.type" true,
        /// Name of the GKE cluster. Enabled by default.
        k8s_cluster_name = "k8s.cluster.name" true,
    }
    /// The attributes of the `azure` detector.
    AzureAttributes {
        /// Resource group of the VM. Enabled by default.
        azure_resourcegroup_name = "azure.resourcegroup.name" true,
        /// VM name. Enabled by default.
        azure_vm_name = "azure.vm.name" true,
        /// Name of the scale set that contains the VM. Enabled by default.
        azure_vm_scaleset_name = "azure.vm.scaleset.name" true,
        /// VM size, such as `Standard_D2s_v5`. Enabled by default.
        azure_vm_size = "azure.vm.size" true,
        /// Subscription ID. Enabled by default.
        cloud_account_id = "cloud.account.id" true,
        /// Availability zone of the VM. Disabled by default.
        cloud_availability_zone = "cloud.availability_zone" false,
        /// Cloud platform, always `azure.vm`. Enabled by default.
        cloud_platform = "cloud.platform" true,
        /// Cloud provider, always `azure`. Enabled by default.
        cloud_provider = "cloud.provider" true,
        /// Location of the VM. Enabled by default.
        cloud_region = "cloud.region" true,
        /// VM ID. Enabled by default.
        host_id = "host.id" true,
        /// Computer name of the VM, or the VM name if it has none. Enabled by default.
        host_name = "host.name" true,
    }
}

impl Arguments {
    /// Returns a warning for each detector that is not implemented.
    fn warnings(&self) -> Vec<(&'static str, String)> {
        let supported = [
            Detector::Env,
            Detector::System,
            Detector::KubernetesNode,
            Detector::Ec2,
            Detector::Gcp,
            Detector::Azure,
            Detector::Aks,
            Detector::Docker,
            Detector::Ecs,
            Detector::Eks,
        ];
        let remedy = "set its attributes in OTEL_RESOURCE_ATTRIBUTES and use the env detector";
        let unsupported = self.detectors.iter().filter(|detector| !supported.contains(detector));
        unsupported
            .map(|detector| ("detectors", format!("detector \"{detector}\" is not supported; {remedy}")))
            .collect()
    }

    fn validate(&self) -> Result<(), String> {
        if self.detectors.is_empty() {
            Err("at least one detector must be specified".to_owned())
        } else {
            Ok(())
        }
    }
}
