//! The command line, configuration files and access control.

mod certificate_parity;
mod plan;
mod remote_content;
mod secrets;
