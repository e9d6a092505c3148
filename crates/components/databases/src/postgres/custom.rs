//! Custom queries in the YAML format of `postgres_exporter`:
//!
//! ```yaml
//! pg_orders:
//!   query: "SELECT state, COUNT(*) AS count FROM orders GROUP BY state"
//!   metrics:
//!     - state: {usage: LABEL}
//!     - count: {usage: GAUGE, description: Orders by state}
//! ```

use std::collections::{BTreeMap, HashSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use component::ClassifiedError;
use component::exporter::{Families, Kind, Metric, Points};
use data_encoding::HEXLOWER;
use parking_lot::Mutex;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use tokio_postgres::types::Type;

use super::connection::Connection;
use super::server::merge;
use super::source::DataSource;
use crate::table::{Row, Rows, number};

/// A query and the usage of its columns.
#[derive(Clone, Debug, Deserialize)]
struct Query {
    query: String,
    #[serde(default)]
    metrics: Vec<BTreeMap<String, Column>>,
    /// Whether the query runs only in the data source's own database.
    #[serde(default)]
    master: bool,
    /// How long the result is cached.
    #[serde(default)]
    cache_seconds: u64,
}

#[derive(Clone, Debug, Deserialize)]
struct Column {
    usage: String,
    #[serde(default)]
    description: String,
}

/// The file of custom queries and their cached results.
pub struct CustomQueries {
    path: PathBuf,
    /// Cached results, keyed by query name and by server and database.
    cache: Mutex<BTreeMap<(String, String), (Instant, Families)>>,
}

/// The queries currently in the file, by name.
pub struct LoadedQueries(BTreeMap<String, Query>);

impl LoadedQueries {
    /// Returns whether a custom query has this name. It then replaces the built-in query, to avoid
    /// duplicates.
    pub fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }
}

/// The database that a connection leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseKind {
    /// The one that the data source names. Only it runs the queries that are marked `master`.
    Master,
    /// Another database of the same server.
    Discovered,
}

impl CustomQueries {
    pub fn new(path: &String) -> Self {
        Self { path: path.into(), cache: Mutex::default() }
    }

    /// Reads and parses the file. On failure, reports the error and returns `None`.
    pub async fn load(&self, out: &mut Families) -> Option<LoadedQueries> {
        let read = tokio::fs::read(&self.path).await.map_err(net::classified);
        let hash = read.as_ref().map(|bytes| HEXLOWER.encode(&Sha256::digest(bytes))).unwrap_or_default();
        let parsed = read.and_then(|bytes| {
            let text = syntax::decode_text(&bytes).map_err(|error| format!("the file {error}"))?;
            let queries = syntax::from_yaml_config::<BTreeMap<String, Query>>(&text, &[])?;
            Ok(queries.unwrap_or_default())
        });
        let failed = f64::from(u8::from(parsed.is_err()));
        let name = self.path.display().to_string();
        let help = "Whether the custom queries file failed to load.";
        let family = out.get_or_create("pg_exporter_user_queries_load_error", help, Kind::Gauge);
        if family.metrics.is_empty() {
            family.add(&[("filename", name.as_str()), ("hashsum", hash.as_str())], failed);
        }
        match parsed {
            Ok(queries) => Some(LoadedQueries(queries)),
            Err(error) => {
                out.report_error(error.context(format_args!("failed to load custom queries from {name}")));
                None
            }
        }
    }

    /// Runs the queries and returns whether all of them succeeded.
    pub async fn run(
        &self,
        queries: &LoadedQueries,
        source: &DataSource,
        kind: DatabaseKind,
        connection: &mut Connection,
        out: &mut Families,
    ) -> bool {
        let (server, database) = (source.address(), source.get("dbname").unwrap_or_default());
        let mut is_complete = true;
        let is_master = kind == DatabaseKind::Master;
        for (name, query) in queries.0.iter().filter(|(_, query)| is_master || !query.master) {
            match self.run_cached(name, query, format!("{server}/{database}"), connection).await {
                Ok(families) => merge(families, &server, out),
                Err(error) => {
                    is_complete = false;
                    out.report_error(error.context(format_args!("{server}: query {name} failed")));
                }
            }
        }
        is_complete
    }

