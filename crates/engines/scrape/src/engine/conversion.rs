//! Converts the label sets of a job's list to stubs, and caches the results.
//!
//! Annotation rules give all ports of a pod the same address, so most label sets can be duplicates. One that
//! merely repeats its predecessor from the same source gets no result. It can never become the target,
//! because a list does not keep it without that predecessor.

use std::sync::Arc;

use model::{LabelsBuilder, LabelsList, LazyLabels, ListCache};

use crate::engine::candidates::Candidate;
use crate::engine::list_order::{OrderChange, Rank, update_ranks};
use crate::engine::stub::StubFactory;
use crate::settings::Config;
use crate::target::TargetError;

/// The prefix of the labels that only describe a target.
const METADATA: &str = "__meta_";

/// The result of converting a label set.
pub(super) type Converted = Result<Candidate, Arc<InvalidTarget>>;

/// A label set that is not a valid target.
pub(super) struct InvalidTarget {
    pub source: LazyLabels,
    pub error: TargetError,
    rank: Rank,
}

/// The results for the label sets that are new, and for those that are gone.
pub(super) struct ConversionChanges {
    pub added: Vec<Converted>,
    pub discarded: Vec<Converted>,
}

/// The results for the latest list of one configuration of a job.
#[derive(Default)]
pub(super) struct Conversions {
    results: ListCache<Converted>,
    result_count: usize,
    factory: Option<StubFactory>,
}

impl Conversions {
    /// Replaces the list.
    pub(super) fn update(&mut self, list: &LabelsList, config: &Config) -> ConversionChanges {
        let factory = self.factory.get_or_insert_with(|| StubFactory::new(config));
        let mut added = Vec::new();
        let mut last_valid: Option<(LazyLabels, LabelsBuilder)> = None;

        let discarded = self.results.update(list, |source| {
            let labels = source.to_builder();
            if let Some((last_source, last_labels)) = &last_valid
                && source.is_later_sibling_of(last_source)
                && is_same_target(&labels, last_labels, config)
            {
                return None;
            }

            let invalid =
                |error| Arc::new(InvalidTarget { source: source.clone(), error, rank: Rank::default() });
            let converted = factory.convert(source, &labels).map(Arc::new).map_err(invalid);
            last_valid = converted.is_ok().then(|| (source.clone(), labels));

            added.push(converted.clone());
            Some(converted)
        });

        self.result_count = self.result_count + added.len() - discarded.len();
        ConversionChanges { added, discarded }
    }

    /// Ranks the label sets, because the first of several duplicates applies.
    pub(super) fn update_order(&self) -> OrderChange {
        let outline: Vec<&Rank> = self.results.outline().into_iter().map(rank_of).collect();
        update_ranks(&outline, self.results.iter().map(rank_of))
    }

    /// Iterates over the invalid label sets.
    pub(super) fn invalid(&self) -> impl Iterator<Item = &Arc<InvalidTarget>> {
        self.results.iter().filter_map(|converted| converted.as_ref().err())
    }

    /// Returns how many label sets of the latest `list` repeat their predecessor.
    pub(super) fn repetition_count(&self, list: &LabelsList) -> usize {
        list.len() - self.result_count
    }

    /// Iterates over the label sets of the latest `list` that repeat their predecessor.
    pub(super) fn repetitions<'a>(&'a self, list: &'a LabelsList) -> impl Iterator<Item = &'a LazyLabels> {
        let mut converted = self.results.iter().map(source_of).peekable();
        let repetitions = list.members().filter(move |member| converted.next_if_eq(member).is_none());

        repetitions.take(self.repetition_count(list))
    }
}

fn is_same_target(one: &LabelsBuilder, other: &LabelsBuilder, config: &Config) -> bool {
    let is_relevant = |name: &str| !name.starts_with(METADATA);

    one.iter_where(is_relevant).eq(other.iter_where(is_relevant))
        && config.key_labels.included.iter().all(|name| one.get(name) == other.get(name))
}

fn rank_of(converted: &Converted) -> &Rank {
    converted.as_ref().map_or_else(|invalid| &invalid.rank, |candidate| &candidate.rank)
}

fn source_of(converted: &Converted) -> &LazyLabels {
    converted.as_ref().map_or_else(|invalid| &invalid.source, |candidate| candidate.discovered())
}
