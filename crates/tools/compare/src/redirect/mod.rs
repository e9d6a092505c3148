//! Rewrites a configuration so that it affects no other system: writers send to local ports, listeners move
//! to local ports, and parts that change other systems are removed.

mod alloy;
mod opentelemetry;
mod own_address;
mod prometheus;
mod yaml;

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context as _, Result};
use sandbox::is_connection_setting;

use crate::agent::{Programs, Reference, Side};

/// The protocol of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// HTTP or gRPC.
    Http,
    Tcp,
    Udp,
}

/// Provides one agent's local addresses.
pub trait Addresses {
    /// Returns the address at which the agent scrapes its own metrics.
    fn own_metrics(&self) -> SocketAddr;

    /// Returns the address that a writer's endpoint sends to.
    fn writer(&mut self, name: &str) -> Result<SocketAddr>;
    /// Returns the address that a listener binds.
    fn listener(&mut self, name: &str, transport: Transport) -> Result<SocketAddr>;
    /// Returns an address for a server that receives no test data.
    fn unused(&mut self) -> Result<SocketAddr>;
}

/// A configuration that is safe to run.
#[derive(Debug)]
pub struct Rewritten {
    pub text: String,
    /// The parts that were removed, or whose output is not received.
    pub disabled: Vec<String>,
    /// The components that have a `stage.metrics`, whose results only a scrape of the agent reveals.
    pub with_stage_metrics: Vec<String>,
}

/// Rewrites the configuration for one agent, which stores its data in the directory `storage`.
pub fn rewrite(
    programs: &Programs,
    side: Side,
    storage: &Path,
    addresses: &mut dyn Addresses,
) -> Result<Rewritten> {
    let path = programs.config.as_path();
    let location = || path.display().to_string();

    match programs.reference {
        Reference::Alloy => {
            let mut redirect = alloy::Redirect::new(addresses);
            let text = redirect.path(path)?;
            Ok(Rewritten {
                text,
                disabled: redirect.removed,
                with_stage_metrics: redirect.with_stage_metrics,
            })
        }
        Reference::Prometheus => {
            let file = std::path::absolute(path)?;
            let directory = file.parent().unwrap_or(&file);
            prometheus::rewrite(read_yaml(path)?, directory, addresses).with_context(location)
        }
        Reference::OpenTelemetry => {
            opentelemetry::rewrite(read_yaml(path)?, side, storage, addresses).with_context(location)
        }
    }
}

fn read_yaml(path: &Path) -> Result<yaml::Section> {
    let failed = || format!("failed to read {}", path.display());

    let bytes = std::fs::read(path).with_context(failed)?;
    let text = syntax::decode_text(&bytes).with_context(failed)?;
    yaml::parse(&text).with_context(failed)
}

/// Assigns consecutive ports, and records their names.
#[cfg(test)]
#[derive(Default)]
struct Numbered(Vec<String>);

#[cfg(test)]
impl Addresses for Numbered {
    fn own_metrics(&self) -> SocketAddr {
        ([127, 0, 0, 1], 0).into()
    }
    fn writer(&mut self, name: &str) -> Result<SocketAddr> {
        self.0.push(name.to_owned());
        Ok(([127, 0, 0, 1], self.0.len() as u16).into())
    }

    fn listener(&mut self, name: &str, transport: Transport) -> Result<SocketAddr> {
        self.writer(&format!("{name} ({transport:?})"))
    }

    fn unused(&mut self) -> Result<SocketAddr> {
        self.writer("unused")
    }
}
