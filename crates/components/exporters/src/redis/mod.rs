//! `prometheus.exporter.redis`: metrics of Redis, Valkey, `KeyDB` and Tile38.
//!
//! Metric names and labels match `redis_exporter` 1.86, which Alloy 1.18 embeds
//! (<https://github.com/oliver006/redis_exporter>).

mod info;
mod keys;
mod protocol;
mod server;
mod writer;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use component::exporter::{Exporter, Families, Kind, Metric, Points, Scrape};
use component::{BuildError, ClassifiedError, ErrorKind, Setup};
use net::{BoxedStream, Dialer, TlsConfig};
use parking_lot::Mutex;
use protocol::{CommandError, Connection};
use syntax::{Block, Secret};
use url::Url;
use writer::MetricWriter;

#[doc(hidden)]
pub use self::{info::fuzz as fuzz_info, protocol::fuzz};

/// Exposes the metrics of a Redis, Valkey, `KeyDB` or Tile38 server as a scrape target.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Has no effect: use `prometheus.exporter.self` for the collector's own metrics.
    #[syntax(unsupported)]
    pub include_exporter_metrics: bool,
    /// Address of the server: `HOST:PORT`, `redis://host:6379/0`, `rediss://host:6379` for TLS, or
    /// `unix:///path`. Credentials in the URL take precedence over the other arguments.
    #[syntax(required)]
    pub redis_addr: String,
    /// ACL username, for Redis 6 and later.
    pub redis_user: String,
    /// Password to authenticate with, if no password file is set.
    pub redis_password: Secret,
    /// Path of a file that contains the password. It is read on every scrape. Mutually exclusive with
    /// `redis_password_map_file`.
    pub redis_password_file: String,
    /// Path of a JSON file that maps addresses, such as `redis://host:6379`, to passwords. It is read on
    /// every scrape.
    pub redis_password_map_file: String,
    /// Prefix of the metric names.
    #[syntax(default = "redis")]
    pub namespace: String,
    /// Name of the `CONFIG` command, if the server has renamed it. `-` skips the command.
    #[syntax(default = "CONFIG")]
    pub config_command: String,
    /// Keys or glob patterns whose size and value are exposed, as `KEY` or `dbN=KEY`, such as
    /// `db0=user_count` or `sessions:*`. Patterns are expanded with `SCAN`.
    pub check_keys: Vec<String>,
    /// Lua patterns that group keys by their captures, to report the key count and memory of each group. This
    /// scans every key.
    pub check_key_groups: Vec<String>,
    /// Number of keys per `SCAN` batch.
    #[syntax(default = 10_000)]
    pub check_key_groups_batch_size: u32,
    /// Maximum number of key groups to report. The groups with the least memory are merged into `overflow`.
    #[syntax(default = 100)]
    pub max_distinct_key_groups: usize,
    /// Keys whose size and value are exposed, as `KEY` or `dbN=KEY`. Cheaper than patterns in `check_keys`
    /// because it needs no `SCAN`.
    pub check_single_keys: Vec<String>,
    /// Streams or glob patterns whose length, groups and consumers are exposed, as `KEY` or `dbN=KEY`.
    pub check_streams: Vec<String>,
    /// Like `check_streams`, but with exact names only.
    pub check_single_streams: Vec<String>,
    /// Expose the values of the checked string keys. Non-numeric values become a label.
    #[syntax(default = true)]
    pub export_key_values: bool,
    /// Glob patterns whose matching keys are counted, as `PATTERN` or `dbN=PATTERN`.
    pub count_keys: Vec<String>,
    /// Path of a Lua script to run on every scrape. It must return alternating names and numbers. Mutually
    /// exclusive with `script_paths`.
    pub script_path: String,
    /// Paths of several Lua scripts, each as for `script_path`.
    pub script_paths: Vec<String>,
    /// Timeout for connecting and for each command.
    #[syntax(default = Duration::from_secs(15))]
    pub connection_timeout: Duration,
    /// Key file for client authentication.
    pub tls_client_key_file: String,
    /// Certificate file for client authentication.
    pub tls_client_cert_file: String,
    /// CA certificate to validate the server with.
    pub tls_ca_cert_file: String,
    /// Set the connection's client name to `redis_exporter`.
    #[syntax(default = true)]
    pub set_client_name: bool,
    /// Also collect the metrics that are specific to Tile38.
    pub is_tile38: bool,
    /// Treat the server as a Redis Cluster node, and follow redirects when checking keys.
    pub is_cluster: bool,
    /// Expose metrics for each connected client (`CLIENT LIST`).
    pub export_client_list: bool,
    /// Add the client's port as a label to `connected_client_info`. This creates a series per connection.
    pub export_client_port: bool,
    /// Has no effect: the exporter exposes no metrics of its own process.
    #[syntax(ignored)]
    pub redis_metrics_only: bool,
    /// Send a `PING` after connecting, and expose its duration.
    pub ping_on_connect: bool,
    /// Expose the total memory of the server's machine.
    pub incl_system_metrics: bool,
    /// Disables validation of the server certificate.
    pub skip_tls_verification: bool,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if !self.script_path.is_empty() && !self.script_paths.is_empty() {
            return Err("only one of script_path and script_paths should be specified".to_owned());
        }
        if !self.redis_password_file.is_empty() && !self.redis_password_map_file.is_empty() {
            return Err(
                "only one of redis_password_file and redis_password_map_file should be specified".to_owned()
            );
        }
        if self.tls_client_key_file.is_empty() != self.tls_client_cert_file.is_empty() {
            return Err("tls_client_key_file and tls_client_cert_file must be set together".to_owned());
        }
        let lists = [
            &self.check_keys,
            &self.check_single_keys,
            &self.check_streams,
            &self.check_single_streams,
            &self.count_keys,
        ];
        lists.into_iter().try_for_each(|list| keys::parse(list).map(drop))?;
        Address::parse(&self.redis_addr).map(drop)
    }

    fn tls(&self) -> TlsConfig {
        TlsConfig {
            ca_file: self.tls_ca_cert_file.clone(),
            cert_file: self.tls_client_cert_file.clone(),
            key_file: self.tls_client_key_file.clone(),
            insecure_skip_verify: self.skip_tls_verification,
            ..TlsConfig::default()
        }
    }
}

