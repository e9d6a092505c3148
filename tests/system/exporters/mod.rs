//! Embedded exporters, compared with the exporters that they replace.

mod containers;
mod data_stores;
mod databases;
mod host;
mod servers;
mod services;
