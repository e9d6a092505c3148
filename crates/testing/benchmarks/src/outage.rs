//! Measures an agent's memory and disk usage during a receiver outage, and its recovery time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use loadtest::receiver::{FaultDuration, InjectedFailure, Receiver, Sink};
use loadtest::stats::dir_size;
use loadtest::targets::Targets;
use serde::Serialize;

use super::agent::Agent;
use super::compare::{
    CompareError, CompareOptions, READY_TIMEOUT, REPORT_SAMPLES, STOP_TIMEOUT, start, stats, system_error,
};

/// The poll interval while waiting for delivery to complete.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The results of an outage.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct OutageMeasurement {
    /// How long the receiver returned 503, in seconds.
    pub outage_seconds: f64,
    /// Samples that were scraped meanwhile.
    pub samples: u64,
    /// Resident memory at its beginning.
    pub rss_before_bytes: u64,
    /// Resident memory at its end.
    pub rss_after_bytes: u64,
    /// Bytes of the agent's files at its end.
    pub disk_bytes: u64,
    /// Disk bytes per sample.
    pub disk_bytes_per_sample: f64,
    /// Seconds from the end of the outage until the backlog was delivered.
    pub recovery_seconds: f64,
    /// CPU time during the outage, in seconds.
    pub outage_cpu_seconds: f64,
    /// CPU time during the recovery, in seconds.
    pub recovery_cpu_seconds: f64,
    /// Samples that were scraped but not delivered when the agent exited, including scrapes aborted by the
    /// shutdown. Staleness markers count as delivered samples, so churn lowers this number.
    pub missing: i64,
}

/// Warms up an agent, fails its receiver for `outage` and waits until the agent catches up. `options.measure`
/// is ignored.
///
/// # Errors
///
/// Fails like [`super::measure_scraping`], or if the agent does not catch up within a minute plus ten times
/// the outage.
pub async fn measure_outage(
    agent: &Agent,
    options: &CompareOptions,
    outage: Duration,
    progress: fn(&str),
) -> Result<OutageMeasurement, CompareError> {
    let targets = Targets::start(options.targets.clone()).await?;
    let dir = tempfile::tempdir()
        .map_err(|source| system_error("failed to create a temporary directory", source))?;
    let receiver = Receiver::start(Arc::new(Sink))
        .await
        .map_err(|source| system_error("failed to start the sink", source))?;
    let process = start(agent, dir.path().to_owned(), targets.sd_url(), &receiver, options).await?;
    progress(&format!("ready, warming up for {:?}", options.warmup));
    tokio::time::sleep(options.warmup).await;
    let per_scrape: Vec<u64> =
        (0..targets.len()).map(|t| targets.series(t) as u64 + REPORT_SAMPLES).collect();
    let scraped = || {
        per_scrape.iter().enumerate().map(|(target, samples)| targets.served(target) * samples).sum::<u64>()
    };
    let before = stats(&process)?;
    let scraped_before = scraped();
    progress(&format!("the receiver fails for {outage:?}"));
    receiver.faults().fail(InjectedFailure { status: 503, retry_after: None }, FaultDuration::UntilHealed);
    tokio::time::sleep(outage).await;
    let after = stats(&process)?;
    let samples = scraped() - scraped_before;
    let disk_bytes = dir_size(dir.path());
    progress("the receiver has recovered");
    receiver.faults().heal();
    let recovery_start = Instant::now();
    // Allow one second of samples to be in flight.
    let in_flight = (per_scrape.iter().sum::<u64>() as f64 / options.interval.as_secs_f64()) as u64;
    while receiver.received().samples + in_flight < scraped() {
        if recovery_start.elapsed() > READY_TIMEOUT + 10 * outage {
            let backlog_error = std::io::Error::other(format!(
                "{} samples are missing",
                scraped() - receiver.received().samples
            ));
            return Err(system_error("the agent did not catch up", backlog_error));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let recovery_seconds = recovery_start.elapsed().as_secs_f64();
    let recovered = stats(&process)?;
    process.stop(STOP_TIMEOUT).await?;
    Ok(OutageMeasurement {
        outage_seconds: outage.as_secs_f64(),
        samples,
        rss_before_bytes: before.rss_bytes,
        rss_after_bytes: after.rss_bytes,
        disk_bytes,
        disk_bytes_per_sample: disk_bytes as f64 / samples.max(1) as f64,
        recovery_seconds,
        outage_cpu_seconds: after.cpu_seconds - before.cpu_seconds,
        recovery_cpu_seconds: recovered.cpu_seconds - after.cpu_seconds,
        missing: scraped() as i64 - receiver.received().samples as i64,
    })
}