    async fn run_cached(
        &self,
        name: &str,
        query: &Query,
        database_key: String,
        connection: &mut Connection,
    ) -> Result<Families, ClassifiedError> {
        let key = (name.to_owned(), database_key);
        let ttl = Duration::from_secs(query.cache_seconds);
        if let Some((cached_at, families)) = self.cache.lock().get(&key)
            && cached_at.elapsed() < ttl
        {
            return Ok(families.clone());
        }
        let mut families = Families::default();
        let mut rows = connection.query(&query.query).await?;
        if query.has_ambiguous_labels(&rows)
            && let Some(types) = connection.column_types(&query.query).await
        {
            format_typed_cells(&mut rows, &types);
        }
        query.convert(name, &rows, &mut families);
        if query.cache_seconds > 0 {
            self.cache.lock().insert(key, (Instant::now(), families.clone()));
        }
        Ok(families)
    }
}

impl Query {
    /// Returns whether a label looks like a boolean or a timestamp. Results carry no types, so only an extra
    /// round trip can distinguish such a value from text.
    fn has_ambiguous_labels(&self, rows: &Rows) -> bool {
        let is_label = |name: &str| {
            self.metrics.iter().filter_map(|columns| columns.get(name)).any(|column| column.usage == "LABEL")
        };
        rows.iter()
            .flat_map(|row| row.cells())
            .any(|(name, text)| is_label(name) && (matches!(text, "t" | "f") || unix_seconds(text).is_some()))
    }

    fn convert(&self, prefix: &str, rows: &Rows, out: &mut Families) {
        let columns: BTreeMap<&str, &Column> =
            self.metrics.iter().flatten().map(|(name, column)| (&**name, column)).collect();
        let usage = |name: &str| columns.get(name).map_or("", |column| &*column.usage);
        for row in rows.iter() {
            let labels = row.cells().filter(|(name, _)| usage(name) == "LABEL");
            let labels: Vec<_> =
                labels.map(|(name, text)| (name.to_owned().into(), text.to_owned())).collect();
            for (name, text) in row.cells() {
                let kind = match usage(name) {
                    "LABEL" | "DISCARD" => continue,
                    "COUNTER" => Kind::Counter,
                    "GAUGE" | "DURATION" | "MAPPEDMETRIC" => Kind::Gauge,
                    "HISTOGRAM" => Kind::Histogram,
                    // The `_bucket`, `_sum` and `_count` columns belong to a histogram.
                    _ if is_histogram_column(name, &usage) => continue,
                    _ => Kind::Untyped,
                };
                let is_duration = usage(name) == "DURATION";
                let points = match kind {
                    Kind::Histogram => histogram(name, row),
                    _ if is_duration => {
                        let duration_millis =
                            || Some(syntax::parse_duration(text).ok()?.as_secs_f64() * 1000.0);
                        number(text).or_else(duration_millis).map(Points::Single)
                    }
                    // NULL is exposed as NaN.
                    _ if text.is_empty() => Some(Points::Single(f64::NAN)),
                    _ => number(text)
                        .or_else(|| unix_seconds(text).map(|seconds| seconds as f64))
                        .map(Points::Single),
                };
                let Some(points) = points else { continue };
                let help = columns.get(name).map_or_else(String::new, |column| column.description.clone());
                let unit = if is_duration { "_milliseconds" } else { "" };
                let family = out.get_or_create(format!("{prefix}_{name}{unit}"), help, kind);
                family.metrics.push(Metric { labels: labels.clone(), timestamp: None, points });
            }
        }
    }
}

/// Converts a date or a timestamp in ISO style to Unix seconds. Values without an offset are in UTC.
fn unix_seconds(text: &str) -> Option<i64> {
    // The parser also accepts compact dates such as `20240102`, which are numbers here.
    if text.as_bytes().get(4) != Some(&b'-') {
        return None;
    }
    if let Ok(timestamp) = text.parse::<jiff::Timestamp>() {
        return Some(timestamp.as_second());
    }
    let civil = text.parse::<jiff::civil::DateTime>().ok()?;
    Some(civil.to_zoned_datetime(jiff::tz::TimeZone::UTC).ok()?.timestamp().as_second())
}

/// Formats booleans as `true` or `false` and timestamps as Unix seconds, as `postgres_exporter` does.
fn format_typed_cells(rows: &mut Rows, types: &[Type]) {
    for row in &mut rows.rows {
        for (cell, column_type) in row.iter_mut().zip(types) {
            let Some(text) = cell else { continue };
            if *column_type == Type::BOOL {
                *text = (text.as_str() == "t").to_string();
            } else if [Type::DATE, Type::TIMESTAMP, Type::TIMESTAMPTZ].contains(column_type)
                && let Some(seconds) = unix_seconds(text)
            {
                *text = seconds.to_string();
            }
        }
    }
}

