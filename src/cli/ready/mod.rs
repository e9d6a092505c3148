//! `collector ready`: the health check of a container, whose image has no shell, and the end of a rollout.

mod rollout;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;
use http::{Method, StatusCode};

use self::rollout::Rollout;
use super::cluster_key::ClusterKey;
use super::flags::go_duration;
use super::server::{self, DEFAULT_SERVER};

/// Below Docker's default timeout for a health check, so that its log has the cause.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Args)]
pub struct Ready {
    /// Address of the collector: HOST[:PORT], or its URL
    #[arg(long, env = "COLLECTOR_SERVER", hide_env_values = true, default_value = DEFAULT_SERVER, value_name = "HOST:PORT|URL")]
    server: String,
    /// Wait until every address of --server runs this configuration, and fail if one rejects it; the nodes must
    /// have it at the same path
    #[arg(long, value_name = "PATH")]
    config: Option<PathBuf>,
    /// With --config, ignore the nodes that were started with another --revision
    #[arg(
        long,
        env = "COLLECTOR_REVISION",
        default_value = "",
        hide_default_value = true,
        value_name = "TEXT"
    )]
    revision: String,
    /// Maximum time to wait for --config
    #[arg(long, default_value = "5m", value_parser = go_duration, requires = "config", value_name = "DURATION")]
    timeout: Duration,
    #[command(flatten)]
    key: ClusterKey,
}

impl Ready {
    pub fn execute(self) -> Result<ExitCode> {
        if let Some(config) = &self.config {
            let rollout = Rollout::new(config, &self.server, &self.key, &self.revision)?;
            tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?
                .block_on(rollout.wait(self.timeout))?;
            return Ok(ExitCode::SUCCESS);
        }

        let response = server::request(&self.server, &self.key, Method::GET, "/-/ready", REQUEST_TIMEOUT)?;

        match response.status {
            StatusCode::OK => println!("{}", response.text),
            StatusCode::SERVICE_UNAVAILABLE => bail!("{}", response.text),
            _ => return Err(response.unexpected()),
        }
        Ok(ExitCode::SUCCESS)
    }
}
