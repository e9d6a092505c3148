//! Looks up resources that the tagging API omits, or names differently than their metrics do. Based on each
//! API's reference at <https://docs.aws.amazon.com>.

use std::collections::BTreeMap;

use component::ClassifiedError;
use net::xml::{self, Node};
use serde_json::{Value, json};

use super::aws::{Api, Aws, MAX_PAGES, RegionRole, Resource};

/// The region of global resources.
const GLOBAL_REGION: &str = "us-east-1";
/// The services whose resources are found only through this module.
const UNTAGGED_NAMESPACES: [&str; 4] =
    ["AWS/AutoScaling", "AWS/EC2Spot", "AWS/Prometheus", "AWS/DDoSProtection"];

type ResourcesResult = Result<Vec<Resource>, ClassifiedError>;

/// Whether a service's resources are found without the tagging API.
pub fn has_custom_lookup(namespace: &str) -> bool {
    UNTAGGED_NAMESPACES.contains(&namespace)
}

/// Lists the tagged resources that the tagging API omits.
pub async fn extra_resources(aws: &Aws, scope: &RegionRole, namespace: &str) -> ResourcesResult {
    match namespace {
        "AWS/AutoScaling" => {
            let list = "DescribeAutoScalingGroupsResult/AutoScalingGroups";
            let arn = ["AutoScalingGroupARN"];
            describe_resources(aws, scope, Api::AutoScaling, "DescribeAutoScalingGroups", list, &arn).await
        }
        "AWS/EC2Spot" => {
            let (action, list) = ("DescribeSpotFleetRequests", "spotFleetRequestConfigSet");
            describe_resources(aws, scope, Api::Ec2, action, list, &["spotFleetRequestId"]).await
        }
        "AWS/TransitGateway" => {
            let (action, list) = ("DescribeTransitGatewayAttachments", "transitGatewayAttachments");
            let ids = ["transitGatewayId", "transitGatewayAttachmentId"];
            describe_resources(aws, scope, Api::Ec2, action, list, &ids).await
        }
        "AWS/Prometheus" => list_workspaces(aws, scope).await,
        "AWS/StorageGateway" => list_gateways(aws, scope).await,
        _ => Ok(Vec::new()),
    }
}

/// Renames resources to match the names in their metrics.
pub async fn rename_resources(
    aws: &Aws,
    scope: &RegionRole,
    namespace: &str,
    resources: Vec<Resource>,
) -> ResourcesResult {
    match namespace {
        "AWS/ApiGateway" if !resources.is_empty() => rename_rest_apis(aws, scope, resources).await,
        "AWS/DMS" if !resources.is_empty() => rename_dms_resources(aws, scope, resources).await,
        "AWS/DDoSProtection" => add_protected_resources(aws, scope, resources).await,
        _ => Ok(resources),
    }
}

/// Lists resources through an XML API. The elements `ids` form each resource's name.
async fn describe_resources(
    aws: &Aws,
    scope: &RegionRole,
    api: Api,
    action: &'static str,
    list: &str,
    ids: &[&str],
) -> ResourcesResult {
    let (mut resources, mut token) = (Vec::new(), String::new());
    for _ in 0..MAX_PAGES {
        let response = xml::text(&aws.call_form(api, scope, action, &token).await?)?;
        let document = xml::parse(&response)?;
        let root = document.root_element();
        let items = xml::child(root, list).into_iter().flat_map(|list| list.children());
        let items = items.filter(Node::is_element);
        resources.extend(items.map(|item| {
            let ids: Vec<&str> = ids.iter().map(|id| xml::text_at(item, id)).collect();
            Resource { arn: ids.join("/"), tags: tags(item) }
        }));
        let next = root.descendants().find(|node| node.tag_name().name().eq_ignore_ascii_case("NextToken"));
        token = next.and_then(|node| node.text()).unwrap_or_default().to_owned();
        if token.is_empty() {
            return Ok(resources);
        }
    }
    Err(format!("{action}: more than {MAX_PAGES} pages").into())
}

