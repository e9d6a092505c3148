//! The scrape loop for one profile of a target. It runs at the target's cluster-wide slots.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use cluster::slots::SlotNumber;
use component::{ClassifiedError, ErrorKind, Fanout};
use http::{Request, Response};
use model::profiles::{Profile, Profiles};
use net::{Client, ResponseBody, read_body};
use parking_lot::Mutex;
use prometheus::IntCounter;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::delta::{DeltaState, check};
use super::ownership::Schedule;
use super::spec::ScrapeSpec;
use crate::now;

/// The maximum size of a response body. Profiles of large programs have a few megabytes.
const MAX_BYTES: usize = 64 << 20;
/// The number of response bytes that an error message quotes.
const MAX_EXCERPT_BYTES: usize = 200;

/// The state that all scrape loops of a component share.
pub(super) struct ScrapeContext {
    pub client: ArcSwap<Client>,
    pub next: ArcSwap<Fanout<Profiles>>,
    /// Profiles that were dropped because every queue was full.
    pub dropped: IntCounter,
}

/// The result of the last scrape.
#[derive(Clone, Debug, Default)]
pub(super) struct Status {
    /// The error, or empty on success.
    pub error: ClassifiedError,
    /// The start time in milliseconds since the epoch, or 0 before the first scrape.
    pub started_at: i64,
    pub duration: Duration,
}

/// A running scrape loop. Dropping it aborts the loop immediately.
pub(super) struct ScrapeLoop {
    pub spec: Arc<ScrapeSpec>,
    pub status: Arc<Mutex<Status>>,
    delta_state: Arc<Mutex<DeltaState>>,
    stop_tx: watch::Sender<bool>,
    task: Option<JoinHandle<()>>,
}

impl Drop for ScrapeLoop {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

impl ScrapeLoop {
    /// Starts scraping at `first_slot`, or at the next slot. `delta_state` holds the previous totals.
    pub fn start(
        spec: Arc<ScrapeSpec>,
        shared: Arc<ScrapeContext>,
        schedule: Schedule,
        first_slot: Option<SlotNumber>,
        delta_state: Arc<Mutex<DeltaState>>,
    ) -> Self {
        let (stop_tx, mut stop_rx) = watch::channel(false);
        let status = Arc::default();
        let scraper = Scraper {
            spec: spec.clone(),
            shared,
            delta_state: delta_state.clone(),
            status: Arc::clone(&status),
        };
        let task = component::spawn(async move {
            let Schedule { lease, slots, clock } = schedule;
            let mut slot = first_slot.unwrap_or_else(|| slots.next_after(clock.now().wall_ms));
            while !*stop_rx.borrow() {
                let wait = slots.instant(slot).saturating_sub(clock.now().wall_ms);
                tokio::select! {
                    () = sleep(Duration::from_millis(wait)) => {}
                    _ = stop_rx.changed() => break,
                }
                if lease.begin_shared(slot) {
                    scraper.scrape().await;
                }
                slot = slots.following(slot, clock.now().wall_ms);
            }
        });
        Self { spec, status, delta_state, stop_tx, task: Some(task) }
    }

    /// Returns the cumulative state, for a loop that replaces this one.
    pub fn delta_state(&self) -> Arc<Mutex<DeltaState>> {
        self.delta_state.clone()
    }

    /// Stops the loop. A scrape in progress completes.
    pub fn finish(mut self) -> Option<JoinHandle<()>> {
        self.stop_tx.send_replace(true);
        self.task.take()
    }

    /// Like [`Self::finish`], but for cumulative profiles it waits for the running scrape and returns the
    /// delta state that the next owner continues from.
    pub async fn finish_for_handover(self) -> Option<(u64, Vec<u8>)> {
        let (id, delta_state, is_cumulative) =
            (self.spec.id, self.delta_state(), !self.spec.kind.cumulative_types.is_empty());
        let task = self.finish().filter(|_| is_cumulative)?;
        task.await.ok()?;
        let delta_state = delta_state.lock().to_bytes();
        Some((id, delta_state))
    }
}

struct Scraper {
    spec: Arc<ScrapeSpec>,
    shared: Arc<ScrapeContext>,
    delta_state: Arc<Mutex<DeltaState>>,
    status: Arc<Mutex<Status>>,
}

impl Scraper {
    async fn scrape(&self) {
        let (started_at, start) = (now(), Instant::now());
        let fetched = timeout(self.spec.timeout, self.fetch()).await;
        let fetched = fetched.unwrap_or_else(|_| {
            Err(ErrorKind::Timeout.error(format!("no response within {:?}", self.spec.timeout)))
        });
        let sent = match fetched {
            Ok(body) => self.send(started_at, body).await,
            Err(error) => Err(error),
        };
        let error = sent.err().unwrap_or_default();
        *self.status.lock() = Status { error, started_at, duration: start.elapsed() };
    }

    async fn fetch(&self) -> Result<Bytes, ClassifiedError> {
        let request = Request::get(self.spec.url.clone()).body(Bytes::new().into());
        let request = request.map_err(|error| error.to_string())?;
        let client = self.shared.client.load_full();
        let response: Response<ResponseBody> = client.send(request).await.map_err(net::classified)?;
        let status = response.status();
        let body = read_body(response, MAX_BYTES).await.map_err(net::classified)?;
        if !status.is_success() {
            let text = String::from_utf8_lossy(&body[..body.len().min(MAX_EXCERPT_BYTES)]);
            return Err(
                ErrorKind::of_status(status.as_u16()).error(format!("status {status}: {}", text.trim()))
            );
        }
        check(&body)?;
        Ok(body)
    }

    async fn send(&self, time: i64, body: Bytes) -> Result<(), ClassifiedError> {
        let cumulative_types = self.spec.kind.cumulative_types;
        let body = if cumulative_types.is_empty() {
            body
        } else {
            let state = self.delta_state.clone();
            let delta =
                attribution::spawn_blocking(move || state.lock().compute_delta(&body, cumulative_types));
            let Some(delta) = delta.await.map_err(|error| error.to_string())?? else { return Ok(()) };
            delta
        };
        let profile = Profile { time, labels: self.spec.labels.clone(), body, ..Profile::default() };
        let sent = self.shared.next.load().send(profile).inspect_err(|_| self.shared.dropped.inc());
        sent.map_err(|capacity| format!("the profile was dropped: {capacity}").into())
    }
}
