//! `database_observability.mysql`: statements, samples, plans and table definitions of a MySQL server.

mod arguments;
mod explain;
mod samples;
mod schema;

pub use explain::fuzz as fuzz_plan;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use arguments::{Arguments, Exports};
use component::exporter::{Exporter as _, Families, Kind};
use component::{BuildError, ClassifiedError, Receiver, Setup, Target};
use model::logs::Logs;
use mysql_async::Conn;
use parking_lot::Mutex;

use super::{Mysql, query_rows};
use crate::observability::arguments::{CommonArguments, exporter_arguments};
use crate::observability::output::{Output, bool_text};
use crate::observability::plans::PlanQueue;
use crate::observability::schema::Reported;
use crate::observability::sql::{self, Dialect};
use crate::observability::{Engine, Schedule, Server};
use crate::table::{Row, Rows};

const SYSTEM_SCHEMAS: [&str; 4] = ["mysql", "performance_schema", "sys", "information_schema"];

const SERVER: &str = "SELECT @@server_uuid, @@hostname, VERSION()";
const CONSUMERS: &str = "SELECT name, enabled FROM performance_schema.setup_consumers";
const ENABLE_CONSUMERS: &str = "UPDATE performance_schema.setup_consumers SET enabled = 'YES' \
    WHERE name IN ('events_statements_cpu', 'events_waits_current', 'events_waits_history')";
const OWN_ACTORS: &str = "SELECT enabled, history FROM performance_schema.setup_actors \
    WHERE user = SUBSTRING_INDEX(CURRENT_USER(), '@', 1)";
const INSERT_ACTOR: &str = "INSERT INTO performance_schema.setup_actors (host, user, role, enabled, history) \
    VALUES ('%', SUBSTRING_INDEX(CURRENT_USER(), '@', 1), '%', 'NO', 'NO')";
const UPDATE_ACTORS: &str = "UPDATE performance_schema.setup_actors SET enabled = 'NO', history = 'NO' \
    WHERE user = SUBSTRING_INDEX(CURRENT_USER(), '@', 1)";
const LOCK_WAITS: &str = "SELECT w.digest, w.digest_text, b.digest, b.digest_text, \
    w.timer_wait, w.lock_time, b.timer_wait, b.lock_time \
    FROM performance_schema.data_lock_waits l \
    JOIN performance_schema.events_statements_current w \
    ON w.thread_id = l.requesting_thread_id AND w.event_id < l.requesting_event_id \
    JOIN performance_schema.events_statements_current b \
    ON b.thread_id = l.blocking_thread_id AND b.event_id < l.blocking_event_id";

/// The `database_observability.mysql` component.
pub struct MysqlObservability {
    arguments: Arguments,
    exporter: Mysql,
    /// The excluded schemas, as an SQL list.
    excluded: String,
    started: Instant,
    consumers: Mutex<Rows>,
    /// Seconds of waits by digest and schema.
    wait_seconds: Mutex<BTreeMap<(String, String), f64>>,
}

#[derive(Default)]
pub struct State {
    plans: PlanQueue,
    reported: Reported,
    sampled: Option<samples::Position>,
}

