//! Tests the exporter against a mock of the Cloud Monitoring API.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use component::Services;
use serde_json::json;
use testkit::server::{Server, build_response};

use super::*;
use crate::cloud_api::slow_server::{Reply, SlowServer};

fn page(kind: &str, value_type: &str, points: &[(u8, Value)], token: &str) -> Value {
    let point = |(minute, value): &(u8, Value)| json!({ "interval": { "endTime": format!("1970-01-01T00:0{minute}:00Z") }, "value": value });
    let series = json!({
        "metric": { "type": format!("a/{kind}") },
        "resource": { "type": "vm", "labels": { "zone": "z" } },
        "metricKind": kind,
        "valueType": value_type,
        "points": points.iter().map(point).collect::<Vec<_>>(),
    });
    json!({ "timeSeries": [series], "nextPageToken": token })
}

#[tokio::test]
async fn scrapes_follow_pages_retry_and_accumulate_deltas() {
    let listings = AtomicU64::new(0);
    let server = Server::start(move |request| {
        let url = request.uri().to_string();
        let integer = |value: &str| json!({ "int64Value": value });
        let body = if url.contains("metricDescriptors") {
            if listings.fetch_add(1, Ordering::Relaxed) == 0 {
                return build_response(429, "");
            }
            json!({ "metricDescriptors": [{ "type": "a/DELTA", "unit": "By" }, { "type": "a/GAUGE" }, { "type": "a/denied" }] })
        } else if url.contains("denied") {
            return build_response(403, "");
        } else if url.contains("GAUGE") {
            let options = json!({ "exponentialBuckets": { "numFiniteBuckets": 2, "growthFactor": 2, "scale": 1 } });
            let value = json!({ "count": "3", "mean": 2, "bucketOptions": options, "bucketCounts": ["1", "2"] });
            page("GAUGE", "DISTRIBUTION", &[(1, json!({ "distributionValue": value }))], "")
        } else if listings.load(Ordering::Relaxed) == 2 {
            page("DELTA", "INT64", &[(2, integer("1")), (1, integer("1000"))], "")
        } else if url.contains("pageToken=next") {
            page("DELTA", "INT64", &[(3, integer("10")), (2, integer("1"))], "")
        } else {
            page("DELTA", "INT64", &[(4, integer("100"))], "next")
        };
        build_response(200, body.to_string())
    })
    .await;
    let source = "project_ids = [\"p\"]\nmetrics_prefixes = [\"a\"]";
    let arguments: Arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
    let setup = Setup::detached("prometheus.exporter.gcp.x", Path::new("/nowhere"), Services::default());
    let exporter = Gcp { api: CloudApi::mock(&server.url("")), ..Gcp::new(&arguments, &setup).unwrap() };
    for total in ["1 120000", "111 240000"] {
        let mut families = Families::default();
        exporter.collect(&Scrape::with_timeout(Duration::from_secs(30)), &mut families).await.unwrap();
        let output = families.into_text();
        for line in [
            format!("stackdriver_vm_a_delta{{unit=\"By\",zone=\"z\"}} {total}\n").as_str(),
            "stackdriver_vm_a_gauge_bucket{zone=\"z\",le=\"4\"} 3 60000\n",
            "stackdriver_vm_a_gauge_sum{zone=\"z\"} 6 60000\n",
            "stackdriver_monitoring_last_scrape_error{project_id=\"p\"} 1\n",
        ] {
            assert!(output.contains(line), "{line} is missing from:\n{output}");
        }
    }
}

/// Creates an exporter for the projects `p0`, `p1` and so on.
fn exporter(url: &str, projects: usize) -> Gcp {
    let ids: Vec<String> = (0..projects).map(|number| format!("p{number}")).collect();
    let source = format!("project_ids = {ids:?}\nmetrics_prefixes = [\"a\"]");
    let arguments: Arguments = syntax::decode_str(&source, &syntax::Scope::new()).unwrap();
    let setup = Setup::detached("prometheus.exporter.gcp.x", Path::new("/nowhere"), Services::default());
    Gcp { api: CloudApi::mock(url), ..Gcp::new(&arguments, &setup).unwrap() }
}

/// Responds like a project with 100 metric types, each of which has one series.
fn large_project(url: &str) -> Value {
    if url.contains("metricDescriptors") {
        let descriptors: Vec<Value> =
            (0..100).map(|number| json!({ "type": format!("a/{number}") })).collect();
        return json!({ "metricDescriptors": descriptors });
    }

    let project_and_type = url.split('&').next().unwrap();
    let mut page = page("GAUGE", "INT64", &[(1, json!({ "int64Value": "1" }))], "");
    page["timeSeries"][0]["resource"]["labels"]["zone"] = project_and_type.into();
    page
}

