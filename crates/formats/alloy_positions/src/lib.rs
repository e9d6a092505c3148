//! Reads the log positions that Grafana Alloy has stored, so that logs continue after a migration.
//!
//! The [`Inventory`] has all positions below the storage directory. It gives each component its
//! [`Inherited`] positions, and lists those that no component has used. Alloy's files are never changed.

mod bolt;
mod checkpoints;
mod group;
mod inventory;
pub mod yaml;

pub use group::{Inherited, Offset};
pub use inventory::{Inventory, Unused, UnusedCause};
