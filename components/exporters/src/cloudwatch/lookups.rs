//! Looks up resources that the tagging API omits, or names differently than their metrics do. Based on each
//! API's reference at <https://docs.aws.amazon.com>.

use std::collections::BTreeMap;

use net::xml::{self, Node};
use serde_json::{Value, json};

use super::aws::{Api, Aws, MAX_PAGES, Place, Resource};

/// The region of global resources.
const GLOBAL_REGION: &str = "us-east-1";
/// The services whose resources are found only through this module.
const ELSEWHERE: [&str; 4] = ["AWS/AutoScaling", "AWS/EC2Spot", "AWS/Prometheus", "AWS/DDoSProtection"];

type Found = Result<Vec<Resource>, String>;

/// Whether a service's resources are found without the tagging API.
pub fn knows(namespace: &str) -> bool {
    ELSEWHERE.contains(&namespace)
}

/// Lists the tagged resources that the tagging API omits.
pub async fn more(aws: &Aws, place: &Place, namespace: &str) -> Found {
    match namespace {
        "AWS/AutoScaling" => {
            let list = "DescribeAutoScalingGroupsResult/AutoScalingGroups";
            let arn = ["AutoScalingGroupARN"];
            described(aws, place, Api::AutoScaling, "DescribeAutoScalingGroups", list, &arn).await
        }
        "AWS/EC2Spot" => {
            let (action, list) = ("DescribeSpotFleetRequests", "spotFleetRequestConfigSet");
            described(aws, place, Api::Ec2, action, list, &["spotFleetRequestId"]).await
        }
        "AWS/TransitGateway" => {
            let (action, list) = ("DescribeTransitGatewayAttachments", "transitGatewayAttachments");
            let ids = ["transitGatewayId", "transitGatewayAttachmentId"];
            described(aws, place, Api::Ec2, action, list, &ids).await
        }
        "AWS/Prometheus" => workspaces(aws, place).await,
        "AWS/StorageGateway" => gateways(aws, place).await,
        _ => Ok(Vec::new()),
    }
}

/// Renames resources to match the names in their metrics.
pub async fn renamed(aws: &Aws, place: &Place, namespace: &str, found: Vec<Resource>) -> Found {
    match namespace {
        "AWS/ApiGateway" if !found.is_empty() => rest_apis(aws, place, found).await,
        "AWS/DMS" if !found.is_empty() => replications(aws, place, found).await,
        "AWS/DDoSProtection" => protected(aws, place, found).await,
        _ => Ok(found),
    }
}

/// Lists resources through an XML API. The elements `ids` form each resource's name.
async fn described(
    aws: &Aws,
    place: &Place,
    api: Api,
    action: &'static str,
    list: &str,
    ids: &[&str],
) -> Found {
    let (mut found, mut token) = (Vec::new(), String::new());
    for _ in 0..MAX_PAGES {
        let answer = xml::text(&aws.form(api, place, action, &token).await?)?;
        let document = xml::read(&answer)?;
        let root = document.root_element();
        let items = xml::child(root, list).into_iter().flat_map(|list| list.children());
        let items = items.filter(Node::is_element);
        found.extend(items.map(|item| {
            let ids: Vec<&str> = ids.iter().map(|id| xml::at(item, id)).collect();
            Resource { arn: ids.join("/"), tags: tags(item) }
        }));
        let next = root.descendants().find(|node| node.tag_name().name().eq_ignore_ascii_case("NextToken"));
        token = next.and_then(|node| node.text()).unwrap_or_default().to_owned();
        if token.is_empty() {
            return Ok(found);
        }
    }
    Err(format!("{action}: more than {MAX_PAGES} pages"))
}

