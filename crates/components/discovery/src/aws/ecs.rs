//! The `ecs` role: discovers the tasks of ECS clusters, with the same labels as Prometheus
//! (<https://docs.aws.amazon.com/AmazonECS/latest/APIReference/API_DescribeTasks.html>).

use std::collections::{BTreeSet, HashMap};

use component::{ClassifiedError, Target};
use http::HeaderName;
use net::xml::{self, Node};
use serde_json::{Value, json};

use super::{MAX_PAGES, ServiceClient, ec2, fields, items};
use crate::polled::PollResult;
use crate::target_builder::{TargetBuilder, string_at, strings_at};

/// The maximum number of resources per request. For services, the limit is a tenth of this.
const BATCH_SIZE: usize = 100;

pub async fn find(
    ecs: &mut ServiceClient,
    ec2_client: &mut ServiceClient,
    cluster_arns: &[String],
) -> PollResult {
    let names =
        if cluster_arns.is_empty() { list(ecs, "Cluster", None).await? } else { cluster_arns.to_vec() };
    let mut targets = Vec::new();
    for cluster in describe(ecs, "Cluster", None, &names).await? {
        let arn = string_at(&cluster, "/clusterArn");
        let names = list(ecs, "Task", Some(&arn)).await?;
        let tasks = describe(ecs, "Task", Some(&arn), &names).await?;
        let mut resources = TaskResources::fetch(&tasks, &arn, ecs, ec2_client).await?;
        resources.cluster.set("region", ecs.region().await?).set_pairs(
            "tag_cluster_",
            cluster.get("tags"),
            "/key",
            "/value",
        );
        resources
            .cluster
            .set_from_json(&cluster, &[("cluster", "/clusterName"), ("cluster_arn", "/clusterArn")]);
        targets.extend(tasks.iter().filter_map(|task| resources.target(task, ecs.account.port)));
    }
    Ok(targets)
}

async fn call(
    ecs: &mut ServiceClient,
    action: &str,
    cluster: Option<&str>,
    mut parameters: Value,
) -> Result<Value, ClassifiedError> {
    if let Some(cluster) = cluster {
        parameters["cluster"] = cluster.into();
    }
    let action = format!("AmazonEC2ContainerServiceV20141113.{action}");
    let action = [(HeaderName::from_static("x-amz-target"), &*action)];
    let response = ecs.post("application/x-amz-json-1.1", &action, parameters.to_string()).await?;
    serde_json::from_slice(&response)
        .map_err(|error| format!("the response is not valid JSON: {error}").into())
}

/// Lists the ARNs of all resources of one kind.
async fn list(
    ecs: &mut ServiceClient,
    kind: &str,
    cluster: Option<&str>,
) -> Result<Vec<String>, ClassifiedError> {
    let (mut arns, mut parameters) = (Vec::new(), json!({ "maxResults": BATCH_SIZE }));
    for _ in 0..MAX_PAGES {
        let response = call(ecs, &format!("List{kind}s"), cluster, parameters.clone()).await?;
        arns.extend(strings_at(&response, &format!("/{}Arns", kind.to_lowercase())));
        if string_at(&response, "/nextToken").is_empty() {
            return Ok(arns);
        }
        parameters["nextToken"] = response["nextToken"].clone();
    }
    Err(format!("List{kind}s has more than {MAX_PAGES} pages").into())
}

/// Describes the named resources. Resources that no longer exist are omitted.
async fn describe(
    ecs: &mut ServiceClient,
    kind: &str,
    cluster: Option<&str>,
    names: &[String],
) -> Result<Vec<Value>, ClassifiedError> {
    let (mut resources, field) = (Vec::new(), format!("{}{}s", kind[..1].to_lowercase(), &kind[1..]));
    for names in names.chunks(if kind == "Service" { BATCH_SIZE / 10 } else { BATCH_SIZE }) {
        let parameters = json!({ &field: names, "include": ["TAGS"] });
        let response = call(ecs, &format!("Describe{kind}s"), cluster, parameters).await?;
        resources.extend_from_slice(items(&response, &field));
    }
    Ok(resources)
}

