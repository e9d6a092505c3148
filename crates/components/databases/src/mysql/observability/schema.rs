//! The `schema_details` collector.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use component::ClassifiedError;
use mysql_async::Conn;

use super::MysqlObservability;
use crate::mysql::query_rows;
use crate::observability::output::Output;
use crate::observability::schema::{Reported, table_spec};
use crate::observability::sql::{Dialect, identifier, literal};
use crate::table::Row;

const COLUMNS: &str = "SELECT column_name, column_type, is_nullable = 'NO', \
    LOWER(extra) LIKE '%auto_increment%', column_key = 'PRI', CONCAT(column_default, \
    IF(LOWER(extra) LIKE '%on update current_timestamp%', ' ON UPDATE CURRENT_TIMESTAMP', '')) \
    FROM information_schema.columns";
const INDEXES: &str = "SELECT index_name, index_type, column_name, expression, non_unique = 0, \
    seq_in_index = 1 AND nullable = 'YES' FROM information_schema.statistics";
const FOREIGN_KEYS: &str = "SELECT constraint_name, column_name, referenced_table_name, referenced_column_name \
    FROM information_schema.key_column_usage";

impl MysqlObservability {
    pub(super) async fn schema_details(
        &self,
        connection: &mut Conn,
        reported: &mut Reported,
        out: &mut Output,
    ) -> Result<(), ClassifiedError> {
        let query = format!(
            "SELECT table_schema, table_name FROM information_schema.tables \
             WHERE table_schema NOT IN ({}) ORDER BY 1, 2",
            self.excluded
        );
        let rows = query_rows(connection, &query).await?;
        let tables: Vec<Row<'_>> = rows.iter().collect();
        for table in &tables {
            out.push("table_detection", &[("schema", table.cell(0)), ("table", table.cell(1))]);
        }
        reported.expire();
        let mut result = Ok(());
        for row in tables {
            let (schema, table) = (row.cell(0), row.cell(1));
            let name =
                format!("{}.{}", identifier(schema, Dialect::Mysql), identifier(table, Dialect::Mysql));
            if reported.is_due(&name) {
                match definition(connection, schema, table, &name, out).await {
                    Ok(()) => reported.insert(name),
                    Err(error) => result = Err(error.context(format_args!("table {name}"))),
                }
            }
        }
        result
    }
}

async fn definition(
    connection: &mut Conn,
    schema: &str,
    table: &str,
    quoted_name: &str,
    out: &mut Output,
) -> Result<(), ClassifiedError> {
    let filter = format!(
        "WHERE table_schema = {} AND table_name = {}",
        literal(schema, Dialect::Mysql),
        literal(table, Dialect::Mysql)
    );
    let queries = [
        format!("SHOW CREATE TABLE {quoted_name}"),
        format!("{COLUMNS} {filter} ORDER BY ordinal_position"),
        format!("{INDEXES} {filter} ORDER BY index_name, seq_in_index"),
        format!(
            "{FOREIGN_KEYS} {filter} AND referenced_table_schema IS NOT NULL \
             ORDER BY constraint_name, ordinal_position"
        ),
    ];
    let created = query_rows(connection, &queries[0]).await?;
    let columns = query_rows(connection, &queries[1]).await?;
    let indexes = query_rows(connection, &queries[2]).await?;
    let foreign_keys = query_rows(connection, &queries[3]).await?;
    let statement = STANDARD.encode(created.iter().next().map_or("", |row| row.cell(1)));
    let spec = table_spec(&columns, &indexes, &foreign_keys);
    let fields = [
        ("schema", schema),
        ("table", table),
        ("create_statement", statement.as_str()),
        ("table_spec", spec.as_str()),
    ];
    out.push("create_statement", &fields);
    Ok(())
}
