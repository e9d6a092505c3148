//! Streams live updates to open pages. No work is done without viewers.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt as _;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{Asked, frame, graph, html, missing, page};
use crate::{Api, on_data};

/// The maximum number of open streams. Browsers retry automatically.
const MAX_VIEWERS: usize = 50;
static VIEWERS: Semaphore = Semaphore::const_new(MAX_VIEWERS);
/// The minimum update interval. Slow pages update less often, so that all viewers together use at most one
/// `SHARE`th of the time.
const PAUSE: Duration = Duration::from_secs(1);
const SHARE: u32 = 20;
/// The maximum update interval.
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// The timeout for peer requests during an update.
const PATIENCE: Duration = Duration::from_secs(1);
/// The heartbeat interval. The script treats three intervals of silence as a lost connection.
const BEAT: Duration = Duration::from_secs(4);

/// Sends heartbeats as events, because scripts cannot see the usual keep-alive comments.
pub(super) fn beat() -> KeepAlive {
    KeepAlive::new().interval(BEAT).event(Event::default().event("beat").data("."))
}

struct Viewer {
    api: Api,
    base: Arc<str>,
    asked: Asked,
    /// Each region as it was sent last.
    seen: HashMap<&'static str, String>,
    /// The graph's figures as they were sent last.
    rates: String,
    pause: Duration,
    _permit: SemaphorePermit<'static>,
}

/// Sends the regions of a page whenever they have changed.
pub(super) fn stream(api: Api, base: Arc<str>, asked: Asked) -> Response {
    let Ok(permit) = VIEWERS.try_acquire() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "Too many pages are open.\n").into_response();
    };
    let viewer = Viewer {
        api,
        base,
        asked,
        seen: HashMap::new(),
        rates: String::new(),
        // Update immediately: the page may predate a suspend, or lack late peer responses.
        pause: Duration::ZERO,
        _permit: permit,
    };
    let events = futures_util::stream::unfold(viewer, async |mut viewer| {
        tokio::time::sleep(viewer.pause).await;
        Some((viewer.changes().await?, viewer))
    });
    let events =
        events.flat_map(|events| futures_util::stream::iter(events.into_iter().map(Ok::<_, Infallible>)));
    Sse::new(events).keep_alive(beat()).into_response()
}

impl Viewer {
    /// Returns events for the changed regions, or `None` to end the stream.
    async fn changes(&mut self) -> Option<Vec<Event>> {
        if self.api.phase.is_leaving() {
            return None;
        }
        let begun = Instant::now();
        let (api, base, asked) = (self.api.clone(), self.base.clone(), self.asked.clone());
        let regions = async move {
            let page = page(&api, &asked, PATIENCE).await.unwrap_or_else(missing);
            let rates = (asked.path == "/graph").then(|| graph::figures(&api));
            (html::regions(&page, &frame(&api, &base, &asked.path, String::new())), rates)
        };
        let (regions, rates) = on_data(&self.api.data, regions).await?;
        let viewers = (MAX_VIEWERS - VIEWERS.available_permits()) as u32;
        self.pause = (begun.elapsed() * SHARE * viewers).clamp(PAUSE, MAX_PAUSE);
        let mut events = Vec::new();
        for (id, html) in regions {
            if self.seen.get(id) != Some(&html) {
                events.push(Event::default().event("region").data(&html));
                self.seen.insert(id, html);
            }
        }
        if let Some(rates) = rates.filter(|rates| *rates != self.rates) {
            events.push(Event::default().event("rate").data(&rates));
            self.rates = rates;
        }
        Some(events)
    }
}
