//! Tests for the cluster roles, with paginated responses.

use bytes::Bytes;
use serde_json::{Value, json};
use testkit::server::{Server, build_response};

use super::any::Aws;
use crate::polled::Polled as _;
use crate::test_support::{arguments, formatted};

/// Returns the targets of a role, with the label prefix removed. `respond` receives the action or path, and
/// the rest of the request.
async fn discovered(role: &str, extra: &str, respond: fn(&str, &str) -> String) -> Vec<String> {
    let server = Server::start(move |request: &http::Request<Bytes>| {
        let body = String::from_utf8_lossy(request.body());
        let target_header =
            request.headers().get("x-amz-target").and_then(|name| name.to_str().ok()?.split_once('.'));
        let form = body.strip_prefix("Action=").and_then(|rest| rest.split_once('&'));
        build_response(
            200,
            match (target_header, form) {
                (Some((_, action)), _) => respond(action, &body),
                (_, Some((action, rest))) => {
                    format!("<{action}Response>{}</{action}Response>", respond(action, rest))
                }
                _ => respond(request.uri().path(), request.uri().query().unwrap_or_default()),
            },
        )
    })
    .await;
    let url = server.url("");
    let text = format!(
        "role = {role:?}\nendpoint = {url:?}\nregion = \"z\"\naccess_key = \"a\"\nsecret_key = \"s\"\n{extra}"
    );
    let targets = formatted(Aws::new(arguments(&text)).unwrap().find().await);
    targets.iter().map(|target| target.replace(&format!("__meta_{role}_"), "").replace('"', "")).collect()
}

#[tokio::test]
async fn ecs_tasks_use_own_or_host_address() {
    let discovered = discovered("ecs", "", |action, request| {
        let parameters: Value = serde_json::from_str(request).unwrap_or_default();
        let details = json!([{"name": "privateIPv4Address", "value": "10.0.0.1"}, {"name": "networkInterfaceId", "value": "eni-1"}]);
        match action {
            "ListClusters" => json!({"clusterArns": ["c"]}).to_string(),
            "DescribeClusters" => json!({"clusters": [{"clusterArn": "c", "clusterName": "shop"}]}).to_string(),
            "ListTasks" if parameters["nextToken"] == "t" => json!({"taskArns": ["2", "3"]}).to_string(),
            "ListTasks" => json!({"taskArns": ["1"], "nextToken": "t"}).to_string(),
            "DescribeTasks" if parameters["tasks"] == json!(["1", "2", "3"]) => json!({"tasks": [
                {"group": "service:web", "attachments": [{"type": "ElasticNetworkInterface", "details": details}]},
                {"containerInstanceArn": "h", "tags": [{"key": "a-b", "value": "c"}]},
                {"lastStatus": "PROVISIONING", "attachments": [{"type": "ElasticNetworkInterface"}]},
            ]}).to_string(),
            "DescribeServices" if parameters["cluster"] == "c" => json!({"services": [{"serviceName": "web"}]}).to_string(),
            "DescribeContainerInstances" => json!({"containerInstances": [{"containerInstanceArn": "h", "ec2InstanceId": "i-1"}]}).to_string(),
            "DescribeInstances" if request.contains("=i-1") => "<reservationSet><item><instancesSet><item><instanceId>i-1</instanceId>\
                <privateIpAddress>10.0.0.2</privateIpAddress></item></instancesSet></item></reservationSet>".into(),
            "DescribeNetworkInterfaces" => "<networkInterfaceSet><item><networkInterfaceId>eni-1</networkInterfaceId>\
                <association><publicIp>192.0.2.1</publicIp></association></item></networkInterfaceSet>".into(),
            _ => "unexpected request".into(),
        }
    });
    assert_eq!(
        discovered.await,
        [
            "{__address__=10.0.0.1:80, cluster=shop, cluster_arn=c, ip_address=10.0.0.1, network_mode=awsvpc, \
         public_ip=192.0.2.1, region=z, service=web, task_group=service:web}",
            "{__address__=10.0.0.2:80, cluster=shop, cluster_arn=c, container_instance_arn=h, ec2_instance_id=i-1, \
         ec2_instance_private_ip=10.0.0.2, ip_address=10.0.0.2, network_mode=bridge, region=z, tag_task_a_b=c}",
        ]
    );
}

#[tokio::test]
async fn discovers_msk_brokers_and_controllers() {
    let discovered = discovered("msk", "port = 11001", |path, request| {
        let cluster = |kind| json!({"clusterArn": "arn:c/1", "clusterType": kind});
        match (path, request) {
            ("/api/v2/clusters", _) => json!({"clusterInfoList": [cluster("SERVERLESS"), cluster("PROVISIONED")]}),
            ("/v1/clusters/arn:c%2F1/nodes", "") => json!({"nextToken": "t", "nodeInfoList": [{"brokerNodeInfo": {"brokerId": 1.0, "endpoints": ["b"]}}]}),
            (_, "nextToken=t") => json!({"nodeInfoList": [{"controllerNodeInfo": {"endpoints": ["c"]}}]}),
            _ => Value::Null,
        }
        .to_string()
    });
    assert_eq!(
        discovered.await,
        [
            "{__address__=b:11001, broker_endpoint_index=0, broker_id=1, cluster_arn=arn:c/1, cluster_type=PROVISIONED, \
         node_type=BROKER}",
            "{__address__=c:11001, cluster_arn=arn:c/1, cluster_type=PROVISIONED, controller_endpoint_index=0, \
         node_type=CONTROLLER}",
        ]
    );
}

