//! The `explain_plans` collector.

use component::ClassifiedError;
use serde_json::Value;
use tokio_postgres::error::SqlState;

use super::PostgresObservability;
use crate::observability::Server;
use crate::observability::output::Output;
use crate::observability::plans::{Details, Node, PlanQueue, cost, items, push_plan};
use crate::observability::sql::{self, Dialect};
use crate::postgres::connection::Connection;
use crate::query_error::PostgresError;

/// The planner evaluates immutable functions and takes locks, so the transaction is read-only and short.
const BEGIN: &str = "BEGIN READ ONLY; SET LOCAL statement_timeout = '5s'; SET LOCAL lock_timeout = '1s'; \
    SET LOCAL plan_cache_mode = force_generic_plan";

/// The errors that recur for a statement. The last one is a rejection by `pg_hba.conf`.
const PERMANENT_ERRORS: [SqlState; 3] =
    [SqlState::INSUFFICIENT_PRIVILEGE, SqlState::SYNTAX_ERROR, SqlState::INVALID_AUTHORIZATION_SPECIFICATION];

impl PostgresObservability {
    pub(super) async fn explain_plans(
        &self,
        server: &Server,
        queue: &mut PlanQueue,
        out: &mut Output,
    ) -> Result<(), ClassifiedError> {
        if queue.is_empty() {
            let query = format!(
                "SELECT d.datname, s.queryid, min(s.query), sum(s.calls) {} AND s.query IS NOT NULL \
                 AND d.datallowconn AND NOT d.datistemplate GROUP BY 1, 2 ORDER BY 1",
                self.statements()
            );
            let rows = self.connect(None).await?.query(&query).await?;
            queue.refill(&rows);
        }
        let version = format!("{}.0", server.version);
        // The queue is sorted by database, so one session at a time is enough.
        let mut session: Option<(String, Result<Connection, PostgresError>)> = None;
        for _ in 0..queue.batch_size(self.arguments.explain_plans.per_collect_ratio) {
            let Some(statement) = queue.pop() else { break };
            let query = if queue.is_denied(&statement) {
                Err("query denylisted")
            } else {
                sql::explainable(&statement.text, Dialect::Postgres, &[])
            };
            let query = match query {
                Ok(query) => query,
                Err(reason) => {
                    push_plan(out, "PostgreSQL", &version, &statement, Err(reason));
                    continue;
                }
            };
            let mut connection = match session.take() {
                Some((database, connection)) if database == statement.schema => connection,
                _ => self.connect(Some(&statement.schema)).await,
            };
            let plan = match &mut connection {
                Ok(connection) => explain(connection, &statement.schema, query).await,
                Err(error) => Err(error.clone()),
            };
            session = Some((statement.schema.clone(), connection));
            match plan {
                Ok(plan) => push_plan(out, "PostgreSQL", &version, &statement, Ok(plan)),
                Err(error) => {
                    let is_permanent = error.has_any_code(&PERMANENT_ERRORS);
                    queue.record_failure(statement, &error.cause.message, is_permanent);
                }
            }
        }
        Ok(())
    }
}

async fn explain(connection: &mut Connection, database: &str, query: &str) -> Result<Node, PostgresError> {
    let nulls = vec!["NULL"; sql::parameter_count(query)].join(", ");
    let parameters = if nulls.is_empty() { nulls } else { format!("({nulls})") };
    let search_path = sql::identifier(database, Dialect::Postgres);
    let prepare =
        format!("{BEGIN}; SET LOCAL search_path TO {search_path}, public; PREPARE explain_plan AS {query}");
    // Without ANALYZE, EXPLAIN only plans the prepared statement.
    let explain = format!("EXPLAIN (FORMAT JSON) EXECUTE explain_plan{parameters}");
    let mut rows = connection.query(&prepare).await;
    if rows.is_ok() {
        rows = connection.query(&explain).await;
    }
    connection.query("ROLLBACK; DEALLOCATE ALL").await?;
    let plans: Value =
        serde_json::from_str(rows?.first().unwrap_or_default()).map_err(|error| error.to_string())?;
    Ok(node(&plans[0]["Plan"]))
}

fn node(plan: &Value) -> Node {
    let text = |key: &str| plan[key].as_str().map(str::to_owned);
    // Keys and filters can contain literals, for example from a view.
    let redact = |value: &Value| value.as_str().map(|text| sql::clean_postgres(text, sql::Literals::Redact));
    let total_cost = |plan: &Value| plan["Total Cost"].as_f64().unwrap_or_default();
    let children = items(&plan["Plans"]);
    let own_cost = children.iter().fold(total_cost(plan), |rest, child| rest - total_cost(child));
    let strategy = match plan["Strategy"].as_str() {
        Some("Sorted") => Some("Group"),
        Some("Plain") => None,
        other => other,
    };
    let parallel = (plan["Parallel Aware"].as_bool() == Some(true)).then_some("Parallel");
    let words = [plan["Partial Mode"].as_str(), strategy, parallel, plan["Node Type"].as_str()];
    let details = Details {
        estimated_rows: plan["Plan Rows"].as_f64().unwrap_or_default() as i64,
        estimated_cost: cost(((own_cost * 100.0).round() / 100.0).max(0.0)),
        alias: text("Alias"),
        access_type: None,
        key_used: text("Index Name"),
        join_type: text("Join Type"),
        join_algorithm: (plan["Node Type"] == "Hash Join").then_some("hash"),
        condition: redact(&plan["Filter"]),
        group_by_keys: items(&plan["Group Key"]).iter().filter_map(redact).collect(),
        sort_keys: items(&plan["Sort Key"]).iter().filter_map(redact).collect(),
    };
    let operation = words.into_iter().flatten().collect::<Vec<_>>().join(" ");
    Node { operation, details, children: children.iter().map(node).collect() }
}

/// Converts a plan, for fuzzing.
pub fn fuzz(json: &[u8]) {
    drop(serde_json::from_slice::<Value>(json).map(|plan| node(&plan)));
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn converts_a_plan_and_redacts_expressions() {
        let plan = json!({
            "Node Type": "Aggregate", "Strategy": "Sorted", "Partial Mode": "Simple", "Total Cost": 3.5,
            "Plan Rows": 2, "Group Key": ["(a || 'secret'::text)"],
            "Plans": [{"Node Type": "Seq Scan", "Total Cost": 1.5, "Filter": "(b = 42)"}],
        });
        let expected = json!({
            "operation": "Simple Group Aggregate",
            "details": {"estimatedRows": 2, "estimatedCost": 2, "groupByKeys": ["(a || ?::text)"]},
            "children": [{
                "operation": "Seq Scan",
                "details": {"estimatedRows": 0, "estimatedCost": 1.5, "condition": "(b = ?)"},
            }],
        });
        assert_eq!(serde_json::to_value(node(&plan)).unwrap(), expected);
    }
}
