//! `collector log-level`: shows or sets a running collector's log level without changing its configuration.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::{Args, ValueEnum};
use http::Method;
use serde::Deserialize;
use serde_json::Value;

use super::cluster_key::ClusterKey;
use super::flags::go_duration;
use super::server::{self, DEFAULT_SERVER};

/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Args)]
pub struct LogLevel {
    /// Level to set; if omitted, the current level is shown
    #[arg(value_enum)]
    level: Option<Level>,
    /// How long the level applies; 0 for until the next restart
    #[arg(long = "for", value_parser = go_duration, default_value = "10m", value_name = "DURATION")]
    lasting: Duration,
    /// Address of the collector on this machine: HOST[:PORT], or the URL of its UI
    #[arg(long, env = "COLLECTOR_SERVER", default_value = DEFAULT_SERVER, value_name = "HOST:PORT|URL")]
    server: String,
    #[command(flatten)]
    key: ClusterKey,
}

#[derive(Clone, Copy, ValueEnum)]
enum Level {
    Error,
    Warn,
    Info,
    Debug,
    /// The level from the `logging` block
    Configured,
}

impl LogLevel {
    pub fn execute(self) -> Result<ExitCode> {
        let response = self.send_request()?;
        let response = LevelResponse::deserialize(&response).ok();
        let response = response.context("--server is not a collector: unexpected response")?;

        println!("{}", describe(&response.data));
        Ok(ExitCode::SUCCESS)
    }

    fn send_request(&self) -> Result<Value> {
        let (method, query) = match self.level.and_then(|level| level.to_possible_value()) {
            None => (Method::GET, String::new()),
            Some(level) => {
                let duration = syntax::format_duration(self.lasting);
                (Method::PUT, format!("?level={}&for={duration}", level.get_name()))
            }
        };
        let response = server::request(
            &self.server,
            &self.key,
            method,
            &format!("/-/log-level{query}"),
            REQUEST_TIMEOUT,
        )?;

        match serde_json::from_str::<Value>(&response.text) {
            Ok(body) if response.status.is_success() => Ok(body),
            Ok(Value::Object(body)) if body.contains_key("error") => {
                bail!("{}", body["error"].as_str().unwrap_or_default())
            }
            _ => Err(response.unexpected()),
        }
    }
}

/// A successful response of `/-/log-level`.
#[derive(Deserialize)]
struct LevelResponse {
    data: CurrentLevel,
}

/// The log level of a running collector.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct CurrentLevel {
    level: String,
    /// The level from the `logging` block.
    configured: String,
    /// The time until the configured level applies again, if the override expires.
    seconds_left: Option<u64>,
}

fn describe(current: &CurrentLevel) -> String {
    let CurrentLevel { level, configured, seconds_left } = current;

    match seconds_left {
        Some(seconds) => {
            let remaining = syntax::format_duration(Duration::from_secs(*seconds));
            format!("{level} for {remaining}, then {configured}")
        }
        None if level == configured => level.clone(),
        None => format!("{level} until the next restart, then {configured}"),
    }
}
