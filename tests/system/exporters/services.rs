//! StatsD's clients, Consul, GitHub and CloudWatch.

use std::io::Write as _;

use bytes::Bytes;
use harness::exporters::{TestEnv, assert_equal, scrape};
use harness::{TIMEOUT, free_port, get, install_tool, send, wait_until};
use serde_json::{Value, json};
use testkit::server::{Server, build_response};

const MAPPINGS: &str = r#"mappings:
- {match: "web.*.*.requests", name: web_requests_total, labels: {site: $1, status: $2, job: web}}
- match: "web.*.time"
  name: web_seconds
  observer_type: histogram
  histogram_options: {buckets: [0.01, 0.25, 1]}
  labels: {site: $1}
- match: 'queue\.(\w+)\.(in|out)'
  match_type: regex
  name: "queue_${2}_total"
  labels: {queue: $1}
- match: "db.*"
  name: db_seconds
  summary_options: {quantiles: [{quantile: 0.75, error: 0.001}]}
  labels: {statement: $1}
- {match: "size.*", name: size_bytes, scale: 1024, match_metric_type: gauge, labels: {of: $1}}
- {match: "own.*", name: own, honor_labels: true, labels: {zone: mapped}}
- {match: "debug.*", action: drop, name: dropped}
"#;
/// Lines of each type and dialect, mapped and unmapped, including invalid ones.
const LINES: &str = "web.shop.200.requests:3|c web.shop.200.requests:1|c|@0.1 web.shop.time:200|ms \
    web.shop.time:5|ms|@0.5 web.blog.time:0.7|h queue.mail.in:2|c db.select:30|ms db.select:10|ms db.select:20|d \
    size.cache:2|g size.other:1|c own.a:1|c|#zone:sent own.b:1|c debug.x:1|c plain.name-x:4|g plain.name-x:+2|g \
    plain.name-x:-0.5|g 9lives:1|c dog:1|c|#a:b,c.d:e:f influx,a=b,c=d:2|c librato#a=b:3|c signal.[a=b]fx:4|c \
    several:1|c:2|c packed:1:2:3|ms|#a:b timer:320|ms users:7|s negative:-1|c dog:1|g no_value bad:x|c bad:1|z \
    bad:1|c|@x mixed,a=b:1|c|#c:d empty:1|c|#a:,:b last:1|c";

#[tokio::test]
async fn statsd_metrics_match_reference() {
    let (mut env, ports) = (TestEnv::new(), [free_port(), free_port()]);
    let file = env.write("mappings.yml", MAPPINGS);
    let [reference_address, our_address] = ports.map(|port| format!("127.0.0.1:{port}"));
    let flags = format!(
        "--web.listen-address=127.0.0.1:PORT --statsd.listen-udp={reference_address} \
         --statsd.listen-tcp={reference_address} --statsd.mapping-config={file}"
    );
    let reference_url = env.start_installed_reference("statsd_exporter", &flags, &[]).await;
    let config = format!(
        "prometheus.exporter.statsd \"a\" {{\nlisten_udp = {our_address:?}\nlisten_tcp = {our_address:?}\nmapping_config_path = {file:?}\n}}"
    );
    env.start_collector(&config, None).await;
    let our_url = env.exporter_url("statsd.a");
    let lines = LINES.replace(' ', "\n") + "\n";
    for (address, page) in [(&reference_address, &reference_url), (&our_address, &our_url)] {
        let has_count = async |count| scrape(page).await.get("last{}") == Some(&count);
        wait_until("the exporter is listening", TIMEOUT, async || {
            std::net::TcpStream::connect(address)
                .and_then(|mut stream| stream.write_all(lines.as_bytes()))
                .is_ok()
        })
        .await;
        wait_until("lines over TCP are counted", TIMEOUT, async || has_count(1.0).await).await;
        std::net::UdpSocket::bind("127.0.0.1:0").unwrap().send_to(lines.as_bytes(), address).unwrap();
        wait_until("lines over UDP are counted", TIMEOUT, async || has_count(2.0).await).await;
    }
    // Our exporter has no queue to flush.
    assert_equal(&reference_url, &our_url, 50, &["event_queue_flushed_total{"]).await;
}

