//! `discovery.kubernetes`: discovers targets from Kubernetes objects.

mod arguments;

use std::time::Duration;

use component::discovery::{DiscoveredTargets, Discovery, RefreshResult};
use component::{ClassifiedError, Permission};
use kubernetes::object::{EndpointSlice, Endpoints, Ingress, Node, Pod, Service};
use kubernetes::target::{FindTargets, Finder, wait_for_change};
use kubernetes::{AnyView, WatchStatus, shortage_message};
use prometheus::{GaugeVec, IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry};

pub use arguments::{Arguments, AttachMetadata, Namespaces, Role, Selectors};

/// How often watch errors are checked while no object changes.
const INTERVAL: Duration = Duration::from_secs(30);
/// The minimum time between updates. As in Alloy, the first change applies immediately and later changes are
/// batched.
const MIN_GAP: Duration = Duration::from_secs(5);
/// The gap for the role `pod`, because the logs of a pod that lives for seconds are deleted with it.
const MIN_POD_GAP: Duration = Duration::from_secs(1);
/// That gap grows up to [`MIN_GAP`] with the number of targets, which determines the cost of an update.
const GAP_PER_TARGET: Duration = Duration::from_micros(500);

/// The `discovery.kubernetes` implementation.
pub struct Kubernetes {
    arguments: Arguments,
    /// `None` until the namespaces have been resolved and the watches started.
    finder: Option<Box<dyn FindTargets>>,
    /// How many targets the last refresh found.
    targets: usize,
}

/// Metrics about the watches.
pub struct Metrics {
    events: IntCounterVec,
    failures: IntCounter,
    objects: IntGaugeVec,
    stale: GaugeVec,
}

impl Discovery for Kubernetes {
    const NAME: &'static str = "discovery.kubernetes";
    type Arguments = Arguments;
    type Metrics = Metrics;

    fn metrics(registry: &Registry) -> Result<Metrics, prometheus::Error> {
        Metrics::new(registry)
    }

    fn permissions(arguments: Option<&Arguments>) -> Vec<Permission> {
        arguments::permissions(arguments)
    }

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self { arguments, finder: None, targets: 0 })
    }

    fn interval(&self) -> Duration {
        INTERVAL
    }

    fn min_gap(&self) -> Duration {
        if self.arguments.role != Role::Pod {
            return MIN_GAP;
        }
        GAP_PER_TARGET.mul_f64(self.targets as f64).clamp(MIN_POD_GAP, MIN_GAP)
    }

    fn source(&self) -> String {
        let Arguments { role, client, .. } = &self.arguments;
        match &client.api_server.0 {
            Some(url) => format!("role {role} at {url}"),
            None if client.kubeconfig_file.is_empty() => format!("role {role}"),
            None => format!("role {role} from {}", client.kubeconfig_file),
        }
    }

    async fn refresh(&mut self, metrics: &Metrics) -> RefreshResult {
        let finder = match &mut self.finder {
            Some(finder) => finder,
            empty_slot => match start_finder(&self.arguments) {
                Ok(finder) => empty_slot.insert(finder),
                Err(error) => return RefreshResult::failed(error),
            },
        };
        loop {
            // Read the watch status first, so that `changed` detects any later change.
            let statuses: Vec<WatchStatus> = finder.watches().into_iter().map(AnyView::take_status).collect();
            metrics.observe(&statuses);
            let mut failures: Vec<_> = statuses.iter().filter_map(WatchStatus::failure).collect();
            let missing: Vec<String> = statuses.iter().filter_map(WatchStatus::missing).collect();
            let targets = finder.targets();
            if let Some(targets) = &targets {
                self.targets = targets.len();
            }
            if let bytes @ 1.. = finder.missing_bytes() {
                failures.push(shortage_message("new targets", bytes).into());
            }

            if targets.is_some() || !failures.is_empty() || !missing.is_empty() {
                let warnings: Vec<String> = missing.into_iter().chain(finder.warnings()).collect();
                let targets = targets.map(DiscoveredTargets::Incremental);
                return RefreshResult { targets, failures, warning: warnings.join(", ") };
            }
            // Check again after a timeout, because a watch that stays silent is eventually reported as a
            // failure.
            drop(tokio::time::timeout(INTERVAL, wait_for_change(&mut **finder)).await);
        }
    }

    async fn changed(&mut self) {
        match &mut self.finder {
            Some(finder) => wait_for_change(&mut **finder).await,
            None => std::future::pending().await,
        }
    }
}