/// Calls the callback for every EC2 resource with one of `ids`. The IDs are passed as a filter, because
/// otherwise a single deleted ID would fail the whole request.
async fn for_each_ec2_resource(
    ec2_client: &mut ServiceClient,
    (action, filter, list): (&str, &str, &str),
    ids: &[String],
    visit: &mut (dyn FnMut(Node<'_>) + Send),
) -> Result<(), ClassifiedError> {
    for ids in ids.chunks(BATCH_SIZE) {
        let values = ids.iter().zip(1..).map(|(id, index)| (format!("Filter.1.Value.{index}"), id.clone()));
        let parameters: Vec<_> = values.chain([("Filter.1.Name".to_owned(), filter.to_owned())]).collect();
        for page in ec2_client.xml_pages((action, ec2::VERSION), &parameters, "NextToken").await? {
            fields::items(xml::parse(&page)?.root_element(), list).for_each(&mut *visit);
        }
    }
    Ok(())
}

/// The resources that a cluster's tasks refer to.
struct TaskResources {
    cluster: TargetBuilder,
    /// Services by name.
    services: HashMap<String, Value>,
    /// EC2 instance IDs by container instance ARN.
    instances: HashMap<String, String>,
    /// EC2 instances by ID.
    machines: HashMap<String, Ec2Instance>,
    /// Public IP addresses by network interface ID.
    public_ips: HashMap<String, String>,
}

struct Ec2Instance {
    labels: TargetBuilder,
    /// Private address, public address and subnet.
    network: [String; 3],
}

impl TaskResources {
    async fn fetch(
        tasks: &[Value],
        arn: &str,
        ecs: &mut ServiceClient,
        ec2: &mut ServiceClient,
    ) -> Result<Self, ClassifiedError> {
        let unique_values = |name: fn(&Value) -> String| -> Vec<String> {
            tasks
                .iter()
                .map(name)
                .filter(|name| !name.is_empty())
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect()
        };
        let (services, interfaces) =
            (unique_values(service_name), unique_values(|task| interface_detail(task, "networkInterfaceId")));
        let hosts = unique_values(|task| string_at(task, "/containerInstanceArn"));
        let services = describe(ecs, "Service", Some(arn), &services).await?;
        let services =
            services.into_iter().map(|service| (string_at(&service, "/serviceName"), service)).collect();
        let hosts = describe(ecs, "ContainerInstance", Some(arn), &hosts).await?;
        let instances: HashMap<String, String> = hosts
            .iter()
            .map(|host| (string_at(host, "/containerInstanceArn"), string_at(host, "/ec2InstanceId")))
            .collect();
        let (mut machines, mut public_ips) = (HashMap::new(), HashMap::new());
        let ids: Vec<String> = instances.values().filter(|id| !id.is_empty()).cloned().collect();
        for_each_ec2_resource(
            ec2,
            ("DescribeInstances", "instance-id", "reservationSet"),
            &ids,
            &mut |reservation| {
                let instance_nodes = fields::items(reservation, "instancesSet");
                machines.extend(instance_nodes.map(|item| {
                    (xml::text_at(item, "instanceId").to_owned(), Ec2Instance::from_instance(item))
                }));
            },
        )
        .await?;
        let action = ("DescribeNetworkInterfaces", "network-interface-id", "networkInterfaceSet");
        for_each_ec2_resource(ec2, action, &interfaces, &mut |item| {
            public_ips.insert(
                xml::text_at(item, "networkInterfaceId").into(),
                xml::text_at(item, "association/publicIp").into(),
            );
        })
        .await?;
        Ok(Self { cluster: TargetBuilder::new("__meta_ecs_"), services, instances, machines, public_ips })
    }

    /// Builds the target for a task. Returns `None` if the task has no address yet.
    fn target(&self, task: &Value, port: u16) -> Option<Target> {
        let instance = self.instances.get(&string_at(task, "/containerInstanceArn"));
        let machine = instance.and_then(|id| self.machines.get(id));
        let (mode, [address, public_ip, subnet]) = if items(task, "attachments").iter().any(is_interface) {
            let public_ip = self
                .public_ips
                .get(&interface_detail(task, "networkInterfaceId"))
                .cloned()
                .unwrap_or_default();
            (
                "awsvpc",
                [interface_detail(task, "privateIPv4Address"), public_ip, interface_detail(task, "subnetId")],
            )
        } else {
            ("bridge", machine?.network.clone())
        };
        let mut builder = self.cluster.clone();
        builder
            .set("network_mode", mode)
            .set("ip_address", &address)
            .set("public_ip", &public_ip)
            .set("subnet_id", &subnet);
        builder
            .set("ec2_instance_id", instance.map_or("", |id| id))
            .add(machine.map(|machine| &machine.labels));
        builder.set_pairs("tag_task_", task.get("tags"), "/key", "/value").set_from_json(
            task,
            &[
                ("launch_type", "/launchType"),
                ("health_status", "/healthStatus"),
                ("task_group", "/group"),
                ("task_arn", "/taskArn"),
                ("task_definition", "/taskDefinitionArn"),
                ("availability_zone", "/availabilityZone"),
                ("desired_status", "/desiredStatus"),
                ("last_status", "/lastStatus"),
                ("container_instance_arn", "/containerInstanceArn"),
                ("platform_family", "/platformFamily"),
                ("platform_version", "/platformVersion"),
            ],
        );
        if let Some(service) = self.services.get(&service_name(task)) {
            let pointers =
                [("service", "/serviceName"), ("service_arn", "/serviceArn"), ("service_status", "/status")];
            builder.set_from_json(service, &pointers).set_pairs(
                "tag_service_",
                service.get("tags"),
                "/key",
                "/value",
            );
        }
        (!address.is_empty()).then(|| builder.build(&address, port))
    }
}

impl Ec2Instance {
    fn from_instance(instance: Node<'_>) -> Self {
        let mut labels = TargetBuilder::new("__meta_ecs_");
        let table = &[
            fields::Field::Named("type", "instanceType"),
            fields::Field::Named("private_ip", "privateIpAddress"),
            fields::Field::Named("public_ip", "ipAddress"),
        ];
        fields::set_labels(&mut labels, ("ec2_instance_", ""), table, instance);
        for tag in fields::items(instance, "tagSet") {
            let name = model::labels::sanitized(xml::text_at(tag, "key"));
            labels.set(&format!("tag_ec2_{name}"), xml::text_at(tag, "value"));
        }
        let network =
            ["privateIpAddress", "ipAddress", "subnetId"].map(|name| xml::text_at(instance, name).to_owned());
        Self { labels, network }
    }
}

/// Returns the name of the service that started a task, or an empty string.
fn service_name(task: &Value) -> String {
    string_at(task, "/group").strip_prefix("service:").unwrap_or_default().to_owned()
}

fn is_interface(attachment: &Value) -> bool {
    attachment["type"] == "ElasticNetworkInterface"
}

/// Returns a detail of the task's elastic network interface.
fn interface_detail(task: &Value, name: &str) -> String {
    let attachment = items(task, "attachments").iter().find(|attachment| is_interface(attachment));
    let detail = attachment
        .and_then(|attachment| items(attachment, "details").iter().find(|detail| detail["name"] == name));
    detail.map(|detail| string_at(detail, "/value")).unwrap_or_default()
}
