//! What a program needs to run other programs on this machine: child processes, ports for them, and a minimal
//! HTTP server and client. `collector compare`, the load tests and the project's own tests use it.

pub mod http;
pub mod port;
pub mod process;
