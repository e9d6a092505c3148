//! Derives drop and aggregation rules from the queries in dashboards, rule files and query logs.
//!
//! [`Sources`] finds the queries, and [`Usage`] determines what they need. A [`Plan`] removes the rest of an
//! [`Inventory`], and [`check`] verifies the printed rules against later queries. Whatever is not understood
//! is kept. The crate performs no I/O.

mod analysis;
mod check;
mod delay;
mod examples;
mod forms;
mod links;
mod other_languages;
mod plan;
mod query;
mod query_log;
mod removals;
mod render;
mod selector;
mod sources;
mod templates;
#[cfg(test)]
mod tests;
mod unparsed;
mod variable_query;
mod variables;

pub use analysis::{Finding, Usage};
pub use check::{check, may_lose_slow_scrapes};
pub use metric_inventory::{Inventory, Request};
pub use plan::{Plan, Savings};
pub use sources::Sources;
