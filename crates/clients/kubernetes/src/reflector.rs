//! Keeps a set of objects in sync with the API server across failures. The published set is always complete:
//! the old set remains until a new one has been read.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::api::Api;
use crate::backoff::WatchRetry;
use crate::error::RequestError;
use crate::event::Event;
use crate::lines::{Lines, StreamEnd};
use crate::objects::{ErasedObject, Kind, ObjectMap, ParsedObject};
use crate::watches::{Query, WatchState};

/// The range of watch durations in seconds. It is randomized, so that the nodes of a cluster do not reconnect
/// simultaneously.
const WATCH_SECONDS: std::ops::Range<u64> = 300..600;
/// The grace period after a watch's timeout. A watch that the server has not ended by then is dead.
const WATCH_GRACE: Duration = Duration::from_secs(30);
/// A watch that lasted this long is restarted without backoff.
const MIN_HEALTHY_DURATION: Duration = Duration::from_secs(5);
/// The set is relisted after this many consecutive watches without events.
const MAX_EMPTY_WATCHES: u32 = 3;
/// The memory of what components derive from an object, such as its targets.
const DERIVED_BYTES: usize = 2048;

pub(crate) struct Reflector {
    api: Arc<Api>,
    kind: Kind,
    query: Query,
    published: Arc<watch::Sender<WatchState>>,
    /// The last seen resource version, or `None` if the set must be relisted.
    version: Option<Box<str>>,
    /// The number of consecutive watches without events.
    empty_watches: u32,
    /// Whether a streaming list ended before the initial set was complete.
    use_pagination: bool,
}

impl Reflector {
    pub fn new(api: Arc<Api>, kind: Kind, query: Query, published: Arc<watch::Sender<WatchState>>) -> Self {
        Self { api, kind, query, published, version: None, empty_watches: 0, use_pagination: false }
    }

    /// Runs forever.
    pub async fn run(mut self) {
        let mut retry = WatchRetry::new();
        loop {
            let started = Instant::now();
            let delay = match self.attempt().await {
                Ok(()) if started.elapsed() >= MIN_HEALTHY_DURATION => {
                    retry = WatchRetry::new();
                    continue;
                }
                Ok(()) => retry.next(started.elapsed()),
                Err(error) => {
                    let delay = retry.after_error(&error, started.elapsed());
                    self.record_failure(error);
                    delay
                }
            };
            tokio::time::sleep(delay).await;
        }
    }

    /// Lists the set if necessary, then processes changes until the watch ends.
    async fn attempt(&mut self) -> Result<(), RequestError> {
        if self.version.is_none() && (self.use_pagination || self.api.uses_paginated_lists()) {
            self.list().await?;
        }
        let is_resuming = self.version.is_some();
        match self.watch().await {
            Err(error) if !is_resuming && self.version.is_none() && self.should_fall_back_to_list(&error) => {
                let resource = self.kind.resource.plural;
                tracing::debug!(resource, error = %error, "streaming list failed; using a list request");
                self.list().await?;
                // Set only after a successful list, because an invalid selector gets the same status.
                if matches!(error.status, Some(400 | 422)) {
                    self.api.uses_paginated_lists.store(true, Ordering::Relaxed);
                }
                self.watch().await
            }
            Err(error) if is_resuming && error.is_gone() => {
                self.version = None;
                Ok(())
            }
            result => result,
        }
    }

    /// Whether a list request may succeed although the streaming list (KEP 3157) failed. Streaming depends on
    /// the server's version, its feature gates, its etcd and any proxy, and each of them fails in a different
    /// way. Like client-go, the reflector therefore falls back after almost any error.
    fn should_fall_back_to_list(&self, error: &RequestError) -> bool {
        match error.status {
            // A list request would be rejected too, or would add load to an overloaded server.
            Some(401 | 403 | 404 | 429) => false,
            Some(_) => true,
            // The stream started and ended early, or else the server is unreachable.
            None => self.use_pagination,
        }
    }

