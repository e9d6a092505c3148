//! Placeholders for exporters that are not implemented, because tests cannot reach their services.
//!
//! A configuration that uses one still loads. The component exports no targets, and its health message names
//! an alternative.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::time::Duration;

use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, ClassifiedError, Setup, Target};
use syntax::{Block, Secret, Stability};

/// Describes an exporter that is not implemented.
pub trait UnsupportedExporter: Block + Clone + PartialEq + Send + Sync + 'static {
    /// The component name.
    const NAME: &'static str;
    /// The stability level of Alloy's component.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The suggested alternative.
    const ALTERNATIVE: &'static str;
}

/// The placeholder component for the arguments type `A`.
pub struct Placeholder<A>(PhantomData<fn() -> A>);

impl<A: UnsupportedExporter> Exporter for Placeholder<A> {
    const NAME: &'static str = A::NAME;
    const STABILITY: Stability = A::STABILITY;
    const ALTERNATIVE: Option<&'static str> = Some(A::ALTERNATIVE);
    type Arguments = A;

    fn new(_: &A, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self(PhantomData))
    }

    fn degradation(&self) -> Option<String> {
        Some(format!("this exporter is not implemented and exports no targets; {}", A::ALTERNATIVE))
    }

    fn targets(&self, _: Target) -> Vec<Target> {
        Vec::new()
    }

    async fn collect(&self, _: &Scrape, _: &mut Families) -> Result<(), ClassifiedError> {
        Err(A::ALTERNATIVE.into())
    }
}

/// Not implemented: the component loads but exports no targets. For Catchpoint metrics, run
/// catchpoint-prometheus-exporter and scrape it with `prometheus.scrape`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Catchpoint {
    /// Has no effect.
    pub port: String,
    /// Has no effect.
    pub verbose_logging: bool,
    /// Has no effect.
    pub webhook_path: String,
}

impl UnsupportedExporter for Catchpoint {
    const NAME: &'static str = "prometheus.exporter.catchpoint";
    const STABILITY: Stability = Stability::Experimental;
    const ALTERNATIVE: &'static str =
        "run catchpoint-prometheus-exporter and scrape it with prometheus.scrape";
}

/// Not implemented: the component loads but exports no targets. For Databricks metrics, run
/// databricks-prometheus-exporter and scrape it with `prometheus.scrape`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Databricks {
    /// Has no effect.
    #[syntax(required)]
    pub server_hostname: String,
    /// Has no effect.
    #[syntax(required)]
    pub warehouse_http_path: String,
    /// Has no effect.
    #[syntax(required)]
    pub client_id: String,
    /// Has no effect.
    #[syntax(required)]
    pub client_secret: Secret,
    /// Has no effect.
    pub query_timeout: Duration,
    /// Has no effect.
    pub billing_lookback: Duration,
    /// Has no effect.
    pub jobs_lookback: Duration,
    /// Has no effect.
    pub pipelines_lookback: Duration,
    /// Has no effect.
    pub queries_lookback: Duration,
    /// Has no effect.
    pub sla_threshold_seconds: u64,
    /// Has no effect.
    pub collect_task_retries: bool,
}

impl UnsupportedExporter for Databricks {
    const NAME: &'static str = "prometheus.exporter.databricks";
    const ALTERNATIVE: &'static str =
        "run databricks-prometheus-exporter and scrape it with prometheus.scrape";
}

/// Not implemented: the component loads but exports no targets. For Microsoft SQL Server metrics, run
/// sql_exporter and scrape it with `prometheus.scrape`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct MsSql {
    /// Has no effect.
    #[syntax(required)]
    pub connection_string: Secret,
    /// Has no effect.
    pub connection_name: String,
    /// Has no effect.
    pub max_idle_connections: u64,
    /// Has no effect.
    pub max_open_connections: u64,
    /// Has no effect.
    pub max_connection_lifetime: Duration,
    /// Has no effect.
    pub timeout: Duration,
    /// Has no effect.
    pub query_config: Secret,
}

impl UnsupportedExporter for MsSql {
    const NAME: &'static str = "prometheus.exporter.mssql";
    const ALTERNATIVE: &'static str = "run sql_exporter and scrape it with prometheus.scrape";
}

/// Not implemented: the component loads but exports no targets. For Oracle Database metrics, run
/// oracledb_exporter and scrape it with `prometheus.scrape`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct OracleDb {
    /// Has no effect.
    pub connection_string: Secret,
    /// Has no effect.
    pub username: String,
    /// Has no effect.
    pub password: Secret,
    /// Has no effect.
    pub max_idle_conns: u64,
    /// Has no effect.
    pub max_open_conns: u64,
    /// Has no effect.
    pub query_timeout: u64,
    /// Has no effect.
    pub default_metrics: String,
    /// Has no effect.
    pub custom_metrics: Vec<String>,
    /// Has no effect.
    #[syntax(block)]
    pub database: Vec<OracleDatabase>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct OracleDatabase {
    /// Has no effect.
    #[syntax(required)]
    pub name: String,
    /// Has no effect.
    #[syntax(required)]
    pub connection_string: Secret,
    /// Has no effect.
    pub username: String,
    /// Has no effect.
    pub password: Secret,
    /// Has no effect.
    pub labels: BTreeMap<String, String>,
}

impl UnsupportedExporter for OracleDb {
    const NAME: &'static str = "prometheus.exporter.oracledb";
    const ALTERNATIVE: &'static str = "run oracledb_exporter and scrape it with prometheus.scrape";
}

/// Not implemented: the component loads but exports no targets. For Snowflake metrics, run
/// snowflake-prometheus-exporter and scrape it with `prometheus.scrape`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Snowflake {
    /// Has no effect.
    #[syntax(required)]
    pub account_name: String,
    /// Has no effect.
    #[syntax(required)]
    pub username: String,
    /// Has no effect.
    #[syntax(required)]
    pub warehouse: String,
    /// Has no effect.
    pub password: Secret,
    /// Has no effect.
    pub private_key_path: String,
    /// Has no effect.
    pub private_key_password: Secret,
    /// Has no effect.
    #[syntax(default = "ACCOUNTADMIN")]
    pub role: String,
    /// Has no effect.
    pub exclude_deleted_tables: bool,
    /// Has no effect.
    pub enable_tracing: bool,
}

impl UnsupportedExporter for Snowflake {
    const NAME: &'static str = "prometheus.exporter.snowflake";
    const ALTERNATIVE: &'static str =
        "run snowflake-prometheus-exporter and scrape it with prometheus.scrape";
}
