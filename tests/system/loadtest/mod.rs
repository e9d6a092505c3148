//! `collector loadtest` and the rigs that build on it.

mod endurance;
mod production_config;
