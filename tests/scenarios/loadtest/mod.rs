//! `collector loadtest` and the rigs that build on it.

mod commands;
mod retry_policy;
mod sizing;
