//! The recipes of `docs/guides/backends.md`.

mod counters;
mod recipes;
mod vendors;
mod victoria_metrics;
