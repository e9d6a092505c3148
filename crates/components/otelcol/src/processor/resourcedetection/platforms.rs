//! Detectors for container platforms: Docker, Amazon ECS and EKS, and Azure AKS.
//!
//! Each produces the same attributes as Alloy's detector, and none on other platforms.

use std::sync::Arc;

use component::ClassifiedError;
use docker::Engine;
use http::Method;
use kubernetes::Api;
use net::{HttpClientConfig, read_body};
use otlp::Value;
use serde_json::Value as Json;

use super::DetectedAttributes;
use super::arguments::{Ec2, Platform};
use super::clouds::{MAX_RESPONSE_BYTES, MetadataClient, enabled_attributes, json, text};

/// A substring of the version of every EKS API server, as in `v1.33.5-eks-113cf36`.
const EKS: &str = "-eks-";
/// The instance tag that holds the EKS cluster name.
const EKS_TAG: &str = "aws:eks:cluster-name";
const ACCEPT: (&str, &str) = ("accept", "application/json");

impl Platform {
    /// Returns whether an attribute is enabled. Unconfigured attributes are enabled if they are in
    /// `by_default`.
    fn is_enabled(&self, name: &str, by_default: &[&str]) -> bool {
        self.resource_attributes.is_enabled(name).unwrap_or_else(|| by_default.contains(&name))
    }
}

/// The attributes that are enabled by default on EKS and AKS.
const CLUSTER_DEFAULTS: [&str; 2] = ["cloud.provider", "cloud.platform"];

/// Detects the attributes of the Docker host.
pub(super) async fn docker(host: &str, settings: &Platform) -> Result<DetectedAttributes, ClassifiedError> {
    let info = Engine::new(host, &HttpClientConfig::default())?.info().await?;
    let attributes = [("host.name", &*info.name), ("os.type", &*info.os_type)];
    Ok(enabled_attributes(&attributes, |name| settings.is_enabled(name, &["host.name", "os.type"])))
}

/// <https://docs.aws.amazon.com/AmazonECS/latest/developerguide/task-metadata-endpoint-v4-response.html>
pub(super) async fn ecs(endpoint: &str, settings: &Platform) -> Result<DetectedAttributes, ClassifiedError> {
    let metadata = MetadataClient::new(endpoint)?;
    let task = json(&metadata.fetch(Method::GET, "/task", ACCEPT).await?)?;
    let own_container = json(&metadata.fetch(Method::GET, "", ACCEPT).await?)?;
    // The format is arn:aws:ecs:REGION:ACCOUNT:task/CLUSTER/ID. Older ARNs omit the cluster.
    let arn = text(&task, "TaskARN");
    let mut parts = arn.split(':').skip(3);
    let (region, account) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let cluster = match text(&task, "Cluster") {
        arn if arn.contains(':') => arn.to_owned(),
        name => format!("arn:aws:ecs:{region}:{account}:cluster/{name}"),
    };
    let attributes = [
        ("cloud.provider", "aws"),
        ("cloud.platform", "aws_ecs"),
        ("cloud.region", region),
        ("cloud.account.id", account),
        ("cloud.availability_zone", text(&task, "AvailabilityZone")),
        ("aws.ecs.cluster.arn", &cluster),
        ("aws.ecs.task.arn", arn),
        ("aws.ecs.task.id", arn.rsplit('/').next().unwrap_or_default()),
        ("aws.ecs.task.family", text(&task, "Family")),
        ("aws.ecs.task.revision", text(&task, "Revision")),
        ("aws.ecs.launchtype", &text(&task, "LaunchType").to_lowercase()),
    ];
    let is_enabled = |name: &str| settings.resource_attributes.is_enabled(name) != Some(false);
    let mut detected = enabled_attributes(&attributes, is_enabled);
    detected.extend(
        logs(&task, text(&own_container, "DockerId"), account)
            .into_iter()
            .filter(|(name, _)| is_enabled(name)),
    );
    Ok(detected)
}

