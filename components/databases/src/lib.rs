//! The `prometheus.exporter.*` components for databases.
//!
//! Collectors are mostly declarative: a query, and the mapping of its columns to metrics.

pub mod mongodb;
pub mod mysql;
pub mod postgres;
mod table;

use component::Registration;
use component::exporter::ExporterComponent;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<ExporterComponent<mongodb::MongoDb>>(),
    Registration::of::<ExporterComponent<mysql::Mysql>>(),
    Registration::of::<ExporterComponent<postgres::Postgres>>(),
];
