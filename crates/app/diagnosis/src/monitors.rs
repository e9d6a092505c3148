//! Determines why no monitor of the Prometheus Operator has a target.

use std::time::Duration;

use kubernetes::selector::Requirement;
use model::LazyLabels;
use model::relabel::{Action, NameScheme};
use node_state::NodeState;
use prometheus_components::operator::view::{Exclusion, JobView, MonitorView, ignored_monitors};
use prometheus_components::operator::{Arguments, PodMonitor, ServiceMonitor};
use runtime::ComponentInfo;

use crate::query::{ObjectKind, TargetQuery};
use crate::report::{Outcome, Stage, Step};
use crate::rules::{DroppingRule, RuleChain};
use crate::subject::{KubernetesObject, MAX_MEMBERS, Subject};
use crate::unscraped::{Cause, JobFit, Likelihood};
use crate::{arguments_of, discovery};

/// How long the API server may take to list the monitors that a component ignores.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the kind of a component's monitors, and that of the objects that they select.
pub(super) fn kinds(component: &str) -> Option<(&'static str, Option<ObjectKind>)> {
    match component.strip_prefix("prometheus.operator.")? {
        "servicemonitors" => Some(("ServiceMonitor", Some(ObjectKind::Service))),
        "podmonitors" => Some(("PodMonitor", Some(ObjectKind::Pod))),
        "probes" => Some(("Probe", None)),
        _ => Some(("ScrapeConfig", None)),
    }
}

/// Returns the possible causes among the monitors of all components.
pub(super) async fn causes(
    this_node: &NodeState,
    components: &[ComponentInfo],
    subject: &Subject<'_>,
) -> Vec<Cause> {
    let mut causes = Vec::new();
    let mut active = Vec::new();
    let mut ignored = Vec::new();
    let mut views = Vec::new();
    for component in components.iter().filter(|component| kinds(&component.name).is_some()) {
        views.push((component, this_node.inspection.monitors(&component.id).await.unwrap_or_default()));
    }

    causes.extend(unread_kind(components, subject));
    let namespace = subject.objects.first().map(|object| &object.namespace);
    let has_own_monitor = views
        .iter()
        .flat_map(|(_, views)| views)
        .any(|view| Some(&view.namespace) == namespace && is_named_after(view, subject));

    for (component, views) in views {
        let Some((kind, selects)) = kinds(&component.name) else { continue };
        let Some(arguments) = arguments_of::<Arguments>(this_node, &component.id) else { continue };
        causes.extend(discovery::failure(this_node, component));
        causes.extend(restriction(component, &arguments));

        for view in views {
            let monitor = Monitor::new(kind, selects, view, subject);
            // Labels and names are unique only within a namespace, so another team's monitor may have them too.
            if has_own_monitor && namespace.is_some_and(|namespace| monitor.is_confined_outside(namespace)) {
                active.push(monitor.title);
                continue;
            }
            let rule_location =
                |index| this_node.controller.block_location(&component.id, &[("rule", index)]);

            causes.extend(monitor.causes(&rule_location));
            active.push(monitor.title);
        }

        for (view, exclusion) in list_ignored(selects, &arguments).await {
            let monitor = Monitor::new(kind, selects, view, subject);
            ignored.extend(monitor.exclusion(component, &exclusion).map(|cause| (monitor.title, cause)));
        }
    }

    // Several components can divide the monitors among themselves.
    causes.extend(ignored.into_iter().filter(|(title, _)| !active.contains(title)).map(|(_, cause)| cause));
    causes
}

/// Returns the monitors of a namespace that cannot be applied, or whose discovery fails.
pub(super) async fn broken_in(
    this_node: &NodeState,
    components: &[ComponentInfo],
    namespace: &str,
) -> Vec<Step> {
    let mut steps = Vec::new();
    for component in components {
        let Some((kind, _)) = kinds(&component.name) else { continue };
        let views = this_node.inspection.monitors(&component.id).await.unwrap_or_default();
        let broken = views.iter().filter(|view| view.namespace == namespace && !view.error.is_empty());
        steps.extend(broken.map(|view| failure(&format!("{kind} {namespace}/{}", view.name), view)));
    }
    steps
}

