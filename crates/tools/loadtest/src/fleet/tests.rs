//! Tests of recordings and of the proportions of a sample.

use std::collections::HashSet;

use super::kubernetes::KubernetesFleet;
use super::recording::{ExampleTarget, Excerpt, SamplePage, TargetGroup, mask_label};
use super::replay::Replay;
use super::*;
use crate::pages::{ScrapeTime, split_line};

const TIME: ScrapeTime = ScrapeTime { started_ms: 1_800_000_000_000, now_ms: 1_800_000_060_000 };
const PAGE: &str = "# TYPE a counter\na 1\nb{} 2\nc{pod=\"p\",} 3\nd{x=\"{}\"} 4\n";
const LIMIT: u64 = 1 << 20;

fn recording(targets: usize) -> Recording {
    Recording::new(vec![TargetGroup {
        job: "my job".to_owned(),
        targets,
        series: 100,
        examples: vec![ExampleTarget::default()],
        page: SamplePage::Excerpt(Excerpt::from_scrapes(PAGE, "a 2\n").unwrap()),
        ..TargetGroup::default()
    }])
}

fn distinct_series(page: &RenderedPage) -> usize {
    assert!(crate::pages::Page::parse(&page.text, "").is_some(), "{}", page.text);
    page.text.lines().filter_map(split_line).map(|(series, _)| series).collect::<HashSet<_>>().len()
}

#[test]
fn replayed_series_are_proportional_even_for_few_targets() {
    for (targets, factor, share, expected) in [(1, 3.0, 1.0, 300), (3, 1.0, 0.1, 30), (40, 3.0, 0.1, 1200)] {
        let recording = Arc::new(recording(targets));
        let fleet = Fleet { source: FleetSource::Recorded(recording.clone()), factor, hourly_churn: 0.0 };
        let replay = Replay::new(recording, &fleet, share);
        assert_eq!(replay.unused_jobs(), ["my job"]);

        let listed = replay.discover(&job_key("my job"));
        let series = listed.as_array().unwrap().iter().map(|target| {
            let url = format!("http://{}/", target["targets"][0].as_str().unwrap());
            distinct_series(&replay.scrape(&url.parse().unwrap(), TIME).unwrap())
        });
        assert_eq!(series.sum::<usize>(), expected);
    }
}

#[test]
fn url_selects_the_page_and_its_size_is_estimated() {
    let size = KubernetesSize { nodes: 3, pods: 150, pod_series: 300 };
    let fleet = Fleet { source: FleetSource::Kubernetes(size), factor: 1.0, hourly_churn: 0.0 };
    let cluster = KubernetesFleet::new(size, &fleet, 1.0, String::new());

    for (url, metric) in [
        ("http://127.16.0.1:9090/metrics", "go_goroutines"),
        ("http://api/api/v1/nodes/worker-1.example/proxy/metrics/cadvisor", "container_cpu_usage"),
        ("http://kube-state-metrics.monitoring:8080/metrics", "kube_pod_info"),
        ("http://kubernetes.default.svc:443/metrics", "apiserver_request_total"),
        ("http://database:9100/metrics", "node_load1"),
    ] {
        let page = cluster.scrape(&url.parse().unwrap(), TIME);
        let ratio = distinct_series(&page) as f64 / page.full_series as f64;
        assert!(page.text.contains(metric) && (0.8..1.2).contains(&ratio), "{url}: {ratio}");
    }
}

#[test]
fn no_truncation_or_flipped_byte_yields_another_recording() {
    let file = recording(3).encode().unwrap();
    assert_eq!(Recording::decode(&file[..], LIMIT), Ok(recording(3)));

    for position in 0..file.len() {
        assert!(Recording::decode(&file[..position], LIMIT).unwrap_err().contains("damaged"));

        let mut flipped = file.clone();
        flipped[position] ^= 0x10;
        assert!(Recording::decode(&flipped[..], LIMIT).ok().is_none_or(|read| read == recording(3)));
    }
}

#[test]
fn oversized_and_later_recordings_are_rejected() {
    let error = |file: Vec<u8>, limit| Recording::decode(&file[..], limit).unwrap_err();
    let later = crate::pages::gzip(br#"{"version": 2}"#, libdeflater::CompressionLvl::default());

    assert!(error(recording(3).encode().unwrap(), 10).contains("exceeds"));
    assert!(error(recording(usize::MAX).encode().unwrap(), LIMIT).contains("job \"my job\" needs"));
    assert!(error(later, LIMIT).contains("has version 2"));
}

#[test]
fn sample_page_is_small_and_has_no_known_secrets() {
    let line = |number| format!("a{{token=\"hunter{number}\",url=\"http://me:hunter@db/\"}} 1\n");
    let text = "# HELP a hunter\n".to_owned() + &String::from_iter((0..3000).map(line));

    let page = Excerpt::from_scrapes(&text, &text).unwrap().text;

    assert_eq!(page.lines().collect::<HashSet<_>>().len(), 1000);
    assert!(!page.contains("hunter"), "{page}");
    assert_eq!(Excerpt::from_scrapes("<html lang=en>", ""), None);
}

#[test]
fn credentials_within_a_value_are_masked() {
    for value in ["Bearer hunter", r#"{"password":"hunter"}"#, "--db.password hunter", "token: hunter"] {
        assert!(!mask_label("note", value).contains("hunter"), "{value}");
    }
    for value in ["external-secrets", "token-service", "auth-token:8080"] {
        assert_eq!(mask_label("app", value), value);
    }
}

#[test]
fn replay_has_the_series_of_each_metric_and_bucket() {
    let bucket = |number: usize| format!("h_bucket{{id=\"{}\",le=\"{}\"}} 1\n", number / 10, number % 10);
    let small = |number| format!("small_{number} 1\n");
    let text = String::from_iter((0..19_950).map(bucket).chain((0..50).map(small)));
    let page = Excerpt::from_scrapes(&text, "").unwrap().to_page().unwrap();

    let whole = page.resized(20_000).replay(0, TIME);
    assert_eq!(["small_", "small_7 ", "le=\"3\""].map(|text| whole.matches(text).count()), [50, 1, 1995]);

    let tenth = crate::pages::Page::parse(&text, "").unwrap().resized(2_000).replay(0, TIME);
    assert!((160..240).contains(&tenth.matches("le=\"3\"").count()));
}

#[test]
fn decompressed_recording_is_accepted() {
    let json = serde_json::to_string_pretty(&recording(3)).unwrap();

    for text in [format!("\u{feff}{}", json.replace('\n', "\r\n")), json] {
        assert_eq!(Recording::decode(text.as_bytes(), LIMIT), Ok(recording(3)));
    }
}