#[tokio::test]
async fn consul_metrics_match_reference() {
    let (mut env, [port, raft, lan, wan]) = (TestEnv::new(), [(); 4].map(|()| free_port()));
    let ports =
        json!({ "http": port, "server": raft, "serf_lan": lan, "serf_wan": wan, "dns": -1, "grpc": -1 });
    let config = json!({ "ports": ports, "disable_update_check": true, "node_name": "first" });
    let file = env.write("consul.json", &config.to_string());
    let server =
        format!("{}/bin/consul agent -dev -bind=127.0.0.1 -config-file={file}", install_tool("consul").await);
    env.start("server", env.external_command(&server));
    let url = format!("http://127.0.0.1:{port}");
    wait_until("Consul has registered itself", TIMEOUT, async || {
        get(&format!("{url}/v1/health/service/consul")).await.1.contains("serfHealth")
    })
    .await;
    for (node, service, status) in [("a", "web", "passing"), ("b", "web", "critical"), ("b", "db", "warning")]
    {
        let id = format!("{service}-{node}");
        let entry = json!({
            "Node": node,
            "Address": "127.0.0.1",
            "Service": { "ID": id, "Service": service, "Tags": ["v1", "blue", "v1"] },
            "Checks": [
                { "CheckID": id, "Name": "answers", "Status": status, "ServiceID": id },
                { "CheckID": "disk", "Name": "has room", "Status": status },
            ],
        });
        send("PUT", &format!("{url}/v1/catalog/register"), &[], entry).await;
    }
    for (key, value) in
        [("shop/limit", "2.5"), ("shop/name", "tea"), ("shop/hidden", "1"), ("other/limit", "3")]
    {
        send("PUT", &format!("{url}/v1/kv/{key}"), &[], value).await;
    }
    let config = format!(
        "prometheus.exporter.consul \"a\" {{\nserver = {url:?}\ntimeout = \"30s\"\nkv_prefix = \"shop\"\nkv_filter = \"limit|name\"\n}}"
    );
    env.start_collector(&config, None).await;
    let flags = format!(
        "--web.listen-address=127.0.0.1:PORT --consul.server={url} --consul.timeout=30s --kv.prefix=shop \
         --kv.filter=limit|name"
    );
    let reference_url = env.start_installed_reference("consul_exporter", &flags, &[]).await;
    assert_equal(&reference_url, &env.exporter_url("consul.a"), 40, &[]).await;
    env.assert_tracks_server_state("server", "consul.a", "consul_up{}").await;
    assert_equal(&reference_url, &env.exporter_url("consul.a"), 1, &[]).await;
}

/// Mocks repositories, releases, pull requests, pagination and rate limits per
/// <https://docs.github.com/en/rest>.
fn mock_github(request: &http::Request<Bytes>) -> http::Response<Bytes> {
    let repository = |owner: &str, name: &str, number: u32| {
        let license = if number > 1 { json!({ "key": "mit" }) } else { Value::Null };
        json!({
            "name": name, "owner": { "login": owner }, "license": license, "language": (number > 1).then_some("Rust"),
            "archived": number == 2, "private": number == 3, "fork": number == 1, "forks": 10 + number,
            "stargazers_count": 20 + number, "open_issues": 30 + number, "subscribers_count": 40 + number, "size": 50,
        })
    };
    let is_second_page =
        request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair == "page=2"));
    let asset =
        |name, count| json!({ "name": name, "download_count": count, "created_at": "2026-01-02T03:04:05Z" });
    let body = match request.uri().path() {
        _ if request.headers()["authorization"] != "token sesame" => return build_response(401, "{}"),
        "/repos/ann/tea" => repository("ann", "tea", 3),
        "/repos/ann/tea/releases" => {
            json!([{ "name": "First", "tag_name": "v1", "assets": [asset("tea.deb", 5), asset("tea.rpm", 6)] }])
        }
        "/repos/ann/tea/pulls" => json!([{ "user": { "login": "bob" } }, { "user": { "login": "eve" } }]),
        "/users/bob/repos" => json!([repository("bob", "cups", 1)]),
        "/orgs/shop/repos" if is_second_page => json!([repository("shop", "till", 4)]),
        "/orgs/shop/repos" => json!([repository("shop", "web", 2)]),
        "/rate_limit" => json!({}),
        _ => return build_response(404, "{}"),
    };
    let mut response = http::Response::builder();
    if request.uri().path().starts_with("/orgs") && !is_second_page {
        let second =
            format!("<http://{}/orgs/shop/repos?page=2>", request.headers()["host"].to_str().unwrap());
        response = response.header("link", format!("{second}; rel=\"next\", {second}; rel=\"last\""));
    }
    for (name, value) in [("limit", 5000), ("remaining", 4321), ("reset", 1_800_000_000)] {
        response = response.header(format!("x-ratelimit-{name}"), value);
    }
    response.body(body.to_string().into()).unwrap()
}

#[tokio::test]
async fn github_metrics_match_reference() {
    let (mut env, server) = (TestEnv::new(), Server::start(mock_github).await);
    let url = server.url("");
    let config = format!(
        "prometheus.exporter.github \"a\" {{\napi_url = {url:?}\napi_token = \"sesame\"\n\
         repositories = [\"ann/tea\"]\norganizations = [\"shop\"]\nusers = [\"bob\"]\n}}"
    );
    env.start_collector(&config, None).await;
    let variables = [
        ("API_URL", &*url),
        ("GITHUB_TOKEN", "sesame"),
        ("REPOS", "ann/tea"),
        ("ORGS", "shop"),
        ("USERS", "bob"),
    ];
    let reference_url = env.start_installed_reference("github_exporter", "127.0.0.1:PORT", &variables).await;
    assert_equal(&reference_url, &env.exporter_url("github.a"), 29, &[]).await;
}

