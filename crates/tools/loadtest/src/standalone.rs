//! Runs only the targets or only the verifier, for a cluster that runs elsewhere, such as in Kubernetes. Each
//! serves until it is stopped and prints its progress periodically.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use process_kit::http::{Client, FetchError};
use process_kit::process::interrupted;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::clock::{millis, now_ms};
use crate::receiver::{ExtraRoutes, Receiver};
use crate::report::short_rate;
use crate::targets::{TargetOptions, Targets, TargetsError};
use crate::verifier::{Report, Verifier, VerifierOptions, Window};

/// The interval between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The refresh interval of the list of expected targets.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// The timeout for fetching that list.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of samples kept per tracked series: 12 hours at an interval of 15 s.
const MAX_SAMPLES_PER_SERIES: usize = 2880;

/// Options for a standalone verifier.
#[derive(Clone, Debug)]
pub struct StandaloneOptions {
    /// The listen address for remote write and the report.
    pub listen: SocketAddr,
    /// The scrape interval of the cluster under test.
    pub interval: Duration,
    /// Verify only series of this job.
    pub job: Option<String>,
    /// The HTTP service discovery URL of the expected targets. If unset, each target is expected from its
    /// first sample onwards.
    pub expect: Option<String>,
    /// The duration of the run. If unset, the verifier runs until it is stopped.
    pub length: Option<Duration>,
    /// Whether to print the report to standard output as JSON.
    pub json: bool,
}

/// The result of a standalone verifier.
#[derive(Clone, Debug)]
pub struct StandaloneOutcome {
    /// Whether the run was interrupted.
    pub interrupted: bool,
    /// Whether samples were expected and there were no gaps, duplicates, rejected samples or wrong staleness
    /// markers.
    pub passed: bool,
}

/// An error that stops a standalone verifier.
#[derive(Debug, thiserror::Error)]
pub enum StandaloneError {
    /// The listen address could not be bound.
    #[error("failed to listen on {address}: {source}; use a local address with a free port")]
    Listen {
        /// The listen address.
        address: SocketAddr,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The list of expected targets could not be fetched.
    #[error(
        "failed to fetch the expected targets: {0}; --expect requires the URL of their service discovery"
    )]
    Expect(#[from] FetchError),
}

/// Serves targets until a signal arrives.
///
/// # Errors
///
/// Fails if an option is out of range or the address cannot be bound.
pub async fn targets(
    options: TargetOptions,
    listen: SocketAddr,
    advertised: Option<String>,
) -> Result<(), TargetsError> {
    let tick = options.tick;
    let targets = Targets::listen(options, listen, advertised).await?;
    let series: usize = (0..targets.len()).map(|t| targets.series(t)).sum();
    println!(
        "{} targets with {series} series at http://{}; service discovery: {}",
        targets.len(),
        targets.listen_address(),
        targets.sd_url()
    );
    let print_progress = async {
        let mut before = (Instant::now(), targets.served_total());
        loop {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            let now = (Instant::now(), targets.served_total());
            let rate = (now.1 - before.1) as f64 / (now.0 - before.0).as_secs_f64();
            let expected_rate = targets.len() as f64 / tick.as_secs_f64();
            println!(
                "{} scrapes/s, {} expected from one cluster; {} in total",
                short_rate(rate),
                short_rate(expected_rate),
                now.1
            );
            before = now;
        }
    };
    tokio::select! {
        () = interrupted() => Ok(()),
        () = print_progress => Ok(()),
    }
}

/// Verifies samples until the duration elapses or a signal arrives, then prints the report.
///
/// # Errors
///
/// Fails if the address cannot be bound or the first fetch of the target list fails.
pub async fn verify(options: StandaloneOptions) -> Result<StandaloneOutcome, StandaloneError> {
    let verifier_options = VerifierOptions {
        job: options.job.clone(),
        max_samples: MAX_SAMPLES_PER_SERIES,
        ..VerifierOptions::new(options.interval)
    };
    let verifier = Verifier::new(verifier_options);
    let started_ms = now_ms();
    let extra_routes = extra_routes(Arc::clone(&verifier), started_ms, options.interval);
    let bind_result = Receiver::listen(options.listen, verifier.clone(), extra_routes).await;
    let receiver =
        bind_result.map_err(|source| StandaloneError::Listen { address: options.listen, source })?;
    let mut expected = ExpectedTargets::default();
    if let Some(url) = &options.expect {
        expected.refresh(url, &verifier, options.interval).await?;
    }
    print_progress(
        &options,
        &format!("remote write: {}; report: http://{}/report", receiver.url(), receiver.address()),
    );
    let interrupted = tokio::select! {
        () = interrupted() => true,
        () = wait_for(options.length) => false,
        never = watch(&options, &verifier, &mut expected) => match never {},
    };
    let report = verifier.report(window(started_ms, options.interval, None), |_| None);
    print(&options, &report);
    Ok(StandaloneOutcome { interrupted, passed: has_no_violations(&report) })
}

async fn wait_for(length: Option<Duration>) {
    match length {
        Some(length) => tokio::time::sleep(length).await,
        None => std::future::pending().await,
    }
}