fn failure(title: &str, view: &MonitorView) -> Step {
    let remedy = "Correct the monitor, or create or grant access to what it refers to.";
    Step::failed(Stage::Monitor, format!("{title} cannot be applied: {}", view.error)).with_remedy(remedy)
}

/// Reports that the subject is a monitor of a kind that no component reads.
fn unread_kind(components: &[ComponentInfo], subject: &Subject<'_>) -> Option<Cause> {
    let TargetQuery::Monitor(monitor) = subject.query else { return None };
    let mut read = components.iter().filter_map(|component| kinds(&component.name));
    if read.any(|(kind, _)| kind.eq_ignore_ascii_case(monitor.kind)) {
        return None;
    }

    let plural = format!("{}s", monitor.kind.to_lowercase());
    let step = Step::failed(Stage::Monitor, format!("no component reads {plural}"));
    Some(Likelihood::Certain.of(step.with_remedy(format!("Add a prometheus.operator.{plural}."))))
}

async fn list_ignored(selects: Option<ObjectKind>, arguments: &Arguments) -> Vec<(MonitorView, Exclusion)> {
    let listing = async {
        match selects {
            Some(ObjectKind::Service) => ignored_monitors::<ServiceMonitor>(arguments).await,
            Some(ObjectKind::Pod) => ignored_monitors::<PodMonitor>(arguments).await,
            None => Vec::new(),
        }
    };
    tokio::time::timeout(LIST_TIMEOUT, listing).await.unwrap_or_default()
}

/// Reports a component that reads only some namespaces, because its account may be unable to list the others.
fn restriction(component: &ComponentInfo, arguments: &Arguments) -> Option<Cause> {
    let text = format!("{} reads only the monitors in {}", component.id, arguments.namespaces.join(", "));
    let step = Step::new(Stage::Monitor, Outcome::NotFound, text).at(&component.location);

    (!arguments.namespaces.is_empty())
        .then(|| Likelihood::Remote.of(step.with_remedy("Extend its namespaces.")))
}

/// Whether the names suggest that the monitor is meant for the subject, as `cart-metrics` is for `cart`.
fn is_named_after(monitor: &MonitorView, subject: &Subject<'_>) -> bool {
    let extends = |long: &str, short: &str| {
        long.strip_prefix(short).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
    };
    let queried = subject.query.name().map(|name| &name.object);
    let mut names = subject.objects.iter().map(|object| &object.name).chain(queried);
    names.any(|name| extends(name, &monitor.name) || extends(&monitor.name, name))
}

/// A monitor in relation to the subject.
struct Monitor<'a, 'q> {
    title: String,
    selects: Option<ObjectKind>,
    view: MonitorView,
    /// Whether the monitor itself is the subject.
    is_named: bool,
    subject: &'a Subject<'q>,
}

impl<'a, 'q> Monitor<'a, 'q> {
    fn new(kind: &str, selects: Option<ObjectKind>, view: MonitorView, subject: &'a Subject<'q>) -> Self {
        let is_named =
            matches!(subject.query, TargetQuery::Monitor(name) if name.is(kind, &view.namespace, &view.name));
        Self { title: format!("{kind} {}/{}", view.namespace, view.name), selects, view, is_named, subject }
    }

    /// Iterates over the subject's objects of the kind that the monitor selects.
    fn candidates(&self) -> impl Iterator<Item = &KubernetesObject> {
        self.subject.objects.iter().filter(|object| Some(object.kind) == self.selects)
    }

    fn selected(&self) -> Option<&KubernetesObject> {
        let selected =
            self.candidates().filter(|object| self.covers_namespace(object) && self.unmet(object).is_none());
        selected.max_by_key(|object| object.has_address)
    }

    /// Whether the monitor belongs to another namespace, and selects only there.
    fn is_confined_outside(&self, namespace: &str) -> bool {
        let own = std::slice::from_ref(&self.view.namespace);
        self.view.namespace != namespace
            && self.view.selection.as_ref().is_some_and(|selection| selection.namespaces == own)
    }

    fn covers_namespace(&self, object: &KubernetesObject) -> bool {
        let namespaces = self.view.selection.as_ref().map(|selection| &selection.namespaces);
        namespaces.is_some_and(|names| names.is_empty() || names.contains(&object.namespace))
    }

    /// Returns the first part of the label selector that an object fails.
    fn unmet(&self, object: &KubernetesObject) -> Option<&Requirement> {
        self.view.selection.as_ref()?.selector.iter().find(|required| !required.matches(&object.labels))
    }