/// Creates two queues, of which one is discovered, with metrics for them and for a custom namespace. Unlike
/// CloudWatch, moto is sensitive to the order of dimensions.
const AWS_ACCOUNT: &str = r#"
import boto3, datetime
boto3.client("iam").create_account_alias(AccountAlias="shop")
then = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(minutes=20)
def put(namespace, name, values, **dimensions):
    dimensions = [{"Name": name, "Value": value} for name, value in dimensions.items()]
    data = [{"MetricName": name, "Dimensions": dimensions, "Value": value, "Timestamp": then} for value in values]
    boto3.client("cloudwatch").put_metric_data(Namespace=namespace, MetricData=data)
for name, stage in [("orders", "live"), ("trials", "test")]:
    boto3.client("sqs").create_queue(QueueName=name, tags={"Stage": stage, "cost-center": "7"})
    put("AWS/SQS", "NumberOfMessagesSent", [3, 5], QueueName=name)
put("Shop", "CupsSold.Total", [1, 2, 6], Branch="east", TeaKind="green")
put("Shop", "CupsSold.Total", [4], TeaKind="black")
"#;
const AWS_JOBS: &str = r#"prometheus.exporter.cloudwatch "a" {
    sts_region = "eu-west-1"
    discovery_exported_tags = { "AWS/SQS" = ["cost-center", "Missing"] }
    discovery {
        type = "AWS/SQS"
        regions = ["eu-west-1"]
        search_tags = { Stage = "^li" }
        custom_tags = { team = "tea" }
        metric {
            name = "NumberOfMessagesSent"
            statistics = ["Sum", "Average"]
            period = "1m"
            length = "1h"
        }
    }
    static "green" {
        namespace = "Shop"
        regions = ["eu-west-1"]
        dimensions = { TeaKind = "green", Branch = "east" }
        metric {
            name = "CupsSold.Total"
            statistics = ["Maximum", "SampleCount"]
            period = "1m"
            length = "1h"
        }
        metric {
            name = "Spilled"
            statistics = ["Sum"]
            period = "1m"
            length = "1h"
        }
    }
    custom_namespace "cups" {
        namespace = "Shop"
        regions = ["eu-west-1"]
        metric {
            name = "CupsSold.Total"
            statistics = ["Sum", "Minimum"]
            period = "1m"
            length = "1h"
        }
    }
}"#;
/// The same jobs in the form that Alloy passes to the reference exporter.
const YACE_JOBS: &str = r"apiVersion: v1alpha1
sts-region: eu-west-1
discovery:
  exportedTagsOnMetrics: {AWS/SQS: [cost-center, Missing]}
  jobs:
  - type: AWS/SQS
    regions: [eu-west-1]
    searchTags: [{key: Stage, value: ^li}]
    customTags: [{key: team, value: tea}]
    metrics: [{name: NumberOfMessagesSent, statistics: [Sum, Average], period: 60, length: 3600, nilToZero: true}]
static:
- name: green
  namespace: Shop
  regions: [eu-west-1]
  dimensions: [{name: Branch, value: east}, {name: TeaKind, value: green}]
  metrics:
  - {name: CupsSold.Total, statistics: [Maximum, SampleCount], period: 60, length: 3600, nilToZero: true}
  - {name: Spilled, statistics: [Sum], period: 60, length: 3600, nilToZero: true}
customNamespace:
- name: cups
  namespace: Shop
  regions: [eu-west-1]
  metrics: [{name: CupsSold.Total, statistics: [Sum, Minimum], period: 60, length: 3600, nilToZero: true}]
";

#[tokio::test]
async fn cloudwatch_metrics_match_reference() {
    let (mut env, port, moto) = (TestEnv::new(), free_port(), install_tool("moto").await);
    let url = format!("http://127.0.0.1:{port}");
    let server = env.external_command(&format!("{moto}/bin/moto_server -H 127.0.0.1 -p {port}"));
    env.start("server", server).wait_until_ready(&format!("{url}/moto-api/"), TIMEOUT).await.unwrap();
    // Send all requests to moto, regardless of the machine's AWS account.
    let variables = [
        ("AWS_ENDPOINT_URL", &*url),
        ("AWS_ACCESS_KEY_ID", "tests"),
        ("AWS_SECRET_ACCESS_KEY", "sesame"),
        ("AWS_DEFAULT_REGION", "eu-west-1"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    let mut seed_command = env.external_command(&format!("{moto}/bin/python -c"));
    let seed_output = seed_command.arg(AWS_ACCOUNT).envs(variables).output().await.unwrap();
    assert!(seed_output.status.success(), "{}", String::from_utf8_lossy(&seed_output.stderr));
    env.start_collector(AWS_JOBS, variables).await;
    let flags = format!("--listen-address=127.0.0.1:PORT --config.file={}", env.write("yace.yml", YACE_JOBS));
    let reference_url = env.start_installed_reference("yace", &flags, &variables).await;
    wait_until("the reference exporter has polled CloudWatch", TIMEOUT, async || {
        get(&reference_url).await.1.contains("aws_")
    })
    .await;
    assert_equal(&reference_url, &env.exporter_url("cloudwatch.a"), 9, &["yace_"]).await;
}
