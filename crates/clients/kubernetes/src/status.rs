//! The status of a watch, and the messages that describe its failures.

use std::time::Duration;

use net::ClassifiedError;
use tokio::time::Instant;

use crate::admission::shortage_message;
use crate::error::{RequestError, permission_hint};
use crate::object::Resource;
use crate::watches::EventCounts;

/// How long a failure is tolerated before it is reported, so that an API server restart goes unreported.
const FAILURE_GRACE: Duration = Duration::from_secs(60);
/// How long the initial list may stall before it is reported. A large one takes longer in total.
const INITIAL_LIST_GRACE: Duration = Duration::from_secs(30);
/// A server responds with 429 while it initializes its watch cache, which for a custom resource happens at
/// the first request.
const THROTTLING_GRACE: Duration = Duration::from_secs(10);

/// The status and recent activity of a watch.
#[derive(Clone, Debug)]
pub struct WatchStatus {
    /// The watched resource.
    pub resource: Resource,
    /// The namespace, or empty for all namespaces.
    pub namespace: String,
    /// The numbers of added, updated and deleted objects.
    pub events: EventCounts,
    /// How often watching failed.
    pub failures: u64,
    /// The current number of objects.
    pub objects: usize,
    /// Whether the initial list has completed.
    pub is_complete: bool,
    /// The memory that the omitted objects need, or 0 if all fit.
    pub missing_bytes: usize,
    /// When the watch began, or last read an object of its initial list.
    pub progressed_at: Option<Instant>,
    /// When requests started to fail, and the latest error.
    pub last_error: Option<(Instant, RequestError)>,
}

impl WatchStatus {
    /// Returns how long the watch has been failing.
    #[must_use]
    pub fn failing_for(&self) -> Duration {
        self.last_error.as_ref().map(|(since, _)| since.elapsed()).unwrap_or_default()
    }

    /// Describes the failure and its remedy. Returns `None` if there is no failure, or if it may still
    /// resolve itself.
    #[must_use]
    pub fn failure(&self) -> Option<ClassifiedError> {
        let plural = self.resource.plural;
        let Some((since, error)) = self.last_error.as_ref() else {
            if self.missing_bytes > 0 {
                return Some(shortage_message(&format!("new {plural}"), self.missing_bytes).into());
            }
            if self.is_complete {
                return None;
            }
            let waited = self.progressed_at?.elapsed();
            let seconds = waited.as_secs();
            return (waited >= INITIAL_LIST_GRACE).then(|| {
                format!(
                    "the initial list of {plural} has made no progress for {seconds} s; check that the API \
                     server is responding"
                )
                .into()
            });
        };
        let scope = match &*self.namespace {
            "" => "in all namespaces".to_owned(),
            namespace => format!("in namespace {namespace}"),
        };
        let remedy = match error.status {
            Some(404) if self.resource.is_custom() => return None,
            Some(404) => "; check that the address points to a Kubernetes API server".to_owned(),
            Some(401) => "; renew the service account token or the kubeconfig credentials".to_owned(),
            Some(403) => format!("; {}", permission_hint(self.resource, &self.namespace, &["list", "watch"])),
            Some(429) if since.elapsed() < THROTTLING_GRACE => return None,
            _ if since.elapsed() < FAILURE_GRACE && self.is_complete => return None,
            _ => String::new(),
        };
        Some(error.kind.error(format!("cannot watch {plural} {scope}: {error}{remedy}")))
    }

    /// Reports a custom resource that is not installed, which may be intended.
    #[must_use]
    pub fn missing(&self) -> Option<String> {
        let (_, error) = self.last_error.as_ref()?;
        let Resource { group, plural, .. } = self.resource;
        (error.status == Some(404) && self.resource.is_custom())
            .then(|| format!("{plural}.{group} are not installed"))
    }
}