    fn has_related_name(&self) -> bool {
        is_named_after(&self.view, self.subject)
    }

    /// Whether the monitor selects no target at all, which suggests a mistake.
    fn is_idle(&self) -> bool {
        self.view.jobs.iter().filter_map(|job| job.discovered.as_ref()).all(|list| list.is_empty())
    }

    /// `rule_location` locates a target rule, if it belongs to the component.
    fn causes(&self, rule_location: &dyn Fn(usize) -> Option<String>) -> Vec<Cause> {
        if self.is_named {
            return Vec::from_iter(self.without_targets(rule_location));
        }

        let selected = self.selected();
        let mut causes = Vec::new();

        if let Some(service) =
            selected.filter(|object| object.kind == ObjectKind::Service && !object.has_address)
        {
            let step = Step::failed(
                Stage::Monitor,
                format!("{} selects {service}, which has no endpoints", self.title),
            );
            causes.push(
                Likelihood::Certain
                    .of(step.with_remedy("Make the Service's selector match the labels of running pods.")),
            );
        } else if selected.is_some() || self.selects.is_none() {
            causes.extend(self.view.jobs.iter().filter_map(|job| self.dropped_by(job, rule_location)));
        } else {
            causes.extend(self.candidates().filter_map(|object| self.near_miss(object)));
            causes.extend(self.missing_service());
        }

        if !self.view.error.is_empty() && (selected.is_some() || self.has_related_name()) {
            // With valid endpoints, the error may be only a warning about a field.
            let likelihood = if self.view.jobs.is_empty() {
                Likelihood::Likely
            } else {
                Likelihood::Filtered(JobFit::SELECTED)
            };
            causes.push(likelihood.of(failure(&self.title, &self.view)));
        }
        causes
    }

    /// Returns why a monitor that is the subject has no targets.
    fn without_targets(&self, rule_location: &dyn Fn(usize) -> Option<String>) -> Option<Cause> {
        let step = if self.is_idle() && !self.view.error.is_empty() {
            failure(&self.title, &self.view)
        } else if self.is_idle() {
            Step::failed(Stage::Monitor, format!("{} selects nothing that has an address", self.title))
                .with_remedy("Run collector explain for a pod that it should select.")
        } else {
            return self.view.jobs.iter().find_map(|job| self.dropped_by(job, rule_location));
        };
        Some(Likelihood::Certain.of(step))
    }

    fn dropped_by(&self, job: &JobView, rule_location: &dyn Fn(usize) -> Option<String>) -> Option<Cause> {
        let discovered = job.discovered.as_ref()?;
        let mut members = if self.is_named {
            discovered.members().take(MAX_MEMBERS).map(LazyLabels::to_builder).collect()
        } else {
            self.subject.members(discovered)
        };
        members.iter_mut().for_each(|labels| job.add_default_labels(labels));
        let rule = RuleChain::new(job.rules().configs().cloned(), NameScheme::Utf8).dropping_rule(members)?;

        let relabeling = |location: &str| {
            let text =
                format!("a target rule for {} drops {}: {}", self.title, self.subject.title, rule.describe());
            Step::failed(Stage::TargetRules, text).at(location).with_remedy(rule.remedy())
        };
        let step = match rule_location(rule.index) {
            Some(location) => relabeling(&location),
            None => self.generated_rule(&rule).unwrap_or_else(|| relabeling("")),
        };

        // A monitor for all objects, as that of a service mesh, is expected to drop many of them.
        let is_broad = self.view.selection.as_ref().is_some_and(|selection| {
            selection.selector.iter().all(|required| required.matches(&model::labels::Pairs::default()))
        });
        Some(
            if is_broad && !self.is_named { Likelihood::Filtered(rule.fit()) } else { Likelihood::Certain }
                .of(step),
        )
    }

