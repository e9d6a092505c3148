//! A session with a PostgreSQL server. It uses the simple query protocol, so results are text.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use component::{ClassifiedError, ErrorKind};
use futures_util::StreamExt as _;
use net::{BoxedStream, Dialer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_postgres::config::SslMode as DriverSslMode;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};

use super::passfile;
use super::source::{DataSource, SslMode};
use crate::query_error::PostgresError;
use crate::table::{Rows, reserve_row};

/// The connection timeout if the data source does not set `connect_timeout`.
const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The SSLRequest message (<https://www.postgresql.org/docs/current/protocol-message-formats.html>).
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];

pub struct Connection {
    client: Client,
    /// The server version, in the form 150020 for 15.20.
    pub version: u32,
    driver: JoinHandle<()>,
    /// The source and dialer, for opening the separate connection that cancels a query.
    cancel_target: (DataSource, Arc<Dialer>),
    /// The deadline for all queries of this session.
    query_deadline: Instant,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// A query that is canceled on the server if its caller stops waiting, as at a reload or a timeout.
struct RunningQuery<'a> {
    connection: &'a Connection,
    is_finished: bool,
}

impl RunningQuery<'_> {
    const fn finish(&mut self) {
        self.is_finished = true;
    }
}

impl Drop for RunningQuery<'_> {
    fn drop(&mut self) {
        // Without a runtime, the process is exiting and cannot connect anymore.
        if !self.is_finished && Handle::try_current().is_ok() {
            self.connection.cancel();
        }
    }
}

impl Connection {
    /// Opens a session with the first host that accepts it and matches `target_session_attrs`.
    pub async fn open(
        source: &DataSource,
        dialer: &Arc<Dialer>,
        query_deadline: Instant,
    ) -> Result<Self, PostgresError> {
        let hosts = source.with_env_defaults().split_hosts();
        if let [only] = hosts.as_slice() {
            return Self::open_host(only, dialer, query_deadline).await;
        }
        let wanted = source.get("target_session_attrs").unwrap_or("any");
        let (mut errors, mut fallback) = (Vec::new(), None);
        for (index, host) in hosts.iter().enumerate() {
            // Each host gets a share of the remaining time, so that a hanging one cannot starve the rest.
            let share =
                query_deadline.saturating_duration_since(Instant::now()) / (hosts.len() - index) as u32;
            let attempt = async {
                let mut session = Self::open_host(host, dialer, query_deadline).await?;
                let is_match = session.has_attributes(wanted).await?;
                Ok::<_, PostgresError>((session, is_match))
            };
            let outcome = tokio::time::timeout(share, attempt).await;
            match outcome.unwrap_or_else(|_| Err(ErrorKind::Timeout.error("timed out").into())) {
                Ok((session, true)) => return Ok(session),
                Ok((session, false)) if wanted == "prefer-standby" => fallback = fallback.or(Some(session)),
                Ok(_) => errors.push(format!("{}: the server is not {wanted}", host.address()).into()),
                Err(error) => errors.push(error.context(host.address())),
            }
        }
        fallback.ok_or_else(|| PostgresError::join(errors))
    }

    /// Returns whether the session matches a value of `target_session_attrs`.
    async fn has_attributes(&mut self, wanted: &str) -> Result<bool, PostgresError> {
        let (query, expected) = match wanted {
            "any" => return Ok(true),
            "read-write" => ("SHOW transaction_read_only", "off"),
            "read-only" => ("SHOW transaction_read_only", "on"),
            "primary" => ("SELECT pg_is_in_recovery()", "f"),
            "standby" | "prefer-standby" => ("SELECT pg_is_in_recovery()", "t"),
            _ => return Err(format!("unknown target_session_attrs {wanted:?}").into()),
        };
        let rows = self.query(query).await?;
        Ok(rows.first() == Some(expected))
    }

    async fn open_host(
        source: &DataSource,
        dialer: &Arc<Dialer>,
        query_deadline: Instant,
    ) -> Result<Self, PostgresError> {
        let timeout = source.get("connect_timeout").and_then(|seconds| seconds.parse().ok());
        let timeout =
            timeout.filter(|seconds| *seconds > 0).map_or(DEFAULT_CONNECT_TIMEOUT, Duration::from_secs);
        let deadline = Instant::now() + timeout;
        let password = match source.get("password") {
            Some(password) => Ok(Some(password.to_owned())),
            None => passfile::password(source).await,
        };
        // The server may not require a password, so an unusable file matters only if the login fails.
        let (password, password_error) = match password {
            Ok(password) => (password, None),
            Err(error) => (None, Some(error)),
        };
        let stream = open_stream(source, dialer, deadline).await?;
        let (client, connection) =
            tokio::time::timeout_at(deadline, config(source, password).connect_raw(stream, NoTls))
                .await
                .map_err(|_| {
                    let message =
                        format!("{}: failed to open a session within {timeout:?}", source.address());
                    ErrorKind::Timeout.error(message)
                })?
                .map_err(|error| login_error(error, password_error))?;
        let driver = attribution::spawn(async move {
            // A connection error surfaces in the pending query.
            let _ = connection.await;
        });
        let mut session = Self {
            client,
            version: 0,
            driver,
            cancel_target: (source.clone(), dialer.clone()),
            query_deadline,
        };
        let version = session.query("SHOW server_version_num").await?;
        session.version = version.first().and_then(|number| number.parse().ok()).unwrap_or_default();
        Ok(session)
    }