fn tags(item: Node<'_>) -> Vec<(String, String)> {
    let either = |node, name, other| format!("{}{}", xml::at(node, name), xml::at(node, other));
    let lists = ["Tags", "tagSet"].into_iter().filter_map(|name| xml::child(item, name));
    let tags = lists.flat_map(|list| list.children()).filter(Node::is_element);
    tags.map(|tag| (either(tag, "Key", "key"), either(tag, "Value", "value"))).collect()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn items<'a>(pages: &'a [Value], name: &'a str) -> impl Iterator<Item = &'a Value> {
    pages.iter().filter_map(move |page| page[name].as_array()).flatten()
}

async fn workspaces(aws: &Aws, place: &Place) -> Found {
    let pages = aws.listed(Api::Prometheus, place, "workspaces", "maxResults=1000", "nextToken").await?;
    let workspace = |one: &Value| {
        let tags = one["tags"].as_object().into_iter().flatten();
        Resource {
            arn: text(&one["arn"]),
            tags: tags.map(|(name, value)| (name.clone(), text(value))).collect(),
        }
    };
    Ok(items(&pages, "workspaces").map(workspace).collect())
}

async fn gateways(aws: &Aws, place: &Place) -> Found {
    let api = Api::StorageGateway;
    let pages = aws.pages(api, place, "ListGateways", json!({}), "Marker").await?;
    let mut found = Vec::new();
    for gateway in items(&pages, "Gateways") {
        let question = json!({"ResourceARN": gateway["GatewayARN"]});
        let tags = aws.pages(api, place, "ListTagsForResource", question, "Marker").await?;
        found.push(Resource {
            arn: format!("{}/{}", text(&gateway["GatewayId"]), text(&gateway["GatewayName"])),
            tags: items(&tags, "Tags").map(|tag| (text(&tag["Key"]), text(&tag["Value"]))).collect(),
        });
    }
    Ok(found)
}

/// Replaces the ID in a REST API's ARN with its name, which its metrics use.
async fn rest_apis(aws: &Aws, place: &Place, mut found: Vec<Resource>) -> Found {
    let pages = aws.listed(Api::Gateway, place, "restapis", "limit=500", "position").await?;
    let names: BTreeMap<String, String> =
        items(&pages, "item").map(|api| (text(&api["id"]), text(&api["name"]))).collect();
    found.retain_mut(|resource| {
        let Some((before, rest)) = resource.arn.split_once("/restapis/") else { return true };
        let (id, stage) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let Some(name) = names.get(id) else { return false };
        resource.arn = format!("{before}/restapis/{name}{stage}");
        true
    });
    Ok(found)
}

/// Appends the replication instance's name, which DMS metrics use.
async fn replications(aws: &Aws, place: &Place, mut found: Vec<Resource>) -> Found {
    let instances = aws.pages(Api::Dms, place, "DescribeReplicationInstances", json!({}), "Marker").await?;
    let tasks = aws.pages(Api::Dms, place, "DescribeReplicationTasks", json!({}), "Marker").await?;
    let instances = items(&instances, "ReplicationInstances");
    let mut names: BTreeMap<String, String> = instances
        .map(|one| (text(&one["ReplicationInstanceArn"]), text(&one["ReplicationInstanceIdentifier"])))
        .collect();
    for task in items(&tasks, "ReplicationTasks") {
        if let Some(name) = names.get(&text(&task["ReplicationInstanceArn"])).cloned() {
            names.insert(text(&task["ReplicationTaskArn"]), name);
        }
    }
    for resource in &mut found {
        if let Some(name) = names.get(&resource.arn) {
            resource.arn = format!("{}/{name}", resource.arn);
        }
    }
    Ok(found)
}

/// Adds protected resources, whose ARN Shield metrics use. Each is reported only in its own region.
async fn protected(aws: &Aws, place: &Place, mut found: Vec<Resource>) -> Found {
    let everywhere = Place { region: GLOBAL_REGION.to_owned(), ..place.clone() };
    let question = json!({"MaxResults": 1000});
    let pages = aws.pages(Api::Shield, &everywhere, "ListProtections", question, "NextToken").await?;
    for protection in items(&pages, "Protections") {
        let arn = text(&protection["ResourceArn"]);
        let region = arn.split(':').nth(3).filter(|region| !region.is_empty()).unwrap_or(GLOBAL_REGION);
        if region == place.region {
            let tags = vec![("ProtectionArn".to_owned(), text(&protection["ProtectionArn"]))];
            found.push(Resource { arn, tags });
        }
    }
    Ok(found)
}