/// Prints progress and refreshes the target list. Never returns.
async fn watch(
    options: &StandaloneOptions,
    verifier: &Verifier,
    expected: &mut ExpectedTargets,
) -> std::convert::Infallible {
    let mut last_refresh = Instant::now();
    let mut before = verifier.totals().samples;
    loop {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        if let Some(url) = options.expect.as_ref().filter(|_| last_refresh.elapsed() >= REFRESH_INTERVAL) {
            last_refresh = Instant::now();
            if let Err(error) = expected.refresh(url, verifier, options.interval).await {
                print_progress(
                    options,
                    &format!("failed to refresh the target list; keeping the previous one: {error}"),
                );
            }
        }
        let totals = verifier.totals();
        let rate = (totals.samples - before) as f64 / PROGRESS_INTERVAL.as_secs_f64();
        before = totals.samples;
        print_progress(
            options,
            &format!(
                "{} targets, {} series, {} samples/s; across all series {} gaps, {} duplicates, {} \
                 rejected, {} false markers",
                verifier.targets_seen(),
                totals.series,
                short_rate(rate),
                totals.gaps,
                totals.duplicates,
                totals.disorders + totals.conflicts,
                totals.false_stale
            ),
        );
    }
}

/// Prints a progress line. In JSON mode it goes to standard error, so that standard output contains only the
/// report.
fn print_progress(options: &StandaloneOptions, line: &str) {
    if options.json { eprintln!("{line}") } else { println!("{line}") }
}

fn print(options: &StandaloneOptions, report: &Report) {
    if options.json {
        println!("{:#}", report_json(report));
        return;
    }
    let totals = &report.totals;
    println!(
        "\n{} slots of {} targets: {} gaps ({} never scraped, {} lost), {} duplicates, {} partial; {} \
         samples rejected, {} markers missing, {} false",
        report.expected,
        report.targets,
        report.gaps,
        report.never_scraped,
        report.lost,
        report.duplicates,
        report.partial,
        totals.disorders + totals.conflicts,
        report.missing_stale,
        totals.false_stale
    );
    println!("{}", if has_no_violations(report) { "PASSED" } else { "FAILED" });
}

fn has_no_violations(report: &Report) -> bool {
    let totals = &report.totals;
    let violations = [report.gaps, report.duplicates, report.partial, report.missing_stale];
    let rejected = [totals.disorders, totals.conflicts, totals.false_stale];
    report.expected > 0 && violations.iter().chain(&rejected).all(|count| *count == 0)
}

/// Serves `/report` for the whole run, `/report?last=5m` for its most recent part, and `/-/ready`.
fn extra_routes(verifier: Arc<Verifier>, started_ms: i64, interval: Duration) -> ExtraRoutes {
    Arc::new(move |path, query| match path {
        "/-/ready" => Some(json!("ready")),
        "/report" => {
            let last = query.split('&').find_map(|pair| pair.strip_prefix("last="));
            match last.map(crate::clock::parse_duration).transpose() {
                Ok(last) => Some(report_json(&verifier.report(window(started_ms, interval, last), |_| None))),
                Err(error) => Some(json!({ "error": format!("last: {error}") })),
            }
        }
        _ => None,
    })
}

fn report_json(report: &Report) -> Value {
    let mut page = report.to_json();
    page["passed"] = json!(has_no_violations(report));
    page
}

/// Returns the window to score: the whole run, or its `last` part. The window ends before now, because
/// batches wait for several seconds and samples in flight are not gaps.
fn window(started_ms: i64, interval: Duration, last: Option<Duration>) -> Window {
    const IN_FLIGHT_MARGIN: Duration = Duration::from_secs(10);
    let to_ms = now_ms() - millis(interval + IN_FLIGHT_MARGIN);
    let from_ms = last.map_or(started_ms, |last| (to_ms - millis(last)).max(started_ms));
    Window { from_ms, to_ms }
}

/// The expected targets.
#[derive(Default)]
struct ExpectedTargets(Vec<String>);

/// A group of targets in service discovery.
#[derive(Deserialize)]
struct TargetGroup {
    targets: Vec<String>,
    #[serde(default)]
    labels: std::collections::HashMap<String, String>,
}

impl ExpectedTargets {
    /// Refreshes the list. New targets are expected after a grace period, and removed targets are retired.
    async fn refresh(
        &mut self,
        url: &str,
        verifier: &Verifier,
        interval: Duration,
    ) -> Result<(), FetchError> {
        let groups: Vec<TargetGroup> = Client::new(FETCH_TIMEOUT).get_json(url).await?;
        let mut listed: Vec<String> = Vec::new();
        for group in groups {
            match group.labels.get("instance") {
                Some(instance) => listed.push(instance.clone()),
                None => listed.extend(group.targets),
            }
        }
        listed.sort_unstable();
        let now = now_ms();
        // The default discovery refresh interval of a cluster is one minute.
        let from = now + millis(Duration::from_secs(60) + 2 * interval);
        verifier.expect(listed.iter().filter(|target| self.0.binary_search(target).is_err()).cloned(), from);
        self.0
            .iter()
            .filter(|target| listed.binary_search(target).is_err())
            .for_each(|target| verifier.retire(target, now));
        self.0 = listed;
        Ok(())
    }
}
