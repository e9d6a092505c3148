//! Tests of the report that follows from the results of a run.

use super::experiment::{Moment, Phase, Results};
use super::model::{CostModel, Usage, Workload};
use super::*;
use crate::fleet::{FleetSource, JobId, KubernetesSize, Traffic};

const MARKUP: &str = "<script>\u{1b}";

/// Returns the report for four targets, after a run with half of the default fleet.
fn sizing(is_static: bool) -> SizingReport {
    let size = KubernetesSize { nodes: 34, pods: 1000, pod_series: 500 };
    let options = SizingOptions {
        engine: EngineOptions::new("collector".into()),
        environment: Vec::new(),
        fleet: Fleet { source: FleetSource::Kubernetes(size), factor: 1.0, hourly_churn: 0.5 },
        config: FleetConfig {
            text: String::new(),
            notes: vec![MARKUP.to_owned()],
            warnings: vec![MARKUP.to_owned()],
            unclustered: vec!["prometheus.scrape.a".to_owned()],
            absent_files: Vec::new(),
            self_scrapes: Vec::new(),
            age_limits: Vec::new(),
            shortest_interval: Duration::from_secs(60),
            window: Duration::ZERO,
        },
        config_name: "<shop>.alloy".to_owned(),
        share: 0.5,
        length: Duration::from_secs(120),
        outage: Duration::from_secs(7200),
        is_unoptimized: true,
    };

    let usage = Usage { memory_bytes: 22.0 * MIB, cores: 0.01 };
    let job = JobId { job: MARKUP.to_owned(), ..JobId::default() };
    let jobs = [(job, Traffic { series: 2000.0, ..Traffic::default() })].into();
    let moment = Moment { phase: Phase::Measurement, nodes: vec![usage; CLUSTER_NODES], received_bytes: 1 };
    let results = Results {
        measured: usage,
        file_backed_bytes: 58 << 20,
        model: CostModel { base: usage, ..CostModel::default() },
        workload: Workload { targets: 4.0, scraped_series: 2000.0, largest_target: 500.0, jobs, is_static },
        disk_bytes_per_sample: 2.0,
        timeline: vec![moment; 10],
        warnings: Vec::new(),
    };
    SizingReport::new(&options, results, Vec::new())
}

#[test]
fn few_static_targets_get_one_process() {
    let report = sizing(true);

    let text = report.to_string() + &report.helm_values();
    for expected in ["Deploy for 4 targets with 2000 series", "One process suffices", "  replicas: 1\n"] {
        assert!(text.contains(expected), "{text}");
    }
    for unexpected in ["pods", "50%", "minReplicas", "disables `clustering"] {
        assert!(!text.contains(unexpected), "{text}");
    }
}

#[test]
fn discovered_targets_get_a_cluster() {
    let report = sizing(false);

    let text = report.to_string() + &report.helm_values();
    for expected in ["1000 pods", "One process would suffice", "minReplicas: 3", "disables `clustering"] {
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn text_names_the_measure_of_memory_and_has_no_control_characters() {
    let text = sizing(false).to_string();

    assert!(text.contains("also counts 58 MiB of the executable") && !text.contains('\u{1b}'), "{text}");
}

#[test]
fn page_names_its_configuration_and_escapes_markup() {
    let report = sizing(false);

    let page = report.html();
    assert!(page.contains(&format!("<h1>Sizing of &lt;shop&gt;.alloy on {}</h1>", report.date)), "{page}");
    assert!(page.split("Deploy for").next().unwrap().contains("unoptimized"), "{page}");
    assert_eq!(["<table", "<script", "url(", "@import"].map(|text| page.matches(text).count()), [3, 0, 0, 0]);
}
