//! Matches telemetry to the pod that sent it.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kubernetes::Objects;
use kubernetes::object::Pod;
use otlp::{Entry, Value};
use regex::Regex;

use super::arguments::{Association, Source};
use super::attributes::short_id;

/// The estimated memory of a retired pod and its index keys.
const RETIRED_POD_BYTES: usize = 8 << 10;

/// An index of pods by their identifying values, with one map per association rule.
#[derive(Default)]
pub(super) struct PodIndex {
    by_key: Vec<HashMap<String, Arc<Pod>>>,
    /// The pods that existed when the index was built, by UID.
    by_uid: HashMap<Box<str>, Arc<Pod>>,
    /// Pods within their grace period, with the time when it began: deleted pods, and the previous versions
    /// of pods that have lost a key.
    retired: Vec<(Instant, Arc<Pod>)>,
}

#[cfg(test)]
impl PodIndex {
    /// Returns whether the pod with this UID existed when the index was built.
    pub fn contains(&self, uid: &str) -> bool {
        self.by_uid.contains_key(uid)
    }
}

/// The rules for matching telemetry to pods.
pub(super) struct PodMatcher {
    pub associations: Vec<Association>,
    pub excluded: Vec<Regex>,
    pub grace: Duration,
}

impl PodMatcher {
    /// Builds the index from the current pods and the previous index.
    pub fn build_index(
        &self,
        objects: &Objects<Pod>,
        previous: &PodIndex,
        attribute: &dyn Fn(&Pod, &str) -> String,
    ) -> PodIndex {
        let now = Instant::now();
        let by_uid: HashMap<Box<str>, Arc<Pod>> =
            objects.values().map(|pod| (pod.metadata.uid().into(), pod)).collect();

        let mut retired = previous.retired.clone();
        for (uid, pod) in &previous.by_uid {
            if by_uid.get(uid).is_none_or(|current| self.has_lost_key(pod, current, attribute)) {
                retired.push((now, pod.clone()));
            }
        }
        retired.retain(|(retired_at, _)| now - *retired_at < self.grace);
        evict_oldest(&mut retired, memory::budget());

        let mut pods =
            PodIndex { by_key: vec![HashMap::new(); self.associations.len().max(1)], by_uid, retired };
        // Later insertions win: existing pods take precedence over retired ones, and newer over older.
        let mut oldest_first: Vec<&Arc<Pod>> = pods.by_uid.values().collect();
        oldest_first.sort_by(|left, right| left.metadata.created().cmp(right.metadata.created()));
        for pod in pods.retired.iter().map(|(_, pod)| pod).chain(oldest_first) {
            if self.is_excluded(pod) {
                continue;
            }
            if self.associations.is_empty() {
                pods.by_key[0].extend(address(pod).map(|address| (address, pod.clone())));
            }
            for (association, by_key) in self.associations.iter().zip(&mut pods.by_key) {
                by_key.extend(keys(association, pod, attribute).into_iter().map(|key| (key, pod.clone())));
            }
        }
        pods
    }

    /// Returns whether a key of `previous` no longer identifies the pod. A pod can lose its IP address when it
    /// terminates and a container ID at a restart, while telemetry with these values is still in transit.
    fn has_lost_key(
        &self,
        previous: &Arc<Pod>,
        current: &Arc<Pod>,
        attribute: &dyn Fn(&Pod, &str) -> String,
    ) -> bool {
        if Arc::ptr_eq(previous, current) {
            return false;
        }
        if self.associations.is_empty() {
            return address(previous).is_some_and(|previous| address(current) != Some(previous));
        }

        self.associations.iter().any(|association| {
            let current_keys = keys(association, current, attribute);
            keys(association, previous, attribute).iter().any(|key| !current_keys.contains(key))
        })
    }

    fn is_excluded(&self, pod: &Pod) -> bool {
        let ignore_annotation = pod.metadata.annotations.get("opentelemetry.io/k8s-processor/ignore");
        ignore_annotation.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
            || self.excluded.iter().any(|name| name.is_match(pod.metadata.name()))
    }

