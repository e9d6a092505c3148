//! Query results in text form, and the mapping of their columns to metrics.

use component::exporter::{Families, Kind};

/// The result of a query.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rows {
    pub columns: Vec<String>,
    pub rows: Vec<Vec<Option<String>>>,
}

/// Reserves memory for a row while a result is read. The reservation also covers the metrics made from it.
pub fn reserve_row(reservation: &mut memory::Reservation, cells: &[Option<String>]) -> Result<(), String> {
    let text_bytes: usize = cells.iter().flatten().map(String::len).sum();
    let total = reservation.bytes().saturating_add(2 * (size_of_val(cells) + text_bytes));
    reservation.resize(total).map_err(|error| format!("failed to read the query result: {error}"))
}

/// A row with the names of its columns.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    columns: &'a [String],
    cells: &'a [Option<String>],
}

impl Rows {
    pub fn iter(&self) -> impl Iterator<Item = Row<'_>> {
        self.rows.iter().map(|cells| Row { columns: &self.columns, cells })
    }

    /// The first cell of the first row.
    pub fn first(&self) -> Option<&str> {
        self.rows.first()?.first()?.as_deref()
    }
}

impl<'a> Row<'a> {
    /// Returns the value of a column by case-insensitive name, or an empty string if it is missing or NULL.
    pub fn get(self, name: &str) -> &'a str {
        let index = self.columns.iter().position(|column| column.eq_ignore_ascii_case(name));
        index.map_or("", |index| self.cell(index))
    }

    pub fn cell(self, index: usize) -> &'a str {
        self.cells.get(index).and_then(Option::as_deref).unwrap_or_default()
    }

    pub fn number(self, name: &str) -> Option<f64> {
        number(self.get(name))
    }

    /// Returns the named columns with their values.
    pub fn fields(self, names: &[&'a str]) -> Vec<(&'a str, &'a str)> {
        names.iter().map(|&name| (name, self.get(name))).collect()
    }

    /// Copies the row into a result of its own.
    pub fn to_rows(self) -> Rows {
        Rows { columns: self.columns.to_vec(), rows: vec![self.cells.to_vec()] }
    }

    /// Iterates over the column names and values.
    pub fn cells(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.columns.iter().zip(self.cells).map(|(name, cell)| (&**name, cell.as_deref().unwrap_or_default()))
    }
}

/// Parses a number, or a boolean as 1 or 0.
pub fn number(text: &str) -> Option<f64> {
    match text.trim() {
        "t" | "true" => Some(1.0),
        "f" | "false" => Some(0.0),
        text => text.parse().ok(),
    }
}

/// A column that becomes a metric.
#[derive(Clone, Copy, Debug)]
pub struct MetricColumn {
    name: &'static str,
    kind: Kind,
    divisor: f64,
    label: Option<(&'static str, &'static str)>,
}

impl MetricColumn {
    /// Adds a constant label.
    pub const fn with_label(mut self, name: &'static str, value: &'static str) -> Self {
        self.label = Some((name, value));
        self
    }

    /// Divides the value by `divisor` to convert its unit.
    pub const fn divided_by(mut self, divisor: f64) -> Self {
        self.divisor = divisor;
        self
    }
}

pub const fn counter(name: &'static str) -> MetricColumn {
    MetricColumn { name, kind: Kind::Counter, divisor: 1.0, label: None }
}

pub const fn gauge(name: &'static str) -> MetricColumn {
    MetricColumn { name, kind: Kind::Gauge, ..counter(name) }
}

pub const fn untyped(name: &'static str) -> MetricColumn {
    MetricColumn { name, kind: Kind::Untyped, ..counter(name) }
}

/// Maps rows to metrics: the first columns are labels and the rest are values. NULL values are skipped.
#[derive(Clone, Copy, Debug)]
pub struct Table {
    pub labels: &'static [&'static str],
    pub values: &'static [MetricColumn],
}

impl Table {
    pub fn add_metrics(&self, prefix: &str, rows: &Rows, out: &mut Families) {
        for row in rows.iter() {
            let labels: Vec<(&'static str, &str)> =
                self.labels.iter().enumerate().map(|(index, name)| (*name, row.cell(index))).collect();
            for (index, value) in self.values.iter().enumerate() {
                let Some(number) = number(row.cell(self.labels.len() + index)) else { continue };
                let name = format!("{prefix}_{}", value.name);
                let help = format!("{} of the server.", value.name.replace('_', " "));
                let labels: Vec<_> = labels.iter().copied().chain(value.label).collect();
                out.get_or_create(name, help, value.kind).add(&labels, number / value.divisor);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use component::exporter::text;

    use super::*;

    #[test]
    fn maps_columns_to_metrics_and_skips_null() {
        const TABLE: Table = Table {
            labels: &["user"],
            values: &[counter("a_total").divided_by(1000.0), gauge("b").with_label("mode", "x")],
        };
        let cell = |text: &str| Some(text.to_owned());
        let rows = Rows {
            columns: vec!["u".to_owned(), "a".to_owned(), "b".to_owned()],
            rows: vec![vec![cell("me"), cell("1500"), cell("t")], vec![cell("you"), None, cell("x")]],
        };
        let mut out = Families::default();
        TABLE.add_metrics("db", &rows, &mut out);
        let text = text(&out.0);
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(lines, ["db_a_total{user=\"me\"} 1.5", "db_b{user=\"me\",mode=\"x\"} 1"]);
    }

    #[test]
    fn rows_beyond_the_memory_budget_are_rejected() {
        static BUDGET: memory::Budget = memory::Budget::new(10_000);
        let (mut reservation, row) = (BUDGET.empty_reservation(), [Some("x".repeat(2000))]);
        reserve_row(&mut reservation, &row).unwrap();
        assert!(reserve_row(&mut reservation, &row).unwrap_err().contains("--memory.limit"));
    }
}