/// A parsed `redis_addr`, including any credentials in it.
#[derive(Clone, Debug, PartialEq)]
struct Address {
    endpoint: Endpoint,
    is_tls: bool,
    user: String,
    password: String,
    database: String,
}

#[derive(Clone, Debug, PartialEq)]
enum Endpoint {
    Tcp(String, u16),
    Unix(PathBuf),
}

impl Address {
    fn parse(text: &str) -> Result<Self, String> {
        const PORT: u16 = 6379;
        let invalid =
            || "invalid redis_addr; expected host:6379, redis://host:6379 or unix:///path".to_owned();
        let with_scheme = if text.contains("://") { text.to_owned() } else { format!("redis://{text}") };
        let url = Url::parse(&with_scheme).map_err(|_| invalid())?;
        let (endpoint, is_tls) = match url.scheme() {
            "unix" => (Endpoint::Unix(url.path().into()), false),
            scheme @ ("redis" | "rediss" | "valkey" | "valkeys" | "tcp") => {
                let host = url.host_str().unwrap_or("localhost").trim_matches(['[', ']']);
                (
                    Endpoint::Tcp(host.to_owned(), url.port().unwrap_or(PORT)),
                    matches!(scheme, "rediss" | "valkeys"),
                )
            }
            _ => return Err(invalid()),
        };
        let decoded = |text: &str| {
            percent_encoding::percent_decode_str(text)
                .decode_utf8()
                .map(|text| text.into_owned())
                .map_err(|_| invalid())
        };
        // User info without a colon is a password, as before Redis 6.
        let (user, password) = match url.password() {
            Some(password) => (decoded(url.username())?, decoded(password)?),
            None => (String::new(), decoded(url.username())?),
        };
        let database = if matches!(endpoint, Endpoint::Tcp(..)) { url.path().trim_matches('/') } else { "" };
        if !database.chars().all(|digit| digit.is_ascii_digit()) {
            return Err(format!("redis_addr: database {database:?} is not a number"));
        }
        Ok(Self { endpoint, is_tls, user, password, database: database.to_owned() })
    }
}

