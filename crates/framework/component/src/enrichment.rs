//! Adds the labels of a matching target to data. Shared by `loki.enrich` and `pyroscope.enrich`.

use std::collections::HashMap;

use model::Labels;

use crate::target::Target;

/// An index of target labels by the value of the label that is matched.
pub struct Enrichment {
    label: String,
    /// The labels to copy, keyed by the value to match.
    targets: HashMap<String, Labels>,
}

impl Enrichment {
    /// Indexes `targets` by `target_label`. Data whose `label` has the same value gets that target's labels:
    /// those listed in `copied`, or all of them if `copied` is empty. An empty `label` defaults to
    /// `target_label`.
    #[must_use]
    pub fn new(targets: &[Target], target_label: &str, label: &str, copied: &[String]) -> Self {
        let is_copied = |name: &str| copied.is_empty() || copied.iter().any(|copied| copied == name);
        let mut by_value = HashMap::new();
        for Target(labels) in targets {
            let Some(value) = labels.get(target_label) else { continue };
            let mut selected = labels.to_builder();
            selected.retain(|name, _| is_copied(name));
            by_value.insert(value.to_owned(), selected.build()); // the last target wins, as in Alloy
        }
        let label = if label.is_empty() { target_label } else { label }.to_owned();
        Self { label, targets: by_value }
    }

    /// Returns `labels` merged with the labels of the matching target, if there is one.
    #[must_use]
    pub fn enrich(&self, labels: &Labels) -> Labels {
        self.target_of(labels)
            .map_or_else(|| labels.clone(), |target| labels.iter().chain(target.iter()).collect())
    }

    /// Returns the labels to copy from the matching target, if there is one.
    #[must_use]
    pub fn target_of(&self, labels: &Labels) -> Option<&Labels> {
        self.targets.get(labels.get(&self.label)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adds_labels_of_the_matching_target() {
        let target = Target([("host", "a"), ("rack", "1"), ("zone", "2")].into_iter().collect());
        let enrich = |copied: &[&str], labels: &[(&str, &str)]| {
            let copied: Vec<String> = copied.iter().map(|name| (*name).to_owned()).collect();
            let enrichment = Enrichment::new(std::slice::from_ref(&target), "host", "node", &copied);
            enrichment.enrich(&labels.iter().copied().collect()).to_string()
        };
        assert_eq!(enrich(&[], &[("node", "a")]), r#"{host="a", node="a", rack="1", zone="2"}"#);
        assert_eq!(enrich(&["rack"], &[("node", "a"), ("rack", "0")]), r#"{node="a", rack="1"}"#);
        assert_eq!(enrich(&[], &[("node", "b")]), r#"{node="b"}"#);
        let same_label = Enrichment::new(&[target], "host", "", &["zone".to_owned()]);
        assert_eq!(same_label.enrich(&[("host", "a")].into_iter().collect()).get("zone"), Some("2"));
    }
}