/// Starts the watches that the arguments require.
fn start_finder(arguments: &Arguments) -> Result<Box<dyn FindTargets>, String> {
    let (access, selection) = (arguments.client.access(), arguments.selection()?);
    Ok(match arguments.role {
        Role::Node => Box::new(Finder::<Node>::new(&access, &selection)),
        Role::Pod => Box::new(Finder::<Pod>::new(&access, &selection)),
        Role::Service => Box::new(Finder::<Service>::new(&access, &selection)),
        Role::Endpoints => Box::new(Finder::<Endpoints>::new(&access, &selection)),
        Role::EndpointSlice => Box::new(Finder::<EndpointSlice>::new(&access, &selection)),
        Role::Ingress => Box::new(Finder::<Ingress>::new(&access, &selection)),
    })
}

impl Metrics {
    fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let events = IntCounterVec::new(
            Opts::new("prometheus_sd_kubernetes_events_total", "The number of Kubernetes events handled."),
            &["role", "event"],
        )?;
        let failures = IntCounter::new(
            "prometheus_sd_kubernetes_failures_total",
            "The number of failed WATCH/LIST requests.",
        )?;
        let objects = IntGaugeVec::new(
            Opts::new("collector_kubernetes_objects", "Number of Kubernetes objects currently watched."),
            &["kind"],
        )?;
        let stale = GaugeVec::new(
            Opts::new(
                "collector_kubernetes_stale_seconds",
                "Seconds for which the watch has been failing, or 0 if it is healthy.",
            ),
            &["kind"],
        )?;
        for role in Role::ALL {
            for event in ["add", "delete", "update"] {
                events.with_label_values(&[role.as_str(), event]);
            }
        }
        registry.register(Box::new(events.clone()))?;
        registry.register(Box::new(failures.clone()))?;
        registry.register(Box::new(objects.clone()))?;
        registry.register(Box::new(stale.clone()))?;
        Ok(Self { events, failures, objects, stale })
    }

    /// Updates the metrics, aggregating each kind across namespaces.
    fn observe(&self, statuses: &[WatchStatus]) {
        self.objects.reset();
        self.stale.reset();
        for status in statuses {
            let plural = status.resource.plural;
            if let Some(role) = Role::ALL.iter().find(|role| role.resource().plural == plural) {
                for (event, count) in [
                    ("add", status.events.added),
                    ("delete", status.events.deleted),
                    ("update", status.events.updated),
                ] {
                    self.events.with_label_values(&[role.as_str(), event]).inc_by(count);
                }
            }
            self.failures.inc_by(status.failures);
            self.objects.with_label_values(&[plural]).add(status.objects as i64);
            let stale = self.stale.with_label_values(&[plural]);
            stale.set(stale.get().max(status.failing_for().as_secs_f64()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workload_labels_need_only_the_watches_that_they_use() {
        for (role, label, expected) in [
            ("pod", "deployment", &["pods", "replicasets"][..]),
            ("pod", "job", &["pods"]),
            ("endpoints", "cronjob", &["endpoints", "pods", "services", "jobs"]),
            ("service", "deployment", &["services"]),
        ] {
            let text = format!("role = {role:?}\nattach_metadata {{ {label} = true }}");
            let permissions = Kubernetes::permissions(Some(&crate::test_support::arguments(&text)));

            let resources: Vec<_> = permissions.iter().map(|permission| permission.resource).collect();
            assert_eq!(resources, expected, "{text}");
        }
    }

    #[test]
    fn pod_update_gap_grows_with_target_count() {
        let gap = |role: &str, targets| {
            let arguments = syntax::decode_str(&format!("role = {role:?}"), &syntax::Scope::new()).unwrap();
            Kubernetes { targets, ..Kubernetes::new(arguments).unwrap() }.min_gap().as_secs()
        };
        assert_eq!([gap("pod", 100), gap("pod", 5000), gap("pod", 100_000), gap("node", 100)], [1, 2, 5, 5]);
    }
}
