//! `prometheus.exporter.postgres`: metrics of PostgreSQL 10 and later.
//!
//! Metric names and labels match `postgres_exporter` 0.19, which Alloy 1.18 embeds
//! (<https://github.com/prometheus-community/postgres_exporter>).

mod arguments;
mod collectors;
mod connection;
mod custom;
pub(crate) mod observability;
mod passfile;
mod server;
mod source;

use std::sync::Arc;
use std::time::Instant;

pub use arguments::Arguments;
use collectors::{COLLECTORS, Collector};
use component::exporter::{Exporter, Families, Kind, Scrape, build_info};
use component::{BuildError, ClassifiedError, ErrorKind, Footprint, Setup};
use connection::Connection;
use custom::{CustomQueries, DatabaseKind};
use net::Dialer;
use parking_lot::Mutex;
use source::{DataSource, service_files};

/// The `prometheus.exporter.postgres` component.
pub struct Postgres {
    arguments: Arguments,
    sources: Vec<Connector>,
    collectors: Vec<&'static Collector>,
    custom: Option<CustomQueries>,
    scrape_count: Mutex<f64>,
}

/// A data source and the dialer with its TLS settings.
struct Connector {
    source: DataSource,
    dialer: Arc<Dialer>,
    /// Why the source's `service` could not be resolved. It fails the scrapes, not the configuration.
    service_error: Option<ClassifiedError>,
}

/// The role and deadline of one data source within a scrape.
#[derive(Clone, Copy)]
struct SourceContext {
    is_first: bool,
    /// Whether no earlier source has reached this server. Server-wide metrics are collected only once.
    is_new_server: bool,
    deadline: tokio::time::Instant,
}

impl Exporter for Postgres {
    const NAME: &'static str = "prometheus.exporter.postgres";
    type Arguments = Arguments;

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        // With several servers, the label `instance` names none of them.
        for source in arguments.sources().unwrap_or_default() {
            footprint.add("server", source.instance());
        }
    }

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let files = service_files();
        let connector = |source: DataSource| {
            let (source, service_error) = match source.clone().with_service(&files) {
                Ok(resolved) => (resolved, None),
                Err(error) => (source, Some(error)),
            };
            let mut dialer = Dialer::new(&source.with_env_defaults().tls()).map_err(net::classified)?;
            if !source.with_env_defaults().verifies_hostname() {
                dialer = dialer.without_name_check();
            }
            Ok::<_, BuildError>(Connector { source, dialer: Arc::new(dialer), service_error })
        };
        let sources = arguments.sources().map_err(BuildError::new)?;
        Ok(Self {
            sources: sources.into_iter().map(connector).collect::<Result<_, _>>()?,
            collectors: COLLECTORS.iter().filter(|collector| arguments.is_enabled(collector)).collect(),
            custom: Some(&arguments.custom_queries_config_path)
                .filter(|path| !path.is_empty())
                .map(CustomQueries::new),
            arguments: arguments.clone(),
            scrape_count: Mutex::default(),
        })
    }

    fn instance(&self, setup: &Setup) -> String {
        match &self.sources[..] {
            [only] => only.source.instance(),
            _ => setup.id().to_owned(),
        }
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let start = Instant::now();
        let (mut connected_servers, mut has_failed) = (Vec::new(), false);
        for (index, connector) in self.sources.iter().enumerate() {
            // Each source gets a share of the remaining time, so that a hanging server does not starve the
            // others. The first gets at least half because it runs the most queries.
            let (now, remaining) = (Instant::now(), self.sources.len() - index);
            let shares = if index == 0 { remaining.min(2) } else { remaining };
            let deadline = now + scrape.deadline.saturating_duration_since(now) / shares as u32;
            let address = connector.source.address();
            let context = SourceContext {
                is_first: index == 0,
                is_new_server: !connected_servers.contains(&address),
                deadline: deadline.into(),
            };
            let mut is_up = false;
            let outcome = tokio::time::timeout_at(
                context.deadline,
                self.collect_source(connector, context, &mut is_up, out),
            )
            .await;
            match outcome.unwrap_or_else(|_| Err(ErrorKind::Timeout.error("timed out"))) {
                Ok(is_complete) => has_failed |= !is_complete,
                Err(error) => {
                    has_failed = true;
                    let problem = if is_up { "returned incomplete results" } else { "cannot be queried" };
                    out.report_error(error.context(format_args!("{address} {problem}")));
                }
            }
            // A server that accepted the connection counts as up, even if a later query times out.
            if is_up {
                connected_servers.push(address);
            }
        }
        if self.custom.is_some() {
            custom::remove_duplicates(out);
        }
        let number = |is_true: bool| f64::from(u8::from(is_true));
        out.gauge("pg_up", "Whether at least one PostgreSQL server is up.")
            .add_unlabeled(number(!connected_servers.is_empty()));
        let help = "Whether the last scrape had an error.";
        out.gauge("pg_exporter_last_scrape_error", help).add_unlabeled(number(has_failed));
        let help = "Duration of the last scrape in seconds.";
        out.gauge("pg_exporter_last_scrape_duration_seconds", help)
            .add_unlabeled(start.elapsed().as_secs_f64());
        let count = {
            let mut scrape_count = self.scrape_count.lock();
            *scrape_count += 1.0;
            *scrape_count
        };
        out.counter("pg_exporter_scrapes_total", "Total number of scrapes.").add_unlabeled(count);
        build_info("postgres_exporter", out);
        Ok(())
    }
}

