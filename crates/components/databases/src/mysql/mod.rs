//! `prometheus.exporter.mysql`: metrics of a MySQL or `MariaDB` server.
//!
//! Metric names and labels match `mysqld_exporter` 0.18, which Alloy 1.18 embeds
//! (<https://github.com/prometheus/mysqld_exporter>).

mod arguments;
mod collectors;
pub(crate) mod observability;
mod perf_schema;
mod source;
mod status;

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

pub use arguments::Arguments;
use collectors::{COLLECTORS, Collector, Converter, ServerVersion};
use component::exporter::{Exporter, Families, Kind, Scrape, build_info};
use component::{BuildError, ClassifiedError, ErrorKind, Setup};
use futures_util::FutureExt as _;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, DriverError, Error, Opts};
use source::DataSource;

use crate::query_error::MysqlError;
use crate::table::{Rows, reserve_row};

/// The `prometheus.exporter.mysql` component.
pub struct Mysql {
    arguments: Arguments,
    source: DataSource,
    collectors: Vec<&'static Collector>,
    unknown_collectors: Vec<String>,
    /// Whether the previous connection attempt succeeded.
    was_connected: AtomicBool,
}

impl Exporter for Mysql {
    const NAME: &'static str = "prometheus.exporter.mysql";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let source = DataSource::parse(&arguments.data_source()?).map_err(BuildError::new)?;
        let configured =
            [&arguments.enable_collectors, &arguments.disable_collectors, &arguments.set_collectors];
        let is_unknown = |name: &&String| !COLLECTORS.iter().any(|collector| collector.name == **name);
        let unknown_collectors = configured.into_iter().flatten().filter(is_unknown).cloned().collect();
        let collectors = COLLECTORS.iter().filter(|collector| arguments.is_enabled(collector)).collect();
        Ok(Self {
            arguments: arguments.clone(),
            source,
            collectors,
            unknown_collectors,
            was_connected: AtomicBool::new(false),
        })
    }

    fn instance(&self, _: &Setup) -> String {
        self.source.instance()
    }

    fn degradation(&self) -> Option<String> {
        (!self.unknown_collectors.is_empty())
            .then(|| format!("ignoring unknown collectors: {}", self.unknown_collectors.join(", ")))
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let mut version = None;
        let outcome =
            tokio::time::timeout_at(scrape.deadline.into(), self.collect_metrics(&mut version, out)).await;
        let is_up = version.is_some();
        if let (Err(_), Some(version)) = (&outcome, version) {
            self.mark_unfinished_as_failed(version, out);
        }
        if let Err(error) = outcome.unwrap_or_else(|_| Err(ErrorKind::Timeout.error("timed out"))) {
            let problem = if is_up { "returned incomplete results" } else { "cannot be queried" };
            out.report_error(error.context(format_args!("{} {problem}", self.source.instance())));
        }
        // A server that accepted the connection counts as up, even if a later query times out.
        out.gauge("mysql_up", "Whether the MySQL server is up.").add_unlabeled(f64::from(u8::from(is_up)));
        build_info("mysqld_exporter", out);
        Ok(())
    }
}

/// The server's error code for a failed login.
const ACCESS_DENIED: u16 = 1045;

/// The name and help text of the per-collector status metrics.
const DURATION_METRIC: (&str, &str) =
    ("mysql_exporter_collector_duration_seconds", "Duration of a collector run in seconds.");
const SUCCESS_METRIC: (&str, &str) = ("mysql_exporter_collector_success", "Whether a collector succeeded.");

/// Opens a connection. The driver panics on some authentication exchanges, such as `parsec` with an empty
/// password or a password that is too long for the server's RSA key, so a panic is converted to an error.
async fn open(options: Opts) -> Result<Conn, Error> {
    match AssertUnwindSafe(Conn::new(options)).catch_unwind().await {
        Ok(result) => result,
        Err(_) => Err(Error::Other(
            "the driver failed during authentication; check the user's password and authentication plugin"
                .into(),
        )),
    }
}

impl Mysql {
    async fn try_connect(&self) -> Result<Conn, Error> {
        let mut connected = open(self.source.options(&self.arguments)).await;
        if let Err(Error::Driver(DriverError::NoClientSslFlagFromServer)) = &connected
            && let Some(source) = self.source.plaintext_fallback()
        {
            connected = open(source.options(&self.arguments)).await;
        }
        connected
    }