    /// Runs a query. It may use three quarters of the remaining time, so that later queries can still run.
    pub async fn query(&mut self, query: &str) -> Result<Rows, PostgresError> {
        let timeout = self.query_deadline.saturating_duration_since(Instant::now()) * 3 / 4;
        let mut response = pin!(self.cancel_if_dropped(read_rows(&self.client, query)));
        match tokio::time::timeout(timeout, &mut response).await {
            Ok(result) => result,
            Err(_) => {
                self.cancel();
                let message = "the query timed out; check for locks, or increase scrape_timeout";
                response.await.map_err(|_| message.to_owned().into())
            }
        }
    }

    /// Returns the types of a query's columns without running it. Returns `None` if the query cannot be
    /// prepared, for example because it has several statements.
    pub async fn column_types(&self, query: &str) -> Option<Vec<Type>> {
        let timeout = self.query_deadline.saturating_duration_since(Instant::now()) * 3 / 4;
        let prepared =
            tokio::time::timeout(timeout, self.cancel_if_dropped(self.client.prepare(query))).await;
        let statement = prepared.ok()?.ok()?;
        Some(statement.columns().iter().map(|column| column.type_().clone()).collect())
    }

    /// Waits for a response of the server. Dropping the future before that cancels the query.
    async fn cancel_if_dropped<T>(&self, response: impl Future<Output = T>) -> T {
        let mut query = RunningQuery { connection: self, is_finished: false };
        let result = response.await;
        query.finish();
        result
    }

    /// Cancels the running query. A backend that waits for a lock does not notice a closed connection, so
    /// each scrape would otherwise leak one until the server reaches its connection limit.
    fn cancel(&self) {
        let (token, (source, dialer)) = (self.client.cancel_token(), self.cancel_target.clone());
        attribution::spawn(async move {
            // Errors are ignored: if the cancellation fails too, the scrape reports a timeout.
            if let Ok(stream) = open_stream(&source, &dialer, Instant::now() + DEFAULT_CONNECT_TIMEOUT).await
            {
                let _ = token.cancel_query_raw(stream, NoTls).await;
            }
        });
    }
}

/// Runs a query and reads its result within the memory budget.
async fn read_rows(client: &Client, query: &str) -> Result<Rows, PostgresError> {
    let messages = client.simple_query_raw(query).await?;
    let mut messages = pin!(messages);
    let mut rows = Rows::default();
    let mut reservation = memory::budget().empty_reservation();
    while let Some(message) = messages.next().await {
        match message? {
            SimpleQueryMessage::RowDescription(columns) => {
                rows.columns = columns.iter().map(|column| column.name().to_owned()).collect();
            }
            SimpleQueryMessage::Row(row) => {
                // Shared catalogs may hold text in another database's encoding, on which `get` panics.
                let cell = |index: usize| row.try_get(index).unwrap_or(Some("\u{fffd}")).map(str::to_owned);
                let cells: Vec<Option<String>> = (0..row.len()).map(cell).collect();
                reserve_row(&mut reservation, &cells)?;
                rows.rows.push(cells);
            }
            _ => {}
        }
    }
    Ok(rows)
}

/// Converts the error of a login, and appends the reason why the password file was not used.
fn login_error(error: tokio_postgres::Error, password_error: Option<ClassifiedError>) -> PostgresError {
    let error = PostgresError::from(error);
    let Some(password_error) = password_error else { return error };

    PostgresError { codes: error.codes, cause: ClassifiedError::join(&[error.cause, password_error]) }
}

fn config(source: &DataSource, password: Option<String>) -> Config {
    let mut config = Config::new();
    config.user(source.user()).ssl_mode(DriverSslMode::Disable);
    config.application_name(source.get("application_name").unwrap_or("collector"));
    if let Some(password) = password {
        config.password(password);
    }
    if let Some(database) = source.get("dbname") {
        config.dbname(database);
    }
    let escaped = |text: &str| text.replace('\\', "\\\\").replace(' ', "\\ ");
    let settings = source.settings().map(|(name, value)| format!("-c {name}={}", escaped(value)));
    let options: Vec<String> = source.get("options").map(str::to_owned).into_iter().chain(settings).collect();
    if !options.is_empty() {
        config.options(options.join(" "));
    }
    config
}

async fn open_stream(
    source: &DataSource,
    dialer: &Dialer,
    deadline: Instant,
) -> Result<BoxedStream, ClassifiedError> {
    let (host, port) = (source.host(), source.port());
    if host.starts_with('/') {
        let socket = PathBuf::from(host).join(format!(".s.PGSQL.{port}"));
        return Dialer::connect_unix(&socket).await.map_err(net::classified);
    }
    let mut stream = dialer.connect(host, port, deadline).await.map_err(net::classified)?;
    let mode = source.ssl_mode()?;
    if mode == SslMode::Never {
        return Ok(stream);
    }
    let ssl_response = async {
        stream.write_all(&TLS_REQUEST).await?;
        stream.read_u8().await
    };
    let ssl_response = tokio::time::timeout_at(deadline, ssl_response)
        .await
        .map_err(|_| ErrorKind::Timeout.error("timed out"))?;
    match ssl_response.map_err(net::classified)? {
        b'S' => {
            let tls_result = dialer.start_tls(stream, host, &[], deadline).await;
            tls_result.map(|(stream, _)| stream).map_err(net::classified)
        }
        _ if mode == SslMode::Preferred => Ok(stream),
        _ => Err(format!(
            "{host}:{port} does not support TLS; add sslmode=disable to the data source to connect \
             without it"
        )
        .into()),
    }
}