impl Engine for MysqlObservability {
    const NAME: &'static str = "database_observability.mysql";
    const ENGINE: &'static str = "mysql";
    type Arguments = Arguments;
    type Exports = Exports;
    type Exporter = Mysql;
    type State = State;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let mut exporter = exporter_arguments(arguments.prometheus_exporter.as_ref())?;
        exporter.data_source_name = arguments.common.data_source_name.clone();
        let mut excluded: Vec<&str> = SYSTEM_SCHEMAS.to_vec();
        excluded.extend(arguments.exclude_schemas.iter().map(String::as_str));
        let excluded: Vec<String> = excluded.iter().map(|name| sql::literal(name, Dialect::Mysql)).collect();
        Ok(Self {
            arguments: arguments.clone(),
            exporter: Mysql::new(&exporter, setup)?,
            excluded: excluded.join(", "),
            started: Instant::now(),
            consumers: Mutex::default(),
            wait_seconds: Mutex::default(),
        })
    }

    fn exports(targets: Vec<Target>, _: Receiver<Logs>) -> Exports {
        Exports { targets }
    }

    fn common(&self) -> &CommonArguments {
        &self.arguments.common
    }

    fn exporter(&self) -> &Mysql {
        &self.exporter
    }

    fn host(&self) -> &str {
        self.exporter.source.host()
    }

    fn schedules(&self) -> Vec<Schedule> {
        self.arguments.schedules()
    }

    async fn identify(&self) -> Result<Server, ClassifiedError> {
        let mut connection = self.exporter.connect().await?;
        let rows = query_rows(&mut connection, SERVER).await;
        let _ = connection.disconnect().await;
        let rows =
            rows.map_err(|error| error.cause.kind.error(format!("{error}; MySQL 8.0 or later is required")))?;
        let row = rows.iter().next().ok_or("the server did not return its identity")?;
        Ok(Server::new(&[row.cell(0), row.cell(1)], row.cell(2)))
    }

    async fn collect(
        &self,
        name: &'static str,
        server: &Server,
        state: &mut State,
        out: &mut Output,
    ) -> Result<(), ClassifiedError> {
        let mut session = self.exporter.connect().await?;
        let connection = &mut session;
        let result = match name {
            "auto_enable_setup_consumers" => {
                query_rows(connection, ENABLE_CONSUMERS).await.map(drop).map_err(Into::into)
            }
            "explain_plans" => self.explain_plans(connection, server, &mut state.plans, out).await,
            "health_check" => self.health_check(connection, out).await,
            "locks" => self.locks(connection, out).await,
            "query_details" => self.query_details(connection, out).await,
            "query_samples" => self.query_samples(connection, server, &mut state.sampled, out).await,
            "schema_details" => self.schema_details(connection, &mut state.reported, out).await,
            "setup_actors" => self.setup_actors(connection).await,
            "setup_consumers" => query_rows(connection, CONSUMERS)
                .await
                .map(|rows| *self.consumers.lock() = rows)
                .map_err(Into::into),
            other => Err(format!("unknown collector {other}").into()),
        };
        // Disconnect cleanly, so that the server does not count an aborted connection.
        let _ = session.disconnect().await;
        result
    }

    fn add_metrics(&self, out: &mut Families) {
        let consumers = self.consumers.lock();
        for row in consumers.iter() {
            let help = "Whether each performance_schema consumer is enabled (1) or disabled (0)";
            out.get_or_create("database_observability_setup_consumers_enabled", help, Kind::Gauge)
                .add(&[("consumer_name", row.cell(0))], f64::from(u8::from(row.cell(1) == "YES")));
        }
        let wait_seconds = self.wait_seconds.lock();
        for ((digest, schema), seconds) in wait_seconds.iter() {
            let help = "Total duration of wait events in seconds.";
            out.get_or_create("database_observability_wait_event_seconds_total", help, Kind::Counter)
                .add(&[("digest", digest.as_str()), ("schema", schema.as_str())], *seconds);
        }
    }
}

impl MysqlObservability {
    async fn query_details(&self, connection: &mut Conn, out: &mut Output) -> Result<(), ClassifiedError> {
        let query = format!(
            "SELECT schema_name, digest, digest_text, query_sample_text \
             FROM performance_schema.events_statements_summary_by_digest \
             WHERE last_seen > NOW() - INTERVAL 1 DAY AND schema_name NOT IN ({}) \
             ORDER BY last_seen DESC LIMIT {}",
            self.excluded, self.arguments.query_details.statements_limit
        );
        let rows = query_rows(connection, &query).await?;
        for row in rows.iter() {
            // The server has already replaced the literals of `digest_text`.
            let (schema, digest, text) = (("schema", row.cell(0)), ("digest", row.cell(1)), row.cell(2));
            let parseable = ("parseable", bool_text(!is_truncated(text)));
            out.push("query_association", &[schema, parseable, digest, ("digest_text", text)]);
            for table in table_names(text, row.cell(3)) {
                out.push("query_parsed_table_name", &[schema, digest, ("table", table.as_str())]);
            }
        }
        Ok(())
    }

    async fn locks(&self, connection: &mut Conn, out: &mut Output) -> Result<(), ClassifiedError> {
        let threshold = self.arguments.locks.threshold.as_nanos() * 1000;
        let query = format!("{LOCK_WAITS} WHERE w.lock_time > {threshold}");
        let rows = query_rows(connection, &query).await?;
        for row in rows.iter() {
            let times = [4, 5, 6, 7].map(|index| milliseconds(row.cell(index)));
            let fields = [
                ("waiting_digest", row.cell(0)),
                ("waiting_digest_text", row.cell(1)),
                ("blocking_digest", row.cell(2)),
                ("blocking_digest_text", row.cell(3)),
                ("waiting_timer_wait", times[0].as_str()),
                ("waiting_lock_time", times[1].as_str()),
                ("blocking_timer_wait", times[2].as_str()),
                ("blocking_lock_time", times[3].as_str()),
            ];
            out.push("query_data_locks", &fields);
        }
        Ok(())
    }