    /// Describes a rule in terms of the monitor's field from which it was generated.
    fn generated_rule(&self, rule: &DroppingRule) -> Option<Step> {
        let [label] = &rule.config.source_labels[..] else { return None };
        let (owner, property) = match (rule.config.action, label.strip_prefix("__meta_kubernetes_")?) {
            (Action::Keep, "endpoint_port_name" | "endpointslice_port_name") => ("Service", "name"),
            (Action::Keep, "pod_container_port_name") => ("pod", "name"),
            (Action::Keep, "pod_container_port_number") => ("pod", "number"),
            (Action::Drop, "pod_phase") => {
                let text =
                    format!("{} skips {} in the phase {}", self.title, self.subject.title, rule.values()?);
                return Some(
                    Step::failed(Stage::Monitor, text).with_remedy("Only running pods can be scraped."),
                );
            }
            _ => return None,
        };

        let actual =
            rule.values().map_or(format!("no port with a {property}"), |values| format!("only {values}"));
        let text = format!(
            "{} selects the port {property} {:?}, but the {owner} has {actual}",
            self.title, rule.config.regex
        );
        let remedy = format!("Use the same port {property} in the monitor and the {owner}.");
        Some(Step::failed(Stage::Monitor, text).with_remedy(remedy))
    }

    /// Reports a selector that excludes an object for which the monitor seems to be meant.
    fn near_miss(&self, object: &KubernetesObject) -> Option<Cause> {
        let selection = self.view.selection.as_ref().filter(|selection| !selection.selector.is_empty())?;
        let likelihood = if self.is_idle() { Likelihood::Likely } else { Likelihood::Possible };

        let Some(unmet) = self.unmet(object) else {
            let namespaces = selection.namespaces.join(", ");
            let text = format!(
                "{} matches the labels of {object}, but searches only the namespace {namespaces}",
                self.title
            );
            let remedy = format!("Add {} to its namespaceSelector.matchNames.", object.namespace);
            return Some(likelihood.of(Step::failed(Stage::Monitor, text).with_remedy(remedy)));
        };

        let confused_with = self
            .subject
            .objects
            .iter()
            .find(|other| other.kind != object.kind && self.unmet(other).is_none());
        let likelihood = match self.covers_namespace(object) {
            true if confused_with.is_some() || self.has_related_name() => likelihood,
            true if self.is_idle() && !selection.namespaces.is_empty() => Likelihood::Possible,
            false if self.is_idle() && self.has_related_name() => likelihood,
            _ => return None,
        };

        let actual = object
            .labels
            .get(&unmet.key)
            .map_or("no such label".to_owned(), |value| format!("{}={value}", unmet.key));
        let hint =
            confused_with.map(|other| format!("; the labels of {other} do not count")).unwrap_or_default();
        let text =
            format!("the selector of {} requires {unmet}, but {object} has {actual}{hint}", self.title);
        Some(
            likelihood
                .of(Step::failed(Stage::Monitor, text).with_remedy("Change the selector or the label.")),
        )
    }

    /// Reports a ServiceMonitor that seems to be meant for a pod without a Service.
    fn missing_service(&self) -> Option<Cause> {
        let [pod] = &self.subject.objects[..] else { return None };
        let is_meant = self.covers_namespace(pod) && (self.has_related_name() || self.unmet(pod).is_none());
        if self.selects != Some(ObjectKind::Service)
            || pod.kind != ObjectKind::Pod
            || !is_meant
            || !self.is_idle()
        {
            return None;
        }

        let step =
            Step::failed(Stage::Monitor, format!("{} needs a Service, but none selects {pod}", self.title));
        Some(Likelihood::Likely.of(step.with_remedy("Create a Service whose selector matches the pod, or use a PodMonitor.")))
    }

    /// Reports that `component` ignores the monitor, if that is meant for the subject.
    fn exclusion(&self, component: &ComponentInfo, exclusion: &Exclusion) -> Option<Cause> {
        // A component without any monitor watches no objects.
        let is_unwatched = self.candidates().next().is_none();
        let is_meant =
            self.is_named || self.selected().is_some() || (is_unwatched && self.has_related_name());

        let (reason, remedy) = match exclusion {
            Exclusion::Namespace => {
                ("is not in its namespaces".to_owned(), "Extend namespaces, or move the monitor.")
            }
            Exclusion::Label(required) => (
                format!("does not match its selector {required}"),
                "Change the monitor's labels, or the selector.",
            ),
        };
        let step =
            Step::failed(Stage::Monitor, format!("{} ignores {}, which {reason}", component.id, self.title));
        is_meant.then(|| Likelihood::Likely.of(step.at(&component.location).with_remedy(remedy)))
    }
}