    /// Returns the pod that an entry comes from.
    pub fn find(&self, pods: &PodIndex, entry: &Entry<'_>) -> Option<Arc<Pod>> {
        if self.associations.is_empty() {
            return pods.by_key.first()?.get(&sender_ip(entry)?).cloned();
        }

        // Only the first rule whose sources are present counts. If its pod is unknown, a later rule on the
        // connection would attribute forwarded telemetry to the collector that forwarded it.
        let (key, by_key) =
            self.associations.iter().zip(&pods.by_key).find_map(|(association, by_key)| {
                let values = association.source.iter().map(|source| source_value(entry, source));
                Some((values.collect::<Option<Vec<_>>>()?.join("\0"), by_key))
            })?;
        by_key.get(&key).cloned()
    }
}

/// Limits retired pods, which are ordered by age, to 1/16 of the memory limit. Their number
/// otherwise grows with the churn and the grace period.
fn evict_oldest<T>(retired: &mut Vec<T>, budget: &memory::Budget) {
    let excess = retired.len().saturating_sub(budget.share(16) / RETIRED_POD_BYTES);
    retired.drain(..excess);
}

/// Returns the pod's IP address, unless the pod uses the host network and so shares its address.
fn address(pod: &Pod) -> Option<String> {
    if pod.status.pod_ip.is_empty() || pod.spec.host_network {
        return None;
    }
    Some(pod.status.pod_ip.to_string())
}

/// Returns the index keys of a pod for one rule. A rule on `container.id` yields one key per container.
fn keys(association: &Association, pod: &Pod, attribute: &dyn Fn(&Pod, &str) -> String) -> Vec<String> {
    let mut keys = vec![String::new()];
    for (at, source) in association.source.iter().enumerate() {
        let values: Vec<String> = match (&*source.from, &*source.name) {
            ("connection", _) => address(pod).into_iter().collect(),
            (_, "k8s.namespace.name") => vec![pod.metadata.namespace().to_string()],
            (_, "k8s.pod.name") => vec![pod.metadata.name().to_string()],
            (_, "k8s.pod.uid") => vec![pod.metadata.uid().to_string()],
            (_, "k8s.pod.ip" | "host.name" | "ip") => vec![pod.status.pod_ip.to_string()],
            (_, "container.id") => {
                let statuses = pod.status.container_statuses.iter();
                statuses.map(|status| short_id(&status.id.text()).to_owned()).collect()
            }
            (_, name) => vec![attribute(pod, name)],
        };
        let joined =
            |key: &String, value: &String| if at == 0 { value.clone() } else { format!("{key}\0{value}") };
        let values: Vec<String> = values.into_iter().filter(|value| !value.is_empty()).collect();
        keys = keys.iter().flat_map(|key| values.iter().map(move |value| joined(key, value))).collect();
    }
    keys
}

/// Returns the entry's value for an association source.
fn source_value(entry: &Entry<'_>, source: &Source) -> Option<String> {
    match (&*source.from, &*source.name) {
        ("connection", _) => peer(entry),
        (_, "host.name") => host_ip(entry),
        (_, name) => text(entry, name),
    }
}

/// Returns `host.name` if it is an IP address, because only then can it identify a pod.
fn host_ip(entry: &Entry<'_>) -> Option<String> {
    text(entry, "host.name").filter(|host| host.parse::<IpAddr>().is_ok())
}

fn text(entry: &Entry<'_>, name: &str) -> Option<String> {
    entry
        .resource
        .attributes()
        .get(name)
        .as_ref()
        .and_then(Value::as_text)
        .filter(|text| !text.is_empty())
        .map(str::to_owned)
}

fn peer(entry: &Entry<'_>) -> Option<String> {
    entry.origin.and_then(|origin| origin.peer).map(|peer| peer.to_string())
}

/// Returns the IP address of the sending pod, from the resource attributes or the connection.
pub(super) fn sender_ip(entry: &Entry<'_>) -> Option<String> {
    text(entry, "k8s.pod.ip").or_else(|| text(entry, "ip")).or_else(|| peer(entry)).or_else(|| host_ip(entry))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_deleted_pods_are_evicted_at_the_memory_bound() {
        let mut deleted = vec![1, 2, 3];
        evict_oldest(&mut deleted, &memory::Budget::new(16 * 2 * RETIRED_POD_BYTES));
        assert_eq!(deleted, [2, 3]);
    }
}