/// The `prometheus.exporter.redis` component.
pub struct Redis {
    arguments: Arguments,
    address: Address,
    dialer: Dialer,
    stats: Mutex<ScrapeStats>,
}

/// The number and total duration of scrapes.
#[derive(Default)]
struct ScrapeStats {
    count: u64,
    seconds: f64,
}

impl Exporter for Redis {
    const NAME: &'static str = "prometheus.exporter.redis";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            address: Address::parse(&arguments.redis_addr).map_err(BuildError::new)?,
            dialer: Dialer::new(&arguments.tls()).map_err(net::classified)?,
            arguments: arguments.clone(),
            stats: Mutex::default(),
        })
    }

    fn instance(&self, _: &Setup) -> String {
        crate::strip_userinfo(&self.arguments.redis_addr)
    }

    async fn collect(&self, scrape: &Scrape, families: &mut Families) -> Result<(), ClassifiedError> {
        let start = Instant::now();
        let mut writer = MetricWriter { families, namespace: &self.arguments.namespace };
        let mut is_up = false;
        let result =
            tokio::time::timeout_at(scrape.deadline.into(), self.scrape_server(&mut is_up, &mut writer))
                .await;
        let error = result.unwrap_or_else(|_| Err(ErrorKind::Timeout.error("request timed out"))).err();
        if let Some(error) = &error {
            let server = crate::strip_userinfo(&self.arguments.redis_addr);
            let action = if is_up { "collect some metrics from" } else { "query" };
            writer.families.report_error(error.kind.error(format!("failed to {action} {server}: {error}")));
        }
        writer.add_gauge(
            "exporter_last_scrape_error",
            &[("err", error.as_ref().map_or("", |error| &error.message))],
            error.is_some(),
        );
        writer.add_gauge("up", &[], is_up);
        let seconds = start.elapsed().as_secs_f64();
        writer.add_gauge("exporter_last_scrape_duration_seconds", &[], seconds);
        let (count, sum) = {
            let mut stats = self.stats.lock();
            stats.count += 1;
            stats.seconds += seconds;
            (stats.count as f64, stats.seconds)
        };
        writer.add_counter("exporter_scrapes_total", &[], count);
        let points = Points::Distribution { parts: Vec::new(), sum, count };
        let metric = Metric { labels: Vec::new(), timestamp: None, points };
        writer.family("exporter_scrape_duration_seconds", Kind::Summary).metrics.push(metric);
        writer.add_counter("target_scrape_request_errors_total", &[], 0.0);
        component::exporter::build_info("redis_exporter", writer.families);
        Ok(())
    }
}

impl Redis {
    async fn scrape_server(
        &self,
        is_up: &mut bool,
        writer: &mut MetricWriter<'_>,
    ) -> Result<(), ClassifiedError> {
        let arguments = &self.arguments;
        let start = Instant::now();
        let connection = self.connect(&self.address.endpoint).await;
        writer.add_gauge("exporter_last_scrape_connect_time_seconds", &[], start.elapsed().as_secs_f64());
        let mut connection = connection?;
        if arguments.ping_on_connect {
            let start = Instant::now();
            if let Err(CommandError::Connection(reason)) = connection.command(&["PING"]).await {
                return Err(reason);
            }
            writer.add_gauge("exporter_last_scrape_ping_time_seconds", &[], start.elapsed().as_secs_f64());
        }
        let info_text = match connection.command(&["INFO", "ALL"]).await {
            Ok(reply) if !reply.text().is_empty() => reply.text(),
            Err(CommandError::Connection(reason)) => return Err(reason),
            _ => connection.command(&["INFO"]).await.map_err(CommandError::into_error)?.text(),
        };
        *is_up = true;
        let databases = server::collect_config(&arguments.config_command, &mut connection, writer).await?;
        let databases = if info_text.contains("cluster_enabled:1") {
            if let Ok(reply) = connection.command(&["CLUSTER", "INFO"]).await {
                info::write_cluster_info(&reply.text(), &info_text, writer);
            }
            1 // A cluster has only one database.
        } else {
            databases
        };
        info::write_info(&info_text, arguments.incl_system_metrics, writer);
        server::collect_latencies(&info_text, &mut connection, writer).await?;
        // A failed key check, for example because of ACLs or a script error, does not affect other metrics.
        let keys = keys::KeyInspector::new(self, &mut connection).write_all(databases, writer).await;
        writer.report_failure("keys", keys);
        server::collect_slow_log(&mut connection, writer).await?;
        if info_text.contains("# Sentinel") {
            server::collect_sentinel(&mut connection, writer).await?;
        }
        if arguments.export_client_list {
            server::collect_clients(arguments.export_client_port, &mut connection, writer).await?;
        }
        if arguments.is_tile38 {
            server::collect_tile38(&mut connection, writer).await?;
        }
        for path in
            arguments.script_paths.iter().chain(Some(&arguments.script_path)).filter(|path| !path.is_empty())
        {
            let script = server::script(path, &mut connection, writer).await;
            writer.report_failure("script", script);
        }
        Ok(())
    }

