//! `collector ready`: the health check of a container, whose image has no shell.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;
use http::{Method, StatusCode};

use super::cluster_key::ClusterKey;
use super::server::{self, DEFAULT_SERVER};

/// Below Docker's default timeout for a health check, so that its log has the cause.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Args)]
pub struct Ready {
    /// Address of the collector: HOST[:PORT], or its URL
    #[arg(long, env = "COLLECTOR_SERVER", hide_env_values = true, default_value = DEFAULT_SERVER, value_name = "HOST:PORT|URL")]
    server: String,
    #[command(flatten)]
    key: ClusterKey,
}

impl Ready {
    pub fn execute(self) -> Result<ExitCode> {
        let response = server::request(&self.server, &self.key, Method::GET, "/-/ready", REQUEST_TIMEOUT)?;

        match response.status {
            StatusCode::OK => println!("{}", response.text),
            StatusCode::SERVICE_UNAVAILABLE => bail!("{}", response.text),
            _ => return Err(response.unexpected()),
        }
        Ok(ExitCode::SUCCESS)
    }
}
