//! Computes the labels of outgoing series: external labels first, then write relabeling. Rules apply to whole
//! chunks, whose results are cached. Without rules, external labels are merged while a series is encoded,
//! which needs no copy.

use std::sync::Arc;

use model::labels::MergedLabels;
use model::{Chunk, Labels, SeriesRef};

use crate::rules::{Relabel, RelabeledChunk, WriteRules};

/// Labels of outgoing series. Clones share the results of the rules.
#[derive(Clone)]
pub(crate) struct OutgoingLabels {
    /// Empty if there are rules, whose results include the external labels.
    external: Labels,
    rules: Option<Arc<WriteRules>>,
}

impl OutgoingLabels {
    pub fn new(external: Labels, relabel: Option<Relabel>) -> Self {
        match relabel {
            Some(relabel) => {
                Self { external: Labels::empty(), rules: Some(Arc::new(WriteRules::new(external, relabel))) }
            }
            None => Self { external, rules: None },
        }
    }

    /// Returns the write relabeling, if the endpoint has any.
    pub fn rules(&self) -> Option<&Arc<WriteRules>> {
        self.rules.as_ref()
    }

    /// Returns whether [`Self::labels`] adds labels.
    pub fn has_external(&self) -> bool {
        !self.external.is_empty()
    }

    /// Applies the rules, if there are any, to a chunk.
    pub fn relabel<'a>(&self, chunk: &'a Arc<Chunk>) -> RelabeledChunk<'a> {
        match &self.rules {
            Some(rules) => rules.apply(chunk),
            None => RelabeledChunk::unchanged(chunk),
        }
    }

    /// Calls `visit` for each outgoing label of a series that [`Self::relabel`] has returned, in name order.
    /// Returns false without calling it if the series is dropped.
    pub fn labels(&self, series: SeriesRef<'_>, visit: impl FnMut(&str, &str)) -> bool {
        if self.external.is_empty() {
            visit_all(series.iter(), visit)
        } else {
            visit_all(MergedLabels::new(series.iter(), self.external.iter()), visit)
        }
    }

    /// See [`WriteRules::sweep`].
    pub fn sweep(&self) {
        if let Some(rules) = &self.rules {
            rules.sweep();
        }
    }
}

fn visit_all<'a>(
    labels: impl Iterator<Item = (&'a str, &'a str)>,
    mut visit: impl FnMut(&str, &str),
) -> bool {
    let mut has_labels = false;
    for (name, value) in labels {
        visit(name, value);
        has_labels = true;
    }
    has_labels
}

#[cfg(test)]
mod tests {
    use model::LayoutBuilder;

    use super::*;

    /// The labels that are sent for a series of `labels`, as text.
    fn sent(outgoing: &OutgoingLabels, labels: &[(&str, &str)]) -> Vec<String> {
        let mut builder = LayoutBuilder::default();
        builder.push(labels.iter().copied()).unwrap();
        let layout = builder.finish();
        let mut pairs = Vec::new();
        let relabeled = outgoing.relabel(&layout.chunks()[0]);
        let sent = outgoing
            .labels(relabeled.parts()[0].series(0), |name, value| pairs.push(format!("{name}={value}")));
        assert_eq!(sent, !pairs.is_empty());
        pairs
    }

    fn labels(pairs: &[(&str, &str)]) -> Labels {
        pairs.iter().copied().collect()
    }

    #[test]
    fn labels_are_unchanged_without_rules() {
        let outgoing = OutgoingLabels::new(Labels::empty(), None);
        assert_eq!(sent(&outgoing, &[("__name__", "up"), ("job", "a")]), ["__name__=up", "job=a"]);
    }

    #[test]
    fn external_labels_are_merged_without_overriding() {
        let outgoing = OutgoingLabels::new(labels(&[("a", "1"), ("job", "external"), ("z", "26")]), None);
        assert_eq!(
            sent(&outgoing, &[("__name__", "up"), ("job", "own"), ("k", "v")]),
            ["__name__=up", "a=1", "job=own", "k=v", "z=26"]
        );
    }

    #[test]
    fn write_relabeling_sees_external_labels_and_output_is_sorted() {
        let relabel: Relabel = Arc::new(|labels| {
            assert_eq!(labels.get("dc"), Some("x"));
            labels.set("a", "first").remove("job");
            true
        });
        let outgoing = OutgoingLabels::new(labels(&[("dc", "x")]), Some(relabel));
        assert_eq!(
            sent(&outgoing, &[("__name__", "up"), ("job", "own")]),
            ["__name__=up", "a=first", "dc=x"]
        );
    }

    #[test]
    fn dropped_or_empty_series_is_not_sent() {
        let dropping =
            OutgoingLabels::new(Labels::empty(), Some(Arc::new(|labels| labels.get("keep").is_some())));
        assert!(sent(&dropping, &[("__name__", "up")]).is_empty());
        assert_eq!(sent(&dropping, &[("keep", "1")]), ["keep=1"]);
        let emptying = OutgoingLabels::new(
            Labels::empty(),
            Some(Arc::new(|labels| {
                labels.clear();
                true
            })),
        );
        assert!(sent(&emptying, &[("__name__", "up")]).is_empty());
    }
}
