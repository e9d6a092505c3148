//! Selects the series that describe a subject, whichever target or application they come from.

use model::{Chunk, Layout, MatchOperator, SeriesRef};

use crate::query::{ObjectKind, TargetQuery};
use crate::subject::Subject;

/// The suffixes of the series of a histogram or summary, which are found by the name of the family.
pub(super) const SUFFIXES: [&str; 4] = ["", "_bucket", "_sum", "_count"];
/// The usual names of the labels for a namespace and a pod.
const POD_LABELS: [(&str, &str); 4] = [
    ("namespace", "pod"),
    ("exported_namespace", "exported_pod"),
    ("k8s_namespace_name", "k8s_pod_name"),
    ("kubernetes_namespace", "kubernetes_pod_name"),
];
/// Other labels whose value a user may pass as a name.
const NAME_LABELS: [&str; 4] = ["job", "instance", "node", "service_name"];

/// Whether a series with this name belongs to `metric`. An empty `metric` stands for all.
pub(super) fn is_of_metric(metric: &str, name: &str) -> bool {
    metric.is_empty() || name.strip_prefix(metric).is_some_and(|suffix| SUFFIXES.contains(&suffix))
}

/// Whether any label identifies the pod of a series.
pub(super) fn names_pod(series: SeriesRef<'_>) -> bool {
    pod_names(series).next().is_some()
}

/// Iterates over the values of the labels that can name the pod of a series.
pub(super) fn pod_names(series: SeriesRef<'_>) -> impl Iterator<Item = &str> {
    POD_LABELS.into_iter().filter_map(move |(_, pod)| series.get(pod))
}

/// Iterates over the series of `metric`. Most chunks are skipped after a look at their strings.
pub(super) fn of_metric<'a>(layout: &'a Layout, metric: &'a str) -> impl Iterator<Item = SeriesRef<'a>> {
    let chunks = layout.chunks().iter();
    let chunks = chunks.filter(move |chunk| has_symbol(chunk, |symbol| is_of_metric(metric, symbol)));

    chunks.flat_map(|chunk| chunk.iter()).filter(move |series| is_of_metric(metric, series.metric_name()))
}

fn has_symbol(chunk: &Chunk, is_wanted: impl Fn(&str) -> bool) -> bool {
    (0..chunk.symbol_count()).any(|symbol| is_wanted(chunk.symbol(symbol as u16)))
}

impl Subject<'_> {
    /// Whether the labels of a series refer to the subject.
    pub fn is_described_by(&self, series: SeriesRef<'_>) -> bool {
        // A search must not confirm a guessed secret.
        let get = |name: &str| series.get(name).filter(|value| scrape::redact_label(name, value) == *value);
        let mut pods = POD_LABELS.iter().filter_map(|(namespace, pod)| Some((get(namespace), get(pod)?)));

        let is_listed = |(namespace, pod): (Option<&str>, &str)| {
            let namespaces = self.listed_pods.get(pod);
            namespaces.is_some_and(|namespaces| namespace.is_none_or(|actual| namespaces.contains(actual)))
        };
        if !self.listed_pods.is_empty() && pods.clone().any(is_listed) {
            return true;
        }

        match self.query {
            TargetQuery::Any => true,
            TargetQuery::Monitor(_) => false,
            TargetQuery::Selector(selector) => POD_LABELS.iter().any(|(namespace, pod)| {
                selector.matches(|name| match name {
                    "namespace" => get(namespace).or_else(|| get(name)),
                    "pod" => get(pod).or_else(|| get(name)),
                    _ => get(name),
                })
            }),
            TargetQuery::Workload(workload) => {
                pods.any(|(namespace, pod)| {
                    workload.has_pod(namespace, pod) && !self.foreign_pods.contains(pod)
                }) || workload.is_named_by(get("exported_namespace").or_else(|| get("namespace")), get)
            }
            TargetQuery::Name(name) => {
                let is_service = get("service").is_some_and(|service| {
                    name.is_object(ObjectKind::Service, get("namespace").unwrap_or_default(), service)
                });
                let is_pod = pods.any(|(namespace, pod)| match self.objects.first() {
                    Some(object) => {
                        self.pods.contains(pod) && namespace.is_none_or(|actual| actual == object.namespace)
                    }
                    None => name.is_object(ObjectKind::Pod, namespace.unwrap_or_default(), pod),
                });

                is_service || is_pod || NAME_LABELS.iter().any(|label| get(label) == Some(name.text.as_str()))
            }
        }
    }

    /// Returns false if no series of a layout can describe the subject. It reads only the distinct strings.
    pub fn may_be_in(&self, layout: &Layout) -> bool {
        let is_mentioned = |symbol: &str| match self.query {
            TargetQuery::Any => true,
            TargetQuery::Monitor(_) => false,
            TargetQuery::Name(name) => {
                symbol == name.object || symbol == name.text || self.pods.contains(symbol)
            }
            TargetQuery::Workload(workload) => symbol.starts_with(&workload.path.name),
            TargetQuery::Selector(selector) => selector
                .matchers()
                .find(|(_, operator, value)| *operator == MatchOperator::Equal && !value.is_empty())
                .is_none_or(|(.., value)| symbol == value),
        };

        layout.chunks().iter().any(|chunk| {
            has_symbol(chunk, |symbol| is_mentioned(symbol) || self.listed_pods.contains_key(symbol))
        })
    }

    /// Whether the subject consists of pods, so that a series without a label for its pod may belong to it.
    pub fn has_pods(&self) -> bool {
        match self.query {
            TargetQuery::Workload(_) => true,
            TargetQuery::Selector(selector) => {
                self.exists() || selector.matchers().any(|(label, ..)| label == "namespace" || label == "pod")
            }
            _ => !self.objects.is_empty(),
        }
    }
}

#[cfg(test)]
mod tests {
    use model::LayoutBuilder;

    use super::*;

    #[test]
    fn series_of_another_target_is_found_by_its_labels() {
        let mut builder = LayoutBuilder::default();
        let labels = [
            ("__name__", "memory_bucket"),
            ("exported_namespace", "shop"),
            ("exported_pod", "cart-0"),
            ("namespace", "monitoring"),
        ];
        let _ = builder.push(labels.into_iter());
        let layout = builder.finish();

        let is_found = |text: &str, metric: &str| {
            let query = TargetQuery::parse(text).unwrap();
            let subject = Subject::resolve(&query, text);
            subject.may_be_in(&layout)
                && of_metric(&layout, metric).any(|series| subject.is_described_by(series))
        };

        for text in ["", "cart-0", "shop/cart-0", "ns/shop", "sts/shop/cart", "pod=cart-0"] {
            assert!(is_found(text, "memory"), "{text}");
            assert!(!is_found(text, "mem"), "{text}");
        }
        for text in ["cart-1", "ads/cart-0", "ns/ads", "deploy/cart", "podmonitor/cart"] {
            assert!(!is_found(text, "memory"), "{text}");
        }
    }
}
