//! Keeps a set of objects in sync with the API server across failures. The published set is always complete:
//! the old set remains until a new one has been read.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::api::Api;
use crate::event::Event;
use crate::lines::{End, Lines};
use crate::objects::{All, Found, Kept, Kind};
use crate::pauses::Pauses;
use crate::refusal::Refusal;
use crate::watches::{Published, Query};

/// The range of watch durations in seconds. It is randomized, so that the nodes of a cluster do not reconnect
/// simultaneously.
const LASTS: std::ops::Range<u64> = 300..600;
/// The grace period after a watch's timeout. A watch that the server has not ended by then is dead.
const LATE: Duration = Duration::from_secs(30);
/// A watch that lasted this long is restarted without backoff.
const USEFUL: Duration = Duration::from_secs(5);
/// The set is relisted after this many consecutive watches without events.
const MAX_SILENT: u32 = 3;

pub(crate) struct Reflector {
    api: Arc<Api>,
    kind: Kind,
    query: Query,
    published: Arc<watch::Sender<Published>>,
    /// The last seen resource version, or `None` if the set must be relisted.
    version: Option<Box<str>>,
    /// The number of consecutive watches without events.
    silent: u32,
    /// Whether a streaming list ended before the initial set was complete.
    in_pages: bool,
}

impl Reflector {
    pub fn new(api: Arc<Api>, kind: Kind, query: Query, published: Arc<watch::Sender<Published>>) -> Self {
        Self { api, kind, query, published, version: None, silent: 0, in_pages: false }
    }

    /// Runs forever.
    pub async fn run(mut self) {
        let mut pauses = Pauses::default();
        loop {
            let began = Instant::now();
            let pause = match self.attempt().await {
                Ok(()) if began.elapsed() >= USEFUL => {
                    pauses = Pauses::default();
                    continue;
                }
                Ok(()) => pauses.next(began.elapsed()),
                Err(refusal) => {
                    let pause = pauses.after(&refusal, began.elapsed());
                    self.refused(refusal);
                    pause
                }
            };
            tokio::time::sleep(pause).await;
        }
    }

    /// Lists the set if necessary, then processes changes until the watch ends.
    async fn attempt(&mut self) -> Result<(), Refusal> {
        if self.version.is_none() && (self.in_pages || self.api.lists_in_pages()) {
            self.list().await?;
        }
        let goes_on = self.version.is_some();
        match self.watch().await {
            Err(refusal) if !goes_on && self.version.is_none() && self.may_list_after(&refusal) => {
                let resource = self.kind.resource.plural;
                tracing::debug!(resource, error = %refusal, "streaming list failed; using a list request");
                self.list().await?;
                // Only now, because an invalid selector is rejected with the same status.
                if matches!(refusal.status, Some(400 | 422)) {
                    self.api.lists_in_pages.store(true, Ordering::Relaxed);
                }
                self.watch().await
            }
            Err(refusal) if goes_on && refusal.is_gone() => {
                self.version = None;
                Ok(())
            }
            ended => ended,
        }
    }

    /// Whether a list request may succeed although the streaming list (KEP 3157) failed. Streaming depends on
    /// the server's version, its feature gates, its etcd and any proxy, and each of them fails in a different
    /// way. Like client-go, the reflector therefore falls back after almost any error.
    fn may_list_after(&self, refusal: &Refusal) -> bool {
        match refusal.status {
            // A list request would be rejected too, or would add load to an overloaded server.
            Some(401 | 403 | 404 | 429) => false,
            Some(_) => true,
            // The stream started and ended early, or else the server is unreachable.
            None => self.in_pages,
        }
    }

    async fn watch(&mut self) -> Result<(), Refusal> {
        let lasts = rand::random_range(LASTS);
        let seconds = lasts.to_string();
        let mut parameters =
            vec![("watch", "1"), ("allowWatchBookmarks", "true"), ("timeoutSeconds", &seconds)];
        match &self.version {
            Some(version) => parameters.push(("resourceVersion", version)),
            None => {
                parameters.extend([("sendInitialEvents", "true"), ("resourceVersionMatch", "NotOlderThan")])
            }
        }
        let response =
            self.query.ask(&self.api, self.kind.resource, parameters, "PartialObjectMetadata").await?;
        let lasts = Duration::from_secs(lasts);
        let lines = Lines::new(response.into_body(), lasts + LATE);
        if self.version.is_some() {
            self.well();
            return self.follow(lines, lasts).await;
        }
        let followed = self.follow(lines, lasts).await;
        if self.version.is_none() {
            // A proxy ended the stream, or the server does not support it. A retry would fail too, so use a
            // list request, as client-go does.
            self.in_pages = true;
            followed?;
            return Err(Refusal::new("the watch ended before the initial list was complete"));
        }
        followed
    }

