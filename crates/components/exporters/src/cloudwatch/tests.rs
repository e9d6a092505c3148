//! Tests the exporter with the latency and bandwidth of a distant region.

use serde_json::{Value, json};

use super::*;
use crate::cloud_api::slow_server::{Reply, SlowServer};

/// The number of EC2 instances in each region.
const INSTANCES: usize = 500;
/// The page size of `GetResources`.
const RESOURCES_PER_PAGE: usize = 100;

const ARGUMENTS: &str = r#"
    sts_region = "us-east-1"
    discovery {
        type    = "AWS/EC2"
        regions = ["us-east-1", "us-west-2", "eu-west-1", "eu-central-1"]
        metric {
            name       = "CPUUtilization"
            statistics = ["Average", "Maximum"]
        }
    }"#;

/// Responds like the APIs of an account. The fields of a request identify its action.
fn respond(body: &str) -> Reply {
    if body.contains("Action=GetCallerIdentity") {
        return Reply::Xml("<Result><Account>123456789012</Account></Result>");
    }
    if body.contains("Action=ListAccountAliases") {
        return Reply::Xml("<Result><member>shop</member></Result>");
    }

    let request: Value = serde_json::from_str(body).unwrap();
    Reply::Json(match request["MetricDataQueries"].as_array() {
        Some(queries) => metric_data(queries),
        None if request["ResourceTypeFilters"].is_array() => resources(&request),
        None => metrics(),
    })
}

fn instance_id(number: usize) -> String {
    format!("i-{number:017x}")
}

/// Responds to `GetResources`. A token is the number of the first instance of its page.
fn resources(request: &Value) -> Value {
    let start: usize = request["PaginationToken"].as_str().map_or(0, |token| token.parse().unwrap());
    let end = start + RESOURCES_PER_PAGE;
    let token = if end < INSTANCES { end.to_string() } else { String::new() };

    let resources = (start..end).map(|number| {
        json!({
            "ResourceARN": format!("arn:aws:ec2:us-east-1:123456789012:instance/{}", instance_id(number)),
            "Tags": [{ "Key": "Name", "Value": format!("web-{number}") }, { "Key": "team", "Value": "shop" }],
        })
    });
    json!({ "ResourceTagMappingList": resources.collect::<Value>(), "PaginationToken": token })
}

/// Responds to `ListMetrics`.
fn metrics() -> Value {
    let metrics = (0..INSTANCES).map(|number| {
        let dimension = json!({ "Name": "InstanceId", "Value": instance_id(number) });
        json!({ "Namespace": "AWS/EC2", "MetricName": "CPUUtilization", "Dimensions": [dimension] })
    });
    json!({ "Metrics": metrics.collect::<Value>() })
}

/// Responds to `GetMetricData`.
fn metric_data(queries: &[Value]) -> Value {
    let results = queries.iter().map(|query| {
        json!({
            "Id": query["Id"],
            "Label": "CPUUtilization",
            "StatusCode": "Complete",
            "Timestamps": [1_767_323_100],
            "Values": [12.5],
        })
    });
    json!({ "MetricDataResults": results.collect::<Value>() })
}

#[tokio::test]
async fn all_series_of_four_regions_cross_a_slow_link() {
    let server = SlowServer::start(|_, body| respond(body)).await;
    let arguments: Arguments = syntax::decode_str(ARGUMENTS, &syntax::Scope::new()).unwrap();
    let aws = Aws::mock(&arguments, &server.url);
    let exporter = CloudWatch { jobs: arguments.jobs().unwrap(), aws, arguments, decoupled: None };

    let mut families = Families::default();
    exporter.collect(&Scrape::with_timeout(testkit::TEST_TIMEOUT), &mut families).await.unwrap();

    let errors = families.take_errors();
    assert!(errors.is_empty(), "{errors:?}");

    let text = families.into_text();
    let samples = text.lines().filter(|line| line.starts_with("aws_ec2_") && line.ends_with(" 12.5"));
    assert_eq!(samples.count(), 4 * 2 * INSTANCES);
    assert!(server.load.lock().peak_requests_of_one_account >= 4, "the regions did not run concurrently");
}

#[tokio::test(start_paused = true)]
async fn jobs_of_many_regions_finish_within_the_scrape_timeout() {
    const JOBS: u64 = 300;
    let timeout = std::time::Duration::from_secs(10);

    // Each job takes about as long as four requests of 300 ms, and later ones finish first.
    let jobs = (0..JOBS).map(|number| async move {
        tokio::time::sleep(std::time::Duration::from_millis(1500 - number)).await;
        vec![number]
    });

    let results = tokio::time::timeout(timeout, run_concurrently(jobs.collect())).await;
    assert_eq!(results.unwrap(), Vec::from_iter(0..JOBS));
}
