//! `database_observability.postgres`: statements, samples, plans and table definitions of PostgreSQL.

mod arguments;
mod errors;
mod explain;
mod samples;
mod schema;

pub use self::{errors::fuzz as fuzz_log, explain::fuzz as fuzz_plan};

use std::collections::HashMap;

use arguments::{Arguments, Exports};
use component::exporter::{Exporter as _, Families};
use component::{BuildError, ClassifiedError, Receiver, Setup, Target};
use errors::ErrorCounts;
use model::logs::Logs;
use parking_lot::Mutex;
use samples::Sampler;
use tokio::sync::watch;
use tokio::time::Instant;

use super::Postgres;
use super::connection::Connection;
use crate::observability::arguments::{CommonArguments, exporter_arguments};
use crate::observability::output::{Output, bool_text};
use crate::observability::plans::PlanQueue;
use crate::observability::schema::{Reported, TableNames, is_true};
use crate::observability::sql::{self, Dialect};
use crate::observability::{COLLECT_TIMEOUT, Engine, Schedule, Server};
use crate::query_error::PostgresError;

const SERVER: &str = "SELECT (pg_control_system()).system_identifier, inet_server_addr(), inet_server_port(), \
    current_setting('server_version'), current_user, current_setting('log_timezone')";
const SETTINGS: &str = "SELECT EXISTS (SELECT FROM pg_extension WHERE extname = 'pg_stat_statements'), \
    (SELECT setting FROM pg_settings WHERE name = 'track_activity_query_size'), \
    current_setting('compute_query_id')";
const PRIVILEGES: &str = "SELECT has_table_privilege('pg_stat_statements', 'SELECT'), \
    pg_has_role('pg_monitor', 'MEMBER'), pg_has_role('pg_read_all_stats', 'MEMBER'), \
    EXISTS (SELECT FROM pg_stat_statements WHERE query = '<insufficient privilege>')";

/// The `database_observability.postgres` component.
pub struct PostgresObservability {
    arguments: Arguments,
    exporter: Postgres,
    /// The tables of each database, from the last run of `schema_details`.
    tables: Mutex<HashMap<String, TableNames>>,
    /// Becomes true when `schema_details` has run once.
    has_listed_tables: watch::Sender<bool>,
    errors: Mutex<ErrorCounts>,
}

#[derive(Default)]
pub struct State {
    plans: PlanQueue,
    reported: Reported,
    sampler: Sampler,
}

impl Engine for PostgresObservability {
    const NAME: &'static str = "database_observability.postgres";
    const ENGINE: &'static str = "postgres";
    type Arguments = Arguments;
    type Exports = Exports;
    type Exporter = Postgres;
    type State = State;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let mut exporter = exporter_arguments(arguments.prometheus_exporter.as_ref())?;
        exporter.data_source_names = vec![arguments.common.data_source_name.clone()];
        exporter.autodiscovery = super::arguments::Autodiscovery {
            enabled: true,
            database_allowlist: Vec::new(),
            database_denylist: arguments.exclude_databases.clone(),
        };
        Ok(Self {
            arguments: arguments.clone(),
            exporter: Postgres::new(&exporter, setup)?,
            tables: Mutex::default(),
            has_listed_tables: watch::Sender::new(!arguments.common.is_enabled("schema_details")),
            errors: Mutex::new(ErrorCounts::new(jiff::Timestamp::now())),
        })
    }

    fn exports(targets: Vec<Target>, logs_receiver: Receiver<Logs>) -> Exports {
        Exports { targets, logs_receiver }
    }

    fn common(&self) -> &CommonArguments {
        &self.arguments.common
    }

    fn exporter(&self) -> &Postgres {
        &self.exporter
    }

    fn host(&self) -> &str {
        self.exporter.sources.first().map_or("", |connector| connector.source.host())
    }

    fn schedules(&self) -> Vec<Schedule> {
        self.arguments.schedules()
    }

    async fn identify(&self) -> Result<Server, ClassifiedError> {
        let mut connection = self.connect(None).await?;
        let rows = connection.query(SERVER).await?;
        let row = rows.iter().next().ok_or("the server did not return its identity")?;
        let own_user = self.arguments.exclude_current_user.then_some(row.cell(4));
        self.errors.lock().set_server(own_user, row.cell(5));
        // Distributions append their own version, as in `16.4 (Debian 16.4-1)`.
        let version =
            row.cell(3).split(|character: char| character != '.' && !character.is_ascii_digit()).next();
        Ok(Server::new(&[row.cell(0), row.cell(1), row.cell(2)], version.unwrap_or_default()))
    }

    async fn collect(
        &self,
        name: &'static str,
        server: &Server,
        state: &mut State,
        out: &mut Output,
    ) -> Result<(), ClassifiedError> {
        match name {
            "explain_plans" => self.explain_plans(server, &mut state.plans, out).await,
            "health_check" => self.health_check(out).await,
            "query_details" => self.query_details(out).await,
            "query_samples" => self.query_samples(&mut state.sampler, out).await,
            "schema_details" => {
                let result = self.schema_details(&mut state.reported, out).await;
                self.has_listed_tables.send_replace(true);
                result
            }
            other => Err(format!("unknown collector {other}").into()),
        }
    }

    fn add_metrics(&self, out: &mut Families) {
        self.errors.lock().add_metrics(out);
    }

    fn receive(&self, line: &str) {
        self.errors.lock().count(line, &self.arguments.exclude_databases, &self.arguments.exclude_users);
    }
}

