//! Keeps a set of objects in sync with the API server across failures. The old set remains until a new one
//! has been read. While memory is short, new objects are omitted, but updates and deletions still apply.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::admission::{OmittedObjects, Relist};
use crate::api::Api;
use crate::backoff::WatchRetry;
use crate::error::RequestError;
use crate::event::Event;
use crate::object::{Object as _, Pod};
use crate::objects::{ErasedObject, Kind, ObjectMap, ParsedObject};
use crate::watch_stream::{WatchEnd, WatchStream};
use crate::watches::{Query, WatchState};

/// A watch that lasted this long is restarted without backoff.
const MIN_HEALTHY_DURATION: Duration = Duration::from_secs(5);
/// The set is relisted after this many consecutive watches without events or bookmarks. A server that was
/// restored from a backup sends neither, and on an idle one, a relist is cheap.
const MAX_EMPTY_WATCHES: u32 = 3;
/// How often a watch checks whether a spike has ended.
const SPIKE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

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
    admission: OmittedObjects,
    /// Why the last watch was ended, until the list has been published.
    relist: Option<Relist>,
    next_spike_check: Instant,
}

impl Reflector {
    pub fn new(api: Arc<Api>, kind: Kind, query: Query, published: Arc<watch::Sender<WatchState>>) -> Self {
        let admission = OmittedObjects::new(memory::budget());
        Self {
            api,
            kind,
            query,
            published,
            version: None,
            empty_watches: 0,
            use_pagination: false,
            admission,
            relist: None,
            next_spike_check: Instant::now(),
        }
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
        if self.relist.is_some() {
            self.version = None;
        }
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
            None => self.use_pagination && !is_memory_shortage(error),
        }
    }

    async fn watch(&mut self) -> Result<(), RequestError> {
        let stream =
            WatchStream::open(&self.api, &self.query, self.kind.resource, self.version.as_deref()).await?;
        if self.version.is_some() {
            self.clear_failure();
            return self.process_watch(stream, &mut None).await;
        }

        self.admission.begin_list();
        let mut initial_set = Some(ObjectMap::default());
        let result = self.process_watch(stream, &mut initial_set).await;
        if initial_set.is_some() && !result.as_ref().is_err_and(is_memory_shortage) {
            // A proxy ended the stream, or the server does not support it. A retry would fail too, so use a
            // list request, as client-go does.
            self.use_pagination = true;
            result?;
            return Err(RequestError::new("the watch ended before the initial list was complete"));
        }
        result
    }

    /// Processes the events of a watch until it ends. `initial_set` collects a streaming list until it is
    /// complete.
    async fn process_watch(
        &mut self,
        mut stream: WatchStream,
        initial_set: &mut Option<ObjectMap>,
    ) -> Result<(), RequestError> {
        let mut has_events = false;
        let error = loop {
            let is_listed = initial_set.is_none();
            if is_listed && let Some(relist) = self.due_relist() {
                self.relist = Some(relist);
                return Ok(());
            }

            // No event follows the last deletion of a spike.
            let next = if is_listed && self.admission.may_need_relist() {
                let Ok(next) = timeout_at(self.next_spike_check, stream.next()).await else { continue };
                next
            } else {
                stream.next().await
            };

            match next {
                Ok(line) => {
                    has_events = true;
                    if let Err(error) = self.process_event(&line, initial_set) {
                        break error;
                    }
                }
                Err(WatchEnd::Failed(error)) => break error,
                Err(end) => {
                    let is_completed = u32::from(matches!(end, WatchEnd::Completed));
                    self.empty_watches = if has_events { 0 } else { self.empty_watches + is_completed };
                    if self.empty_watches >= MAX_EMPTY_WATCHES {
                        self.empty_watches = 0;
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

    /// Returns why the watch should be replaced with a list now, if it should.
    fn due_relist(&mut self) -> Option<Relist> {
        let now = Instant::now();
        let mut after_spike = None;
        if now >= self.next_spike_check {
            self.next_spike_check = now + SPIKE_CHECK_INTERVAL;
            self.report_shortage();

            // Other kinds are few, or their consumers act on each new version of an object.
            after_spike = self.admission.relist_after_spike(self.kind.resource == Pod::RESOURCE);
        }

        after_spike.or_else(|| self.admission.should_relist().then_some(Relist::Omitted))
    }

    fn process_event(
        &mut self,
        line: &[u8],
        initial_set: &mut Option<ObjectMap>,
    ) -> Result<(), RequestError> {
        match Event::read(line, self.kind.resource, self.kind.parse)? {
            Event::Applied(ParsedObject { key, version, object }) => {
                match initial_set {
                    Some(objects) => self.add_listed(objects, key, object)?,
                    None => self.apply(key, object),
                }
                self.record_version(version, initial_set);
            }
            Event::Deleted(meta) => {
                self.admission.forget(meta.key());
                match initial_set {
                    Some(objects) => drop(objects.remove(meta.key())),
                    None => self.remove(meta.key()),
                }
                self.record_version(meta.version().into(), initial_set);
            }
            Event::Bookmark(meta) => {
                let ends_list = meta.annotations.get("k8s.io/initial-events-end") == Some("true");
                if initial_set.is_some() && !ends_list {
                    return Err(RequestError::new(
                        "the API server did not mark the end of the initial events",
                    ));
                }
                if let Some(objects) = initial_set.take() {
                    self.publish(objects);
                }
                self.record_version(meta.version().into(), initial_set);
            }
            Event::Unreadable => {}
        }

        if initial_set.is_none() {
            self.report_shortage();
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
        self.admission.begin_list();

        let mut objects = ObjectMap::default();
        let mut next = String::new();
        loop {
            let page = self.query.page_with(&self.api, self.kind.resource, &next, self.kind.parse).await?;
            for ParsedObject { key, object, .. } in page.objects {
                self.add_listed(&mut objects, key, object)?;
            }

            next = page.next;
            if next.is_empty() {
                self.publish(objects);
                self.version = Some(page.version);
                return Ok(());
            }
        }
    }

    /// Adds an object to a list that is being read, if it fits.
    fn add_listed(
        &mut self,
        list: &mut ObjectMap,
        mut key: Arc<str>,
        mut object: ErasedObject,
    ) -> Result<(), RequestError> {
        self.record_progress();
        let published = self.published.borrow();

        if !published.is_complete {
            self.admission.admit_first_list(list.len() + 1)?;
        } else if let Some((existing_key, existing)) = published.objects.get_key_value(&key) {
            // The old and the new set share the memory of unchanged objects.
            if self.relist != Some(Relist::Compaction) && (self.kind.is_same)(existing, &object) {
                key = existing_key.clone();
                object = existing.clone();
            }
        } else if !self.admission.admit_listed(&key, published.objects.len()) {
            return Ok(());
        }

        list.insert(key, object);
        Ok(())
    }

    /// Publishes a changed object, or a new one that fits.
    fn apply(&mut self, key: Arc<str>, object: ErasedObject) {
        let fits = {
            let objects = &self.published.borrow().objects;
            objects.contains_key(&key) || self.admission.admit(&key, objects.len())
        };

        if fits {
            self.upsert(key, object);
        }
    }

    /// Records that the initial list has not stalled, without waking the consumers.
    fn record_progress(&self) {
        self.published.send_if_modified(|published| {
            if !published.is_complete {
                published.progressed_at = Some(Instant::now());
            }
            false
        });
    }

    fn report_shortage(&mut self) {
        let published = self.published.borrow().objects.len();
        self.admission.record_published(published);

        let bytes = self.admission.missing_bytes();
        self.published
            .send_if_modified(|published| std::mem::replace(&mut published.missing_bytes, bytes) != bytes);
    }

    /// Replaces the set.
    fn publish(&mut self, objects: ObjectMap) {
        self.relist = None;
        self.admission.end_list();
        self.admission.record_published(objects.len());

        self.published.send_modify(|published| {
            let previous = std::mem::take(&mut published.objects);
            for (key, object) in objects.iter() {
                match previous.get(key) {
                    None => published.events.added += 1,
                    Some(existing) if !Arc::ptr_eq(existing, object) => published.events.updated += 1,
                    Some(_) => {}
                }
            }
            published.events.deleted +=
                previous.keys().filter(|key| !objects.contains_key(*key)).count() as u64;
            published.objects = Arc::new(objects);
            published.changes.reset();
            published.is_complete = true;
            published.missing_bytes = self.admission.missing_bytes();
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
            published.changes.push(key.clone(), published.objects.len());
            Arc::make_mut(&mut published.objects).insert(key, object);
            true
        });
    }

    fn remove(&self, key: &str) {
        self.published.send_if_modified(|published| {
            let exists = published.objects.contains_key(key);
            if exists {
                published.events.deleted += 1;
                published.changes.push(key.into(), published.objects.len());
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

/// Returns whether a list was rejected by this process. Otherwise only a response sets a delay.
fn is_memory_shortage(error: &RequestError) -> bool {
    error.status.is_none() && error.retry_after.is_some()
}

#[cfg(test)]
mod tests {
    use memory::Budget;
    use serde_json::json;
    use testkit::kubernetes::ApiServer;
    use testkit::until;

    use super::*;
    use crate::{Access, Watches};

    /// So low that no list is exempt as a small one.
    const LIMIT: usize = 64 << 10;

    fn reflector(server: &ApiServer, budget: &'static Budget) -> (Reflector, watch::Receiver<WatchState>) {
        let access = Access::Server { url: server.url().parse().unwrap(), client: Box::default() };
        let (sender, state) = watch::channel(WatchState::default());
        let api = Watches::shared().api(&access);

        let reflector = Reflector::new(api, Kind::of::<Pod>(), Query::default(), Arc::new(sender));
        (Reflector { admission: OmittedObjects::new(budget), ..reflector }, state)
    }

    fn add(server: &ApiServer, name: &str) {
        server
            .apply(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "a"}}));
    }

    fn keys(state: &watch::Receiver<WatchState>) -> Vec<String> {
        state.borrow().objects.keys().map(ToString::to_string).collect()
    }

    #[tokio::test]
    async fn watch_omits_only_additions_until_memory_is_available() {
        static BUDGET: Budget = Budget::new(LIMIT);
        let server = ApiServer::start().await;
        add(&server, "old");
        let (reflector, state) = reflector(&server, &BUDGET);
        tokio::spawn(reflector.run());
        until("the first list", || keys(&state) == ["a/old"]).await;

        BUDGET.observe(LIMIT);
        add(&server, "omitted");
        server.delete("pods", "a", "old");
        add(&server, "replacement");
        until("the replacement", || keys(&state) == ["a/replacement"]).await;
        assert!(state.borrow().missing_bytes > 0);
        assert_eq!(server.requests().len(), 1, "the watch continues");

        BUDGET.observe(0);
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(60)).await;
        tokio::time::resume();
        server.delete("pods", "a", "replacement");
        until("the omitted pod", || keys(&state) == ["a/omitted"]).await;
        assert_eq!(state.borrow().missing_bytes, 0);
    }

    #[tokio::test]
    async fn pods_that_remain_after_a_spike_are_replaced_with_copies() {
        static BUDGET: Budget = Budget::new(LIMIT);
        let server = ApiServer::start().await;
        ["kept", "spike-1", "spike-2"].into_iter().for_each(|name| add(&server, name));
        let (reflector, state) = reflector(&server, &BUDGET);
        tokio::spawn(reflector.run());
        until("the first list", || keys(&state).len() == 3).await;
        let kept = || state.borrow().objects.get("a/kept").unwrap().clone();
        let scattered = kept();

        BUDGET.observe(BUDGET.percent(80));
        ["spike-1", "spike-2"].into_iter().for_each(|name| server.delete("pods", "a", name));
        until("the deletions", || keys(&state) == ["a/kept"]).await;

        tokio::time::pause();
        tokio::time::sleep(2 * SPIKE_CHECK_INTERVAL).await;
        tokio::time::resume();
        until("the copy", || !Arc::ptr_eq(&kept(), &scattered)).await;
        assert_eq!(server.requests().len(), 2);
    }

    #[tokio::test]
    async fn relist_without_memory_applies_deletions() {
        static BUDGET: Budget = Budget::new(LIMIT);
        let server = ApiServer::start().await;
        add(&server, "deleted");
        add(&server, "kept");
        let (mut reflector, state) = reflector(&server, &BUDGET);
        reflector.list().await.unwrap();

        BUDGET.observe(LIMIT);
        server.delete("pods", "a", "deleted");
        add(&server, "new-1");
        add(&server, "new-2");
        reflector.list().await.unwrap();

        assert_eq!(keys(&state), ["a/kept"]);
    }

    #[tokio::test]
    async fn listed_object_counts_as_progress() {
        let server = ApiServer::start().await;
        let (mut reflector, state) = reflector(&server, memory::budget());
        let before = Instant::now();

        reflector.add_listed(&mut ObjectMap::default(), "a/p".into(), Arc::new(Pod::default())).unwrap();

        assert!(state.borrow().progressed_at >= Some(before));
        assert!(!state.has_changed().unwrap());
    }

    #[tokio::test]
    async fn rejected_first_list_is_not_repeated_immediately() {
        static BUDGET: Budget = Budget::new(LIMIT);
        BUDGET.observe(LIMIT);
        let server = ApiServer::start().await;
        add(&server, "p");

        let error = reflector(&server, &BUDGET).0.attempt().await.unwrap_err();

        assert!(error.message.contains("selectors") && error.retry_after.is_some(), "{error}");
        assert_eq!(server.requests().len(), 1);
    }
}
