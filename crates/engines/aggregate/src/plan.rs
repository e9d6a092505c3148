//! Assigns the series of a chunk to groups. Labels are only examined when a chunk is new.

use hashbrown::HashSet;
use model::Chunk;

use crate::admission::Admission;
use crate::counters::UNKNOWN;
use crate::group_table::GroupTable;
use crate::input::Input;
use crate::series_type::{BatchTypes, SeriesType};
use crate::stats::Problem;

/// The group of a series whose group was rejected.
pub(crate) const NO_GROUP: u32 = u32::MAX;

/// A matching series.
pub(crate) struct Row {
    pub(crate) hash: u64,
    /// The previous float value.
    pub(crate) baseline: f64,
    pub(crate) group: u32,
    /// The row in the chunk.
    pub(crate) row: u16,
    /// How often the value has fallen by less than half, which a reset rarely does.
    pub(crate) dips: u8,
}

/// The matching series of a chunk.
pub(crate) struct Plan {
    /// The chunk's ID, or `None` if series were skipped and the plan must not be reused.
    pub(crate) chunk: Option<u64>,
    pub(crate) rows: Box<[Row]>,
    /// Why some rows have no group.
    pub(crate) rejection: Option<Problem>,
    /// The problem of each series whose type does not suit the rule.
    pub(crate) warnings: Box<[Problem]>,
}

/// Plans the new chunks of one batch.
pub(crate) struct Planner<'a> {
    input: &'a Input<'a>,
    types: BatchTypes<'a>,
    admission: Admission<'a>,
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
        let mut id = Some(chunk.id());

        for (row, series) in (0..).zip(chunk.iter()) {
            if !rule.aggregates(series, &self.types) {
                let get = |name: &str| series.get(name);
                let needs_type = rule.input_type == Some(SeriesType::Counter) && rule.selector.matches(get);
                if needs_type && self.types.of(get) == SeriesType::Unknown {
                    warnings.push(Problem::UnknownType);
                }
                continue;
            }

            let hash = series.stable_hash();
            if skipped.contains(&hash) {
                id = None;
                continue;
            }

            let group = table.resolve(self.input, series, &mut self.admission);
            rejection = group.err().or(rejection);
            warnings.extend(rule.contradiction(series));
            rows.push(Row { hash, baseline: UNKNOWN, group: group.unwrap_or(NO_GROUP), row, dips: 0 });
        }
        Plan { chunk: id, rows: rows.into(), rejection, warnings: warnings.into() }
    }
}