fn tags(item: Node<'_>) -> Vec<(String, String)> {
    let text_of_either =
        |node, name, other| format!("{}{}", xml::text_at(node, name), xml::text_at(node, other));
    let lists = ["Tags", "tagSet"].into_iter().filter_map(|name| xml::child(item, name));
    let tags = lists.flat_map(|list| list.children()).filter(Node::is_element);
    tags.map(|tag| (text_of_either(tag, "Key", "key"), text_of_either(tag, "Value", "value"))).collect()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn items<'a>(pages: &'a [Value], name: &'a str) -> impl Iterator<Item = &'a Value> {
    pages.iter().filter_map(move |page| page[name].as_array()).flatten()
}

async fn list_workspaces(aws: &Aws, scope: &RegionRole) -> ResourcesResult {
    let pages = aws.rest_pages(Api::Prometheus, scope, "workspaces", "maxResults=1000", "nextToken").await?;
    let workspace = |item: &Value| {
        let tags = item["tags"].as_object().into_iter().flatten();
        Resource {
            arn: text(&item["arn"]),
            tags: tags.map(|(name, value)| (name.clone(), text(value))).collect(),
        }
    };
    Ok(items(&pages, "workspaces").map(workspace).collect())
}

async fn list_gateways(aws: &Aws, scope: &RegionRole) -> ResourcesResult {
    let api = Api::StorageGateway;
    let pages = aws.json_pages(api, scope, "ListGateways", json!({}), "Marker").await?;
    let mut resources = Vec::new();
    for gateway in items(&pages, "Gateways") {
        let request = json!({"ResourceARN": gateway["GatewayARN"]});
        let tags = aws.json_pages(api, scope, "ListTagsForResource", request, "Marker").await?;
        resources.push(Resource {
            arn: format!("{}/{}", text(&gateway["GatewayId"]), text(&gateway["GatewayName"])),
            tags: items(&tags, "Tags").map(|tag| (text(&tag["Key"]), text(&tag["Value"]))).collect(),
        });
    }
    Ok(resources)
}

/// Replaces the ID in a REST API's ARN with its name, which its metrics use.
async fn rename_rest_apis(aws: &Aws, scope: &RegionRole, mut resources: Vec<Resource>) -> ResourcesResult {
    let pages = aws.rest_pages(Api::Gateway, scope, "restapis", "limit=500", "position").await?;
    let names: BTreeMap<String, String> =
        items(&pages, "item").map(|api| (text(&api["id"]), text(&api["name"]))).collect();
    resources.retain_mut(|resource| {
        let Some((before, rest)) = resource.arn.split_once("/restapis/") else { return true };
        let (id, stage) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let Some(name) = names.get(id) else { return false };
        resource.arn = format!("{before}/restapis/{name}{stage}");
        true
    });
    Ok(resources)
}

/// Appends the replication instance's name, which DMS metrics use.
async fn rename_dms_resources(
    aws: &Aws,
    scope: &RegionRole,
    mut resources: Vec<Resource>,
) -> ResourcesResult {
    let instances =
        aws.json_pages(Api::Dms, scope, "DescribeReplicationInstances", json!({}), "Marker").await?;
    let tasks = aws.json_pages(Api::Dms, scope, "DescribeReplicationTasks", json!({}), "Marker").await?;
    let instances = items(&instances, "ReplicationInstances");
    let mut names: BTreeMap<String, String> = instances
        .map(|item| (text(&item["ReplicationInstanceArn"]), text(&item["ReplicationInstanceIdentifier"])))
        .collect();
    for task in items(&tasks, "ReplicationTasks") {
        if let Some(name) = names.get(&text(&task["ReplicationInstanceArn"])).cloned() {
            names.insert(text(&task["ReplicationTaskArn"]), name);
        }
    }
    for resource in &mut resources {
        if let Some(name) = names.get(&resource.arn) {
            resource.arn = format!("{}/{name}", resource.arn);
        }
    }
    Ok(resources)
}

/// Adds protected resources, whose ARN Shield metrics use. Each is reported only in its own region.
async fn add_protected_resources(
    aws: &Aws,
    scope: &RegionRole,
    mut resources: Vec<Resource>,
) -> ResourcesResult {
    let global_scope = RegionRole { region: GLOBAL_REGION.to_owned(), ..scope.clone() };
    let request = json!({"MaxResults": 1000});
    let pages = aws.json_pages(Api::Shield, &global_scope, "ListProtections", request, "NextToken").await?;
    for protection in items(&pages, "Protections") {
        let arn = text(&protection["ResourceArn"]);
        let region = arn.split(':').nth(3).filter(|region| !region.is_empty()).unwrap_or(GLOBAL_REGION);
        if region == scope.region {
            let tags = vec![("ProtectionArn".to_owned(), text(&protection["ProtectionArn"]))];
            resources.push(Resource { arn, tags });
        }
    }
    Ok(resources)
}
