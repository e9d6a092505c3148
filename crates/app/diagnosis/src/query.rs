//! Matches targets by the names that operators use: pods, Services, addresses, jobs and labels.

use std::borrow::Cow;

use aggregate::Selector;
use model::{LabelsBuilder, MatchOperator};
use node_state::selector;
use node_state::target_labels::{NAMESPACE, POD, first_of, is_secret_label};
use runtime::ComponentInfo;

use crate::workload::{MonitorName, Workload};

pub(super) const ADDRESS: &str = "__address__";
/// The discovered labels come before the usual target label.
pub(super) const SERVICE: [&str; 3] = ["__meta_kubernetes_service_name", "__meta_consul_service", "service"];
const ADDRESSES: [&str; 4] = [ADDRESS, "instance", "__param_target", "__meta_kubernetes_node_name"];

/// Returns a label's value with secrets masked, so that a search cannot confirm a guessed secret.
pub(super) fn visible<'a>(labels: &'a LabelsBuilder, name: &str) -> Option<Cow<'a, str>> {
    let value = labels.get(name)?;
    Some(if is_secret_label(name) { "(secret)".into() } else { scrape::redact_label(name, value) })
}

/// A kind of Kubernetes object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectKind {
    Pod,
    Service,
}

/// The target that a user has specified.
pub(crate) enum TargetQuery {
    Name(Name),
    Selector(Selector),
    Workload(Workload),
    Monitor(MonitorName),
    /// Only a metric is specified.
    Any,
}

/// A name, in each of the forms that it may stand for.
pub struct Name {
    /// The name as the user has written it.
    pub text: String,
    /// The host and port, if the text is a URL.
    address: String,
    kind: Option<ObjectKind>,
    namespace: Option<String>,
    /// The text without kind and namespace.
    pub(crate) object: String,
}

impl Name {
    /// Splits a name into its possible parts.
    pub fn new(text: &str) -> Self {
        let (kind, path) = match text.split_once('/') {
            Some(("pod" | "pods", path)) => (Some(ObjectKind::Pod), path),
            Some(("service" | "services" | "svc", path)) => (Some(ObjectKind::Service), path),
            _ => (None, text),
        };
        let qualified = path.split_once('/').filter(|_| !text.contains(':'));
        let (namespace, object) = qualified.map_or((None, path), |(left, right)| (Some(left), right));

        let without_scheme = text.split_once("://").map_or(text, |(_, rest)| rest);
        let address = without_scheme.split('/').next().filter(|_| text.contains(':')).unwrap_or(text);

        Self {
            text: text.to_owned(),
            address: address.to_owned(),
            kind,
            namespace: namespace.map(str::to_owned),
            object: object.to_owned(),
        }
    }

    /// Whether this is the name of the object.
    pub(crate) fn is_object(&self, kind: ObjectKind, namespace: &str, name: &str) -> bool {
        self.object == name
            && self.kind.is_none_or(|wanted| wanted == kind)
            && self.namespace.as_ref().is_none_or(|wanted| wanted == namespace)
    }

    /// Whether this is the name of the target's pod or Service.
    pub fn is_object_of(&self, labels: &LabelsBuilder) -> bool {
        let is_named = |kind, names: &[&str]| {
            first_of(labels, names).is_some_and(|name| {
                name == self.object
                    && self.is_object(kind, first_of(labels, &NAMESPACE).unwrap_or_default(), name)
            })
        };
        is_named(ObjectKind::Pod, &POD) || is_named(ObjectKind::Service, &SERVICE)
    }

    /// Whether the text has a path, so that it selects among the targets of an address.
    pub(crate) fn has_path(&self) -> bool {
        !self.text.trim_end_matches('/').ends_with(&self.address)
    }

    /// Returns the address without its port.
    pub(crate) fn host(&self) -> &str {
        host(&self.address)
    }

    fn is_address_of(&self, labels: &LabelsBuilder) -> bool {
        let mut addresses = ADDRESSES.iter().filter_map(|name| labels.get(name)).map(scrape::redact_value);
        addresses
            .any(|address| address == self.text || address == self.address || host(&address) == self.address)
    }
}

