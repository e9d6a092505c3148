//! Tracks the data of one Secret or ConfigMap that another object references.
//!
//! Only the verb `get` is required. If the account may also list and watch the object, a watch on its name
//! reports changes at once, as in the kubelet. Otherwise the tracker polls.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use net::ErrorKind;
use tokio::time::{Instant, sleep_until, timeout};

use crate::access::Access;
use crate::api::Api;
use crate::error::RequestError;
use crate::object::{ConfigMap, Secret};
use crate::watches::{AnyView, Query, Watches};

/// The interval between reads without a working watch.
const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The delay after a read that failed with a transient error.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The interval between reads with a working watch. It bounds the effect of a watch that stalls.
const RESYNC_INTERVAL: Duration = Duration::from_secs(300);
/// The timeout of a read.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A kind of object that holds values by key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DataKind {
    /// A Secret.
    Secret,
    /// A ConfigMap.
    ConfigMap,
}

/// The values of an object by key, or why they cannot be read.
pub type Data = Result<BTreeMap<String, syntax::Secret>, RequestError>;

/// Tracks the data of one Secret or ConfigMap.
pub struct Tracker {
    api: Arc<Api>,
    data_kind: DataKind,
    namespace: String,
    name: String,
    /// `None` once the server has rejected the watch permanently.
    watch: Option<Box<dyn AnyView>>,
    is_watching: bool,
    /// The last result that was not a transient error.
    last: Option<Data>,
    read_at: Instant,
    /// When to read regardless of the interval.
    due: Option<Instant>,
}

impl Tracker {
    /// Starts the watch. Must be called inside a runtime.
    #[must_use]
    pub fn new(access: &Access, data_kind: DataKind, namespace: &str, name: &str) -> Self {
        let fields = format!("metadata.name={name}");
        let query = Query { namespace: namespace.to_owned(), fields, ..Query::default() };
        let watch: Box<dyn AnyView> = match data_kind {
            DataKind::Secret => Box::new(Watches::shared().view::<Secret>(access, query)),
            DataKind::ConfigMap => Box::new(Watches::shared().view::<ConfigMap>(access, query)),
        };
        let mut tracker = Self {
            api: Watches::shared().api(access),
            data_kind,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            watch: Some(watch),
            is_watching: false,
            last: None,
            read_at: Instant::now(),
            due: Some(Instant::now()),
        };
        tracker.check_watch();
        tracker
    }

    /// Reads the object now. Cancel-safe.
    pub async fn read(&mut self) -> Data {
        let (api, namespace, name) = (&self.api, &self.namespace, &self.name);
        let data_kind = self.data_kind;
        let request = async move {
            match data_kind {
                DataKind::Secret => Ok(api.object::<Secret>(namespace, name).await?.data),
                DataKind::ConfigMap => {
                    let data = api.object::<ConfigMap>(namespace, name).await?.data;
                    Ok(data.into_iter().map(|(key, value)| (key, syntax::Secret::new(value))).collect())
                }
            }
        };
        let data: Data = timeout(TIMEOUT, request).await.unwrap_or_else(|_| {
            Err(RequestError::classified(ErrorKind::Timeout.error(format!("no response within {TIMEOUT:?}"))))
        });
        self.read_at = Instant::now();
        if data.as_ref().is_err_and(RequestError::is_transient) {
            self.due = Some(self.read_at + RETRY_DELAY);
        } else {
            (self.due, self.last) = (None, Some(data.clone()));
        }
        data
    }

    /// Waits until the data differs from what was last returned. Transient errors are retried and not
    /// returned, so an unavailable API server does not invalidate known data. Cancel-safe.
    pub async fn changed(&mut self) -> Data {
        loop {
            self.wait_until_due().await;
            let previous = self.last.clone();
            let data = self.read().await;
            if self.last != previous {
                return data;
            }
        }
    }

    /// Makes [`Tracker::changed`] read the object without waiting.
    pub fn expire(&mut self) {
        self.due = Some(Instant::now());
    }

    async fn wait_until_due(&mut self) {
        loop {
            let interval = if self.is_watching { RESYNC_INTERVAL } else { POLL_INTERVAL };
            let due = self.due.unwrap_or(self.read_at + interval);
            let event = async {
                match &mut self.watch {
                    Some(watch) => watch.change().await,
                    None => pending().await,
                }
            };
            tokio::select! {
                () = sleep_until(due) => return,
                () = event => self.check_watch(),
            }
        }
    }

    /// Schedules a read if the watch works, because it has either just started or seen a change.
    fn check_watch(&mut self) {
        let Some(status) = self.watch.as_mut().map(|watch| watch.take_status()) else { return };
        self.is_watching = status.is_complete && status.last_error.is_none();
        if self.is_watching {
            self.expire();
        }
        if let Some((_, error)) = status.last_error
            && matches!(error.status, Some(400 | 403))
        {
            let (namespace, name) = (&self.namespace, &self.name);
            tracing::debug!(namespace, name, error = %error, "cannot watch referenced object; polling");
            self.watch = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU16, Ordering};

    use serde_json::json;
    use testkit::kubernetes::ApiServer;
    use testkit::server::{Server, build_response};

    use super::*;

    fn tracker(url: &str, data_kind: DataKind) -> Tracker {
        Tracker::new(
            &Access::Server { url: url.parse().unwrap(), client: Box::default() },
            data_kind,
            "a",
            "s",
        )
    }

    fn value(data: Data) -> String {
        data.unwrap()["k"].expose().to_owned()
    }

    #[tokio::test]
    async fn watch_reports_creation_update_and_deletion() {
        let kinds = [
            (DataKind::Secret, "Secret", "secrets", ["eA==", "eQ=="]),
            (DataKind::ConfigMap, "ConfigMap", "configmaps", ["x", "y"]),
        ];
        for (data_kind, kind, plural, stored) in kinds {
            let server = ApiServer::start().await;
            let mut tracker = tracker(&server.url(), data_kind);
            assert_eq!(tracker.read().await.unwrap_err().status, Some(404));
            for (stored, expected) in stored.into_iter().zip(["x", "y"]) {
                let metadata = json!({"name": "s", "namespace": "a"});
                let data = json!({"k": stored});
                server.apply(json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, "data": data}));
                tracker.read_at += 100 * RESYNC_INTERVAL; // only the watch can cause a read
                assert_eq!(value(tracker.changed().await), expected);
            }
            server.delete(plural, "a", "s");
            assert_eq!(tracker.changed().await.unwrap_err().status, Some(404));
        }
    }

    #[tokio::test]
    async fn polls_without_watch_permission_and_hides_transient_errors() {
        let reads = AtomicU16::new(0);
        let server = Server::start(move |request| {
            if request.uri().query().is_some() {
                return build_response(403, "{}");
            }
            match reads.fetch_add(1, Ordering::Relaxed) {
                0 => build_response(200, r#"{"data": {"k": "x"}}"#),
                1 => build_response(503, "{}"),
                _ => build_response(200, r#"{"data": {"k": "y"}}"#),
            }
        })
        .await;
        let mut tracker = tracker(&server.url(""), DataKind::ConfigMap);
        assert_eq!(value(tracker.read().await), "x");
        while let Some(watch) = &mut tracker.watch {
            watch.change().await;
            tracker.check_watch();
        }
        tracker.read_at -= POLL_INTERVAL;
        assert_eq!(value(tracker.changed().await), "y");
    }
}
