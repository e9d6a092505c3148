//! Decides on the rows of a batch that have no valid plan: it collects the new series, admits those that fit,
//! and records the result in the plans.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use model::stale::is_stale;
use model::{Batch, SeriesRef, SlotPart};
use scrape::series::{group_hash, is_report_series};

use super::{AdmittedSeries, LastSample, SERIES_BYTES, Source};
use crate::limit::accounts::BudgetUsage;
use crate::limit::holders::SeriesId;
use crate::limit::limiter::Limiter;
use crate::limit::peer_series::PeerSeries;
use crate::limit::plan::{Group, Plan, admit_groups};
use crate::limit::target_tag::TargetTag;
use crate::limit::workloads::Owner;

/// A row whose series is not admitted yet. `plan` and `group` are indexes.
struct Candidate {
    plan: usize,
    row: u16,
    hash: u64,
    group: usize,
}

/// A row that has the limited label.
struct Row<'a> {
    series: SeriesRef<'a>,
    /// The value of that label.
    value: &'a str,
    hash: u64,
    sample: f64,
    /// The index of its plan, and its index in the chunk and in the batch.
    plan: usize,
    in_chunk: u16,
    in_batch: usize,
}

/// The rows that need capacity, in groups that are admitted together. A group can span several chunks.
#[derive(Default)]
struct Candidates<'a> {
    rows: Vec<Candidate>,
    groups: Vec<Group<'a>>,
    group_indexes: HashMap<(&'a str, u64), usize>,
    hashes: HashSet<u64>,
}

impl<'a> Candidates<'a> {
    fn add(&mut self, row: &Row<'a>, account: &Arc<BudgetUsage>, batch: &Batch) {
        let &Row { series, value, hash, plan, .. } = row;
        let rank = batch.layout.ranks().map(|ranks| ranks[row.in_batch]);

        let group = *self.group_indexes.entry((value, group_hash(series.iter()))).or_insert_with(|| {
            self.groups.push(Group {
                account: account.clone(),
                value,
                owner: Owner::of(&series),
                metric: series.metric_name(),
                size: 0,
                rank,
                is_admitted: false,
            });
            self.groups.len() - 1
        });
        self.groups[group].rank = self.groups[group].rank.min(rank);

        // A batch can have several samples of one series.
        self.groups[group].size += u64::from(self.hashes.insert(hash));
        self.rows.push(Candidate { plan, row: row.in_chunk, hash, group });
    }
}

/// The state of a decision on one batch.
struct Decision<'a> {
    batch: &'a Batch,
    limiter: &'a Limiter,
    target: TargetTag,
    now: u64,
    /// The series that other nodes have admitted, if the batch is pushed.
    peer_series: Option<Arc<PeerSeries>>,
    candidates: Candidates<'a>,
    accounts: HashMap<&'a str, Arc<BudgetUsage>>,
    /// The generated series whose staleness marker has been found.
    ended_reports: HashSet<&'a str>,
    /// The index of each plan that is decided again, with the rows that it had rejected.
    previously_rejected: Vec<(usize, Vec<u16>)>,
}

impl Source {
    /// Decides on the chunks that are new or have rejected rows.
    pub(super) fn decide(&mut self, batch: &Batch, plans: &mut [Plan], limiter: &Limiter, now: u64) {
        let mut decision = Decision::new(batch, limiter, now);
        self.targets.insert(decision.target);

        self.collect(&mut decision, plans);
        decision.admit(self);
        self.record(decision, plans);
    }

    /// Empties the plans that are decided again, and passes over their rows.
    fn collect(&mut self, decision: &mut Decision<'_>, plans: &mut [Plan]) {
        let (batch, limiter) = (decision.batch, decision.limiter);
        let mut end = 0;

        for (index, (chunk, plan)) in batch.layout.chunks().iter().zip(plans).enumerate() {
            let start = end;
            end += chunk.len();
            if plan.generation.is_some() && plan.rejected.is_empty() {
                continue;
            }
            decision.previously_rejected.push((index, std::mem::take(&mut plan.rejected)));
            plan.admitted.clear();
            plan.excess.clear();

            for (offset, (series, &sample)) in chunk.iter().zip(&batch.values[start..end]).enumerate() {
                let Some(value) = series.get(&limiter.label) else { continue };
                let (in_chunk, in_batch) = (offset as u16, start + offset);
                let row = Row {
                    series,
                    value,
                    hash: series.stable_hash(),
                    sample,
                    plan: index,
                    in_chunk,
                    in_batch,
                };
                self.collect_row(decision, plan, &row);
            }
        }
    }

    /// Adds a row to its plan if it needs no capacity, or else to the candidates.
    fn collect_row<'a>(&mut self, decision: &mut Decision<'a>, plan: &mut Plan, row: &Row<'a>) {
        let &Row { series, value, hash, sample, .. } = row;
        let &mut Decision { batch, limiter, target, now, .. } = decision;