    async fn watch(&mut self) -> Result<(), RequestError> {
        let duration = rand::random_range(WATCH_SECONDS);
        let seconds = duration.to_string();
        let mut parameters =
            vec![("watch", "1"), ("allowWatchBookmarks", "true"), ("timeoutSeconds", &seconds)];
        match &self.version {
            Some(version) => parameters.push(("resourceVersion", version)),
            None => {
                parameters.extend([("sendInitialEvents", "true"), ("resourceVersionMatch", "NotOlderThan")])
            }
        }
        let response =
            self.query.send(&self.api, self.kind.resource, parameters, "PartialObjectMetadata").await?;
        let duration = Duration::from_secs(duration);
        let lines = Lines::new(response.into_body(), duration + WATCH_GRACE);
        if self.version.is_some() {
            self.clear_failure();
            return self.process_watch(lines, duration).await;
        }
        let result = self.process_watch(lines, duration).await;
        if self.version.is_none() {
            // A proxy ended the stream, or the server does not support it. A retry would fail too, so use a
            // list request, as client-go does.
            self.use_pagination = true;
            result?;
            return Err(RequestError::new("the watch ended before the initial list was complete"));
        }
        result
    }

    /// Processes the events of a watch until it ends.
    async fn process_watch(&mut self, mut lines: Lines, duration: Duration) -> Result<(), RequestError> {
        // Collects the initial set until it is complete.
        let mut initial_set = self.version.is_none().then(ObjectMap::new);
        let started = Instant::now();
        let mut has_events = false;
        let error = loop {
            match lines.next().await {
                Ok(line) => {
                    has_events = true;
                    if let Err(error) = self.process_event(&line, &mut initial_set) {
                        break error;
                    }
                }
                Err(StreamEnd::TooLong) => {
                    break RequestError::new("a watch event exceeds the maximum object size");
                }
                Err(end) => {
                    let closed_by_server = u32::from(matches!(end, StreamEnd::Closed));
                    self.empty_watches = if has_events { 0 } else { self.empty_watches + closed_by_server };
                    // An active server sends bookmarks at least every minute. On an idle one, a relist is
                    // cheap.
                    if !has_events
                        && (started.elapsed() >= duration / 2 || self.empty_watches >= MAX_EMPTY_WATCHES)
                    {
                        self.version = None;
                    }
                    return Ok(());
                }
            }
        };
        // Resuming from this version would fail again, so relist, unless the server is already throttling
        // requests.
        if error.status != Some(429) {
            self.version = None;
        }
        Err(error)
    }

    fn process_event(
        &mut self,
        line: &[u8],
        initial_set: &mut Option<ObjectMap>,
    ) -> Result<(), RequestError> {
        match Event::read(line, self.kind.read)? {
            Event::Applied(ParsedObject { key, version, object }) => {
                match initial_set {
                    Some(objects) => {
                        let object = self.reuse_unchanged(&key, object);
                        objects.insert(key, object);
                        self.admit(objects.len())?;
                    }
                    None => {
                        self.admit(self.count_with(&key))?;
                        self.upsert(key, object);
                    }
                }
                self.record_version(version, initial_set);
            }
            Event::Deleted(meta) => {
                match initial_set {
                    Some(objects) => drop(objects.remove(&*meta.key())),
                    None => self.remove(&meta.key()),
                }
                self.record_version(meta.version.0, initial_set);
            }
            Event::Bookmark(meta) => {
                if let Some(objects) = initial_set.take() {
                    if meta.annotations.get("k8s.io/initial-events-end") != Some("true") {
                        return Err(RequestError::new(
                            "the API server did not mark the end of the initial events",
                        ));
                    }
                    self.publish(objects);
                }
                self.record_version(meta.version.0, initial_set);
            }
            Event::Unreadable => {}
        }
        Ok(())
    }