/// Like [`large_project`], with a series for each of ten machines. A project has about 400 kB.
fn project_with_machines(url: &str) -> Value {
    let mut response = large_project(url);
    let Some(template) = response["timeSeries"].get(0).cloned() else { return response };

    let series = (0..10).map(|machine| {
        let mut series = template.clone();
        series["resource"]["labels"]["instance_id"] = format!("{machine:019}").into();
        series["metric"]["labels"] =
            json!({ "instance_name": format!("gke-shop-default-pool-{machine:08}") });
        series
    });
    response["timeSeries"] = series.collect();
    response
}

async fn scrape_gauges(exporter: &Gcp) -> BTreeSet<String> {
    let mut families = Families::default();
    exporter.collect(&Scrape::with_timeout(testkit::TEST_TIMEOUT), &mut families).await.unwrap();
    let text = families.into_text();
    text.lines().filter(|line| line.starts_with("stackdriver_vm_a_gauge")).map(str::to_owned).collect()
}

#[tokio::test]
async fn projects_are_queried_concurrently_with_a_limit_for_each() {
    let server = SlowServer::start(|url, _| Reply::Json(project_with_machines(url))).await;
    assert_eq!(scrape_gauges(&exporter(&server.url, 8)).await.len(), 8000);

    let load = server.load.lock();
    assert_eq!(load.peak_accounts, 8);
    assert!((2..=25).contains(&load.peak_requests_of_one_account));
}

#[tokio::test]
async fn incomplete_scrapes_do_not_always_omit_the_same_metrics() {
    let requests = Arc::new(AtomicU64::new(0));
    let counted = requests.clone();
    let server = Server::start(move |request| {
        let status = if counted.fetch_add(1, Ordering::Relaxed) <= 50 { 200 } else { 403 };
        build_response(status, large_project(&request.uri().to_string()).to_string())
    })
    .await;
    let exporter = exporter(&server.url(""), 1);

    let mut series = BTreeSet::new();
    for _ in 0..40 {
        requests.store(0, Ordering::Relaxed);
        series.extend(scrape_gauges(&exporter).await);
    }
    assert_eq!(series.len(), 100);
}

#[test]
fn changed_delta_total_gets_a_newer_timestamp() {
    let setup = Setup::detached("prometheus.exporter.gcp.x", Path::new("/nowhere"), Services::default());
    let limit = StateLimit::new(&setup, "delta_series", 16).unwrap();
    let mut deltas = Deltas::default();
    let mut scrape = |end_time: Timestamp| {
        let point =
            json!({ "interval": { "endTime": end_time.to_string() }, "value": { "int64Value": "1" } });
        let series = json!({ "metricKind": "DELTA", "points": [point] });
        deltas.add(Series::parse(&Value::Null, &series).unwrap(), &limit);
        let (mut output, mut families) = (SeriesSet::default(), Families::default());
        // A later start makes the series idle, which advances its timestamp.
        deltas.write(Instant::now() + Duration::from_secs(1), &mut output);
        output.write(&mut families).unwrap();
        families.into_text().split_whitespace().next_back().unwrap().parse::<i64>().unwrap()
    };
    // Both points precede the start of this minute, which becomes the timestamp of the idle series.
    let minute = Timestamp::now().as_second() / 60 * 60_000;
    let first = scrape(Timestamp::from_millisecond(minute - 2).unwrap());
    let second = scrape(Timestamp::from_millisecond(minute - 1).unwrap());
    assert!(second > first, "{second} is not after {first}");
}

#[test]
fn idle_delta_series_yield_to_new_ones_at_the_limit() {
    static BUDGET: memory::Budget = memory::Budget::new(20_000);
    let metrics = component::Metrics::detached();
    let limit = StateLimit::with_budget(&BUDGET, &metrics, "gcp", "delta_series", 4).unwrap();
    let mut deltas = Deltas::default();
    let mut is_exposed = |name: &str, scraped_at: Instant| {
        let point =
            json!({ "interval": { "endTime": "2026-01-01T00:00:00Z" }, "value": { "int64Value": "1" } });
        let series = json!({ "metric": { "type": name }, "metricKind": "DELTA", "points": [point] });
        deltas.add(Series::parse(&Value::Null, &series).unwrap(), &limit);

        let (mut output, mut families) = (SeriesSet::default(), Families::default());
        deltas.write(scraped_at, &mut output);
        output.write(&mut families).unwrap();
        families.into_text().contains(name)
    };

    let now = Instant::now();
    assert!(["first", "second", "third", "fourth"].into_iter().all(|name| is_exposed(name, now)));
    assert!(!is_exposed("fifth", now + Duration::from_secs(301)));
    assert!(is_exposed("fifth", now));
}

#[test]
fn names_match_stackdriver_exporter() {
    for (name, expected) in [
        ("k8s_container", "k_8_s_container"),
        ("loadbalancing.googleapis.com/l3/rtt", "loadbalancing_googleapis_com_l_3_rtt"),
        ("custom/HTTPRequestCount", "custom_http_request_count"),
    ] {
        assert_eq!(series::snake_case(name), expected);
    }
}
