//! Optional sample data: native histograms, exemplars and start timestamps. It is stored apart from the value
//! column, so that batches without it have no overhead.

use crate::histogram::Histogram;
use crate::labels::Labels;

/// An exemplar of a sample, which usually refers to a trace.
#[derive(Clone, Debug, PartialEq)]
pub struct Exemplar {
    /// The exemplar's labels, which may be empty.
    pub labels: Labels,
    /// The observed value.
    pub value: f64,
    /// Milliseconds since the epoch, or `None` if the target exposed no timestamp.
    pub timestamp: Option<i64>,
}

/// The optional data of a batch's rows. Each list is in row order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Details {
    /// Native histograms, at most one per row. Such a row has no float sample; its entry in the value column
    /// holds the histogram's sum and is not sent. The staleness marker of a histogram is an ordinary float
    /// sample.
    pub histograms: Box<[(u32, Histogram)]>,
    /// Exemplars; a row may have several, in the order of the body.
    pub exemplars: Box<[(u32, Exemplar)]>,
    /// Start timestamps in milliseconds since the epoch, at most one per row.
    pub created: Box<[(u32, i64)]>,
}

impl Details {
    /// Returns whether no row has details.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.histograms.is_empty() && self.exemplars.is_empty() && self.created.is_empty()
    }

    /// Returns the details after rows are removed or reordered. `new_row` maps a row to its new index, or to
    /// `None` if it is removed.
    #[must_use]
    pub fn remap_rows(&self, mut new_row: impl FnMut(u32) -> Option<u32>) -> Self {
        Self {
            histograms: remapped(&self.histograms, &mut new_row),
            exemplars: remapped(&self.exemplars, &mut new_row),
            created: remapped(&self.created, &mut new_row),
        }
    }

    /// The histogram of a row.
    #[must_use]
    pub fn histogram(&self, row: u32) -> Option<&Histogram> {
        self.histograms
            .binary_search_by_key(&row, |(row, _)| *row)
            .ok()
            .map(|index| &self.histograms[index].1)
    }

    /// Returns the start timestamp of a row, in milliseconds since the epoch.
    #[must_use]
    pub fn created(&self, row: u32) -> Option<i64> {
        self.created.binary_search_by_key(&row, |(row, _)| *row).ok().map(|index| self.created[index].1)
    }

    /// The exemplars of a row.
    #[must_use]
    pub fn exemplars(&self, row: u32) -> &[(u32, Exemplar)] {
        let start = self.exemplars.partition_point(|(other, _)| *other < row);
        let count = self.exemplars[start..].partition_point(|(other, _)| *other == row);
        &self.exemplars[start..start + count]
    }

    /// Returns the heap usage in bytes.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        let histograms: usize = self.histograms.iter().map(|(_, histogram)| histogram.heap_bytes()).sum();
        let exemplars: usize = self.exemplars.iter().map(|(_, exemplar)| label_bytes(&exemplar.labels)).sum();
        let lists =
            size_of_val(&*self.histograms) + size_of_val(&*self.exemplars) + size_of_val(&*self.created);
        lists + histograms + exemplars
    }
}

fn remapped<T: Clone>(rows: &[(u32, T)], new_row: &mut impl FnMut(u32) -> Option<u32>) -> Box<[(u32, T)]> {
    let mut remapped: Vec<(u32, T)> =
        rows.iter().filter_map(|(row, detail)| Some((new_row(*row)?, detail.clone()))).collect();
    remapped.sort_by_key(|(row, _)| *row);
    remapped.into_boxed_slice()
}

fn label_bytes(labels: &Labels) -> usize {
    labels.iter().map(|(name, value)| name.len() + value.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exemplar(value: f64) -> Exemplar {
        Exemplar { labels: Labels::empty(), value, timestamp: None }
    }

    #[test]
    fn details_follow_their_rows() {
        let details = Details {
            exemplars: Box::new([(1, exemplar(1.0)), (1, exemplar(1.5)), (3, exemplar(3.0))]),
            created: Box::new([(0, 10), (3, 30)]),
            ..Details::default()
        };
        let remapped = details.remap_rows(|row| [None, Some(7), None, Some(2)][row as usize]);
        assert_eq!(remapped.exemplars(7), [(7, exemplar(1.0)), (7, exemplar(1.5))]);
        assert_eq!(remapped.exemplars(2), [(2, exemplar(3.0))]);
        assert_eq!((remapped.created(2), remapped.created(7)), (Some(30), None));
        assert!(remapped.exemplars(3).is_empty());
        assert!(!remapped.is_empty() && details.remap_rows(|_| None).is_empty());
    }
}