/// Returns the CloudWatch log groups and streams of the task's other containers.
fn logs(task: &Json, own_container: &str, account: &str) -> DetectedAttributes {
    let mut lists: [(&str, Vec<Value<'static>>); 4] =
        ["aws.log.group.names", "aws.log.group.arns", "aws.log.stream.names", "aws.log.stream.arns"]
            .map(|name| (name, Vec::new()));
    for container in task["Containers"].as_array().into_iter().flatten() {
        let options = &container["LogOptions"];
        let group = text(options, "awslogs-group");
        let field_equals = |name, value| text(container, name) == value;
        let uses_awslogs = field_equals("Type", "NORMAL")
            && field_equals("KnownStatus", "RUNNING")
            && field_equals("LogDriver", "awslogs");
        if !uses_awslogs || field_equals("DockerId", own_container) || group.is_empty() {
            continue;
        }
        let stream = text(options, "awslogs-stream");
        let arn = format!("arn:aws:logs:{}:{account}:log-group:{group}", text(options, "awslogs-region"));
        let stream_arn = format!("{arn}:log-stream:{stream}");
        let texts = [group.to_owned(), arn, stream.to_owned(), stream_arn];
        lists.iter_mut().zip(texts).for_each(|((_, list), text)| list.push(text.into()));
    }
    let detected = lists.into_iter().filter(|(_, list)| !list.is_empty());
    detected.map(|(name, list)| (name.to_owned(), Value::List(list))).collect()
}

/// Detects an EKS cluster by the version of its API server.
pub(super) async fn eks(
    api: &Arc<Api>,
    metadata_url: &str,
    settings: &Platform,
) -> Result<DetectedAttributes, ClassifiedError> {
    let response = api.get(&["version"], &[], ACCEPT.1).await?;
    let response = read_body(response, MAX_RESPONSE_BYTES).await.map_err(net::classified)?;
    if !text(&json(&String::from_utf8_lossy(&response))?, "gitVersion").contains(EKS) {
        return Ok(DetectedAttributes::new());
    }
    let is_enabled = |name: &str| settings.is_enabled(name, &CLUSTER_DEFAULTS);
    let mut detected =
        enabled_attributes(&[("cloud.provider", "aws"), ("cloud.platform", "aws_eks")], is_enabled);
    if settings.resource_attributes == Default::default() {
        return Ok(detected);
    }
    let ec2_settings = Ec2 { tags: vec![format!("^{EKS_TAG}$")], ..Ec2::default() };
    for (name, value) in MetadataClient::new(metadata_url)?.ec2(&ec2_settings).await? {
        let name = if name.ends_with(EKS_TAG) { "k8s.cluster.name".to_owned() } else { name };
        if is_enabled(&name) && !CLUSTER_DEFAULTS.contains(&&*name) {
            detected.push((name, value));
        }
    }
    Ok(detected)
}

/// Whether the `eks` detector adds an attribute that differs between the machines of a cluster.
pub(super) fn has_machine_attributes(settings: &Platform) -> bool {
    let names = ["cloud.availability_zone", "host.id", "host.image.id", "host.name", "host.type"];
    names.iter().any(|name| settings.is_enabled(name, &CLUSTER_DEFAULTS))
}

/// Detects an AKS cluster, that is, Kubernetes on an Azure virtual machine.
pub(super) async fn aks(machine: &str, settings: &Platform) -> Result<DetectedAttributes, ClassifiedError> {
    let machine = MetadataClient::new(machine)?.azure_machine().await?;
    let attributes = [
        ("cloud.provider", "azure"),
        ("cloud.platform", "azure.aks"),
        ("k8s.cluster.name", aks_name(&machine)),
    ];
    Ok(enabled_attributes(&attributes, |name| settings.is_enabled(name, &CLUSTER_DEFAULTS)))
}

/// Extracts the cluster name from the default resource group name `MC_GROUP_CLUSTER_LOCATION`. A custom group
/// name is returned unchanged.
fn aks_name(machine: &Json) -> &str {
    let group = text(machine, "resourceGroupName");
    match group.split('_').collect::<Vec<_>>()[..] {
        [prefix, _, cluster, _] if prefix.eq_ignore_ascii_case("mc") => cluster,
        _ => group,
    }
}
