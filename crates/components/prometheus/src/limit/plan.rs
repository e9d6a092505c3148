//! The decisions for the series of one chunk: the order in which new ones are admitted, and the layout that
//! remains without the rejected ones.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Weak};

use model::{Batch, Chunk, Layout, LayoutBuilder};
use scrape::series::MetricSizes;

use super::accounts::BudgetUsage;
use super::own_series::Funding;
use super::workloads::Owner;

/// The decisions for the series of one chunk.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) chunk: Weak<Chunk>,
    /// The source's generation at the decisions, or `None` if there are none yet.
    pub(super) generation: Option<u64>,
    pub(super) last_seen: u64,
    /// The hashes of the admitted series.
    pub(super) admitted: Vec<u64>,
    /// The rejected rows in ascending order.
    pub(super) rejected: Vec<u16>,
    pub(super) excess: Vec<Excess>,
    /// The chunk without the rejected rows.
    pub(super) remaining: Option<Layout>,
    /// The last output layout whose first rejected row is in this chunk. Receivers cache work per layout.
    pub(super) output: Option<Arc<Layout>>,
}

/// The rejected series of one account and workload in a chunk.
pub(super) struct Excess {
    pub(super) account: Arc<BudgetUsage>,
    pub(super) series: u64,
    /// The owner of one of them.
    pub(super) owner: Owner,
    /// The size of their smallest group, which is the capacity needed to admit any of them.
    pub(super) smallest_group: u64,
}

/// New series that are admitted together, such as those of a classic histogram.
pub(super) struct Group<'a> {
    pub(super) account: Arc<BudgetUsage>,
    pub(super) owner: Owner,
    /// The value of the label, and the name of its first series.
    pub(super) value: &'a str,
    pub(super) metric: &'a str,
    pub(super) size: u64,
    /// The position of its first series in the scraped page, if that differs from the order of the rows.
    pub(super) rank: Option<u32>,
    pub(super) is_admitted: bool,
}

impl Plan {
    pub(super) fn is_outdated(&self, generation: u64, funding: Funding) -> bool {
        let has_capacity =
            |excess: &Excess| excess.account.available(funding, excess.owner) >= excess.smallest_group;
        match self.generation {
            None => true,
            Some(_) if self.rejected.is_empty() => false,
            // A rejected series may have been admitted through another chunk.
            Some(decided) => decided != generation || self.excess.iter().any(has_capacity),
        }
    }

    pub(super) fn add_excess(&mut self, group: &Group<'_>) {
        let is_same = |excess: &&mut Excess| {
            excess.owner.workload == group.owner.workload && Arc::ptr_eq(&excess.account, &group.account)
        };
        match self.excess.iter_mut().rfind(is_same) {
            Some(excess) => {
                excess.series += 1;
                excess.smallest_group = excess.smallest_group.min(group.size);
            }
            None => {
                let account = group.account.clone();
                self.excess.push(Excess {
                    account,
                    owner: group.owner,
                    series: 1,
                    smallest_group: group.size,
                });
            }
        }
    }
}

/// The rows to remove from a batch.
pub(super) struct RowRemoval {
    /// The rows in ascending order.
    pub(super) rows: Vec<u32>,
    /// The batch's layout without those rows.
    pub(super) layout: Arc<Layout>,
}

/// Admits the groups that fit, in the order of the page and with large metrics last.
pub(super) fn admit_groups(groups: &mut [Group<'_>], batch: &Batch, label: &str, funding: Funding) {
    let sizes = contested_sizes(groups, batch, label, funding);

    let mut ordered: Vec<&mut Group<'_>> = groups.iter_mut().collect();
    ordered.sort_by_cached_key(|group| {
        let priority = sizes
            .get(group.value)
            .map(|sizes| sizes.priority(group.metric, group.size as usize, group.account.budget() as usize));
        (priority, group.rank)
    });

    for group in ordered {
        group.is_admitted = group.account.try_admit(group.size, funding, &mut group.owner);
    }
}

/// Returns the sizes of a batch's metrics for each label value of which only some groups fit.
fn contested_sizes<'a>(
    groups: &[Group<'a>],
    batch: &Batch,
    label: &str,
    funding: Funding,
) -> HashMap<&'a str, MetricSizes> {
    let mut demands: HashMap<&str, (&Group<'_>, u64)> = HashMap::new();
    for group in groups {
        demands.entry(group.value).or_insert((group, 0)).1 += group.size;
    }

    let contested = demands
        .into_iter()
        .filter(|(_, (first, demand))| (1..*demand).contains(&first.account.available(funding, first.owner)));
    let mut sizes: HashMap<&str, MetricSizes> =
        contested.map(|(value, _)| (value, MetricSizes::default())).collect();
    if sizes.is_empty() {
        return sizes;
    }

    // Pushed batches can have many samples of one series.
    let mut counted: HashSet<u64> = HashSet::new();
    for series in batch.layout.iter() {
        if let Some(sizes) = series.get(label).and_then(|value| sizes.get_mut(value))
            && (batch.slot.is_some() || counted.insert(series.stable_hash()))
        {
            sizes.add(series.metric_name());
        }
    }
    sizes
}

/// Combines the plans of a layout's chunks. Returns `None` if they reject nothing.
pub(super) fn rejection(input: &Layout, plans: &mut [Plan]) -> Option<RowRemoval> {
    let chunks = input.chunks();
    let first = plans.iter().position(|plan| !plan.rejected.is_empty())?;
    let mut rows: Vec<u32> = Vec::new();
    let mut remaining: Vec<Arc<Chunk>> = Vec::with_capacity(chunks.len());
    let mut start: u32 = 0;
    for (chunk, plan) in chunks.iter().zip(plans.iter_mut()) {
        if plan.rejected.is_empty() {
            remaining.push(chunk.clone());
        } else {
            rows.extend(plan.rejected.iter().map(|row| start + u32::from(*row)));
            let layout = plan.remaining.get_or_insert_with(|| without_rows(chunk, &plan.rejected));
            remaining.extend_from_slice(layout.chunks());
        }
        start += chunk.len() as u32;
    }
    let output = &mut plans[first].output;
    let layout = match output.take() {
        Some(cached) if cached.chunks().iter().map(Arc::as_ptr).eq(remaining.iter().map(Arc::as_ptr)) => {
            cached
        }
        _ => Arc::new(Layout::new(remaining).with_ranks(remaining_ranks(input, &rows))),
    };
    *output = Some(layout.clone());
    Some(RowRemoval { rows, layout })
}

/// Returns the ranks of the rows that are not among the ascending `rejected` ones.
fn remaining_ranks(layout: &Layout, rejected: &[u32]) -> Option<Arc<[u32]>> {
    let mut rejected = rejected.iter().peekable();
    let ranks = (0..).zip(layout.ranks()?.iter());

    Some(
        ranks
            .filter(|(row, _)| rejected.next_if(|next| *next == row).is_none())
            .map(|(_, rank)| *rank)
            .collect(),
    )
}

fn without_rows(chunk: &Chunk, rows: &[u16]) -> Layout {
    let mut builder = LayoutBuilder::default();
    for (row, series) in chunk.iter().enumerate() {
        if rows.binary_search(&(row as u16)).is_err() {
            builder.push_existing(series);
        }
    }
    builder.finish()
}
