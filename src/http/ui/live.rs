//! What changes on a page while somebody looks at it. Nobody looks, nothing is done.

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
use crate::http::{Api, on_data};

/// Pages that are looked at; browsers try again by themselves.
const MAX_VIEWERS: usize = 50;
static VIEWERS: Semaphore = Semaphore::const_new(MAX_VIEWERS);
/// How often a page is renewed. One that takes long to make is renewed less often: all viewers together may
/// cost this part of the time.
const PAUSE: Duration = Duration::from_secs(1);
const SHARE: u32 = 20;
/// But at least so often, however long other nodes take.
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// How long these may take here.
const PATIENCE: Duration = Duration::from_secs(1);
/// A stream is never silent for longer: the script takes three times that for a lost connection.
const BEAT: Duration = Duration::from_secs(4);

/// Tells a page that all is as it shows it. Scripts don't see the comments that usually keep a stream alive.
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
        // The page may be from before a sleep, or lack late answers.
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
    /// The regions that are not as they were; none if there will be no more.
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
