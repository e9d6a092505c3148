//! `collector reload`: reloads a running collector. Unlike SIGHUP, it reports the outcome
//! (docs/development/design/build.md#hosts).

use std::ffi::OsString;
use std::net::ToSocketAddrs as _;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::Args;
use http::{Method, StatusCode};

use super::cluster_key::ClusterKey;
use super::print_stderr;
use super::server::{self, DEFAULT_SERVER};
use crate::app::loopback_address;

/// Above systemd's default timeout of 90 s, so that a reload that hangs fails there.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Args)]
pub struct Reload {
    /// Address of the collector: HOST[:PORT], or its URL [default: that of --pid, or 127.0.0.1:12345]
    #[arg(long, env = "COLLECTOR_SERVER", hide_env_values = true, value_name = "HOST:PORT|URL")]
    server: Option<String>,
    /// Process ID of the collector on Linux; without --server, it gets SIGHUP if it does not accept the request
    #[arg(long, value_parser = clap::value_parser!(i32).range(1..))]
    pid: Option<i32>,
    #[command(flatten)]
    key: ClusterKey,
}

/// What the collector reports about a reload.
enum Outcome {
    Loaded(String),
    Failed(String),
}

impl Reload {
    pub fn execute(self) -> Result<ExitCode> {
        match (self.request(), self.pid) {
            (Ok(Outcome::Loaded(report)), _) => println!("{report}"),
            (Ok(Outcome::Failed(errors)), _) => bail!("failed to load the configuration: {errors}"),
            // A service must stay reloadable if its `http` block requires credentials or TLS.
            (Err(error), Some(pid)) if self.server.is_none() => {
                send_hangup(pid).with_context(|| format!("failed to send SIGHUP to --pid {pid}"))?;
                print_stderr(format_args!(
                    "Warning: sent SIGHUP, so only the collector's log has the outcome: {error:#}. In a \
                     service, set --server with the variable COLLECTOR_SERVER"
                ));
            }
            (Err(error), _) => return Err(error),
        }
        Ok(ExitCode::SUCCESS)
    }

    fn request(&self) -> Result<Outcome> {
        let server = match (&self.server, self.pid) {
            (Some(server), _) => server.clone(),
            (None, Some(pid)) => address_of(pid).context("failed to find the address of --pid")?,
            (None, None) => DEFAULT_SERVER.to_owned(),
        };
        let response = server::request(&server, &self.key, Method::POST, "/-/reload", REQUEST_TIMEOUT)?;

        match response.status {
            StatusCode::OK => Ok(Outcome::Loaded(response.text)),
            // A listener that requires TLS responds with the same status, but without a body.
            StatusCode::BAD_REQUEST if !response.text.is_empty() => Ok(Outcome::Failed(response.text)),
            _ => Err(response.unexpected()),
        }
    }
}

/// Returns the address of a running collector. Its own command line stays right if a drop-in replaces the
/// unit's command, or if the unit's flags were edited after the start.
fn address_of(pid: i32) -> Option<String> {
    address_in(&std::fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?)
}

fn address_in(command_line: &str) -> Option<String> {
    let mut cli = super::parse(command_line.split_terminator('\0').map(OsString::from).collect()).ok()?;
    let listen_address = &cli.command.run_mut()?.flags.listen_addr;

    // As for the listener, an empty host is the wildcard, and a name prefers IPv4.
    let wildcard = if listen_address.starts_with(':') { "0.0.0.0" } else { "" };
    let addresses = format!("{wildcard}{listen_address}").to_socket_addrs().ok()?;
    Some(loopback_address(addresses.min_by_key(std::net::SocketAddr::is_ipv6)?).to_string())
}

#[cfg(unix)]
fn send_hangup(pid: i32) -> Result<()> {
    use rustix::process::{Pid, Signal, kill_process};

    Ok(kill_process(Pid::from_raw(pid).context("invalid process ID")?, Signal::HUP)?)
}

#[cfg(not(unix))]
fn send_hangup(_pid: i32) -> Result<()> {
    bail!("this platform has no signals; use --server")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_follows_the_command_line_of_the_process() {
        for (line, expected) in [
            ("collector run c.alloy ", Some("127.0.0.1:12345")),
            ("collector run --server.http.listen-addr=:80 c.alloy ", Some("127.0.0.1:80")),
            ("collector run -server.http.listen-addr [::]:80 c.alloy ", Some("127.0.0.1:80")),
            ("collector join --peers a --server.http.listen-addr=10.0.0.1:80 c.alloy ", Some("10.0.0.1:80")),
            ("sh wrapper.sh ", None),
        ] {
            assert_eq!(address_in(&line.replace(' ', "\0")).as_deref(), expected, "{line}");
        }
    }
}