impl Postgres {
    /// Collects from one data source. Returns whether all queries succeeded.
    async fn collect_source(
        &self,
        connector: &Connector,
        context: SourceContext,
        is_up: &mut bool,
        out: &mut Families,
    ) -> Result<bool, ClassifiedError> {
        let Connector { source, dialer, service_error } = connector;
        if let Some(error) = service_error {
            return Err(error.clone());
        }
        let mut connection = Connection::open(source, dialer, context.deadline).await?;
        *is_up = true;
        let queries = match &self.custom {
            Some(custom) => custom.load(out).await,
            None => None,
        };
        let mut is_complete = queries.is_some() || self.custom.is_none();
        if context.is_new_server {
            let is_custom = |name: &str| queries.as_ref().is_some_and(|queries| queries.contains(name));
            is_complete &=
                server::collect(&self.arguments, &source.address(), is_custom, &mut connection, out).await;
            if context.is_first && !self.arguments.disable_default_metrics {
                self.run_collectors(&mut connection, out).await;
            }
        }
        let Some((custom, queries)) = self.custom.as_ref().zip(queries) else { return Ok(is_complete) };
        is_complete &= custom.run(&queries, source, DatabaseKind::Master, &mut connection, out).await;
        if self.arguments.autodiscovery.enabled {
            for database in self.databases(&mut connection).await? {
                let source = source.with_database(&database);
                // Managed services have internal databases that reject connections, so continue after a
                // failure.
                is_complete &= match Connection::open(&source, dialer, context.deadline).await {
                    Ok(mut connection) => {
                        custom.run(&queries, &source, DatabaseKind::Discovered, &mut connection, out).await
                    }
                    Err(error) => {
                        out.report_error(error.context(format_args!("database {database}")));
                        false
                    }
                };
            }
        }
        Ok(is_complete)
    }

    /// Lists the server's other databases that pass the allowlist and denylist.
    async fn databases(&self, connection: &mut Connection) -> Result<Vec<String>, ClassifiedError> {
        let rows = connection
            .query(
                "SELECT datname FROM pg_database \
                 WHERE datallowconn AND NOT datistemplate AND datname != current_database()",
            )
            .await?;
        let arguments = &self.arguments.autodiscovery;
        let is_selected = |name: &String| {
            !arguments.database_denylist.contains(name)
                && (arguments.database_allowlist.is_empty() || arguments.database_allowlist.contains(name))
        };
        Ok(rows.iter().map(|row| row.cell(0).to_owned()).filter(is_selected).collect())
    }

    async fn run_collectors(&self, connection: &mut Connection, out: &mut Families) {
        let mut runs = Vec::new();
        for collector in &self.collectors {
            let (start, family_count) = (Instant::now(), out.0.len());
            let result = collector.run(&self.arguments, connection, out).await;
            if let Err(error) = &result {
                out.0.truncate(family_count);
                out.report_error(error.clone().context(format_args!("collector {} failed", collector.name)));
            }
            runs.push((collector.name, start.elapsed().as_secs_f64(), result.is_ok()));
        }
        for (collector, seconds, success) in runs {
            let labels = [("collector", collector)];
            let help = "Duration of a collector run in seconds.";
            out.get_or_create("pg_scrape_collector_duration_seconds", help, Kind::Gauge)
                .add(&labels, seconds);
            let help = "Whether a collector succeeded.";
            let success = f64::from(u8::from(success));
            out.get_or_create("pg_scrape_collector_success", help, Kind::Gauge).add(&labels, success);
        }
    }
}

#[cfg(test)]
mod tests;
