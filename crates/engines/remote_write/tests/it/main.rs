//! Delivery against a receiver on loopback.

#![allow(clippy::unwrap_used, clippy::expect_used)] // tests fail by panicking

mod acknowledgments;
mod backlog;
mod dead_letters;
mod delivery;
mod details;
mod disk;
mod http;
mod metadata;
mod negotiation;
mod protocol;
mod receiver;
mod replicas;
mod responses;
mod retention;
mod tenants;
mod time_errors;
