//! The `prometheus.exporter.*` components for databases, and the `database_observability.*` components.
//!
//! Collectors are mostly declarative: a query, and the mapping of its columns to metrics.

pub mod mongodb;
pub mod mysql;
mod observability;
pub mod postgres;
mod query_error;
mod table;

use component::exporter::ExporterComponent;
use component::{Input, Registration, Replicas};
use observability::ObservabilityComponent;

#[doc(hidden)]
pub use self::{
    mysql::observability::fuzz_plan as fuzz_mysql_plan,
    observability::sql::fuzz as fuzz_sql,
    postgres::observability::{fuzz_log as fuzz_postgres_log, fuzz_plan as fuzz_postgres_plan},
};

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<ExporterComponent<mongodb::MongoDb>>(Replicas::Exports(Input::Address("mongodb_uri"))),
    Registration::of::<ExporterComponent<mysql::Mysql>>(Replicas::Exports(Input::Address(
        "data_source_name",
    ))),
    Registration::of::<ExporterComponent<postgres::Postgres>>(Replicas::Exports(Input::Address(
        "data_source_names",
    ))),
    Registration::of::<ObservabilityComponent<mysql::observability::MysqlObservability>>(Replicas::Leader),
    Registration::of::<ObservabilityComponent<postgres::observability::PostgresObservability>>(
        Replicas::Leader,
    ),
];
