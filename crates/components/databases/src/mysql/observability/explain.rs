//! The `explain_plans` collector.

use component::ClassifiedError;
use mysql_async::Conn;
use serde_json::Value;

use super::MysqlObservability;
use crate::mysql::query_rows;
use crate::observability::Server;
use crate::observability::output::Output;
use crate::observability::plans::{Details, Node, PlanQueue, Statement, cost, items, push_plan};
use crate::observability::sql::{self, Dialect};
use crate::query_error::MysqlError;

/// The optimizer evaluates constant subqueries and functions, also those in views, even for `EXPLAIN`.
const RESTRICT_SESSION: &str = "SET SESSION transaction_read_only = ON, max_execution_time = 1000, \
    lock_wait_timeout = 1, innodb_lock_wait_timeout = 1, autocommit = ON";
/// Newer servers default to another JSON format. Servers before 8.3 reject the statement.
const SELECT_FORMAT: &str = "SET SESSION explain_json_format_version = 1";
/// Lists every stored function that the user can execute.
const FUNCTIONS: &str =
    "SELECT routine_name FROM information_schema.routines WHERE routine_type = 'FUNCTION'";

/// The errors that recur for a statement: the schema is not accessible (`ER_DBACCESS_DENIED_ERROR`), or the
/// statement needs write access (`ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION`) or is slow (`ER_QUERY_TIMEOUT`).
const PERMANENT_ERRORS: [u16; 3] = [1044, 1792, 3024];

/// MySQL joins at most 61 tables. A longer list stays flat, because each table adds a level to the tree,
/// which is serialized and dropped recursively.
const MAX_JOINED_TABLES: usize = 64;

impl MysqlObservability {
    pub(super) async fn explain_plans(
        &self,
        connection: &mut Conn,
        server: &Server,
        queue: &mut PlanQueue,
        out: &mut Output,
    ) -> Result<(), ClassifiedError> {
        let settings = &self.arguments.explain_plans;
        if queue.is_empty() {
            let query = format!(
                "SELECT schema_name, digest, query_sample_text, last_seen \
                 FROM performance_schema.events_statements_summary_by_digest \
                 WHERE last_seen > NOW() - INTERVAL {} SECOND AND query_sample_text IS NOT NULL \
                 AND digest IS NOT NULL AND schema_name NOT IN ({})",
                settings.initial_lookback.saturating_add(self.started.elapsed()).as_secs(),
                self.excluded
            );
            queue.refill(&query_rows(connection, &query).await?);
        }
        let functions = query_rows(connection, FUNCTIONS).await?;
        let functions: Vec<String> = functions.iter().map(|row| row.cell(0).to_owned()).collect();
        query_rows(connection, RESTRICT_SESSION).await?;
        let _ = query_rows(connection, SELECT_FORMAT).await;
        for _ in 0..queue.batch_size(settings.per_collect_ratio) {
            let Some(statement) = queue.pop() else { break };
            let query = if queue.is_denied(&statement) {
                Err("query denylisted")
            } else {
                sql::explainable(&statement.text, Dialect::Mysql, &functions)
            };
            let plan = match query {
                Ok(query) => explain(connection, &statement, query).await.map(Ok),
                Err(reason) => Ok(Err(reason)),
            };
            match plan {
                Ok(Ok(None)) => {}
                Ok(Ok(Some(plan))) => push_plan(out, "MySQL", &server.version, &statement, Ok(plan)),
                Ok(Err(reason)) => push_plan(out, "MySQL", &server.version, &statement, Err(reason)),
                Err(error) => {
                    let is_permanent = error.has_any_code(&PERMANENT_ERRORS);
                    queue.record_failure(statement, &error.cause.message, is_permanent);

                    // Keep the rest of the queue if the connection is lost.
                    query_rows(connection, "DO 0").await?;
                }
            }
        }
        Ok(())
    }
}

/// Returns `None` if the sample's values match no row, because that plan does not represent the digest.
async fn explain(
    connection: &mut Conn,
    statement: &Statement,
    query: &str,
) -> Result<Option<Node>, MysqlError> {
    let select_schema = format!("USE {}", sql::identifier(&statement.schema, Dialect::Mysql));
    query_rows(connection, &select_schema).await?;
    let explain = format!("EXPLAIN FORMAT=JSON {query}");
    let rows = query_rows(connection, &explain).await;
    // The digests of an excluded schema are not reported.
    query_rows(connection, "USE information_schema").await?;
    let plan: Value =
        serde_json::from_str(rows?.first().unwrap_or_default()).map_err(|error| error.to_string())?;
    let block = &plan["query_block"];

    // The plan reports this case only as text.
    let message = block["message"].as_str().unwrap_or_default();
    Ok((!message.contains("no matching row in const table")).then(|| block_node(block)))
}