/// Removes the port from an address.
pub(super) fn host(address: &str) -> &str {
    let with_port = address.rsplit_once(':').filter(|(host, _)| host.ends_with(']') || !host.contains(':'));
    with_port.map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

impl TargetQuery {
    /// Parses a name, `KIND/NAME` or a selector.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Ok(Self::Any);
        }
        if let Some(("ns" | "namespace" | "namespaces", name)) = text.split_once('/') {
            let matcher = std::iter::once(("namespace", MatchOperator::Equal, name));
            return selector::parse(&selector::format(matcher)).map(Self::Selector);
        }
        let group = Workload::parse(text).map(Self::Workload);
        if let Some(group) = group.or_else(|| MonitorName::parse(text).map(Self::Monitor)) {
            return Ok(group);
        }

        // A URL can have `=` in its query.
        let before_operator = text.split_once(['=', '!', '{']).map(|(before, _)| before);

        match before_operator {
            Some(label) if !label.contains([':', '?']) => selector::parse(text).map(Self::Selector),
            _ => Ok(Self::Name(Name::new(text))),
        }
    }

    pub const fn name(&self) -> Option<&Name> {
        match self {
            Self::Name(name) => Some(name),
            _ => None,
        }
    }

    /// Returns the namespace, if the query selects nothing else.
    pub fn namespace(&self) -> Option<&str> {
        let Self::Selector(selector) = self else { return None };
        match Vec::from_iter(selector.matchers())[..] {
            [("namespace", MatchOperator::Equal, namespace)] => Some(namespace),
            _ => None,
        }
    }

    /// Whether the query is a monitor or a component, so that only its own targets are relevant.
    pub fn names_job(&self, components: &[ComponentInfo]) -> bool {
        matches!(self, Self::Monitor(_))
            || self.name().is_some_and(|name| components.iter().any(|component| component.id == name.text))
    }

    /// Whether a target matches, before or after relabeling. `job` applies if it has no such label.
    pub fn matches(&self, labels: &LabelsBuilder, job: Option<&str>) -> bool {
        let job = labels.get("job").or(job);

        match self {
            Self::Name(name) => {
                name.is_object_of(labels)
                    || name.is_address_of(labels)
                    || [job, labels.get("__meta_component_id")].contains(&Some(name.text.as_str()))
            }
            Self::Workload(workload) => workload.matches(labels),
            // Their targets are found by the pool and by the series.
            Self::Monitor(_) | Self::Any => false,
            Self::Selector(selector) => {
                selector.matches(|name| if name == "job" { job } else { selectable(labels, name) })
            }
        }
    }
}

/// Returns a target label, or else the discovered label from which it is usually derived.
fn selectable<'a>(labels: &'a LabelsBuilder, name: &str) -> Option<&'a str> {
    let get = |name: &str| {
        labels.get(name).filter(|value| visible(labels, name).is_some_and(|shown| shown == *value))
    };

    get(name).or_else(|| match name {
        "namespace" => first_of(labels, &NAMESPACE),
        "pod" => first_of(labels, &POD),
        "service" => first_of(labels, &SERVICE),
        "instance" => get(ADDRESS),
        _ => {
            ["pod", "service"].iter().find_map(|kind| get(&format!("__meta_kubernetes_{kind}_label_{name}")))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_found_by_each_of_its_names_but_not_by_a_secret() {
        let labels = LabelsBuilder::from_iter([
            (ADDRESS, "10.0.0.1:80"),
            (NAMESPACE[0], "shop"),
            (POD[0], "web-1"),
            (SERVICE[0], "web"),
            ("__meta_kubernetes_pod_label_app", "store"),
            ("__param_token", "hunter2"),
        ]);
        let matches = |text: &str| TargetQuery::parse(text).unwrap().matches(&labels, Some("pods"));

        for text in [
            "web-1",
            "shop/web-1",
            "svc/shop/web",
            "10.0.0.1",
            "http://10.0.0.1:80/m?a=b",
            "pods",
            "app=store,job=pods",
            "ns/shop",
            "sts/web",
        ] {
            assert!(matches(text), "{text}");
        }
        for text in ["web-", "ads/web-1", "pod/web", "10.0.0.1:81", "namespace=ads", "__param_token=~h.*"] {
            assert!(!matches(text), "{text}");
        }
    }
}
