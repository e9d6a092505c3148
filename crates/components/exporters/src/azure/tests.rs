//! Tests the exporter against a mock of Resource Graph and Azure Monitor.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use testkit::server::{Server, build_response};

use super::*;
use crate::cloud_api::slow_server::{Reply, SlowServer};

const ID: &str = "/subscriptions/s/resourceGroups/G/providers/N.S/t/One";

fn arguments() -> Arguments {
    let source = "subscriptions = [\"s\"]\nresource_type = \"N.S/t\"\nmetrics = [\"Used Bytes\"]\n\
                  included_resource_tags = [\"owner\", \"Team?inherit&toLower\"]";
    syntax::decode_str(source, &syntax::Scope::new()).unwrap()
}

fn exporter(server: &Server) -> Azure {
    Azure { arguments: arguments(), api: CloudApi::mock(&server.url("")), metadata: Mutex::default() }
}

#[tokio::test]
async fn metadata_is_cached_and_outlasts_a_failed_refresh() {
    let queries = AtomicUsize::new(0);
    let server = Server::start(move |request| {
        let query = String::from_utf8_lossy(request.body());
        // Only the two ordered Resource Graph queries of the first scrape succeed.
        let succeeds = query.is_empty()
            || (query.contains("order by id") && queries.fetch_add(1, Ordering::Relaxed) < 2);
        build_response(if succeeds { 200 } else { 400 }, "{}")
    })
    .await;
    let exporter = exporter(&server);
    for (has_expired, errors) in [(false, 0), (false, 0), (true, 2)] {
        if has_expired {
            exporter.metadata.lock().iter_mut().for_each(|entry| entry.expires = Instant::now());
        }
        let query = "regions=west".to_owned();
        let scrape = Scrape { query, ..Scrape::with_timeout(Duration::from_secs(30)) };
        let mut families = Families::default();
        exporter.collect(&scrape, &mut families).await.unwrap();
        assert_eq!(families.take_errors().len(), errors);
    }
}

#[tokio::test]
async fn resource_and_region_queries_produce_the_same_series() {
    let is_throttled = AtomicBool::new(true);
    let server = Server::start(move |request| {
        let (url, query) = (request.uri().to_string(), String::from_utf8_lossy(request.body()));
        if is_throttled.swap(false, Ordering::Relaxed) {
            return build_response(429, "");
        }
        let body = if query.contains("ResourceContainers") {
            json!({ "data": [{ "id": "/subscriptions/s", "name": "Shop", "tags": { "Team": "SRE" } }] })
        } else if query.contains("$skipToken") {
            json!({ "data": [{ "id": ID, "tags": { "owner": "ann" } }] })
        } else if !query.is_empty() {
            json!({ "data": [{ "id": format!("{ID}Deleted") }], "$skipToken": "next" })
        } else if url.contains("Deleted") {
            return build_response(404, "");
        } else {
            let mut dimensions = vec![json!({ "name": { "value": "tier" }, "value": "Hot" })];
            if url.contains("region=west") && url.contains("Microsoft.ResourceId%20eq") {
                dimensions.push(json!({ "name": { "value": "Microsoft.ResourceId" }, "value": ID }));
            }
            let series = json!({ "metadatavalues": dimensions, "data": [{ "total": 1 }, { "total": 2 }, {}] });
            json!({ "value": [{ "name": { "value": "Used Bytes" }, "unit": "Bytes", "timeseries": [series] }] })
        };
        build_response(200, body.to_string())
    })
    .await;
    let exporter = exporter(&server);
    let expected = format!(
        "azure_n_s_t_used_bytes_total_bytes{{dimension=\"Hot\",interval=\"PT1M\",resourceGroup=\"g\",\
         resourceID=\"{}\",resourceName=\"one\",subscriptionID=\"s\",subscriptionName=\"Shop\",\
         tag_owner=\"ann\",tag_team=\"sre\",timespan=\"PT5M\"}} 2\n",
        ID.to_lowercase()
    );
    for query in ["", "regions=west"] {
        let scrape = Scrape { query: query.to_owned(), ..Scrape::with_timeout(Duration::from_secs(30)) };
        let mut families = Families::default();
        exporter.collect(&scrape, &mut families).await.unwrap();
        let output = families.into_text();
        assert!(output.ends_with(&expected), "{query}: {output}");
    }
}

/// Responds like subscriptions that have `machines` resources each.
fn inventory(subscriptions: usize, machines: usize, query: &str) -> Reply {
    if query.contains("ResourceContainers") {
        return Reply::Json(json!({}));
    }
    if query.is_empty() {
        // With a point for each minute of an hour, a response has about 3 kB.
        let points = (0..60)
            .map(|minute| json!({ "timeStamp": format!("2026-01-02T03:{minute:02}:00Z"), "total": 1 }));
        let series = json!({ "data": points.collect::<Value>() });
        let metric = json!({ "name": { "value": "Used Bytes" }, "unit": "Bytes", "timeseries": [series] });
        return Reply::Json(json!({ "value": [metric] }));
    }

    let rows = (0..subscriptions * machines).map(|number| {
        let subscription = number / machines;
        json!({ "id": format!("/subscriptions/s{subscription}/resourceGroups/g/providers/N.S/t/m{number}") })
    });
    Reply::Json(json!({ "data": rows.collect::<Vec<_>>() }))
}

async fn count_series(server: &SlowServer) -> usize {
    let exporter =
        Azure { arguments: arguments(), api: CloudApi::mock(&server.url), metadata: Mutex::default() };
    let mut families = Families::default();
    exporter.collect(&Scrape::with_timeout(testkit::TEST_TIMEOUT), &mut families).await.unwrap();
    families.into_text().lines().filter(|line| line.starts_with("azure_")).count()
}

#[tokio::test]
async fn subscriptions_are_queried_concurrently_with_a_limit_for_each() {
    let server = SlowServer::start(|_, query| inventory(5, 150, query)).await;
    assert_eq!(count_series(&server).await, 750);

    let load = server.load.lock();
    assert_eq!(load.peak_accounts, 5);
    assert!((2..=10).contains(&load.peak_requests_of_one_account));
}

#[tokio::test]
async fn closed_connections_are_retried() {
    let requests = AtomicUsize::new(0);
    let server = SlowServer::start(move |_, query| match requests.fetch_add(1, Ordering::Relaxed) {
        0 => Reply::Close,
        1 => Reply::Truncate,
        _ => inventory(1, 3, query),
    })
    .await;

    assert_eq!(count_series(&server).await, 3);
}

#[test]
fn url_parameters_override_arguments_and_are_validated() {
    assert_eq!(arguments().with_overrides("metrics=a&metrics=b&timespan=P1D").unwrap().metrics, ["a", "b"]);
    for query in [
        "interval=PT1H",
        "timespan=5m",
        "metric_aggregations=median",
        "subscriptions=a/b",
        "regions=a&resource_graph_query_filter=b",
        "included_resource_tags=a%3Fsource%3Db",
    ] {
        assert!(arguments().with_overrides(query).is_err(), "{query}");
    }
}

#[tokio::test]
async fn override_is_an_unlisted_selection() {
    let azure = exporter(&Server::start(|_| build_response(200, "")).await);
    let select = |query: &str| {
        azure.selection(&Scrape { query: query.to_owned(), ..Scrape::with_timeout(Duration::ZERO) })
    };

    assert_eq!(["", "unknown=1"].map(select), [Selection::Allowed; 2]);
    assert_eq!(["subscriptions=other", "timespan=invalid"].map(select), [Selection::WithoutList; 2]);
}
