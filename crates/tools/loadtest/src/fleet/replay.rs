//! Serves the targets of a recording through HTTP service discovery.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;

use http::Uri;
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::kubernetes::PAGES;
use super::recording::{Recording, SamplePage};
use super::{Fleet, FleetSource, Portion, RenderedPage};
use crate::pages::{Kind, Page, ScrapeTime, mix};

/// The label with the [`job_key`] by which a target was requested.
pub const JOB_LABEL: &str = "__loadtest_job";
/// Precedes the name of each label that a target must have when it is scraped.
pub const RECORDED_PREFIX: &str = "__loadtest_label_";

/// Returns the form of a job's name that needs no escaping in a URL or a regular expression.
///
/// A key that ends with a slash, such as `podMonitor/`, selects all jobs that contain it.
pub fn job_key(name: &str) -> String {
    name.replace(|character: char| !character.is_ascii_alphanumeric() && !"./-".contains(character), "_")
}

struct ReplayedGroup {
    targets: usize,
    page: Page,
    is_requested: AtomicBool,
}

/// A running sample of a recorded fleet.
pub(super) struct Replay {
    recording: Arc<Recording>,
    groups: Vec<ReplayedGroup>,
    factor: f64,
    hourly_churn: f64,
    started: Instant,
}

impl Replay {
    pub(super) fn new(recording: Arc<Recording>, fleet: &Fleet, share: f64) -> Self {
        let groups = recording.groups.iter().map(|group| {
            let scale = fleet.factor * share;

            // A single target, such as kube-state-metrics, grows with the fleet instead of multiplying.
            let portion = match group.targets {
                1 => Portion { targets: 1, weight: scale },
                targets => Portion::of(targets as f64 * scale),
            };
            let series = portion.series(group.series);
            let page = match &group.page {
                SamplePage::Excerpt(excerpt) => excerpt.to_page().unwrap_or_default().resized(series),
                SamplePage::BuiltIn(name) => PAGES[Kind::guess(name) as usize].resized(series),
            };
            ReplayedGroup { targets: portion.targets, page, is_requested: false.into() }
        });

        Self {
            groups: groups.collect(),
            recording,
            factor: fleet.factor,
            hourly_churn: fleet.hourly_churn,
            started: Instant::now(),
        }
    }

    /// Returns the targets of the jobs whose keys the query lists.
    pub(super) fn discover(&self, query: &str) -> Value {
        let mut targets = Vec::new();

        for (index, group) in self.groups.iter().enumerate() {
            let job = job_key(&self.recording.groups[index].job);
            let selects = |key: &&str| job == *key || (key.ends_with('/') && job.contains(key));

            if let Some(key) = query.split('&').find(selects) {
                group.is_requested.store(true, Relaxed);
                targets.extend((0..group.targets).map(|number| self.target(index, number, key)));
            }
        }
        targets.into()
    }

    fn target(&self, index: usize, number: usize, key: &str) -> Value {
        let group = &self.recording.groups[index];
        let example = &group.examples[number % group.examples.len()];

        let age = mix(index as u64, number as u64) as f64 / u64::MAX as f64;
        let hours = if group.targets > 1 { self.started.elapsed().as_secs_f64() / 3600.0 } else { 0.0 };
        let generation = (age + hours * self.hourly_churn) as u64;
        let address = format!("g{index}.t{number}-{generation}.invalid:80");

        let mut recorded = example.labels.clone();
        recorded.insert("__address__".to_owned(), address.clone());

        // Rules usually match the start of an instance, or its port.
        let instance = recorded.entry("instance".to_owned()).or_default();
        instance.insert_str(
            instance.rfind(':').unwrap_or(instance.len()),
            &format!("-{index}-{number}-{generation}"),
        );
        if let Some(pod) = recorded.get_mut("pod") {
            *pod += &format!("-{number}-{generation}");
        }
        // The interval of a monitor is not in the configuration.
        if key.ends_with('/') {
            recorded.extend(
                ["__scrape_interval__", "__scrape_timeout__"]
                    .map(|name| (name.to_owned(), group.interval.clone())),
            );
        }

        let mut labels = example.discovered.clone();
        let discovered_address = labels.remove("__address__").unwrap_or(address);
        labels.insert(JOB_LABEL.to_owned(), key.to_owned());
        labels.extend(recorded.into_iter().map(|(name, value)| (format!("{RECORDED_PREFIX}{name}"), value)));
        json!({"targets": [discovered_address], "labels": labels})
    }

    /// Returns the recorded jobs that no discovery has requested.
    pub(super) fn unused_jobs(&self) -> Vec<String> {
        let groups = self.groups.iter().zip(&self.recording.groups);
        let unused = groups.filter(|(group, _)| !group.is_requested.load(Relaxed));

        let mut jobs = Vec::from_iter(unused.map(|(_, recorded)| recorded.job.clone()));
        jobs.dedup();
        jobs
    }

    pub(super) fn scrape(&self, url: &Uri, time: ScrapeTime) -> Option<RenderedPage> {
        let host = url.host()?;
        let index: usize = host.strip_prefix('g')?.split('.').next()?.parse().ok()?;
        let recorded = self.recording.groups.get(index)?;
        let growth = if recorded.targets == 1 { self.factor } else { 1.0 };

        Some(RenderedPage {
            text: self.groups[index].page.replay(xxh3_64(host.as_bytes()), time),
            uses_gzip: true,
            full_series: (recorded.series as f64 * growth) as usize,
        })
    }
}

/// Fuzzing entry point: reads a recording, and scrapes a small sample of it.
#[doc(hidden)]
pub fn fuzz(file: &[u8]) {
    const MAX_BYTES: u64 = 1 << 20;
    const SAMPLE_SIZE: f64 = 50.0;
    const TIME: ScrapeTime = ScrapeTime { started_ms: 1_800_000_000_000, now_ms: 1_800_000_060_000 };

    let Ok(recording) = Recording::decode(file, MAX_BYTES).map(Arc::new) else { return };
    let fleet = Fleet { source: FleetSource::Recorded(recording.clone()), factor: 1.0, hourly_churn: 1.0 };
    let replay = Replay::new(recording.clone(), &fleet, SAMPLE_SIZE / fleet.series().max(fleet.targets()));

    for (index, group) in recording.groups.iter().enumerate() {
        replay.target(index, 0, &job_key(&group.job));

        let page = format!("http://g{index}.t0/").parse().ok().and_then(|url| replay.scrape(&url, TIME));
        assert!(page.is_some());
    }
}