impl PostgresObservability {
    /// Connects to `database`, or else to the database of the data source.
    async fn connect(&self, database: Option<&str>) -> Result<Connection, PostgresError> {
        let connector =
            self.exporter.sources.first().ok_or_else(|| ClassifiedError::from("no data source"))?;
        if let Some(error) = &connector.service_error {
            return Err(error.clone().into());
        }
        let source =
            database.map_or_else(|| connector.source.clone(), |name| connector.source.with_database(name));
        Connection::open(&source, &connector.dialer, Instant::now() + COLLECT_TIMEOUT).await
    }

    /// Returns the condition that excludes databases, for `pg_database d`.
    fn database_filter(&self) -> String {
        let mut names = vec!["'azure_maintenance'".to_owned()];
        names.extend(
            self.arguments.exclude_databases.iter().map(|name| sql::literal(name, Dialect::Postgres)),
        );
        format!("d.datname NOT IN ({})", names.join(", "))
    }

    /// Returns the condition that excludes databases, and the users in the expression `user`.
    fn filter(&self, user: &str, exclude_current_user: bool) -> String {
        let mut names: Vec<String> =
            self.arguments.exclude_users.iter().map(|name| sql::literal(name, Dialect::Postgres)).collect();
        if exclude_current_user {
            names.push("current_user".to_owned());
        }
        if names.is_empty() {
            return self.database_filter();
        }
        format!("{} AND {user} NOT IN ({})", self.database_filter(), names.join(", "))
    }

    /// Returns the `FROM` and `WHERE` clauses for the included rows of `pg_stat_statements s`.
    fn statements(&self) -> String {
        let filter = self.filter("pg_get_userbyid(s.userid)", self.arguments.exclude_current_user);
        format!(
            "FROM pg_stat_statements s JOIN pg_database d ON d.oid = s.dbid WHERE s.queryid <> 0 AND {filter}"
        )
    }

    async fn query_details(&self, out: &mut Output) -> Result<(), ClassifiedError> {
        // Without the list of tables, the first run would report every table as not validated.
        let mut listed = self.has_listed_tables.subscribe();
        let _ = tokio::time::timeout(COLLECT_TIMEOUT / 6, listed.wait_for(|is_listed| *is_listed)).await;
        let query = format!(
            "SELECT s.queryid, d.datname, s.query {} AND s.total_exec_time > \
             (SELECT percentile_cont(0.1) WITHIN GROUP (ORDER BY total_exec_time) FROM pg_stat_statements) \
             ORDER BY s.total_exec_time DESC LIMIT {}",
            self.statements(),
            self.arguments.query_details.statements_limit
        );
        let mut connection = self.connect(None).await?;
        let rows = connection.query(&query).await?;
        let known = self.tables.lock();
        for row in rows.iter() {
            let (id, database) = (("queryid", row.cell(0)), ("datname", row.cell(1)));
            // The server does not normalize all statements: `ALTER ROLE` keeps its password, for example.
            let literals = if self.arguments.query_samples.disable_query_redaction {
                sql::Literals::Keep
            } else {
                sql::Literals::Redact
            };
            let text = sql::clean_postgres(row.cell(2), literals);
            out.push("query_association", &[id, ("querytext", text.as_str()), database]);
            for table in sql::tables(row.cell(2), Dialect::Postgres) {
                let resolved = known.get(row.cell(1)).and_then(|names| schema::resolve(names, &table));
                let validated = ("validated", bool_text(resolved.is_some()));
                let name = resolved.unwrap_or_else(|| sql::unquote(&table, Dialect::Postgres));
                out.push("query_parsed_table_name", &[id, database, ("table", name.as_str()), validated]);
            }
        }
        Ok(())
    }

    async fn health_check(&self, out: &mut Output) -> Result<(), ClassifiedError> {
        out.push_version();
        let mut connection = self.connect(None).await?;
        let settings = connection.query(SETTINGS).await?;
        for row in settings.iter() {
            out.push_health("PgStatStatementsEnabled", is_true(row, 0), "");
            let is_large = row.cell(1).parse::<u32>().is_ok_and(|size| size >= 4096);
            out.push_health("TrackActivityQuerySize", is_large, row.cell(1));
            out.push_health("ComputeQueryIdEnabled", row.cell(2) != "off", row.cell(2));
        }
        if settings.first() != Some("t") {
            return Err("run CREATE EXTENSION pg_stat_statements in the data source's database".into());
        }
        let privileges = connection.query(PRIVILEGES).await?;
        let row = privileges.iter().next().ok_or("the server did not return the user's privileges")?;
        let result = check_privileges([0, 1, 2, 3].map(|index| is_true(row, index)), out);
        let query = format!("SELECT 1 {} LIMIT 1", self.statements());
        let rows = connection.query(&query).await?;
        out.push_health("PgStatStatementsHasRows", !rows.rows.is_empty(), "");
        Ok(result?)
    }
}

/// Reports the result of [`PRIVILEGES`]. The server hides statements without an error, so no other collector
/// fails if the user lacks the role.
fn check_privileges(privileges: [bool; 4], out: &mut Output) -> Result<(), String> {
    let [can_select, monitor, read_all, is_hidden] = privileges;
    let value = format!(
        "can_select_view={can_select},has_pg_monitor_role={monitor},\
         has_pg_read_all_stats_role={read_all},sees_insufficient_privilege={is_hidden}"
    );
    out.push_health("MonitoringUserPrivileges", can_select && !is_hidden, &value);
    if is_hidden {
        return Err("the statements of other users are hidden; grant the role pg_monitor".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_statements_fail_the_health_check() {
        let mut out = Output::new();
        assert!(check_privileges([true, true, true, false], &mut out).is_ok());
        assert!(check_privileges([true, false, false, true], &mut out).unwrap_err().contains("pg_monitor"));
    }
}