    /// Records the resource version, unless the initial set is still incomplete.
    fn record_version(&mut self, version: Box<str>, initial_set: &Option<ObjectMap>) {
        if initial_set.is_none() && !version.is_empty() {
            self.version = Some(version);
        }
    }

    /// Reads the set page by page.
    async fn list(&mut self) -> Result<(), RequestError> {
        let mut objects = ObjectMap::new();
        let mut next = String::new();
        loop {
            let page = self.query.page_with(&self.api, self.kind.resource, &next, self.kind.read).await?;
            for ParsedObject { key, object, .. } in page.objects {
                let object = self.reuse_unchanged(&key, object);
                objects.insert(key, object);
            }
            self.admit(objects.len())?;

            next = page.next;
            if next.is_empty() {
                self.publish(objects);
                self.version = Some(page.version);
                return Ok(());
            }
        }
    }

    /// Checks that the published set may grow to `count` objects.
    fn admit(&self, count: usize) -> Result<(), RequestError> {
        let published = self.published.borrow().objects.len();
        let admitted = memory::budget().admit_growth(published * DERIVED_BYTES, count * DERIVED_BYTES);

        admitted.map_err(|error| RequestError::new(format!("found at least {count} objects: {error}")))
    }

    fn count_with(&self, key: &str) -> usize {
        let objects = &self.published.borrow().objects;
        objects.len() + usize::from(!objects.contains_key(key))
    }

    /// Reuses the known object if it is unchanged, so that the old and new sets share memory.
    fn reuse_unchanged(&self, key: &str, object: ErasedObject) -> ErasedObject {
        let published = self.published.borrow();
        let existing = published.objects.get(key).filter(|existing| (self.kind.is_same)(existing, &object));
        existing.cloned().unwrap_or(object)
    }

    /// Replaces the set.
    fn publish(&self, objects: ObjectMap) {
        self.published.send_modify(|published| {
            let previous = std::mem::take(&mut published.objects);
            for (key, object) in &objects {
                match previous.get(key) {
                    None => published.events.added += 1,
                    Some(existing) if !Arc::ptr_eq(existing, object) => published.events.updated += 1,
                    Some(_) => {}
                }
            }
            published.events.deleted +=
                previous.keys().filter(|key| !objects.contains_key(*key)).count() as u64;
            // Building the tree from sorted keys fills its nodes, whereas insertions leave them half empty.
            published.objects = Arc::new(objects.into_iter().collect());
            published.changes.reset();
            published.is_complete = true;
            published.last_error = None;
        });
    }

    /// Inserts an object. An unchanged object triggers no notification.
    fn upsert(&self, key: Arc<str>, object: ErasedObject) {
        self.published.send_if_modified(|published| {
            match published.objects.get(&key) {
                None => published.events.added += 1,
                Some(existing) => {
                    published.events.updated += 1;
                    if (self.kind.is_same)(existing, &object) {
                        return false;
                    }
                }
            }
            published.changes.push(key.clone());
            Arc::make_mut(&mut published.objects).insert(key, object);
            true
        });
    }

    fn remove(&self, key: &str) {
        self.published.send_if_modified(|published| {
            let exists = published.objects.contains_key(key);
            if exists {
                published.events.deleted += 1;
                published.changes.push(key.into());
                Arc::make_mut(&mut published.objects).remove(key);
            }
            exists
        });
    }

    fn record_failure(&self, error: RequestError) {
        tracing::debug!(resource = self.kind.resource.plural, error = %error, "Kubernetes watch failed");
        self.published.send_modify(|published| {
            published.failures += 1;
            let since = published.last_error.take().map_or_else(Instant::now, |(since, _)| since);
            published.last_error = Some((since, error));
        });
    }

    fn clear_failure(&self) {
        self.published.send_if_modified(|published| published.last_error.take().is_some());
    }
}