#[tokio::test]
async fn rds_instances_have_cluster_labels() {
    let discovered = discovered(
        "rds",
        "filter {\nname = \"engine\"\nvalues = [\"e\"]\n}",
        |action, request| {
            let result = match action {
                "DescribeDBClusters" if !request.contains("Marker=m") => "<Marker>m</Marker>",
                "DescribeDBClusters" => {
                    "<DBClusters><DBCluster><DBClusterArn>c</DBClusterArn><MultiAZ>true</MultiAZ>\
                <ClusterCreateTime>2026-01-02T03:04:05.678Z</ClusterCreateTime><DBClusterMembers><DBClusterMember>\
                <DBInstanceIdentifier>i</DBInstanceIdentifier><IsClusterWriter>true</IsClusterWriter>\
                </DBClusterMember></DBClusterMembers></DBCluster></DBClusters>"
                }
                _ if request.contains("1.Values.Value.1=c&Filters.Filter.2.Name=engine") => {
                    "<DBInstances><DBInstance/><DBInstance>\
                <DBInstanceIdentifier>i</DBInstanceIdentifier><Endpoint><Address>db</Address></Endpoint>\
                <TagList><Tag><Key>a-b</Key><Value>c</Value></Tag></TagList></DBInstance></DBInstances>"
                }
                _ => "",
            };
            format!("<{action}Result>{result}</{action}Result>")
        },
    );
    assert_eq!(
        discovered.await,
        [
            "{__address__=db:80, cluster_arn=c, cluster_cluster_create_time=2026-01-02T03:04:05Z, cluster_multi_az=true, \
         instance_endpoint_address=db, instance_identifier=i, instance_is_cluster_writer=true, instance_tag_a_b=c}",
        ]
    );
}

#[tokio::test]
async fn discovers_selected_caches_at_their_endpoint_port() {
    let discovered = discovered(
        "elasticache",
        "clusters = [\"s\", \"arn:replicationgroup:g\"]",
        |action, _| {
            let endpoint = "<Endpoint><Address>cache</Address><Port>6379</Port></Endpoint>";
            let nodes = format!("<CacheNodes><CacheNode>{endpoint}</CacheNode></CacheNodes>");
            let result = match action {
                "DescribeServerlessCaches" => format!(
                    "<ServerlessCaches><member><ARN>s</ARN>{endpoint}<SubnetIds><SubnetId>n</SubnetId></SubnetIds></member></ServerlessCaches>"
                ),
                "DescribeCacheClusters" => format!(
                    "<CacheClusters><CacheCluster>{nodes}</CacheCluster>\
                 <CacheCluster><ReplicationGroupId>g</ReplicationGroupId>{nodes}</CacheCluster></CacheClusters>"
                ),
                _ => "<TagList><Tag><Key>a</Key><Value>b</Value></Tag></TagList>".to_owned(),
            };
            format!("<{action}Result>{result}</{action}Result>")
        },
    );
    let discovered: Vec<String> = discovered
        .await
        .iter()
        .map(|item| item.replace("serverless_cache_", "").replace("cache_cluster_", ""))
        .collect();
    assert_eq!(
        discovered,
        [
            "{__address__=cache:6379, deployment_option=serverless, arn=s, endpoint_address=cache, endpoint_port=6379, \
         subnet_id_0=n, tag_a=b}",
            "{__address__=cache:6379, node_endpoint_address=cache, node_endpoint_port=6379, replication_group_id=g, \
         tag_a=b, deployment_option=node}",
        ]
    );
}

#[tokio::test]
async fn throttling_and_transient_errors_are_retried() {
    // The `rds` role sends POST requests, and the `msk` role sends GET requests.
    for (role, status, body, attempts) in [
        ("rds", 400_u16, "<Code>Throttling</Code>", 3_usize),
        ("rds", 403, "<Code>AccessDenied</Code>", 1),
        ("msk", 503, "", 3),
    ] {
        let server = Server::start(move |_| build_response(status, body)).await;
        let url = server.url("");
        let text = format!(
            "role = {role:?}\nendpoint = {url:?}\nregion = \"z\"\naccess_key = \"a\"\nsecret_key = \"s\""
        );
        assert!(Aws::new(arguments(&text)).unwrap().find().await.is_err());
        assert_eq!(server.take().len(), attempts, "{role} {status}");
    }
}
