//! The queue and output format of the `explain_plans` collector.

use std::collections::{HashMap, HashSet, VecDeque};

use serde::Serialize;
use serde_json::{Number, Value};

use super::output::{Output, base64_json};
use crate::table::Rows;

/// The maximum size of the queued statements. Further statements wait for the next round.
const MAX_QUEUED_BYTES: usize = 16 << 20;

/// A schema and a digest.
type Key = (String, String);

pub struct Statement {
    /// The schema in MySQL, and the database in PostgreSQL.
    pub schema: String,
    pub digest: String,
    pub text: String,
}

/// The statements to explain. The maps have at most one entry per row of the server's statement statistics.
#[derive(Default)]
pub struct PlanQueue {
    queued: VecDeque<Statement>,
    round_size: usize,
    /// A value that changes whenever the statement runs, as of the time it was queued.
    markers: HashMap<Key, String>,
    denied: HashSet<Key>,
}

impl PlanQueue {
    pub fn is_empty(&self) -> bool {
        self.queued.is_empty()
    }

    /// Queues the statements that ran since the last round. The columns are schema, digest, text and marker.
    pub fn refill(&mut self, rows: &Rows) {
        let mut previous = std::mem::take(&mut self.markers);
        let mut bytes = 0;
        for row in rows.iter() {
            let key = (row.cell(0).to_owned(), row.cell(1).to_owned());
            if previous.remove(&key).as_deref() != Some(row.cell(3)) {
                if bytes > MAX_QUEUED_BYTES {
                    continue;
                }
                bytes += row.cell(2).len();
                let (schema, digest) = key.clone();
                self.queued.push_back(Statement { schema, digest, text: row.cell(2).to_owned() });
            }
            self.markers.insert(key, row.cell(3).to_owned());
        }
        self.denied.retain(|key| self.markers.contains_key(key));
        self.round_size = self.queued.len();
    }

    pub fn batch_size(&self, ratio: f64) -> usize {
        ((self.round_size as f64 * ratio).ceil() as usize).min(self.queued.len())
    }

    pub fn pop(&mut self) -> Option<Statement> {
        self.queued.pop_front()
    }

    pub fn is_denied(&self, statement: &Statement) -> bool {
        self.denied.contains(&(statement.schema.clone(), statement.digest.clone()))
    }

    /// Records a failed `EXPLAIN`. After a permanent failure, the statement is not explained again.
    pub fn record_failure(&mut self, statement: Statement, error: &str, is_permanent: bool) {
        // Servers quote parts of the statement in their messages.
        let error = error.split(['\'', '"']).next().unwrap_or_default();
        tracing::debug!(digest = statement.digest.as_str(), error, "failed to explain a statement");
        if is_permanent {
            self.denied.insert((statement.schema, statement.digest));
        }
    }
}

#[derive(Default, Serialize)]
pub struct Node {
    pub operation: String,
    pub details: Details,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub children: Vec<Node>,
}

impl Node {
    pub fn new(operation: &str, children: Vec<Self>) -> Self {
        Self { operation: operation.to_owned(), details: Details::default(), children }
    }
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Details {
    pub estimated_rows: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimated_cost: Option<Number>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_used: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join_algorithm: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub group_by_keys: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sort_keys: Vec<String>,
}

/// Converts a cost. Like Go, it writes a whole number without a fraction.
pub fn cost(value: f64) -> Option<Number> {
    if value.fract() == 0.0 && value < 1e15 {
        Some(Number::from(value as i64))
    } else {
        Number::from_f64(value)
    }
}

/// Returns the items of an array, or none for another value.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

#[derive(Serialize)]
struct Report<'a> {
    metadata: Metadata<'a>,
    plan: Node,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Metadata<'a> {
    database_engine: &'a str,
    database_version: &'a str,
    query_identifier: &'a str,
    generated_at: String,
    processing_result: &'a str,
    processing_result_reason: &'a str,
}

/// Adds the line for a plan, or for the reason why the statement was skipped.
pub fn push_plan(
    out: &mut Output,
    engine: &str,
    version: &str,
    statement: &Statement,
    plan: Result<Node, &str>,
) {
    let metadata = Metadata {
        database_engine: engine,
        database_version: version,
        query_identifier: &statement.digest,
        generated_at: format!("{:.0}", jiff::Timestamp::now()),
        processing_result: if plan.is_ok() { "success" } else { "skipped" },
        processing_result_reason: plan.as_ref().err().copied().unwrap_or_default(),
    };
    let report = base64_json(&Report { metadata, plan: plan.unwrap_or_default() });
    let fields = [
        ("schema", statement.schema.as_str()),
        ("digest", statement.digest.as_str()),
        ("explain_plan_output", report.as_str()),
    ];
    out.push("explain_plan_output", &fields);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_only_statements_that_ran_again() {
        let rows = |calls: &str| {
            let row = |digest: &str, calls: &str| {
                ["s", digest, "q", calls].map(|cell| Some(cell.to_owned())).to_vec()
            };
            Rows { columns: Vec::new(), rows: vec![row("a", "1"), row("b", calls), row("c", "1")] }
        };
        let mut queue = PlanQueue::default();
        queue.refill(&rows("1"));
        assert_eq!(queue.batch_size(0.5), 2);
        queue.queued.clear();
        queue.refill(&rows("2"));
        assert_eq!(queue.pop().unwrap().digest, "b");
        assert!(queue.is_empty());
    }
}
