//! Tests with real servers.

mod real_brokers;