    async fn setup_actors(&self, connection: &mut Conn) -> Result<(), ClassifiedError> {
        let rows = query_rows(connection, OWN_ACTORS).await?;
        let is_recorded = rows.iter().any(|row| row.cell(0) != "NO" || row.cell(1) != "NO");
        if !is_recorded && !rows.rows.is_empty() {
            return Ok(());
        }
        let arguments = &self.arguments;
        if arguments.allow_update_performance_schema_settings
            && arguments.setup_actors.auto_update_setup_actors
        {
            let statement = if is_recorded { UPDATE_ACTORS } else { INSERT_ACTOR };
            query_rows(connection, statement).await?;
            return Ok(());
        }
        tracing::info!(
            "performance_schema records the monitoring queries; disable the user in setup_actors, or set \
             auto_update_setup_actors"
        );
        Ok(())
    }

    async fn health_check(&self, connection: &mut Conn, out: &mut Output) -> Result<(), ClassifiedError> {
        out.push_version();
        let missing = missing_grants(&query_rows(connection, "SHOW GRANTS").await?);
        let value = if missing.is_empty() { String::new() } else { format!("missing grants: {missing}") };
        out.push_health("RequiredGrantsPresent", missing.is_empty(), &value);
        let query = format!(
            "SELECT 1 FROM performance_schema.events_statements_summary_by_digest \
             WHERE schema_name NOT IN ({}) LIMIT 1",
            self.excluded
        );
        let rows = query_rows(connection, &query).await?;
        out.push_health("PerformanceSchemaHasRows", !rows.rows.is_empty(), "");
        Ok(())
    }
}

/// Returns whether a digest text is truncated. The server also abbreviates lists, as in `LIMIT ?, ...`.
fn is_truncated(digest_text: &str) -> bool {
    digest_text.ends_with("...") && !digest_text.ends_with("?, ...")
}

/// Returns the sorted tables of a statement. It prefers the spelling of the sample, because the digest text
/// has names that are also keywords, such as `user`, in uppercase.
fn table_names(digest_text: &str, sample: &str) -> Vec<String> {
    let names = |text: &str| -> BTreeSet<String> {
        sql::tables(text, Dialect::Mysql).iter().map(|name| sql::unquote(name, Dialect::Mysql)).collect()
    };
    let (from_digest, from_sample) = (names(digest_text), names(sample));
    let is_complete = !sample.ends_with("...") && from_sample.len() >= from_digest.len();
    if is_complete {
        return from_sample.into_iter().collect();
    }
    let spelling = |name: String| {
        let is_keyword = !name.contains(char::is_lowercase) && !from_sample.contains(&name);
        let original = from_sample.iter().find(|other| is_keyword && other.eq_ignore_ascii_case(&name));
        original.cloned().unwrap_or(name)
    };
    let tables: BTreeSet<String> = from_digest.into_iter().map(spelling).collect();
    tables.into_iter().collect()
}

/// Lists the required privileges that the result of `SHOW GRANTS` lacks.
fn missing_grants(grants: &Rows) -> String {
    let is_granted = |privilege: &str, scopes: &[&str]| {
        grants.iter().any(|row: Row<'_>| {
            let grant = row.cell(0).to_uppercase().replace('`', "");
            let (privileges, scope) = grant.split_once(" ON ").unwrap_or_default();
            (privileges.contains(privilege) || privileges.contains("ALL PRIVILEGES"))
                && scopes.iter().any(|prefix| scope.starts_with(*prefix))
        })
    };
    let required = [
        ("PROCESS", is_granted("PROCESS", &["*.*"])),
        ("REPLICATION CLIENT", is_granted("REPLICATION CLIENT", &["*.*"])),
        ("SELECT on performance_schema.*", is_granted("SELECT", &["*.*", "PERFORMANCE_SCHEMA."])),
        ("SHOW VIEW", is_granted("SHOW VIEW", &[""])),
    ];
    let missing: Vec<&str> = required.iter().filter(|(_, is_met)| !is_met).map(|(name, _)| *name).collect();
    missing.join(", ")
}

/// Formats a timer of `performance_schema`, which counts picoseconds.
fn milliseconds(picoseconds: &str) -> String {
    format!("{:.6}ms", picoseconds.parse::<f64>().unwrap_or_default() / 1e9)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_names_keep_their_original_case() {
        for (digest_text, sample, expected) in [
            ("SELECT * FROM SYSTEM_USER , `a`", "select * from user, a", "a user"),
            ("SELECT * FROM `a`b`", "select * from `a``b`", "a`b"),
            ("SELECT * FROM LANGUAGE JOIN `film`", "select * from language join fi...", "film language"),
            ("SELECT * FROM `s` . `a`", r#"select * from "s"."a""#, "s.a"),
        ] {
            assert_eq!(table_names(digest_text, sample).join(" "), expected, "{sample}");
        }
        assert!(is_truncated("SELECT `a` FROM ...") && !is_truncated("SELECT `a` LIMIT ?, ..."));
    }
}
