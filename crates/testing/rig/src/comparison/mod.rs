//! Compares what one node and a cluster deliver for the same configuration and input. The simulation and the
//! scenarios run the nodes (docs/development/simulation.md).

mod input;
mod pipelines;
mod query;
mod store;

pub use input::{Feed, Input, Push, SERVICES};
pub use pipelines::{Endpoints, GATEWAY, PIPELINES, Pipeline};
pub use store::{Labels, Store};
