//! The `schema_details` collector.

use component::ClassifiedError;

use super::PostgresObservability;
use crate::observability::output::Output;
use crate::observability::schema::{Reported, TableNames, table_spec};
use crate::observability::sql::{self, Dialect};
use crate::postgres::connection::Connection;
use crate::table::Row;

const TABLES: &str = "SELECT n.nspname, c.relname, c.oid FROM pg_catalog.pg_class c \
    JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'v', 'm', 'f', 'p') \
    AND n.nspname <> 'information_schema' AND n.nspname !~ '^pg_' AND c.relname !~ '^pg_'";

impl PostgresObservability {
    pub(super) async fn schema_details(
        &self,
        reported: &mut Reported,
        out: &mut Output,
    ) -> Result<(), ClassifiedError> {
        let query = format!(
            "SELECT d.datname FROM pg_database d WHERE d.datallowconn AND NOT d.datistemplate \
             AND has_database_privilege(d.oid, 'CONNECT') AND {}",
            self.database_filter()
        );
        let rows = self.connect(None).await?.query(&query).await?;
        let databases: Vec<String> = rows.iter().map(|row| row.cell(0).to_owned()).collect();
        self.tables.lock().retain(|database, _| databases.contains(database));
        reported.expire();
        let mut result = Ok(());
        for database in &databases {
            if let Err(error) = self.describe_database(database, reported, out).await {
                result = Err(error.context(format_args!("database {database}")));
            }
        }
        result
    }

    async fn describe_database(
        &self,
        database: &str,
        reported: &mut Reported,
        out: &mut Output,
    ) -> Result<(), ClassifiedError> {
        let mut connection = self.connect(Some(database)).await?;
        let rows = connection.query(TABLES).await?;
        let tables: Vec<Row<'_>> = rows.iter().collect();
        let mut names = TableNames::new();
        for table in &tables {
            let (schema, name) = (table.cell(0), table.cell(1));
            names.entry(name.to_owned()).or_default().insert(schema.to_owned());
            out.push("table_detection", &[("datname", database), ("schema", schema), ("table", name)]);
        }
        self.tables.lock().insert(database.to_owned(), names);
        for table in tables {
            let (schema, name) = (table.cell(0), table.cell(1));
            let key = format!("{database}\0{schema}\0{name}");
            if reported.is_due(&key) {
                let spec = definition(&mut connection, table.cell(2).parse().unwrap_or_default()).await?;
                let fields = [
                    ("datname", database),
                    ("schema", schema),
                    ("table", name),
                    ("table_spec", spec.as_str()),
                ];
                out.push("create_statement", &fields);
                reported.insert(key);
            }
        }
        Ok(())
    }
}

async fn definition(connection: &mut Connection, oid: u32) -> Result<String, ClassifiedError> {
    let columns = format!(
        "SELECT a.attname, a.atttypid::regtype, a.attnotnull, \
         a.attidentity <> '' OR pg_get_expr(d.adbin, d.adrelid) ILIKE '%nextval(%', \
         EXISTS (SELECT FROM pg_constraint k WHERE k.conrelid = a.attrelid AND k.contype = 'p' \
         AND a.attnum = ANY (k.conkey)), pg_get_expr(d.adbin, d.adrelid) \
         FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum \
         WHERE a.attrelid = {oid} AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum"
    );
    // An expression has no attribute, and counts as nullable.
    let indexes = format!(
        "SELECT c.relname, m.amname, a.attname, pg_get_indexdef(i.indexrelid, k.n::int, true), i.indisunique, \
         a.attnotnull IS NOT TRUE FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid \
         JOIN pg_am m ON m.oid = c.relam CROSS JOIN unnest(i.indkey::int2[]) WITH ORDINALITY k (attnum, n) \
         LEFT JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = k.attnum \
         WHERE i.indrelid = {oid} ORDER BY c.relname, k.n"
    );
    let foreign_keys = format!(
        "SELECT c.conname, a.attname, t.relname, b.attname FROM pg_constraint c \
         CROSS JOIN unnest(c.conkey, c.confkey) WITH ORDINALITY k (own, referenced, n) \
         JOIN pg_class t ON t.oid = c.confrelid \
         JOIN pg_attribute a ON a.attrelid = c.conrelid AND a.attnum = k.own \
         JOIN pg_attribute b ON b.attrelid = c.confrelid AND b.attnum = k.referenced \
         WHERE c.contype = 'f' AND c.conrelid = {oid} ORDER BY c.conname, k.n"
    );
    let columns = connection.query(&columns).await?;
    let indexes = connection.query(&indexes).await?;
    let foreign_keys = connection.query(&foreign_keys).await?;
    Ok(table_spec(&columns, &indexes, &foreign_keys))
}

/// Returns the catalog's spelling of a table name from a statement, if the table exists.
pub fn resolve(names: &TableNames, written: &str) -> Option<String> {
    let parts: Vec<String> = sql::name_parts(written, Dialect::Postgres)
        .into_iter()
        .map(|(part, is_quoted)| if is_quoted { part } else { part.to_ascii_lowercase() })
        .collect();
    match parts.as_slice() {
        [table] => names.contains_key(table).then(|| table.clone()),
        [.., schema, table] => names.get(table)?.contains(schema).then(|| format!("{schema}.{table}")),
        [] => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_quoted_and_folded_names() {
        let mut names = TableNames::new();
        for table in ["film", "A.\"b"] {
            names.entry(table.to_owned()).or_default().insert("public".to_owned());
        }
        for (written, expected) in [
            ("Public.Film", Some("public.film")),
            ("shop.public.film", Some("public.film")),
            (r#""A.""b""#, Some("A.\"b")),
            (r#""Film""#, None),
        ] {
            assert_eq!(resolve(&names, written).as_deref(), expected, "{written}");
        }
        assert_eq!(sql::unquote(r#""public"."Film""#, Dialect::Postgres), "public.Film");
    }
}
