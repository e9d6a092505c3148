//! The `ecs` role: discovers the tasks of ECS clusters, with the same labels as Prometheus
//! (<https://docs.aws.amazon.com/AmazonECS/latest/APIReference/API_DescribeTasks.html>).

use std::collections::{BTreeSet, HashMap};

use component::Target;
use http::HeaderName;
use net::xml::{self, Node};
use serde_json::{Value, json};

use super::{MAX_PAGES, Service, ec2, fields, items};
use crate::found::{Found, at, texts};
use crate::polled::Answered;

/// The maximum number of resources per request. For services, the limit is a tenth of this.
const AT_ONCE: usize = 100;

pub async fn find(ecs: &mut Service, machines: &mut Service, wanted: &[String]) -> Answered {
    let names = if wanted.is_empty() { list(ecs, "Cluster", None).await? } else { wanted.to_vec() };
    let mut targets = Vec::new();
    for cluster in describe(ecs, "Cluster", None, &names).await? {
        let arn = at(&cluster, "/clusterArn");
        let names = list(ecs, "Task", Some(&arn)).await?;
        let tasks = describe(ecs, "Task", Some(&arn), &names).await?;
        let mut around = Around::of(&tasks, &arn, ecs, machines).await?;
        around.cluster.set("region", ecs.region().await?).pairs(
            "tag_cluster_",
            cluster.get("tags"),
            "/key",
            "/value",
        );
        around.cluster.take(&cluster, &[("cluster", "/clusterName"), ("cluster_arn", "/clusterArn")]);
        targets.extend(tasks.iter().filter_map(|task| around.target(task, ecs.account.port)));
    }
    Ok(targets)
}

async fn ask(
    ecs: &mut Service,
    action: &str,
    cluster: Option<&str>,
    mut question: Value,
) -> Result<Value, String> {
    if let Some(cluster) = cluster {
        question["cluster"] = cluster.into();
    }
    let action = format!("AmazonEC2ContainerServiceV20141113.{action}");
    let action = [(HeaderName::from_static("x-amz-target"), &*action)];
    let answer = ecs.ask("application/x-amz-json-1.1", &action, question.to_string()).await?;
    serde_json::from_slice(&answer).map_err(|error| format!("the response is not valid JSON: {error}"))
}

/// Lists the ARNs of all resources of one kind.
async fn list(ecs: &mut Service, kind: &str, cluster: Option<&str>) -> Result<Vec<String>, String> {
    let (mut all, mut question) = (Vec::new(), json!({ "maxResults": AT_ONCE }));
    for _ in 0..MAX_PAGES {
        let answer = ask(ecs, &format!("List{kind}s"), cluster, question.clone()).await?;
        all.extend(texts(&answer, &format!("/{}Arns", kind.to_lowercase())));
        if at(&answer, "/nextToken").is_empty() {
            return Ok(all);
        }
        question["nextToken"] = answer["nextToken"].clone();
    }
    Err(format!("List{kind}s has more than {MAX_PAGES} pages"))
}

/// Describes the named resources. Resources that no longer exist are omitted.
async fn describe(
    ecs: &mut Service,
    kind: &str,
    cluster: Option<&str>,
    names: &[String],
) -> Result<Vec<Value>, String> {
    let (mut all, field) = (Vec::new(), format!("{}{}s", kind[..1].to_lowercase(), &kind[1..]));
    for names in names.chunks(if kind == "Service" { AT_ONCE / 10 } else { AT_ONCE }) {
        let question = json!({ &field: names, "include": ["TAGS"] });
        all.extend_from_slice(items(
            &ask(ecs, &format!("Describe{kind}s"), cluster, question).await?,
            &field,
        ));
    }
    Ok(all)
}