    /// Opens and authenticates a connection.
    async fn connect(&self, endpoint: &Endpoint) -> Result<Connection, ClassifiedError> {
        let timeout = self.arguments.connection_timeout;
        let deadline = tokio::time::Instant::now() + timeout;
        let stream: BoxedStream = match endpoint {
            Endpoint::Unix(path) => Dialer::connect_unix(path).await.map_err(net::classified)?,
            Endpoint::Tcp(host, port) => {
                let stream = self.dialer.connect(host, *port, deadline).await.map_err(net::classified)?;
                if self.address.is_tls {
                    let handshake = self.dialer.start_tls(stream, host, &[], deadline).await;
                    handshake.map_err(net::classified)?.0
                } else {
                    stream
                }
            }
        };
        let mut connection = Connection::new(stream, timeout);
        let (user, password) = self.credentials()?;
        if !password.is_empty() {
            let args = if user.is_empty() { vec!["AUTH", &password] } else { vec!["AUTH", &user, &password] };
            connection
                .command(&args)
                .await
                .map_err(|error| error.into_error().context("authentication failed"))?;
        }
        if self.arguments.set_client_name {
            // Old servers reject this command, which is harmless.
            if let Err(CommandError::Connection(reason)) =
                connection.command(&["CLIENT", "SETNAME", "redis_exporter"]).await
            {
                return Err(reason);
            }
        }
        if !matches!(&*self.address.database, "" | "0") {
            connection
                .command(&["SELECT", &self.address.database])
                .await
                .map_err(CommandError::into_error)?;
        }
        Ok(connection)
    }

    /// Returns the username and password. Credentials in the address take precedence over the arguments.
    fn credentials(&self) -> Result<(String, String), ClassifiedError> {
        let arguments = &self.arguments;
        if !self.address.password.is_empty() {
            return Ok((self.address.user.clone(), self.address.password.clone()));
        }
        let password = if !arguments.redis_password_file.is_empty() {
            net::secret_from_file(&arguments.redis_password_file)?.expose().to_owned()
        } else if !arguments.redis_password_map_file.is_empty() {
            let path = &arguments.redis_password_map_file;
            let text = syntax::read_text(path).map_err(|error| net::classified(error).context(path))?;
            let map: BTreeMap<String, String> =
                serde_json::from_str(&text).map_err(|error| format!("{path}: {error}"))?;
            self.password_map_keys().find_map(|name| map.get(&name).cloned()).unwrap_or_default()
        } else {
            arguments.redis_password.expose().to_owned()
        };
        Ok((arguments.redis_user.clone(), password))
    }

    /// Returns the keys under which the password map file may list this server.
    fn password_map_keys(&self) -> impl Iterator<Item = String> {
        let address = &self.arguments.redis_addr;
        let (scheme, host) = address.split_once("://").unwrap_or(("redis", address));
        let user = &self.arguments.redis_user;
        let canonical_url =
            if user.is_empty() { format!("{scheme}://{host}") } else { format!("{scheme}://{user}@{host}") };
        [canonical_url, address.clone()].into_iter()
    }
}

#[cfg(test)]
mod tests;
