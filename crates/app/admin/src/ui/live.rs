//! Streams the renders of an open page, which its script merges. No work is done without viewers.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use node_state::blocking::run_on_data_runtime;
use tokio::sync::{Semaphore, SemaphorePermit};
use xxhash_rust::xxh3::xxh3_64;

use super::{PageRequest, findings, frame, page};
use crate::Api;

/// The maximum number of open streams. Browsers retry automatically.
const MAX_VIEWERS: usize = 50;
static VIEWERS: Semaphore = Semaphore::const_new(MAX_VIEWERS);
/// The minimum update interval. Slow pages update less often, so that all viewers together use at most one
/// `TIME_BUDGET_DIVISOR`th of the time.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const TIME_BUDGET_DIVISOR: u32 = 20;
/// The maximum update interval.
const MAX_INTERVAL: Duration = Duration::from_secs(10);
/// The update interval of [a costly page](PageRequest::is_costly) while [`NodeState`] stays the same.
const COSTLY_INTERVAL: Duration = Duration::from_secs(30);
/// The timeout for peer requests during an update.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// The heartbeat interval. The script treats three intervals of silence as a lost connection.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(4);

/// Sends heartbeats as events, because scripts cannot see the usual keep-alive comments.
pub(super) fn heartbeat() -> KeepAlive {
    KeepAlive::new().interval(HEARTBEAT_INTERVAL).event(Event::default().event("beat").data("."))
}

/// What is cheap to read, and likely to change any page.
#[derive(Clone, Copy, PartialEq)]
struct NodeState {
    loads: u64,
    nodes: usize,
    problem_counts: (usize, usize),
}

impl NodeState {
    fn read(api: &Api) -> Self {
        let loads = api.controller.loads().borrow().attempts;
        let nodes = api.cluster.as_ref().map_or(1, |cluster| cluster.peers().len());

        Self { loads, nodes, problem_counts: findings::local_counts(api) }
    }
}

struct Viewer {
    api: Api,
    request: PageRequest,
    /// The hash of the last render that was sent.
    last_sent: u64,
    /// When a costly page was last rendered, and the state at that time.
    last_costly: Option<(Instant, NodeState)>,
    interval: Duration,
    _permit: SemaphorePermit<'static>,
}

/// Sends a page whenever it has changed.
pub(super) fn stream(api: Api, request: PageRequest) -> Response {
    let Ok(permit) = VIEWERS.try_acquire() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "Too many pages are open.\n").into_response();
    };

    // Update immediately: the page may predate a suspend, or lack late peer responses.
    let interval = Duration::ZERO;
    let viewer = Viewer { api, request, last_sent: 0, last_costly: None, interval, _permit: permit };

    let events = futures_util::stream::unfold(viewer, async |mut viewer| {
        loop {
            tokio::time::sleep(viewer.interval).await;
            if viewer.api.phase.is_leaving() {
                return None;
            }

            let data = viewer.api.data_runtime.clone();
            let event;
            (event, viewer) = run_on_data_runtime(&data, async { (viewer.update().await, viewer) }).await?;
            if let Some(event) = event {
                return Some((Ok::<_, Infallible>(event), viewer));
            }
        }
    });
    Sse::new(events).keep_alive(heartbeat()).into_response()
}

impl Viewer {
    /// Returns the page if it has changed, and sets the next interval.
    async fn update(&mut self) -> Option<Event> {
        let started = Instant::now();
        let html = if self.is_due(started) {
            let (_, page) = page(&self.api, &self.request, PEER_TIMEOUT).await;
            Some(frame::render(&self.api, &self.request, &page))
        } else {
            None
        };

        let viewers = (MAX_VIEWERS - VIEWERS.available_permits()) as u32;
        self.interval = (started.elapsed() * TIME_BUDGET_DIVISOR * viewers).clamp(MIN_INTERVAL, MAX_INTERVAL);

        let html = html?;
        let hash = xxh3_64(html.as_bytes());
        (std::mem::replace(&mut self.last_sent, hash) != hash)
            .then(|| Event::default().event("page").data(html))
    }

    fn is_due(&mut self, now: Instant) -> bool {
        if !self.request.is_costly() {
            return true;
        }

        // The viewer has just loaded the page.
        let state = NodeState::read(&self.api);
        let (rendered_at, previous) = *self.last_costly.get_or_insert((now, state));

        let is_due = state != previous || now - rendered_at >= COSTLY_INTERVAL;
        if is_due {
            self.last_costly = Some((now, state));
        }
        is_due
    }
}
