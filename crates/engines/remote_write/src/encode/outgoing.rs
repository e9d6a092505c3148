//! Computes the labels of outgoing series: external labels first, then write relabeling. This runs once per
//! template, or once per request for batches without a template.

use std::sync::Arc;

use model::labels::MergedLabels;
use model::{Labels, LabelsBuilder, SeriesRef};

/// The write relabeling of an endpoint. It edits the labels of a series, including external labels, and
/// returns whether to keep the series. It must be deterministic, because results are cached.
pub type Relabel = Arc<dyn Fn(&mut LabelsBuilder) -> bool + Send + Sync>;

/// Labels of outgoing series.
pub(crate) struct OutgoingLabels {
    external: Labels,
    relabel: Option<Relabel>,
}

impl OutgoingLabels {
    pub fn new(external: Labels, relabel: Option<Relabel>) -> Self {
        Self { external, relabel }
    }

    /// Returns whether the endpoint has write relabeling.
    pub fn has_rules(&self) -> bool {
        self.relabel.is_some()
    }

    /// Returns whether the endpoint has external labels.
    pub fn has_external(&self) -> bool {
        !self.external.is_empty()
    }

    /// Calls `visit` for each outgoing label of a series, in name order. Returns false without calling it if
    /// the series is dropped.
    pub fn labels(&self, series: SeriesRef<'_>, mut visit: impl FnMut(&str, &str)) -> bool {
        match &self.relabel {
            None if self.external.is_empty() => visit_all(series.iter(), visit),
            None => visit_all(MergedLabels::new(series.iter(), self.external.iter()), visit),
            Some(relabel) => {
                let mut labels: LabelsBuilder =
                    MergedLabels::new(series.iter(), self.external.iter()).collect();
                let sent = relabel(&mut labels) && !labels.is_empty();
                if sent {
                    labels.iter().for_each(|(name, value)| visit(name, value));
                }
                sent
            }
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
        let sent = outgoing
            .labels(layout.chunks()[0].series(0), |name, value| pairs.push(format!("{name}={value}")));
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