fn block_node(block: &Value) -> Node {
    if let Some(table) = block.get("table") {
        return table_node(table);
    }
    if let Some(tables) = block.get("nested_loop") {
        return join_node(items(tables));
    }
    for (key, operation) in [
        ("grouping_operation", "Grouping Operation"),
        ("ordering_operation", "Ordering Operation"),
        ("duplicates_removal", "Duplicates Removal"),
    ] {
        if let Some(inner) = block.get(key) {
            return Node::new(operation, vec![block_node(inner)]);
        }
    }
    let Some(result) = block.get("union_result") else { return Node::new("Unknown", Vec::new()) };
    let parts = items(&result["query_specifications"]);
    Node::new("Union", parts.iter().map(|part| block_node(&part["query_block"])).collect())
}

fn table_node(table: &Value) -> Node {
    let subquery =
        |operation: &str, query: &Value| Node::new(operation, vec![block_node(&query["query_block"])]);
    let mut children = Vec::new();
    children.extend(
        table.get("materialized_from_subquery").map(|query| subquery("Materialized Subquery", query)),
    );
    children.extend(
        items(&table["attached_subqueries"]).iter().map(|query| subquery("Attached Subquery", query)),
    );
    let prefix_cost = table["cost_info"]["prefix_cost"].as_str().and_then(|text| text.parse::<f64>().ok());
    let details = Details {
        estimated_rows: table["rows_produced_per_join"].as_i64().unwrap_or_default(),
        estimated_cost: prefix_cost.and_then(cost),
        alias: table["table_name"].as_str().map(str::to_owned),
        access_type: table["access_type"].as_str().map(str::to_lowercase),
        key_used: table["key"].as_str().map(str::to_owned),
        join_algorithm: (table["using_join_buffer"] == "hash join").then_some("hash"),
        condition: table["attached_condition"].as_str().map(sql::redact_mysql),
        ..Details::default()
    };
    Node { details, ..Node::new("Table Scan", children) }
}

/// How the server joins two tables.
#[derive(Clone, Copy)]
enum JoinAlgorithm {
    Hash,
    NestedLoop,
}

impl JoinAlgorithm {
    /// Returns the plan node that joins `children`.
    fn node(self, children: Vec<Node>) -> Node {
        let (operation, name) = match self {
            Self::Hash => ("Hash Join", "hash"),
            Self::NestedLoop => ("Nested Loop Join", "nested_loop"),
        };

        let mut node = Node::new(operation, children);
        node.details.join_algorithm = Some(name);
        node
    }
}

/// Converts the flat list of joined tables to a left-deep tree.
fn join_node(tables: &[Value]) -> Node {
    let mut nodes: Vec<Node> = tables.iter().filter_map(|item| item.get("table")).map(table_node).collect();
    if !(2..=MAX_JOINED_TABLES).contains(&nodes.len()) {
        return JoinAlgorithm::NestedLoop.node(nodes);
    }

    let first = nodes.remove(0);
    nodes.into_iter().fold(first, |left, mut right| {
        // MySQL reports a hash join on its right table.
        let is_hash = right.details.join_algorithm.take().is_some();
        let algorithm = if is_hash { JoinAlgorithm::Hash } else { JoinAlgorithm::NestedLoop };

        algorithm.node(vec![left, right])
    })
}

/// Converts a query block, for fuzzing.
pub fn fuzz(json: &[u8]) {
    drop(serde_json::from_slice::<Value>(json).map(|block| block_node(&block)));
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn converts_a_join_and_redacts_conditions() {
        let plan = json!({"ordering_operation": {"nested_loop": [
            {"table": {"table_name": "h", "access_type": "ALL", "attached_condition": "(`h`.`ts` = 'secret')"}},
            {"table": {"table_name": "o", "using_join_buffer": "hash join", "cost_info": {"prefix_cost": "2.00"}}},
        ]}});
        let expected = json!({"operation": "Hash Join", "details": {"estimatedRows": 0, "joinAlgorithm": "hash"},
        "children": [
            {"operation": "Table Scan", "details":
                {"estimatedRows": 0, "alias": "h", "accessType": "all", "condition": "( `h` . `ts` = ? )"}},
            {"operation": "Table Scan", "details": {"estimatedRows": 0, "estimatedCost": 2, "alias": "o"}},
        ]});
        assert_eq!(serde_json::to_value(&block_node(&plan).children[0]).unwrap(), expected);
    }

    #[test]
    fn oversized_join_is_not_nested() {
        let node = join_node(&vec![json!({"table": {}}); 20_000]);
        assert_eq!(node.children.len(), 20_000);
    }
}
