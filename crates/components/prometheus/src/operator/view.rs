//! Snapshots of monitors, from which `collector explain` determines why an object is not scraped.

use std::sync::Arc;

use kubernetes::selector::{self, Requirement};
use kubernetes::{Query, Watches};
use model::relabel::Rules;
use model::{LabelsBuilder, LabelsList};

pub use super::job::ObjectSelection;
use super::job::{Job, deserialize};
use super::spec::CommonSpec;
use super::{Arguments, MonitorKind, Operator};

/// The number of pages that a search for ignored monitors reads, which is enough for 2,000 monitors.
const MAX_PAGES: usize = 4;

/// A monitor.
pub struct MonitorView {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The selectors of a PodMonitor or ServiceMonitor, unless they are invalid.
    pub selection: Option<ObjectSelection>,
    /// Why it could not be fully applied, or empty.
    pub error: String,
    /// Its valid endpoints.
    pub jobs: Vec<JobView>,
}

/// An endpoint of a monitor.
pub struct JobView {
    /// The input of the target rules, or `None` while it is loading.
    pub discovered: Option<LabelsList>,
    job: Arc<Job>,
}

impl JobView {
    /// Returns the target rules, including the generated ones.
    #[must_use]
    pub fn rules(&self) -> &Rules {
        &self.job.target_rules.rules
    }

    /// Adds the labels that a target gets before the rules apply.
    pub fn add_default_labels(&self, labels: &mut LabelsBuilder) {
        self.job.target_rules.add_defaults(labels);
    }
}

impl MonitorView {
    fn without_jobs(monitor: &impl MonitorKind) -> Self {
        let (namespace, name) = monitor.namespaced_name();
        let selection = deserialize::<CommonSpec>(monitor.spec())
            .and_then(|spec| ObjectSelection::new(&spec.selector, &spec.namespace_selector, namespace));

        Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            selection: selection.ok(),
            error: String::new(),
            jobs: Vec::new(),
        }
    }
}

impl<K: MonitorKind> Operator<K> {
    /// Returns the monitors as of the last reconciliation.
    pub(super) fn views(&self) -> Vec<MonitorView> {
        let job_view = |(name, job): (&String, &Arc<Job>)| JobView {
            discovered: self.discovered(name, job),
            job: job.clone(),
        };

        let views = self.monitors.iter().zip(&self.monitor_infos).map(|(parsed, info)| {
            let mut view = MonitorView {
                error: info.reconcile_error.clone(),
                jobs: parsed.jobs.iter().map(job_view).collect(),
                ..MonitorView::without_jobs(&*parsed.monitor)
            };

            // `ignore_namespace_selectors` can replace the namespaces of the spec.
            let applied = parsed.jobs.values().find_map(|job| job.source.objects());
            if let Some((selection, applied)) = view.selection.as_mut().zip(applied) {
                selection.namespaces.clone_from(&applied.namespaces);
            }
            view
        });
        views.collect()
    }
}

/// Why a component does not read a monitor.
pub enum Exclusion {
    /// The monitor is not in one of its `namespaces`.
    Namespace,
    /// The monitor's labels fail this part of its `selector`.
    Label(Requirement),
}

/// Lists the monitors that the arguments exclude. No watch has them, so this sends a request to the API
/// server. The result is empty if the account may not list the monitors of all namespaces.
pub async fn ignored_monitors<K: MonitorKind>(arguments: &Arguments) -> Vec<(MonitorView, Exclusion)> {
    let requirements = selector::parse(&arguments.selector.text()).unwrap_or_default();
    let namespaces = &arguments.namespaces;
    if requirements.is_empty() && namespaces.is_empty() {
        return Vec::new();
    }

    let exclusion = |monitor: &K| {
        if !namespaces.is_empty() && !namespaces.iter().any(|name| name == monitor.meta().namespace()) {
            return Some(Exclusion::Namespace);
        }
        requirements
            .iter()
            .find(|required| !required.matches(&monitor.meta().labels))
            .cloned()
            .map(Exclusion::Label)
    };

    let api = Watches::shared().api(&arguments.client.access());
    let mut ignored = Vec::new();
    let mut next = String::new();
    for _ in 0..MAX_PAGES {
        let Ok(page) = Query::default().page::<K>(&api, &next).await else { break };
        for monitor in &page.objects {
            ignored.extend(exclusion(monitor).map(|reason| (MonitorView::without_jobs(monitor), reason)));
        }

        next = page.next;
        if next.is_empty() {
            break;
        }
    }
    ignored
}