    async fn connect(&self) -> Result<Conn, ClassifiedError> {
        let mut connected = self.try_connect().await;
        // The driver strips a trailing zero byte from the random ed25519 nonce, so 1 in 256 logins fails.
        // Retrying only after a success avoids doubling the failed logins of a wrong password.
        if matches!(&connected, Err(Error::Server(error)) if error.code == ACCESS_DENIED)
            && self.was_connected.load(Ordering::Relaxed)
        {
            connected = self.try_connect().await;
        }
        self.was_connected.store(connected.is_ok(), Ordering::Relaxed);
        connected.map_err(|error| match error {
            Error::Driver(DriverError::UnknownAuthPlugin { name }) => format!(
                "the authentication plugin {name} is not supported; change the user's plugin with ALTER USER \
                 to caching_sha2_password, mysql_native_password or, on MariaDB, ed25519"
            )
            .into(),
            other => net::classified(other),
        })
    }

    /// Marks the collectors that did not finish before the deadline as failed.
    fn mark_unfinished_as_failed(&self, version: f64, out: &mut Families) {
        let family = out.get_or_create(SUCCESS_METRIC.0, SUCCESS_METRIC.1, Kind::Gauge);
        for collector in self.collectors.iter().filter(|collector| collector.min_version <= version) {
            let label = format!("collect.{}", collector.name);
            if !family.metrics.iter().any(|metric| metric.labels.iter().any(|(_, value)| *value == label)) {
                family.add(&[("collector", &label)], 0.0);
            }
        }
    }

    async fn collect_metrics(
        &self,
        connected_version: &mut Option<f64>,
        out: &mut Families,
    ) -> Result<(), ClassifiedError> {
        let start = Instant::now();
        let mut connection = self.connect().await?;
        let version = query_rows(&mut connection, "SELECT @@version").await?;
        let server = ServerVersion::new(version.first().unwrap_or_default());
        *connected_version = Some(server.version);
        let record_duration = |collector: &str, start: Instant, out: &mut Families| {
            let seconds = start.elapsed().as_secs_f64();
            out.get_or_create(DURATION_METRIC.0, DURATION_METRIC.1, Kind::Gauge)
                .add(&[("collector", collector)], seconds);
        };
        record_duration("connection", start, out);
        for collector in self.collectors.iter().filter(|collector| collector.min_version <= server.version) {
            let (start, family_count) = (Instant::now(), out.0.len());
            let result = self.run_collector(collector, &server, &mut connection, out).await;
            if let Err(error) = &result {
                out.0.truncate(family_count);
                out.report_error(error.clone().context(format_args!("collector {} failed", collector.name)));
            }
            let label = format!("collect.{}", collector.name);
            record_duration(&label, start, out);
            let success = f64::from(u8::from(result.is_ok()));
            out.get_or_create(SUCCESS_METRIC.0, SUCCESS_METRIC.1, Kind::Gauge)
                .add(&[("collector", &label)], success);
        }
        // Disconnect cleanly, so that the server does not count an aborted connection.
        let _ = connection.disconnect().await;
        Ok(())
    }

    async fn run_collector(
        &self,
        collector: &Collector,
        server: &ServerVersion,
        connection: &mut Conn,
        out: &mut Families,
    ) -> Result<(), ClassifiedError> {
        if !collector.precondition.is_empty() {
            // A feature that is missing or disabled on the server is not a failure.
            let result = query_rows(connection, collector.precondition).await.unwrap_or_default();
            let setting = result.rows.first().and_then(|row| row.last()?.as_deref()).unwrap_or("OFF");
            if matches!(setting, "0" | "OFF") {
                return Ok(());
            }
        }
        for part in collector.parts {
            let mut result = Err(MysqlError::from(String::new()));
            for query in (part.queries)(&self.arguments, server) {
                result = query_rows(connection, &query).await;
                if result.is_ok() {
                    break;
                }
            }
            let rows = result?;
            match part.convert {
                Converter::Table(table) => table.add_metrics("mysql", &rows, out),
                Converter::Custom(convert) => convert(&self.arguments, &rows, out),
            }
        }
        Ok(())
    }
}

async fn query_rows(connection: &mut Conn, query: &str) -> Result<Rows, MysqlError> {
    let mut result = connection.query_iter(query).await?;
    let columns = result.columns_ref().iter().map(|column| column.name_str().into_owned()).collect();
    let cell = |value: mysql_async::Value| match value {
        mysql_async::Value::NULL => None,
        mysql_async::Value::Bytes(text) => Some(String::from_utf8_lossy(&text).into_owned()),
        other => Some(other.as_sql(true).trim_matches('\'').to_owned()),
    };
    let mut rows = Vec::new();
    let mut reservation = memory::budget().empty_reservation();
    while let Some(row) = result.next().await? {
        let cells: Vec<Option<String>> = row.unwrap().into_iter().map(cell).collect();
        reserve_row(&mut reservation, &cells)?;
        rows.push(cells);
    }
    Ok(Rows { columns, rows })
}

#[cfg(test)]
mod tests;
