//! The `prometheus.exporter.*` components for databases.
//!
//! Collectors are mostly declarative: a query, and the mapping of its columns to metrics.

pub mod mongodb;
pub mod mysql;
pub mod postgres;
mod table;

use component::Registration;
use component::exporter::Exporting;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<Exporting<mongodb::MongoDb>>(),
    Registration::of::<Exporting<mysql::Mysql>>(),
    Registration::of::<Exporting<postgres::Postgres>>(),
];
