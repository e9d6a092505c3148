//! Assigns the series of a chunk to groups. Labels are only examined when a chunk is new.

use std::sync::Arc;

use hashbrown::HashSet;
use model::Chunk;

use crate::admission::GroupLimiter;
use crate::counters::UNKNOWN;
use crate::group_table::GroupTable;
use crate::input::Input;
use crate::rejections::RejectedGroup;
use crate::series_type::BatchTypes;
use crate::stats::Problem;

/// A series that has a group.
pub(crate) struct Row {
    pub(crate) hash: u64,
    pub(crate) group: u32,
    /// The row in the chunk.
    pub(crate) row: u16,
}

/// The matching series of a chunk.
pub(crate) struct Plan {
    /// The chunk's ID, or `None` if series were skipped and the plan must not be reused.
    pub(crate) chunk: Option<u64>,
    /// Shared with the windows that [list](crate::listing) the series.
    pub(crate) rows: Arc<[Row]>,
    /// The previous float value of each row. Empty if the rule has no counter outputs.
    pub(crate) baselines: Box<[f64]>,
    /// How often the value of each row has fallen by less than half, which a reset rarely does. Empty until
    /// one has.
    pub(crate) dips: Box<[u8]>,
    /// The number of series that have no row because their group was rejected, and the reason.
    pub(crate) rejection: Option<(u64, Problem)>,
    /// The groups of those series, as far as their owners must know. Shared with the windows.
    pub(crate) rejected_groups: Arc<[RejectedGroup]>,
    /// The problem of each series whose type does not suit the rule.
    pub(crate) warnings: Box<[Problem]>,
}

impl Plan {
    /// Iterates over the hash and the baseline of each series, if the rule has counter outputs.
    pub(crate) fn baselines_by_hash(&self) -> impl Iterator<Item = (u64, f64)> {
        self.rows.iter().map(|row| row.hash).zip(self.baselines.iter().copied())
    }
}

/// Plans the new chunks of one batch.
pub(crate) struct Planner<'a> {
    input: &'a Input<'a>,
    types: BatchTypes<'a>,
    admission: GroupLimiter<'a>,
}

impl<'a> Planner<'a> {
    pub(crate) fn new(input: &'a Input<'a>) -> Self {
        Self { input, types: input.types(), admission: input.admission }
    }

    /// Plans the matching series of a chunk, except those in `skipped`.
    pub(crate) fn plan(&mut self, chunk: &Chunk, skipped: &HashSet<u64>, table: &mut GroupTable) -> Plan {
        let rule = self.input.rule;
        let mut rows = Vec::new();
        let mut warnings = Vec::new();
        let mut rejection = None;
        let mut rejected_groups = Vec::new();
        let mut id = Some(chunk.id());

        for (row, series) in (0..).zip(chunk.iter()) {
            if !rule.aggregates(series, &self.types) {
                warnings.extend(rule.lacks_type(series, &self.types).then_some(Problem::UnknownType));
                continue;
            }

            let hash = series.stable_hash();
            if skipped.contains(&hash) {
                id = None;
                continue;
            }

            warnings.extend(rule.contradiction(series));
            match table.resolve(self.input, series, &mut self.admission) {
                Ok(group) => rows.push(Row { hash, group, row }),
                Err(problem) => {
                    rejection.get_or_insert((0, problem)).0 += 1;
                    rejected_groups.extend(RejectedGroup::of(self.input, series, problem));
                }
            }
        }

        let baselines = if rule.has_counters() { vec![UNKNOWN; rows.len()] } else { Vec::new() };
        Plan {
            chunk: id,
            rows: rows.into(),
            baselines: baselines.into(),
            dips: Box::default(),
            rejection,
            // The empty default needs no allocation.
            rejected_groups: if rejected_groups.is_empty() { Arc::default() } else { rejected_groups.into() },
            warnings: warnings.into(),
        }
    }
}
