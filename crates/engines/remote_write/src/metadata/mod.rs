//! Sends metric metadata periodically for remote write 1.0, whose series cannot carry it.
//!
//! As in Prometheus, all known metadata is sent every interval in sequential requests of bounded size. Each
//! is retried until the receiver accepts or rejects it. In 2.0 each series carries its metadata, so this
//! module sends nothing. With tenant routing, each tenant receives the metadata of its own series.

mod families;

use std::sync::Arc;

use bytes::Bytes;
use delivery::Outcome;
use futures_util::future::join_all;
use http::HeaderMap;
use model::Metadata;
use pacing::{Backoff, Jitter};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};

pub(crate) use families::FamilyTracker;

use crate::config::MetadataConfig;
use crate::encode::{Message, Scratch, Tally, metadata_request};
use crate::negotiation::Compression;
use crate::reports::AfterFailure;
use crate::send;
use crate::sender::Sender;

/// Sends all known metadata every interval. Never returns.
pub(crate) async fn run(sender: Arc<Sender>, config: MetadataConfig) {
    let mut ticks = interval_at(Instant::now() + config.interval, config.interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let Some(router) = &sender.router else {
            send_all(&sender, sender.families.clone(), None, config.max_per_send).await;
            continue;
        };
        let mut sends = Vec::new();
        for (tenant, families) in router.families() {
            sends.push(send_all(&sender, families, Some(tenant), config.max_per_send));
        }
        // A failing tenant must not hold up the next round, which sends its metadata again.
        let _completed = timeout(config.interval.max(sender.config.remote_timeout), join_all(sends)).await;
    }
}

/// Sends all known metadata of one tenant.
async fn send_all(
    sender: &Sender,
    tracker: Arc<FamilyTracker>,
    tenant: Option<Arc<str>>,
    max_per_send: usize,
) {
    let (families, dropped) = tracker.collect();
    sender.reporter.metrics.metadata_dropped.inc_by(dropped as u64);
    // Parts are sent in order, and a part that is too large is halved.
    let mut parts: Vec<&[Arc<Metadata>]> = families.chunks(max_per_send).rev().collect();
    while let Some(part) = parts.pop() {
        if !send(sender, part, tenant.as_deref()).await {
            let (first, second) = part.split_at(part.len() / 2);
            parts.extend([second, first]);
        }
    }
}

/// Sends one request, with retries. Returns false if it is too large and can be split.
async fn send(sender: &Sender, families: &[Arc<Metadata>], tenant: Option<&str>) -> bool {
    let Sender { config, reporter, negotiation, .. } = sender;
    let metrics = &reporter.metrics;
    let mut backoff = Backoff::new(config.queue.min_backoff, config.queue.max_backoff, Jitter::Equal);
    let mut attempts = 0_u32;

    loop {
        let (encoding, _) = negotiation.current(Instant::now());
        if encoding.message != Message::V1 {
            return true; // the series carry the metadata now
        }

        let body = body(families, encoding.compression);
        let mut headers = sender.headers(encoding, tenant);
        if attempts > 0 {
            headers.insert(send::RETRY_ATTEMPT, attempts.into());
        }

        let result = attempt(sender, headers, &body).await;
        let response = sender.classify(&result, Tally::default(), encoding);
        match response.outcome {
            Outcome::Accepted => {
                metrics.metadata.inc_by(families.len() as u64);
                metrics.metadata_bytes.inc_by(body.len() as u64);
                return true;
            }
            Outcome::Failed if response.status != 429 || config.queue.retry_on_http_429 => {
                attempts = attempts.saturating_add(1);
                metrics.metadata_retried.inc_by(families.len() as u64);
                reporter.report_metadata_failure(&response.error().message, AfterFailure::Retry);
                sleep(backoff.requested_or_next_delay(response.retry_after)).await;
            }
            Outcome::Renegotiated => {}
            Outcome::TooLarge if families.len() > 1 => return false,
            _ => return record_failure(sender, families, &response.error().message),
        }
    }
}

/// Counts and logs a dropped request.
fn record_failure(sender: &Sender, families: &[Arc<Metadata>], message: &str) -> bool {
    sender.reporter.metrics.metadata_failed.inc_by(families.len() as u64);
    sender.reporter.report_metadata_failure(message, AfterFailure::Drop);
    true
}

async fn attempt(
    sender: &Sender,
    headers: HeaderMap,
    body: &Bytes,
) -> Result<send::Response, send::PostError> {
    let result = timeout(sender.config.remote_timeout, sender.post(headers, body.clone())).await;
    result.unwrap_or_else(|_| Err(send::PostError("metadata request timed out".into())))
}

fn body(families: &[Arc<Metadata>], compression: Compression) -> Bytes {
    let mut scratch = Scratch::default(); // used too rarely to keep
    let body = metadata_request(families, &mut scratch);
    match compression {
        Compression::Snappy => body,
        Compression::Zstd => scratch.to_zstd(&body).unwrap_or(body),
    }
}