        let name = series.metric_name();
        if is_report_series(name) {
            // The markers of generated series share a batch with those of exposed series.
            let is_marker = is_stale(sample) && !self.series.contains_key(&hash);
            if may_be_report(batch) || (is_marker && decision.ended_reports.insert(name)) {
                return;
            }
        }

        let is_permitted = self.permissions.as_mut().is_some_and(|permitted| permitted.redeem(hash));
        let has_switched_node = decision
            .peer_series
            .as_ref()
            .is_some_and(|on_peers| !self.series.contains_key(&hash) && on_peers.contains(hash));
        if is_permitted || has_switched_node {
            self.adopt(&limiter.accounts.get(value), target, [hash].into_iter(), now);
        }

        if let Some(admitted) = self.series.get_mut(&hash) {
            if admitted.last_sample == LastSample::None {
                admitted.account.identify(SeriesId::new(hash, self.replica), Owner::of(&series));
            }
            (admitted.last_seen, admitted.last_sample) = (now, LastSample::of(sample));
            admitted.target = target;
            plan.admitted.push(hash);
            return;
        }

        let account = decision.accounts.entry(value).or_insert_with(|| limiter.accounts.get(value));
        let continued = AdmittedSeries::new(account, target, LastSample::of(sample), now);

        // A series that is already a candidate of this batch is decided with its group.
        if !decision.candidates.hashes.contains(&hash) && self.try_continue(hash, continued) {
            account.identify(SeriesId::new(hash, self.replica), Owner::of(&series));
            plan.admitted.push(hash);
        } else if is_stale(sample) {
            let is_rejected = self.has_decided || batch.slot.is_none();
            plan.rejected.extend(is_rejected.then_some(row.in_chunk));
        } else {
            decision.candidates.add(row, account, batch);
        }
    }

    /// Adds a series if another source holds it. Returns whether it did.
    fn try_continue(&mut self, hash: u64, admitted: AdmittedSeries) -> bool {
        if !admitted.account.try_share(SeriesId::new(hash, self.replica)) {
            return false;
        }

        self.series.insert(hash, admitted);
        self.has_decided = true;
        self.reconsider_rejections();
        true
    }

    /// Adds the candidates to their plans, and those that are admitted to the source.
    fn record(&mut self, decision: Decision<'_>, plans: &mut [Plan]) {
        let Decision { target, now, candidates, previously_rejected, .. } = decision;
        let Candidates { rows, groups, .. } = candidates;

        for Candidate { plan, row, hash, group } in rows {
            let (plan, group) = (&mut plans[plan], &groups[group]);
            if group.is_admitted {
                let admitted = AdmittedSeries::new(&group.account, target, LastSample::Value, now);
                if self.series.insert(hash, admitted).is_none() {
                    group.account.hold_admitted(SeriesId::new(hash, self.replica), group.owner);
                }
                plan.admitted.push(hash);
            } else {
                plan.rejected.push(row);
                plan.add_excess(group);
            }
        }

        self.has_decided |= !groups.is_empty();
        self.generation += u64::from(groups.iter().any(|group| group.is_admitted));
        for (index, rejected) in previously_rejected {
            let plan = &mut plans[index];
            plan.generation = Some(self.generation);
            plan.rejected.sort_unstable();
            if plan.rejected != rejected {
                (plan.remaining, plan.output) = (None, None);
            }
        }
        self.charge.resize(SERIES_BYTES * self.series.len());
    }
}

impl<'a> Decision<'a> {
    fn new(batch: &'a Batch, limiter: &'a Limiter, now: u64) -> Self {
        Self {
            batch,
            limiter,
            target: TargetTag::of(batch),
            now,
            peer_series: batch.slot.is_none().then(|| limiter.peer_series.load_full()),
            candidates: Candidates::default(),
            accounts: HashMap::new(),
            ended_reports: HashSet::new(),
            previously_rejected: Vec::new(),
        }
    }

    /// Marks the groups that fit into their budgets.
    fn admit(&mut self, source: &Source) {
        let (limiter, groups) = (self.limiter, &mut self.candidates.groups);
        if !groups.is_empty() && limiter.state_limit.allows(SERIES_BYTES) {
            admit_groups(groups, self.batch, &limiter.label, source.funding(limiter.reach));
        }
    }
}

/// Returns whether a scraper may have generated the batch. A target can expose any number of series with the
/// same names, but `scrape_failure_reason` is alone in its batch. A pushed batch has no slot.
fn may_be_report(batch: &Batch) -> bool {
    batch.slot.is_some_and(|slot| batch.len() == 1 || slot.part == SlotPart::Report)
}
