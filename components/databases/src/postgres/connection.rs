//! A session with a server. Its answers come as text.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use net::{Dialer, Wire};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_postgres::config::SslMode as DriversMode;
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};

use super::source::{Source, SslMode};
use crate::table::Rows;

/// Until a session is there, if the source does not say.
const PATIENCE: Duration = Duration::from_secs(10);
/// Asks for TLS (<https://www.postgresql.org/docs/current/protocol-message-formats.html>, SSLRequest).
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];

pub struct Connection {
    client: Client,
    /// 150020 is version 15.20.
    pub version: u32,
    driver: JoinHandle<()>,
    /// The way to the server, on which questions are taken back.
    way: (Source, Arc<Dialer>),
    /// Until when answers are of use.
    until: Instant,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl Connection {
    pub async fn open(source: &Source, dialer: &Arc<Dialer>, until: Instant) -> Result<Self, String> {
        let source = &source.completed();
        let limit = source.get("connect_timeout").and_then(|seconds| seconds.parse().ok());
        let limit = limit.filter(|seconds| *seconds > 0).map_or(PATIENCE, Duration::from_secs);
        let deadline = Instant::now() + limit;
        let wire = wire(source, dialer, deadline).await?;
        let (client, connection) = tokio::time::timeout_at(deadline, config(source).connect_raw(wire, NoTls))
            .await
            .map_err(|_| format!("{}: no session within {limit:?}", source.place()))?
            .map_err(|error| told(&error))?;
        let driver = tokio::spawn(async move {
            // What breaks it is told to whoever asks.
            let _ = connection.await;
        });
        let mut session = Self { client, version: 0, driver, way: (source.clone(), dialer.clone()), until };
        let version = session.ask("SHOW server_version_num").await?;
        session.version = version.first().and_then(|number| number.parse().ok()).unwrap_or_default();
        Ok(session)
    }

    /// A question may take three quarters of the time that is left, so that those after it are asked too.
    pub async fn ask(&mut self, query: &str) -> Result<Rows, String> {
        let limit = self.until.saturating_duration_since(Instant::now()) * 3 / 4;
        let mut answer = pin!(self.client.simple_query(query));
        let answer = match tokio::time::timeout(limit, &mut answer).await {
            Ok(answer) => answer.map_err(|error| told(&error))?,
            Err(_) => {
                self.cancel();
                let late = |_| "no answer in time: look for locks, or raise scrape_timeout".to_owned();
                answer.await.map_err(late)?
            }
        };
        let mut rows = Rows::default();
        for message in answer {
            match message {
                SimpleQueryMessage::RowDescription(columns) => {
                    rows.columns = columns.iter().map(|column| column.name().to_owned()).collect();
                }
                SimpleQueryMessage::Row(row) => {
                    // What all databases share may be in another one's encoding, at which `get` panics.
                    let cell = |at: usize| row.try_get(at).unwrap_or(Some("\u{fffd}")).map(str::to_owned);
                    rows.rows.push((0..row.len()).map(cell).collect());
                }
                _ => {}
            }
        }
        Ok(rows)
    }

    /// Takes back what the server works on. While it waits for a lock it does not notice that a connection is
    /// closed: each scrape would leave one behind, until the server takes no more.
    fn cancel(&self) {
        let (token, (source, dialer)) = (self.client.cancel_token(), self.way.clone());
        tokio::spawn(async move {
            // If this fails too, the scrape says that there was no answer.
            if let Ok(wire) = wire(&source, &dialer, Instant::now() + PATIENCE).await {
                let _ = token.cancel_query_raw(wire, NoTls).await;
            }
        });
    }
}

/// The server's own words, if it has said something.
fn told(error: &tokio_postgres::Error) -> String {
    error
        .as_db_error()
        .map_or_else(|| error.to_string(), |error| format!("{} ({})", error.message(), error.code().code()))
}

fn config(source: &Source) -> Config {
    let mut config = Config::new();
    let own = std::env::var("USER").unwrap_or_else(|_| "postgres".to_owned());
    config.user(source.get("user").unwrap_or(&own)).ssl_mode(DriversMode::Disable);
    config.application_name(source.get("application_name").unwrap_or("collector"));
    if let Some(password) = source.get("password") {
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

async fn wire(source: &Source, dialer: &Dialer, deadline: Instant) -> Result<Wire, String> {
    let (host, port) = (source.host(), source.port());
    if host.starts_with('/') {
        let socket = PathBuf::from(host).join(format!(".s.PGSQL.{port}"));
        return Dialer::connect_unix(&socket).await.map_err(|error| error.to_string());
    }
    let mut wire = dialer.connect(host, port, deadline).await.map_err(|error| error.to_string())?;
    let mode = source.ssl_mode()?;
    if mode == SslMode::Never {
        return Ok(wire);
    }
    let asked = async {
        wire.write_all(&TLS_REQUEST).await?;
        wire.read_u8().await
    };
    let asked = tokio::time::timeout_at(deadline, asked).await.map_err(|_| "no answer in time".to_owned())?;
    match asked.map_err(|error| error.to_string())? {
        b'S' => {
            let secured = dialer.secure(wire, host, &[], deadline).await;
            secured.map(|(wire, _)| wire).map_err(|error| error.to_string())
        }
        _ if mode == SslMode::Offered => Ok(wire),
        _ => Err(format!("{host}:{port} speaks no TLS: add sslmode=disable to the source if that is meant")),
    }
}
