//! The arguments and relabeling that each discovery mechanism of a ScrapeConfig is translated to.

use std::collections::BTreeSet;

use model::Labels;
use serde::Deserialize;
use syntax::Stability;

use super::*;
use crate::operator::discovery::MECHANISMS;

/// The relabeling of a scrape class, which precedes `jobName` and the resource's own rules.
const OPTIONS: &str = r#"
allow_arbitrary_file_access = true
scrape_class {
    name    = "standard"
    default = true
    rule {
        source_labels = ["job"]
        target_label  = "job_in_class"
    }
}"#;

#[derive(Deserialize)]
struct Case {
    /// The list in the ScrapeConfig.
    field: String,
    entry: Value,
    /// The block of the equivalent component.
    expected: String,
}

fn cases() -> Vec<Case> {
    serde_saphyr::from_str(include_str!("mechanisms.yaml")).unwrap()
}

/// Returns the only job of a valid ScrapeConfig.
async fn only_job(server: &ApiServer, spec: Value) -> Job {
    let options = arguments(server, "", OPTIONS, &MetricsReceiver::new("to"));
    assert_eq!(unread::warnings(&spec, ScrapeConfig::FIELDS, &options), [""; 0]);

    let mut jobs = build_jobs::<ScrapeConfig>(&options, monitor("ScrapeConfig", "s", spec)).await;
    assert_eq!(jobs.len(), 1);
    jobs.remove(0).1.unwrap()
}

#[test]
fn every_mechanism_has_a_case() {
    let tested: BTreeSet<String> = cases().into_iter().map(|case| case.field).collect();

    assert_eq!(tested, MECHANISMS.iter().map(|mechanism| mechanism.field.to_owned()).collect());
}

#[tokio::test]
async fn every_field_becomes_its_argument() {
    let server = shop_cluster(1).await;
    server.apply(login_secret());

    for Case { field, entry, expected } in cases() {
        let job = only_job(&server, json!({&field: [entry]})).await;
        let (registration, actual) = job.source.discovery().unwrap()[0].component();

        let (file, _) = syntax::parse(&field, &expected);
        let block = file.body.blocks().next().unwrap();
        let expected = registration.decode(block, &Scope::new(), Stability::GenerallyAvailable).unwrap();

        assert_eq!(registration.name, block.full_name());
        assert!(actual.equals(&*expected), "{field}: {:?} is not {:?}", actual.to_body(), expected.to_body());
    }
}

#[tokio::test]
async fn targets_of_every_mechanism_are_relabeled_in_the_order_of_the_operator() {
    let server = shop_cluster(1).await;
    server.apply(login_secret());
    let discovered = |zone| Labels::from_iter([("__address__", "127.0.0.1:1"), ("__meta_zone", zone)]);

    for Case { field, entry, .. } in cases() {
        let relabelings = json!([
            {"sourceLabels": ["__meta_zone"], "regex": "east", "action": "Keep"},
            {"sourceLabels": ["job", "__meta_zone"], "separator": "-", "targetLabel": "site"},
        ]);
        let spec = json!({&field: [entry], "jobName": "web", "relabelings": relabelings});

        let job = only_job(&server, spec).await;

        let target = job.target_rules.target(&discovered("east")).unwrap();
        let labels: Vec<_> = target.iter().filter(|(name, _)| !name.starts_with("__")).collect();
        let job_name =
            if field == "httpSDConfigs" { "scrapeConfig/shop/s/http/0" } else { "scrapeConfig/shop/s" };
        assert_eq!(labels, [("job", "web"), ("job_in_class", job_name), ("site", "web-east")], "{field}");
        assert!(job.target_rules.target(&discovered("west")).is_none(), "{field}");
    }
}