    /// Processes the events of a watch until it ends.
    async fn follow(&mut self, mut lines: Lines, lasts: Duration) -> Result<(), Refusal> {
        // Collects the initial set until it is complete.
        let mut begun = self.version.is_none().then(All::new);
        let began = Instant::now();
        let mut has_told = false;
        let refusal = loop {
            match lines.next().await {
                Ok(line) => {
                    has_told = true;
                    if let Err(refusal) = self.take(&line, &mut begun) {
                        break refusal;
                    }
                }
                Err(End::TooLong) => {
                    break Refusal::new("a watch event exceeds the maximum object size");
                }
                Err(end) => {
                    let is_over = u32::from(matches!(end, End::Over));
                    self.silent = if has_told { 0 } else { self.silent + is_over };
                    // An active server sends bookmarks at least every minute. On an idle one, a relist is
                    // cheap.
                    if !has_told && (began.elapsed() >= lasts / 2 || self.silent >= MAX_SILENT) {
                        self.version = None;
                    }
                    return Ok(());
                }
            }
        };
        // Resuming from this version would fail again, so relist, unless the server is already throttling
        // requests.
        if refusal.status != Some(429) {
            self.version = None;
        }
        Err(refusal)
    }

    fn take(&mut self, line: &[u8], begun: &mut Option<All>) -> Result<(), Refusal> {
        match Event::read(line, self.kind.read)? {
            Event::Put(Found { key, version, object }) => {
                match begun {
                    Some(objects) => {
                        let object = self.known_or(&key, object);
                        objects.insert(key, object);
                    }
                    None => self.put(key, object),
                }
                self.seen(version, begun);
            }
            Event::Gone(meta) => {
                match begun {
                    Some(objects) => drop(objects.remove(&meta.key())),
                    None => self.remove(&meta.key()),
                }
                self.seen(meta.version.0, begun);
            }
            Event::Bookmark(meta) => {
                if let Some(objects) = begun.take() {
                    if meta.annotations.get("k8s.io/initial-events-end") != Some("true") {
                        return Err(Refusal::new(
                            "the API server did not mark the end of the initial events",
                        ));
                    }
                    self.publish(objects);
                }
                self.seen(meta.version.0, begun);
            }
            Event::Unreadable => {}
        }
        Ok(())
    }

    /// Records the resource version, unless the initial set is still incomplete.
    fn seen(&mut self, version: Box<str>, begun: &Option<All>) {
        if begun.is_none() && !version.is_empty() {
            self.version = Some(version);
        }
    }

    /// Reads the set page by page.
    async fn list(&mut self) -> Result<(), Refusal> {
        let mut objects = All::new();
        let mut next = String::new();
        loop {
            let page = self.query.page_of(&self.api, self.kind.resource, &next, self.kind.read).await?;
            for Found { key, object, .. } in page.objects {
                let object = self.known_or(&key, object);
                objects.insert(key, object);
            }
            next = page.next;
            if next.is_empty() {
                self.publish(objects);
                self.version = Some(page.version);
                return Ok(());
            }
        }
    }

    /// Reuses the known object if it is unchanged, so that the old and new sets share memory.
    fn known_or(&self, key: &str, object: Kept) -> Kept {
        let published = self.published.borrow();
        let known = published.objects.get(key).filter(|known| (self.kind.is_same)(known, &object));
        known.cloned().unwrap_or(object)
    }

    /// Replaces the set.
    fn publish(&self, objects: All) {
        self.published.send_modify(|published| {
            let before = std::mem::take(&mut published.objects);
            for (key, object) in &objects {
                match before.get(key) {
                    None => published.events.added += 1,
                    Some(known) if !Arc::ptr_eq(known, object) => published.events.updated += 1,
                    Some(_) => {}
                }
            }
            published.events.deleted +=
                before.keys().filter(|key| !objects.contains_key(*key)).count() as u64;
            published.objects = Arc::new(objects);
            published.is_complete = true;
            published.trouble = None;
        });
    }

    /// Inserts an object. An unchanged object triggers no notification.
    fn put(&self, key: Box<str>, object: Kept) {
        self.published.send_if_modified(|published| {
            match published.objects.get(&key) {
                None => published.events.added += 1,
                Some(known) => {
                    published.events.updated += 1;
                    if (self.kind.is_same)(known, &object) {
                        return false;
                    }
                }
            }
            Arc::make_mut(&mut published.objects).insert(key, object);
            true
        });
    }

    fn remove(&self, key: &str) {
        self.published.send_if_modified(|published| {
            let is_known = published.objects.contains_key(key);
            if is_known {
                published.events.deleted += 1;
                Arc::make_mut(&mut published.objects).remove(key);
            }
            is_known
        });
    }

    fn refused(&self, refusal: Refusal) {
        tracing::debug!(resource = self.kind.resource.plural, error = %refusal, "Kubernetes watch failed");
        self.published.send_modify(|published| {
            published.failures += 1;
            let since = published.trouble.take().map_or_else(Instant::now, |(since, _)| since);
            published.trouble = Some((since, refusal));
        });
    }

    fn well(&self) {
        self.published.send_if_modified(|published| published.trouble.take().is_some());
    }
}