fn is_histogram_column<'a>(name: &str, usage: &impl Fn(&str) -> &'a str) -> bool {
    ["_bucket", "_sum", "_count"]
        .iter()
        .any(|suffix| name.strip_suffix(suffix).is_some_and(|name| usage(name) == "HISTOGRAM"))
}

/// Builds a histogram from the column `name`, which holds bounds such as `{1,2,5}`, and the `_bucket`, `_sum`
/// and `_count` columns next to it.
pub fn histogram(name: &str, row: Row<'_>) -> Option<Points> {
    let list =
        |text: &str| text.trim_matches(['{', '}']).split(',').filter_map(|part| part.parse().ok()).collect();
    let (bounds, counts): (Vec<f64>, Vec<f64>) =
        (list(row.get(name)), list(row.get(&format!("{name}_bucket"))));
    Some(Points::Distribution {
        parts: bounds.into_iter().zip(counts).collect(),
        sum: row.number(&format!("{name}_sum"))?,
        count: row.number(&format!("{name}_count"))?,
    })
}

/// Removes series that several databases returned with identical labels, because duplicates are invalid in a
/// scrape.
pub fn remove_duplicates(out: &mut Families) {
    let mut duplicated = Vec::new();
    for family in &mut out.0 {
        let (mut seen, original_len) = (HashSet::new(), family.metrics.len());
        family.metrics.retain(|metric| seen.insert(metric.labels.clone()));
        if family.metrics.len() < original_len {
            duplicated.push(family.name.to_string());
        }
    }
    if !duplicated.is_empty() {
        out.report_error(format!(
            "{}: several databases returned the same series, and only the first is exposed; add master: \
             true to the query, or add current_database() as a label",
            duplicated.join(", ")
        ));
    }
}

#[cfg(test)]
mod tests {
    use component::exporter::text;

    use super::*;

    #[test]
    fn maps_columns_according_to_usage() {
        let query: Query = serde_saphyr::from_str(
            "query: SELECT\nmetrics:\n- state: {usage: LABEL}\n- n: {usage: COUNTER, description: How many}\n- t: {usage: HISTOGRAM}\n\
             - d: {usage: DURATION}\n",
        )
        .unwrap();
        let cells =
            ["open", "3", "{1,2}", "{0,1}", "1.5", "2", "1m2s", "7"].map(|text| Some(text.to_owned()));
        let columns =
            ["state", "n", "t", "t_bucket", "t_sum", "t_count", "d", "other"].map(str::to_owned).to_vec();
        let mut out = Families::default();
        query.convert("shop", &Rows { columns, rows: vec![cells.to_vec()] }, &mut out);
        let text = text(&out.0);
        for line in [
            "# HELP shop_n How many",
            "shop_n{state=\"open\"} 3",
            "shop_t_bucket{state=\"open\",le=\"2\"} 1",
            "shop_t_count{state=\"open\"} 2",
            "shop_d_milliseconds{state=\"open\"} 62000",
            "shop_other{state=\"open\"} 7",
        ] {
            assert!(text.lines().any(|actual| actual == line), "{line} is not in\n{text}");
        }
    }

    #[test]
    fn timestamp_values_are_unix_seconds() {
        let query: Query = serde_saphyr::from_str("query: SELECT\nmetrics:\n- at: {usage: GAUGE}\n").unwrap();
        for value in
            ["1970-01-02", "1970-01-02 00:00:00", "1970-01-02 00:00:00.75+00", "1970-01-02 05:30:00+05:30"]
        {
            let rows = Rows { columns: vec!["at".to_owned()], rows: vec![vec![Some(value.to_owned())]] };
            let mut out = Families::default();
            query.convert("shop", &rows, &mut out);
            assert!(text(&out.0).lines().any(|line| line == "shop_at 86400"), "{value}");
        }
    }

    #[test]
    fn labels_are_formatted_by_column_type() {
        let query: Query = serde_saphyr::from_str("query: SELECT\nmetrics:\n- a: {usage: LABEL}\n").unwrap();
        let row = |cells: [&str; 4]| Rows {
            columns: ["a", "b", "c", "d"].map(str::to_owned).to_vec(),
            rows: vec![cells.map(|cell| Some(cell.to_owned())).to_vec()],
        };
        assert!(!query.has_ambiguous_labels(&row(["open", "t", "1970-01-02", "1"])));
        let mut rows = row(["t", "t", "1970-01-02", "1970-01-02"]);
        assert!(query.has_ambiguous_labels(&rows));
        format_typed_cells(&mut rows, &[Type::BOOL, Type::TEXT, Type::DATE, Type::TEXT]);
        assert_eq!(rows, row(["true", "t", "86400", "1970-01-02"]));
    }
}
