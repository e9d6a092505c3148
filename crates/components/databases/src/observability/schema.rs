//! Table definitions of the `schema_details` collector.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::output::base64_json;
use crate::table::{Row, Rows};

const DEFINITION_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// When each table's definition was last reported. It has at most one entry per table of the server.
#[derive(Default)]
pub struct Reported(HashMap<String, Instant>);

impl Reported {
    pub fn expire(&mut self) {
        self.0.retain(|_, time| time.elapsed() < DEFINITION_INTERVAL);
    }

    pub fn is_due(&self, table: &str) -> bool {
        !self.0.contains_key(table)
    }

    pub fn insert(&mut self, table: String) {
        self.0.insert(table, Instant::now());
    }
}

/// The schemas that contain each table name, for one database.
pub type TableNames = HashMap<String, HashSet<String>>;

#[derive(Serialize)]
struct TableSpec<'a> {
    columns: Vec<Column<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    indexes: Vec<Index<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    foreign_keys: Vec<ForeignKey<'a>>,
}

#[derive(Serialize)]
struct Column<'a> {
    name: &'a str,
    r#type: &'a str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    not_null: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    auto_increment: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    primary_key: bool,
    #[serde(skip_serializing_if = "str::is_empty")]
    default_value: &'a str,
}

#[derive(Default, Serialize)]
struct Index<'a> {
    name: &'a str,
    r#type: &'a str,
    columns: Option<Vec<&'a str>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    expressions: Vec<&'a str>,
    unique: bool,
    nullable: bool,
}

#[derive(Serialize)]
struct ForeignKey<'a> {
    name: &'a str,
    column_name: &'a str,
    referenced_table_name: &'a str,
    referenced_column_name: &'a str,
}

/// Returns whether a cell is true, in the notation of either server.
pub fn is_true(row: Row<'_>, index: usize) -> bool {
    matches!(row.cell(index), "t" | "1")
}

/// Builds the `table_spec` field. The cells of `columns` and `foreign_keys` follow the structs'
/// fields. `indexes` has a row per index part: name, type, column, expression, unique and nullable.
pub fn table_spec(columns: &Rows, indexes: &Rows, foreign_keys: &Rows) -> String {
    let mut spec = TableSpec { columns: Vec::new(), indexes: Vec::new(), foreign_keys: Vec::new() };
    for row in columns.iter() {
        spec.columns.push(Column {
            name: row.cell(0),
            r#type: row.cell(1),
            not_null: is_true(row, 2),
            auto_increment: is_true(row, 3),
            primary_key: is_true(row, 4),
            default_value: row.cell(5),
        });
    }
    for row in indexes.iter() {
        let name = row.cell(0);
        if spec.indexes.last().is_none_or(|index| index.name != name) {
            spec.indexes.push(Index {
                name,
                r#type: row.cell(1),
                unique: is_true(row, 4),
                ..Index::default()
            });
        }
        let Some(index) = spec.indexes.last_mut() else { continue };
        index.nullable |= is_true(row, 5);
        match row.cell(2) {
            "" => index.expressions.push(row.cell(3)),
            column => index.columns.get_or_insert_default().push(column),
        }
    }
    for row in foreign_keys.iter() {
        spec.foreign_keys.push(ForeignKey {
            name: row.cell(0),
            column_name: row.cell(1),
            referenced_table_name: row.cell(2),
            referenced_column_name: row.cell(3),
        });
    }
    base64_json(&spec)
}
