//! What happened to a watch, and what people read of its troubles.

use std::time::Duration;

use tokio::time::Instant;

use crate::object::Resource;
use crate::refusal::{Refusal, right};
use crate::watches::Events;

/// An API server that is restarted is no trouble yet.
const PATIENCE: Duration = Duration::from_secs(60);
/// The first objects of large clusters take seconds.
const FIRST_PATIENCE: Duration = Duration::from_secs(30);
/// A server responds with 429 while it initializes its watch cache, which for a custom resource happens at
/// the first request.
const THROTTLING_GRACE: Duration = Duration::from_secs(10);

/// What happened to a watch.
#[derive(Clone, Debug)]
pub struct News {
    /// What is watched.
    pub resource: Resource,
    /// Where; empty for all namespaces.
    pub namespace: String,
    /// Objects that came, changed and went.
    pub events: Events,
    /// How often watching failed.
    pub failures: u64,
    /// How many objects there are.
    pub objects: usize,
    /// Whether they have ever been all there.
    pub is_complete: bool,
    /// When the watch began.
    pub began: Option<Instant>,
    /// Since when the API server refuses, and why.
    pub trouble: Option<(Instant, Refusal)>,
}

impl News {
    /// How long the objects have not been followed.
    #[must_use]
    pub fn stale(&self) -> Duration {
        self.trouble.as_ref().map(|(since, _)| since.elapsed()).unwrap_or_default()
    }

    /// What is to be done about the trouble; none if it may end by itself, or if there is none.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        let plural = self.resource.plural;
        let Some((since, refusal)) = self.trouble.as_ref() else {
            let waited = self.began.filter(|_| !self.is_complete)?.elapsed();
            let seconds = waited.as_secs();
            return (waited >= FIRST_PATIENCE).then(|| {
                format!("the API server has not told all {plural} for {seconds} s; check that it answers")
            });
        };
        let place = match &*self.namespace {
            "" => "in all namespaces".to_owned(),
            namespace => format!("in the namespace {namespace}"),
        };
        let remedy = match refusal.status {
            Some(404) if self.resource.is_custom() => return None,
            Some(404) => "; check that the address is that of a Kubernetes API server".to_owned(),
            Some(401) => {
                "; renew the credentials: the service account's token, or the kubeconfig's user".to_owned()
            }
            Some(403) => format!("; {}", right(self.resource, &self.namespace, &["list", "watch"])),
            Some(429) if since.elapsed() < THROTTLING_GRACE => return None,
            _ if since.elapsed() < PATIENCE && self.is_complete => return None,
            _ => String::new(),
        };
        Some(format!("can't watch {plural} {place}: {refusal}{remedy}"))
    }

    /// What is not installed in the cluster, which may well be so.
    #[must_use]
    pub fn missing(&self) -> Option<String> {
        let (_, refusal) = self.trouble.as_ref()?;
        let Resource { group, plural, .. } = self.resource;
        (refusal.status == Some(404) && self.resource.is_custom())
            .then(|| format!("{plural}.{group} are not installed"))
    }
}