/// Calls `each` for every EC2 resource with one of `ids`. The IDs are passed as a filter, because otherwise a
/// single deleted ID would fail the whole request.
async fn of_ec2(
    machines: &mut Service,
    (action, filter, list): (&str, &str, &str),
    ids: &[String],
    each: &mut (dyn FnMut(Node<'_>) + Send),
) -> Result<(), String> {
    for ids in ids.chunks(AT_ONCE) {
        let values = ids.iter().zip(1..).map(|(id, at)| (format!("Filter.1.Value.{at}"), id.clone()));
        let question: Vec<_> = values.chain([("Filter.1.Name".to_owned(), filter.to_owned())]).collect();
        for page in machines.xml_pages((action, ec2::VERSION), &question, "NextToken").await? {
            fields::items(xml::read(&page)?.root_element(), list).for_each(&mut *each);
        }
    }
    Ok(())
}

/// The resources that a cluster's tasks refer to.
struct Around {
    cluster: Found,
    /// Services by name.
    services: HashMap<String, Value>,
    /// EC2 instance IDs by container instance ARN.
    instances: HashMap<String, String>,
    /// EC2 instances by ID.
    machines: HashMap<String, Machine>,
    /// Public IP addresses by network interface ID.
    public: HashMap<String, String>,
}

struct Machine {
    labels: Found,
    /// Private address, public address and subnet.
    network: [String; 3],
}

impl Around {
    async fn of(tasks: &[Value], arn: &str, ecs: &mut Service, ec2: &mut Service) -> Result<Self, String> {
        let all = |name: fn(&Value) -> String| -> Vec<String> {
            tasks
                .iter()
                .map(name)
                .filter(|name| !name.is_empty())
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect()
        };
        let (services, interfaces) = (all(service_of), all(|task| interface(task, "networkInterfaceId")));
        let hosts = all(|task| at(task, "/containerInstanceArn"));
        let services = describe(ecs, "Service", Some(arn), &services).await?;
        let services = services.into_iter().map(|service| (at(&service, "/serviceName"), service)).collect();
        let hosts = describe(ecs, "ContainerInstance", Some(arn), &hosts).await?;
        let instances: HashMap<String, String> = hosts
            .iter()
            .map(|host| (at(host, "/containerInstanceArn"), at(host, "/ec2InstanceId")))
            .collect();
        let (mut machines, mut public) = (HashMap::new(), HashMap::new());
        let ids: Vec<String> = instances.values().filter(|id| !id.is_empty()).cloned().collect();
        of_ec2(ec2, ("DescribeInstances", "instance-id", "reservationSet"), &ids, &mut |reservation| {
            let found = fields::items(reservation, "instancesSet");
            machines.extend(found.map(|one| (xml::at(one, "instanceId").to_owned(), Machine::of(one))));
        })
        .await?;
        let question = ("DescribeNetworkInterfaces", "network-interface-id", "networkInterfaceSet");
        of_ec2(ec2, question, &interfaces, &mut |one| {
            public.insert(
                xml::at(one, "networkInterfaceId").into(),
                xml::at(one, "association/publicIp").into(),
            );
        })
        .await?;
        Ok(Self { cluster: Found::new("__meta_ecs_"), services, instances, machines, public })
    }

    /// Builds the target for a task. Returns `None` if the task has no address yet.
    fn target(&self, task: &Value, port: u16) -> Option<Target> {
        let instance = self.instances.get(&at(task, "/containerInstanceArn"));
        let machine = instance.and_then(|id| self.machines.get(id));
        let (mode, [address, public, subnet]) = if items(task, "attachments").iter().any(is_interface) {
            let public = self.public.get(&interface(task, "networkInterfaceId")).cloned().unwrap_or_default();
            ("awsvpc", [interface(task, "privateIPv4Address"), public, interface(task, "subnetId")])
        } else {
            ("bridge", machine?.network.clone())
        };
        let mut found = self.cluster.clone();
        found
            .set("network_mode", mode)
            .set("ip_address", &address)
            .set("public_ip", &public)
            .set("subnet_id", &subnet);
        found
            .set("ec2_instance_id", instance.map_or("", |id| id))
            .add(machine.map(|machine| &machine.labels));
        found.pairs("tag_task_", task.get("tags"), "/key", "/value").take(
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
        if let Some(service) = self.services.get(&service_of(task)) {
            let places =
                [("service", "/serviceName"), ("service_arn", "/serviceArn"), ("service_status", "/status")];
            found.take(service, &places).pairs("tag_service_", service.get("tags"), "/key", "/value");
        }
        (!address.is_empty()).then(|| found.at(&address, port))
    }
}

impl Machine {
    fn of(instance: Node<'_>) -> Self {
        let mut labels = Found::new("__meta_ecs_");
        let table = "type=instanceType private_ip=privateIpAddress public_ip=ipAddress";
        fields::take(&mut labels, ("ec2_instance_", ""), table, instance);
        for tag in fields::items(instance, "tagSet") {
            let name = model::labels::sanitized(xml::at(tag, "key"));
            labels.set(&format!("tag_ec2_{name}"), xml::at(tag, "value"));
        }
        let network =
            ["privateIpAddress", "ipAddress", "subnetId"].map(|name| xml::at(instance, name).to_owned());
        Self { labels, network }
    }
}

/// Returns the name of the service that started a task, or an empty string.
fn service_of(task: &Value) -> String {
    at(task, "/group").strip_prefix("service:").unwrap_or_default().to_owned()
}

fn is_interface(attachment: &Value) -> bool {
    attachment["type"] == "ElasticNetworkInterface"
}

/// Returns a detail of the task's elastic network interface.
fn interface(task: &Value, name: &str) -> String {
    let attachment = items(task, "attachments").iter().find(|attachment| is_interface(attachment));
    let detail =
        attachment.and_then(|found| items(found, "details").iter().find(|detail| detail["name"] == name));
    detail.map(|detail| at(detail, "/value")).unwrap_or_default()
}
